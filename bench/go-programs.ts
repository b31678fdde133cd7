/** Builds the programs of `deployments/go/go.mod`, which pins the etcd release of all benchmarks. */
import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

/** Builds a package at the version in `go.mod`, unless the program is up to date. Returns the program's path. */
export function buildGo(name: string, goPackage: string): string {
  const program = fileURLToPath(new URL(`../.tmp/deployments/${name}`, import.meta.url));
  execFileSync("go", ["build", "-buildvcs=false", "-o", program, goPackage], {
    cwd: new URL("deployments/go", import.meta.url),
  });
  return program;
}

let etcd: string | undefined;

/** Returns the path of etcd. The first call can block for minutes, so make it before any server starts. */
export function etcdProgram(): string {
  etcd ??= buildGo("etcd", "go.etcd.io/etcd/server/v3");
  return etcd;
}

export function etcdVersion(): string {
  const text = execFileSync(etcdProgram(), ["--version"], { encoding: "utf8" });
  return /etcd Version: (\S+)/.exec(text)?.[1] ?? "of unknown version";
}
