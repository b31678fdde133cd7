/** Builds the clients in `src/sdk`, and runs the linters and type checkers of their languages. */
// runner: online
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { VERSION } from "../../src/config/version.ts";
import { suite } from "../support/suite.ts";
import { buildJar, buildWheel, SDK } from "./packages.ts";
import { output, pythonLibraries, TOOLCHAINS } from "./projects.ts";

const read = (path: string): string => readFileSync(join(SDK, path), "utf8");

async function run(language: string, script: string, env: NodeJS.ProcessEnv = {}): Promise<string> {
  return output({
    command: "sh",
    args: ["-ec", script],
    cwd: join(SDK, language),
    env: { ...process.env, ...env },
  });
}

async function install(requirements: string): Promise<string> {
  return pythonLibraries(fileURLToPath(new URL(`python/${requirements}`, import.meta.url)));
}

suite(
  "sdk/lint",
  (test) => {
    test("the clients and their pages have the server's version and licence", () => {
      const manifests = ["python/pyproject.toml", "go/client.go", "java/pom.xml"];
      const pages = ["go", "java"].flatMap((name) => [
        `${name}/README.md`,
        `../../docs/${name}.md`,
      ]);
      const version = /(?<=version = "|<version>|paxlock@v|paxlock-client:)[\d.]+/i;
      for (const path of [...manifests, ...pages])
        assert.is(version.exec(read(path))?.[0], VERSION, path);
      for (const path of ["python/LICENSE", "java/src/main/resources/META-INF/LICENSE"])
        assert.is(read(path), read("../../LICENSE"), path);
    });

    test("the Python client passes ruff and mypy, and its wheel declares its types", async () => {
      const TOOLS = await install("requirements-lint.txt");
      const script = `"$TOOLS/bin/ruff" check --no-cache
        "$TOOLS/bin/ruff" format --no-cache --diff
        python3 -m mypy --cache-dir="$TOOLS/cache"`;
      await run("python", script, {
        TOOLS,
        PYTHONPATH: `${TOOLS}:${await install("requirements.txt")}`,
      });
      assert.ok(readFileSync(await buildWheel()).includes("paxlock/py.typed"));
    });

    test("the Go client passes gofmt and go vet", async () => {
      assert.is(await run("go", "gofmt -d .; go vet ./..."), "");
    });

    test("the Java client compiles without a warning, and its jar has the licence", async () => {
      assert.ok(readFileSync(await buildJar()).includes("META-INF/LICENSE"));
    });
  },
  { timeoutMs: 600_000, needs: TOOLCHAINS },
);
