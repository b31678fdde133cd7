/** Finds a way to start Jazzer.js. Its native addon needs glibc 2.38 on Linux, which Debian 12 lacks. */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { ROOT } from "./target.ts";

export const JAZZER = createRequire(import.meta.url).resolve("@jazzer.js/core/dist/cli.js");

/** `.build/release/fuzz.sh` installs newer system libraries here. */
const PREFIX = join(ROOT, ".tmp/glibc");
const LIBC = join(PREFIX, "x86_64-conda-linux-gnu/sysroot/lib64");
const LOADER = join(LIBC, "ld-linux-x86-64.so.2");

export type NodeCommand = readonly [program: string, ...args: string[]];

/** Returns the command for a Node.js process that can load the addon, or the error of the last attempt. */
export function findNode(): NodeCommand | string {
  const libraries = `${LIBC}:${join(PREFIX, "lib")}`;
  const commands: NodeCommand[] = [[process.execPath]];
  if (existsSync(LOADER)) commands.push([LOADER, "--library-path", libraries, process.execPath]);
  let error = "";
  for (const command of commands) {
    const [program, ...args] = command;
    const { status, stderr } = spawnSync(program, [...args, JAZZER, "--help"], {
      encoding: "utf8",
    });
    if (status === 0) return command;
    error = /^Error: .*/m.exec(stderr)?.[0] ?? stderr;
  }
  return error;
}
