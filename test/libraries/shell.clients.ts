/** Redis's own tools, as they are installed. */
import { execFileSync } from "node:child_process";
import { findProgram, type Program } from "../support/programs.ts";
import { endToEnd, language } from "./library.ts";

function versionOf(program: Program): string {
  const path = findProgram(program);
  const text = path === null ? "" : execFileSync(path, ["--version"], { encoding: "utf8" });
  return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? "";
}

language({
  name: "shell",
  needs: ["redis-cli", "redis-benchmark"],
  runs: [
    endToEnd("redis-cli", versionOf("redis-cli"), "redis-cli.e2e.ts"),
    endToEnd("redis-benchmark", versionOf("redis-benchmark"), "redis-benchmark.e2e.ts"),
    {
      library: "redis-benchmark",
      version: versionOf("redis-benchmark"),
      mode: "one address",
      what: "its default tests, 100,000 requests each",
      // redis-benchmark exits with code 1 on the first error reply.
      command: ({ ports: [port] }) => ({
        command: findProgram("redis-benchmark") ?? "redis-benchmark",
        args: ["-p", String(port), "--csv"],
      }),
      passed: (output) => output.match(/^"[^"]+","\d/gm)?.length ?? 0,
    },
  ],
});
