/** Installs each client in a new project outside the checkout, with the manual's commands, and runs the examples. */
// runner: release
// runner: slow
// runner: online
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { writeExamples } from "./manual.ts";
import { SDK } from "./packages.ts";
import { printed } from "./printed.ts";
import { JVM, output, TOOLCHAINS } from "./projects.ts";

const TOKEN = /^fencing token \d+\n$/;

interface Project {
  readonly cwd: string;
  /** The manual's commands that install the client. */
  readonly install: string;
  readonly run: (script: string) => Promise<string>;
}

/** Runs `body` in a directory that has only the examples of a language. They use a running node. */
async function withProject(
  language: "python" | "go" | "java",
  body: (project: Project) => Promise<void>,
): Promise<void> {
  const install = printed(
    `${language}.md`,
    /(?<=install\.e2e\.ts runs it -->\s+```sh\n)[^`]+/g,
  ).join("");
  assert.match(readFileSync(join(SDK, language, "README.md"), "utf8"), install);
  await withTemporaryDirectory(async (directory) => {
    const [cwd, CHECKOUT] = [join(directory, "project"), join(directory, "a checkout")];
    mkdirSync(cwd);
    cpSync(SDK, join(CHECKOUT, "src/sdk"), { recursive: true });
    symlinkSync(join(SDK, "../../dist/cli/main.js"), join(directory, "paxlock"));
    const env = {
      ...process.env,
      CHECKOUT,
      PATH: `${cwd}/.venv/bin:${directory}:${process.env["PATH"]}`,
    };
    const run = async (script: string) =>
      output({ command: "sh", args: ["-ec", script], cwd, env });
    await withPaxlock({}, async ({ port }) => {
      writeExamples(language, cwd, port);
      await body({ cwd, install, run });
    });
  });
}

suite(
  "sdk/install",
  (test) => {
    test("a Python project installs the wheel", async () => {
      await withProject("python", async ({ install, run }) => {
        await run(`python3 -m venv .venv\n${install}pip install pytest==9.2.0; rm -r "$CHECKOUT"`);
        for (const main of ["main.py", "main_async.py"])
          assert.match(await run(`python ${main}`), TOKEN);
        assert.match(await run("pytest --basetemp=tmp"), "1 passed");
      });
    });

    test("a Go project requires the module", async () => {
      await withProject("go", async ({ install, run }) => {
        await run(`go mod init example.com/app\n${install}`);
        assert.match(await run("go run ."), TOKEN);
        assert.match(await run("go test -vet=off -v ."), "--- PASS: TestLock");
      });
    });

    test("a Maven project depends on the jar, and receives Jedis with it", async () => {
      await withProject("java", async ({ cwd, install, run }) => {
        const [group, artifact, version] = printed("java.md", /(?<=depend on `)[^`]+/g)
          .join("")
          .split(":");
        const pom = readFileSync(new URL("java/pom.xml", import.meta.url), "utf8").replace(
          /(?<=<dependency>).*(?=<\/dependency>)/s,
          `<groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version>`,
        );
        writeFileSync(join(cwd, "pom.xml"), pom);
        await run(
          `export MAVEN_OPTS="$MAVEN_OPTS ${JVM.join(" ")}"\n${install}mvn -B dependency:copy-dependencies`,
        );
        assert.match(await run(`java ${JVM.join(" ")} -cp 'target/dependency/*' Main.java`), TOKEN);
      });
    });
  },
  { timeoutMs: 900_000, needs: TOOLCHAINS },
);
