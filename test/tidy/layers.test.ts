/**
 * Checks that the source tree has no forbidden imports. To prove that each rule works, it is also run on a
 * small project with one planted violation and one allowed import.
 */
// runner: slow
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { cruise, type ICruiseOptions, type ICruiseResult } from "dependency-cruiser";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { cruiserOptions, cruiserRules, layers, mermaid, nodelessFolders } from "./layers.cjs";

const root = fileURLToPath(new URL("../../", import.meta.url));

/** Files of `machine` that define a class, but are imported for the types and constants of replies. */
const sharedMachineFiles = [
  "locks/lock-records.ts",
  "locks/lost-sessions.ts",
  "moves/ownership.ts",
];

const exportsClass = (file: string): boolean =>
  /^export (abstract )?class /m.test(readFileSync(join(root, "src/machine", file), "utf8"));

/** The state machine and the tables behind it: `state.ts`, and every file of `machine` that exports a class. */
const statefulMachineFiles = readdirSync(join(root, "src/machine"), {
  recursive: true,
  encoding: "utf8",
})
  .filter((file) => file.endsWith(".ts") && (file === "checkpoint/state.ts" || exportsClass(file)))
  .filter((file) => !sharedMachineFiles.includes(file));

/** Violations as `rule: from -> to`. */
async function violations(
  baseDir: string,
  folders: readonly string[],
  options: ICruiseOptions = {},
): Promise<string[]> {
  const { output } = await cruise([...folders], {
    ...cruiserOptions(statefulMachineFiles),
    ...options,
    baseDir,
  });
  const { summary } = output as ICruiseResult;
  return summary.violations.map(({ rule, from, to }) => `${rule.name}: ${from} -> ${to}`);
}

/** Returns the violations in a temporary project with these files and this checkout's npm packages. */
async function offences(files: Readonly<Record<string, string>>): Promise<string[]> {
  return withTemporaryDirectory(async (directory) => {
    writeFileSync(join(directory, "package.json"), readFileSync(join(root, "package.json")));
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(directory, path)), { recursive: true });
      writeFileSync(join(directory, path), text);
    }
    symlinkSync(join(root, "node_modules"), join(directory, "node_modules"));
    const sources = Object.keys(files).filter((path) => path !== "package.json");
    const folders = [...new Set(sources.map((path) => path.split("/")[0] ?? ""))];
    return violations(directory, folders);
  });
}

const constant = "export const constant = 1;\n";
const read = (path: string): string => `export { constant } from "${path}";\n`;
const readType = (path: string): string =>
  `import type { constant } from "${path}";\nexport type Copy = typeof constant;\n`;

