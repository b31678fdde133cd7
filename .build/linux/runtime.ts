/** The Node.js runtime in the Linux packages. */
import { copyFileSync, existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { run } from "./run.ts";

/** Even a minimal Debian system has these libraries. */
const SYSTEM_LIBRARY = /^(ld-linux.*|lib(c|dl|m|pthread|rt|gcc_s|stdc\+\+))\.so\b/;
/** The official builds of Node.js 26 need this library, which a minimal system lacks. */
const LIBATOMIC = "libatomic.so.1";
/** Relative to the installation prefix. */
const LICENCES = ["LICENSE", "share/doc/nodejs/LICENSE", "share/doc/nodejs/copyright"];

export interface Runtime {
  readonly path: string;
  readonly version: string;
  readonly licence: string;
  /** The oldest glibc that runs it. */
  readonly glibc: string;
  /** The library's path, if the runtime needs it. */
  readonly libatomic: string | undefined;
}

const byVersion = (a: string, b: string): number => a.localeCompare(b, "en", { numeric: true });

/** Throws unless `command` is a self-contained Node.js of version `oldest` or later. */
export function inspectRuntime(command: string, oldest: string): Runtime {
  const unsuitable = (reason: string): Error =>
    new Error(`${command} ${reason}; pass bin/node of an official Node.js build as --runtime`);
  const [path = "", version = ""] = run(command, [
    "-p",
    "process.execPath + '\\n' + process.versions.node",
  ]).split("\n");
  if (byVersion(version, oldest) < 0) throw unsuitable(`is not Node.js ${oldest} or later`);

  const lines = run("ldd", [path]).matchAll(/(\S+) => (.*?)(?: \(0x\w+\))?$/gm);
  const libraries = new Map([...lines].map(([, name = "", file]) => [name, file]));
  const foreign = [...libraries.keys()].filter(
    (name) => !SYSTEM_LIBRARY.test(name) && name !== LIBATOMIC,
  );
  if (foreign.length > 0) throw unsuitable(`is not self-contained: it needs ${foreign.join(", ")}`);

  const licence = LICENCES.map((name) => join(path, "../..", name)).find(existsSync);
  if (licence === undefined) throw unsuitable("has no LICENSE next to its directory");

  const libatomic = libraries.get(LIBATOMIC);
  const symbols = run("objdump", ["-p", path, libatomic ?? path]).match(/(?<=GLIBC_)[\d.]+/g);
  const glibc = symbols?.toSorted(byVersion).at(-1);
  if (glibc === undefined) throw unsuitable("does not use glibc");
  return { path, version, licence, glibc, libatomic };
}

export function copyRuntime({ path, licence, libatomic }: Runtime, directory: string): void {
  mkdirSync(directory);
  copyFileSync(path, join(directory, "node"));
  run("strip", ["node"], directory);
  copyFileSync(licence, join(directory, "LICENSE"));
  if (libatomic === undefined) return;
  copyFileSync(libatomic, join(directory, LIBATOMIC));
  copyFileSync("/usr/share/doc/libatomic1/copyright", join(directory, "libatomic.LICENSE"));
  copyFileSync("/usr/share/common-licenses/GPL-3", join(directory, "libatomic.GPL-3"));
  // The jobs of `paxlock exec` would inherit LD_LIBRARY_PATH.
  run("patchelf", ["--set-rpath", "$ORIGIN", "node"], directory);
}
