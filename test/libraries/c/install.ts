/** Builds the programs of this directory with hiredis, which is taken from the source package of its Python wrapper. */
import { readFileSync } from "node:fs";
import { access } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { installing } from "../library.ts";

const folder = fileURLToPath(new URL("./", import.meta.url));
const source = `hiredis-${/==(\S+)/.exec(readFileSync(`${folder}/requirements.txt`, "utf8"))?.[1]}`;
const parts = ["alloc", "async", "hiredis", "net", "read", "sds", "sockcompat"];

export async function install(cache: string): Promise<void> {
  const library = `${cache}/${source}/vendor/hiredis`;
  try {
    await access(library);
  } catch {
    await installing({ command: "python3", args: ["-m", "venv", `${cache}/python`] });
    const wanted = ["--no-deps", "--no-binary=:all:", `--requirement=${folder}/requirements.txt`];
    await installing({
      command: `${cache}/python/bin/pip`,
      args: ["download", ...wanted, `--dest=${cache}`],
    });
    await installing({ command: "tar", args: ["-xzf", `${source}.tar.gz`], cwd: cache });
  }
  for (const program of ["walk", "contention", "worker"]) {
    const own = [`${folder}/${program}.c`, `${folder}/client.c`];
    const files = [...own, ...parts.map((part) => `${library}/${part}.c`)];
    const args = ["-std=gnu11", "-Wall", "-Wextra", `-I${library}`, "-o", `${cache}/${program}`];
    await installing({ command: "cc", args: [...args, ...files] });
  }
}