suite(
  "tidy/layers",
  (test) => {
    test("the tree has no forbidden import", async () => {
      assert.equal(await violations(root, ["src"]), []);
      // The search for cycles would walk `src` again for each import of a test, although `src` never imports a test.
      assert.equal(
        await violations(root, ["test"], { doNotFollow: { path: "node_modules|^src/" } }),
        [],
      );
    });

    test("every folder of src has a row in the table of layers", () => {
      const rows = new Set(layers.map(({ folder }) => folder));
      const folders = readdirSync(join(root, "src"), { withFileTypes: true })
        // `sdk` has no TypeScript.
        .filter((entry) => entry.isDirectory() && entry.name !== "sdk")
        .map((entry) => entry.name);

      assert.equal(
        folders.filter((folder) => !rows.has(folder)),
        [],
      );
    });

    test("a layer may import lower layers", async () => {
      const found = await offences({
        "src/base/a.ts": constant,
        "src/paxos/a.ts": read("../base/a.ts"),
        "src/wire/a.ts": readType("../paxos/a.ts"),
        "src/http/a.ts": `${read("../paxos/a.ts")}import "fastify";\nimport "node:fs";\n`,
        "test/a.test.ts": `${read("../src/http/a.ts")}import "../src/wire/a.ts";\nimport "fast-check";\n`,
      });

      assert.equal(found, []);
    });

    test("no layer can import a folder of its own rank or above", async () => {
      const files: Record<string, string> = {};
      const expected: string[] = [];
      for (const layer of layers) {
        const offender = `src/${layer.folder}/offender.ts`;
        const forbidden = layers
          .filter(({ folder, rank }) => folder !== layer.folder && rank >= layer.rank)
          .map(({ folder }) => `${folder}/a.ts`);
        files[`src/${layer.folder}/a.ts`] = constant;
        files[offender] = forbidden.map((path) => `import "../${path}";\n`).join("") + constant;
        expected.push(
          ...forbidden.map((path) => `layer-${layer.folder}: ${offender} -> src/${path}`),
        );
      }

      const found = await offences(files);

      assert.equal(
        expected.filter((offence) => !found.includes(offence)),
        [],
      );
    });

    test("a layer with an allowlist cannot import other lower layers", async () => {
      const files: Record<string, string> = {};
      const below = layers.filter(({ rank }) => rank < 10).map(({ folder }) => folder);
      for (const folder of below) files[`src/${folder}/a.ts`] = constant;
      files["src/client/a.ts"] = below.map((folder) => `import "../${folder}/a.ts";\n`).join("");

      const found = await offences(files);

      assert.equal(
        found.sort(),
        below
          .filter((folder) => folder !== "base" && folder !== "agent")
          .map((folder) => `layer-client: src/client/a.ts -> src/${folder}/a.ts`)
          .sort(),
      );
    });

    test("code outside a group imports neither a replica nor the state of a machine", async () => {
      const outside = ["group", "router", "cluster", "server", "http"];
      const internals = [
        "replica/replica.ts",
        "machine/machine.ts",
        "machine/keyspace/keyspace.ts",
        "machine/locks/lock-table.ts",
      ];
      const targets = [...internals, "machine/operation.ts"];
      const files = Object.fromEntries(targets.map((path) => [`src/${path}`, constant]));
      const imports = targets.map((path) => `import type {} from "../${path}";\n`).join("");
      for (const folder of [...outside, "core", "node"]) files[`src/${folder}/a.ts`] = imports;

      const found = await offences(files);

      assert.equal(
        found.filter((offence) => offence.startsWith("no-group-internals")).sort(),
        outside
          .flatMap((folder) =>
            internals.map((path) => `no-group-internals: src/${folder}/a.ts -> src/${path}`),
          )
          .sort(),
      );
    });

    test("a type import counts as an import", async () => {
      const found = await offences({
        "src/base/offender.ts": readType("../machine/a.ts"),
        "src/machine/a.ts": constant,
      });

      assert.equal(found, ["layer-base: src/base/offender.ts -> src/machine/a.ts"]);
    });

    test("no pure folder can import Node's own modules", async () => {
      const offenders = nodelessFolders.map((folder) => `src/${folder}/offender.ts`);

      const found = await offences(
        Object.fromEntries(
          offenders.map((path) => [path, 'import "node:fs";\nimport "timers";\n']),
        ),
      );

      assert.equal(
        found.sort(),
        offenders
          .flatMap((path) => ["fs", "timers"].map((name) => `no-core-in-pure: ${path} -> ${name}`))
          .sort(),
      );
    });

    test("nobody imports cli or test, and a bench may import src", async () => {
      const found = await offences({
        "src/base/offender.ts": 'import "../cli/b.ts";\nimport "../../test/a.ts";\n',
        "src/cli/b.ts": constant,
        "test/a.ts": constant,
        "bench/main.ts": read("../src/cli/b.ts"),
      });

      assert.equal(found.sort(), [
        "layer-base: src/base/offender.ts -> src/cli/b.ts",
        "no-import-of-ends: src/base/offender.ts -> src/cli/b.ts",
        "src-not-to-test: src/base/offender.ts -> test/a.ts",
      ]);
    });

    test("src imports no dev-dependency, no package of another folder, and nothing undeclared", async () => {
      const found = await offences({
        "src/server/offender.ts":
          'import "fast-check";\nimport "fastify";\nimport "acorn";\nimport "not-installed";\nimport "./absent.ts";\n',
      });
      const short = found.map((offence) =>
        offence.replace(/src\/server\/offender\.ts -> (.*node_modules\/|\.\/)?([^/]+).*/, "$2"),
      );

      assert.equal(short.sort(), [
        "not-to-dev-dependency: fast-check",
        "not-to-undeclared: absent.ts",
        "not-to-undeclared: acorn",
        "not-to-undeclared: not-installed",
        "packages-server: acorn",
        "packages-server: fast-check",
        "packages-server: fastify",
      ]);
    });

    test("an optional package counts as declared after npm install --save-prod", async () => {
      const found = await offences({
        "package.json": JSON.stringify({
          dependencies: { mongodb: "6" },
          peerDependenciesMeta: { mongodb: { optional: true } },
        }),
        "src/history/a.ts": 'await import("mongodb");\n',
      });

      assert.equal(found, []);
    });

    test("circular imports and unused files are detected", async () => {
      const found = await offences({
        "src/base/one.ts": 'import "./other.ts";\n',
        "src/base/other.ts": 'import "./one.ts";\n',
        "src/base/dead.ts": constant,
      });

      assert.equal(found.map((offence) => offence.split(":")[0]).sort(), [
        "no-circular",
        "no-orphans",
      ]);
    });

    test("a loose file and an unknown folder in src are found", async () => {
      const found = await offences({
        "src/loose.ts": constant,
        "src/utilities/a.ts": constant,
        "src/cli/a.ts": 'import "../loose.ts";\nimport "../utilities/a.ts";\n',
      });

      assert.ok(found.includes("no-unlisted-folder: src/cli/a.ts -> src/loose.ts"));
      assert.ok(found.includes("no-unlisted-folder: src/cli/a.ts -> src/utilities/a.ts"));
    });

    test("every import rule has error severity and an explanation", () => {
      for (const { name, severity, comment } of cruiserRules(statefulMachineFiles)) {
        assert.is(severity, "error", name);
        assert.ok(comment, name);
      }
    });

    test("the layer diagram names every source directory", () => {
      for (const { folder } of layers) assert.match(mermaid(), `"${folder}"`);
    });
  },
  { timeoutMs: 120_000 },
);
