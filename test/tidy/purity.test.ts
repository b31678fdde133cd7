/**
 * Tests the two checks that keep the pure directories pure. The linter must report planted violations in each
 * directory, and the compiler must reject a planted file in the project without Node's types.
 */
// runner: slow
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import ts from "typescript";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { pureFolders } from "./layers.cjs";

const root = fileURLToPath(new URL("../../", import.meta.url));

interface Diagnostic {
  /** For example, `eslint(no-console)`. */
  readonly code?: string;
  readonly filename: string;
}

/** Lints each snippet as a file in each directory. Returns the violated rules by directory. */
async function broken(
  folders: readonly string[],
  code: readonly string[],
): Promise<ReadonlyMap<string, readonly (readonly string[])[]>> {
  return withTemporaryDirectory((checkout) => {
    for (const part of [".oxlintrc.json", "tsconfig.json", "test/tidy/pure-syntax.js"]) {
      cpSync(join(root, part), join(checkout, part));
    }
    symlinkSync(join(root, "node_modules"), join(checkout, "node_modules"));
    const fileOf = (folder: string, index: number): string => `${folder}/planted${index}.ts`;
    for (const folder of folders) {
      mkdirSync(join(checkout, folder), { recursive: true });
      for (const [index, text] of code.entries()) {
        writeFileSync(join(checkout, fileOf(folder, index)), `${text}\nexport {};\n`);
      }
    }
    const found = lint(checkout);
    return new Map(
      folders.map((folder) => [
        folder,
        code.map((_, index) => {
          const here = found.filter(({ filename }) => filename === fileOf(folder, index));
          return [...new Set(here.map(({ code: rule = "" }) => rule))].sort();
        }),
      ]),
    );
  });
}

function lint(checkout: string): readonly Diagnostic[] {
  const args = [join(root, "node_modules/oxlint/bin/oxlint"), "--format=json", "src"];
  try {
    execFileSync(process.execPath, args, { cwd: checkout, encoding: "utf8" });
    return [];
  } catch (thrown) {
    const { stdout } = thrown as { stdout: string };
    return (JSON.parse(stdout) as { diagnostics: Diagnostic[] }).diagnostics;
  }
}

/** Asserts that each snippet violates its rule. */
async function expectBroken(
  folders: readonly string[],
  offences: readonly (readonly [rule: string, code: string])[],
): Promise<void> {
  const found = await broken(
    folders,
    offences.map(([, code]) => code),
  );
  for (const folder of folders) {
    for (const [index, [rule, code]] of offences.entries()) {
      const rules = found.get(folder)?.[index] ?? [];
      assert.ok(rules.includes(rule), `${folder}: ${code} breaks ${rules.join(", ") || "nothing"}`);
    }
  }
}

/** Pairs of a lint rule and code that the rule must report. */
const impure: readonly (readonly [string, string])[] = [
  ["eslint(no-restricted-globals)", "export const now = (): number => Date.now();"],
  ["eslint(no-restricted-globals)", "export const since = (): number => performance.now();"],
  ["eslint(no-restricted-globals)", "setTimeout(() => undefined, 1);"],
  ["eslint(no-restricted-globals)", "export const later = Promise;"],
  ["eslint(no-restricted-globals)", "export const id = process.pid;"],
  ["eslint(no-restricted-properties)", "export const chance = Math.random();"],
  ["eslint(no-restricted-properties)", "export const log = Math.log(2);"],
  ["eslint(no-restricted-properties)", 'export const order = "a".localeCompare("b");'],
  ["pure(no-promises)", "export const wait = async () => undefined;"],
  ["pure(no-for-in)", "for (const key in {}) String(key);"],
  ["pure(no-throw)", 'throw new Error("x");'],
];

const everywhere: readonly (readonly [string, string])[] = [
  ["typescript(no-floating-promises)", "async function go(): Promise<void> {} go();"],
  ["typescript(no-misused-promises)", "[1].forEach(async () => { await null; });"],
  ["typescript(only-throw-error)", 'throw "text";'],
  ["typescript(no-explicit-any)", "export const loose: any = 1;"],
  ["typescript(no-non-null-assertion)", "export const first = [1][0]!;"],
  [
    "typescript(switch-exhaustiveness-check)",
    'export function pick(a: "x" | "y"): void { switch (a) { case "x": } }',
  ],
  ["typescript(no-unnecessary-condition)", "export const one = [] ? 1 : 2;"],
  ["typescript(explicit-module-boundary-types)", "export function untyped() { return 1; }"],
  ["eslint(eqeqeq)", "export const same = (a: number): boolean => a == 1;"],
  ["eslint(no-param-reassign)", "export function set(a: number): number { a = 1; return a; }"],
  ["eslint(no-console)", "console.log(1);"],
];

suite(
  "tidy/purity",
  (test) => {
    const pure = pureFolders.map((folder) => `src/${folder}`);

    test("the linter reports each forbidden construct in each directory of deterministic code", async () => {
      await expectBroken(pure, impure);
    });

    test("the linter allows nondeterministic code outside the pure directories", async () => {
      const code = impure.map(([, line]) => line);
      const found = await broken(["src/node"], code);

      for (const [index, [rule, line]] of impure.entries()) {
        assert.not(found.get("src/node")?.[index]?.includes(rule), line);
      }
    });

    test("src/resp is the only pure directory that may use Buffer", async () => {
      const found = await broken(pure, ["export const empty = Buffer.alloc(0);"]);

      for (const folder of pure) {
        const rules = folder === "src/resp" ? [] : ["pure(no-buffer)"];
        assert.equal(found.get(folder), [rules], folder);
      }
    });

    test("the general lint rules apply in every directory", async () => {
      await expectBroken(["src/server"], everywhere);
    });

    test("the type check of pure code rejects Node and browser globals", () => {
      const found = fenceErrors(
        "process; Buffer; setTimeout; console; fetch; structuredClone; URL; crypto; Map; Math;",
      );

      assert.equal(
        found.map((message) => /Cannot find name '(\w+)'/.exec(message)?.[1]),
        "process Buffer setTimeout console fetch structuredClone URL crypto".split(" "),
      );
    });

    test("the type check of pure code rejects Node's modules", () => {
      assert.is(fenceErrors('import "node:fs";').length, 1);
      assert.is(fenceErrors('import "./assert.ts";').length, 0);
    });
  },
  { timeoutMs: 60_000 },
);

/** Returns the compiler errors for `code` as a file in src/base, under `tsconfig.pure.json`. */
function fenceErrors(code: string): string[] {
  const config = join(root, "src/tsconfig.pure.json");
  const { config: json } = ts.readConfigFile(config, (path) => ts.sys.readFile(path)) as {
    config: unknown;
  };
  const { options } = ts.parseJsonConfigFileContent(json, ts.sys, join(root, "src"));
  const path = join(root, "src/base/planted.ts");
  const host = ts.createCompilerHost(options);
  const { fileExists, getSourceFile, readFile } = host;
  host.fileExists = (name) => name === path || fileExists(name);
  host.readFile = (name) => (name === path ? code : readFile(name));
  host.getSourceFile = (name, ...rest) =>
    name === path
      ? ts.createSourceFile(name, code, ts.ScriptTarget.ES2022)
      : getSourceFile(name, ...rest);
  const program = ts.createProgram([path], options, host);
  return ts
    .getPreEmitDiagnostics(program)
    .map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, "\n"));
}
