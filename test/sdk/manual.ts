/** Runs the examples of the language pages and `docs/testing.md` in a project that has installed the package. */
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { readMarkdown } from "../tidy/markdown.ts";
import { output, PROJECTS } from "./projects.ts";

/** The project must also have installed this package. */
export const VITEST = "vitest@4.1.12";

const modules = fileURLToPath(new URL("../../node_modules/", import.meta.url));
const PROGRAMS = [
  ["python", "main.py"],
  ["python", "main_async.py"],
  ["go", "main.go"],
  ["java", "Main.java"],
] as const;

/** Compiles a `.mts` file with strict types, runs it and returns its output. */
export async function runTypeScript(cwd: string, file: string): Promise<string> {
  const options = "--strict --module nodenext --target es2022 --lib es2023 --types node".split(" ");
  const compiler = join(modules, "typescript7/bin/tsc");
  const args = [compiler, ...options, "--typeRoots", join(modules, "@types"), file];
  await output({ command: process.execPath, args, cwd });
  return output({ command: process.execPath, args: [file.replace(".mts", ".mjs")], cwd });
}

/** `port` and the next port belong to a running cluster. */
export async function runManual(cwd: string, port: number): Promise<void> {
  const docs = join(cwd, "node_modules/paxlock/docs");
  const names = ["python.md", "go.md", "java.md", "testing.md"]
    .flatMap((page) => readMarkdown(readFileSync(join(docs, page), "utf8")).blocks)
    .filter(({ remarks }) => remarks.get("not run") === "test/sdk/manual.ts runs it")
    .map(({ text }) => {
      const [, name = ""] = /^\S+ (\S+)\n/.exec(text) ?? [];
      const ported = text.replace(/\b63(79|80)\b/g, (old) => String(port + Number(old) - 6379));
      writeFileSync(join(cwd, name), ported);
      return name;
    });
  const tests = ["example.mts", "lock.test.mjs", "test_lock.py", "lock_test.go"];
  assert.equal(
    names,
    [...PROGRAMS.map(([, main]) => main), ...tests],
    "every block that names this file is run",
  );

  const env: NodeJS.ProcessEnv = {};
  for (const [language, main] of PROGRAMS) {
    const program = await PROJECTS[language](cwd, join(docs, "examples"), main);
    assert.match(await output(program), /^fencing token \d+\n$/, main);
    Object.assign(env, program.env);
  }

  env["PATH"] = `${join(cwd, "node_modules/.bin")}${delimiter}${process.env["PATH"] ?? ""}`;
  const run = async (command: string, ...args: string[]) => output({ command, args, cwd, env });
  assert.match(await runTypeScript(cwd, "example.mts"), /^(\d+) redis:\/\/127\.0\.0\.1:\1\n$/);
  assert.match(await run("vitest", "run"), "1 passed");
  assert.match(await run("python3", "-m", "pytest", "--basetemp=tmp", "test_lock.py"), "1 passed");
  assert.match(await run("go", "test", "-vet=off", "-v", "."), "--- PASS: TestLock");
}
