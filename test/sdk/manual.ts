/** Runs the examples of the language pages and `docs/testing.md`. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { readMarkdown } from "../tidy/markdown.ts";
import { output } from "./projects.ts";

/** The project must also have installed this package. */
export const VITEST = "vitest@4.1.12";

const modules = fileURLToPath(new URL("../../node_modules/", import.meta.url));

/** Compiles a `.mts` file with strict types, runs it and returns its output. */
export async function runTypeScript(cwd: string, file: string): Promise<string> {
  const options = "--strict --module nodenext --target es2022 --lib es2023 --types node".split(" ");
  const compiler = join(modules, "typescript7/bin/tsc");
  const args = [compiler, ...options, "--typeRoots", join(modules, "@types"), file];
  await output({ command: process.execPath, args, cwd });
  return output({ command: process.execPath, args: [file.replace(".mts", ".mjs")], cwd });
}

const EXAMPLES = {
  node: ["example.mts", "lock.test.mjs"],
  python: ["main.py", "main_async.py", "test_lock.py"],
  go: ["main.go", "lock_test.go"],
  java: ["Main.java"],
};

/** Writes the examples of a language to `directory`. `port` replaces the ports of the nodes and the agent. */
export function writeExamples(
  language: keyof typeof EXAMPLES,
  directory: string,
  port: number,
): void {
  const examples = ["python.md", "go.md", "java.md", "testing.md"]
    .flatMap(
      (page) =>
        readMarkdown(readFileSync(new URL(`../../docs/${page}`, import.meta.url), "utf8")).blocks,
    )
    .filter(({ remarks }) => remarks.get("not run") === "test/sdk/manual.ts runs it")
    .map(({ text }) => ({ text, name: /^\S+ (\S+)\n/.exec(text)?.[1] ?? "" }));
  assert.equal(
    examples.map(({ name }) => name).sort(),
    Object.values(EXAMPLES).flat().sort(),
    "every block that names this file is run",
  );
  for (const { name, text } of examples) {
    if (EXAMPLES[language].includes(name))
      writeFileSync(join(directory, name), text.replace(/\b63(00|79|80)\b/g, String(port)));
  }
}

/** Runs the examples for Node.js in a project that has installed the npm package. */
export async function runManual(cwd: string, port: number): Promise<void> {
  writeExamples("node", cwd, port);
  assert.match(await runTypeScript(cwd, "example.mts"), /^(\d+) redis:\/\/127\.0\.0\.1:\1\n$/);
  const command = join(cwd, "node_modules/.bin/vitest");
  assert.match(await output({ command, args: ["run"], cwd }), "1 passed");
}
