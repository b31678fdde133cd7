/** Installs each client in a new project outside the checkout, with the manual's commands, and runs the examples. */
// runner: release
// runner: slow
// runner: online
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { withAgent } from "../support/agent-process.ts";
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
  readonly url: string;
}

/** What a program prints that takes each lock of the manual's table, and observes the last one. */
const LEADER = "host-1 10.0.0.1\n";

/** Returns one language's calls in the table of the kinds of locks. */
function printedKinds(column: number): { locks: string[]; lead: string; observe: string } {
  const rows = printed("languages.md", /(?<=^\| kind \|.*\n(?:\|.*\n)+)\|.*/gm);
  const calls = rows.map((row) => `locks.${row.split("`")[2 * column + 1]}`);
  assert.is(calls.length, 6);
  return { locks: calls.slice(0, 4), lead: calls[4] ?? "", observe: calls[5] ?? "" };
}

function pythonKinds(url: string): string {
  const { locks, lead, observe } = printedKinds(0);
  return `import paxlock
locks, key, other, name, address = paxlock.Paxlock("${url}"), "a", "b", "host-1", "10.0.0.1"
${locks.map((call) => `with ${call}: pass`).join("\n")}
with ${lead}:
    leader = next(${observe})
    print(leader.candidate, leader.data)`;
}

function goKinds(url: string): string {
  const { locks, lead, observe } = printedKinds(1);
  return `package main
import ("context"; "fmt"; "time"; "paxlock")
func must[T any](value T, err error) T { if err != nil { panic(err) }; return value }
func main() {
  ctx, wait, key, other, name, address := context.Background(), time.Minute, "a", "b", "host-1", "10.0.0.1"
  locks := must(paxlock.New(wait, "${url}"))
  ${locks.map((call) => `must(${call}).Release()`).join("\n")}
  defer must(${lead}).Release()
  for leader, err := range ${observe} { fmt.Println(must(leader, err).Candidate, leader.Data); break }
}`;
}

function javaKinds(url: string): string {
  const { locks, lead, observe } = printedKinds(2);
  return `public class Kinds { public static void main(String[] args) throws Exception {
  String key = "a", other = "b", name = "host-1", address = "10.0.0.1";
  var wait = java.time.Duration.ofMinutes(1);
  var locks = new paxlock.Paxlock(wait, "${url}");
  ${locks.map((call) => `${call}.close();`).join("\n")}
  try (var lock = ${lead}) {
    ${observe}.ifPresent(leader -> System.out.println(leader.candidate() + " " + leader.data()));
  }
} }`;
}

/** Runs `body` in a directory that has only the examples of a language. They use a running agent. */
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
      await withAgent({ nodes: [port] }, async (agent) => {
        writeExamples(language, cwd, agent.port);
        await body({ cwd, install, run, url: `redis://127.0.0.1:${agent.port}` });
      });
    });
  });
}

suite(
  "sdk/install",
  (test) => {
    test("a Python project installs the wheel", async () => {
      await withProject("python", async ({ cwd, install, run, url }) => {
        await run(`python3 -m venv .venv\n${install}pip install pytest==9.2.0; rm -r "$CHECKOUT"`);
        for (const main of ["main.py", "main_async.py"])
          assert.match(await run(`python ${main}`), TOKEN);
        assert.match(await run("pytest --basetemp=tmp"), "1 passed");
        writeFileSync(join(cwd, "kinds.py"), pythonKinds(url));
        assert.is(await run("python kinds.py"), LEADER);
      });
    });

    test("a Go project requires the module", async () => {
      await withProject("go", async ({ cwd, install, run, url }) => {
        await run(`go mod init example.com/app\n${install}`);
        assert.match(await run("go run ."), TOKEN);
        assert.match(await run("go test -vet=off -v ."), "--- PASS: TestLock");
        writeFileSync(join(cwd, "main.go"), goKinds(url));
        assert.is(await run("go run ."), LEADER);
      });
    });

    test("a Maven project depends on the jar, and receives Jedis with it", async () => {
      await withProject("java", async ({ cwd, install, run, url }) => {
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
        writeFileSync(join(cwd, "Kinds.java"), javaKinds(url));
        assert.is(await run(`java ${JVM.join(" ")} -cp 'target/dependency/*' Kinds.java`), LEADER);
      });
    });
  },
  { timeoutMs: 900_000, needs: TOOLCHAINS },
);
