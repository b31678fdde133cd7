/** Runs the short form of `npm run bench` from the command line. Performance is not checked. */
// runner: release
// runner: online (installs the packages of an earlier release)
// runner: timed (on a starved machine, its nodes shed the load with TRYAGAIN)
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { compile } from "../support/bundle.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const program = fileURLToPath(new URL("../../bench/main.ts", import.meta.url));
/** The bundle starts several seconds faster than the sources under tsx. */
const bundle = await compile(program);
const LIMIT_MS = 240_000;
const timeoutMs = 300_000;

function bench(args: readonly string[], env: NodeJS.ProcessEnv = process.env): ManagedProcess {
  return new ManagedProcess({ command: process.execPath, args: [bundle, ...args], env });
}

/** Runs the benchmark, asserts that it succeeds, and returns its output. */
async function output(args: readonly string[]): Promise<string> {
  const child = bench(args);
  const { code } = await child.waitForExit(LIMIT_MS);
  assert.is(code, 0, child.describe());
  return child.stdout;
}

/** The rows of all tables, each as its cells. */
function rows(markdown: string): string[][] {
  return markdown
    .split("\n")
    .filter((line) => line.startsWith("| ") && !line.startsWith("| ---"))
    .map((line) => line.split("|").map((cell) => cell.trim()))
    .map((cells) => cells.slice(1, -1));
}

/** Lists the processes that have `directory` in their command line or working directory. Linux only. */
function serversIn(directory: string): string[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      try {
        const line = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
        // Redis overwrites its command line, but its data directory is its working directory.
        return [`${pid} ${line} in ${readlinkSync(`/proc/${pid}/cwd`)}`];
      } catch {
        return [];
      }
    })
    .filter((line) => line.includes(directory) && !line.includes(bundle));
}

const shapes = ["1 client", "50 clients", "500 clients", "50 clients × pipeline 16"];
const comparisonRows = [
  ...["SET NX PX", "compare-and-delete EVAL"].flatMap((command) =>
    shapes.flatMap((shape) =>
      shape === "1 client"
        ? [`${command}, 1 client`, `${command}, 1 client, p50`]
        : `${command}, ${shape}`,
    ),
  ),
  "redlock 4 pairs, 100 workers",
  "redlock 4 pairs, 500 workers",
  "redlock 5 pairs, 100 workers",
  "redlock 5 pairs, 500 workers",
];

suite(
  "bench",
  (test) => {
    test("the comparison prints every row with the results of both servers, and the same as JSON", async () => {
      await withTemporaryDirectory(async (directory) => {
        const json = join(directory, "figures.json");
        const data = join(directory, "data");
        const text = await output(["redis", "--short", "--json", json, "--dir", data]);
        const [head = [], ...found] = rows(text);
        assert.equal(head.slice(0, 6), [
          "measurement",
          "Paxlock",
          "Redis",
          "ratio",
          "target",
          "reached",
        ]);
        assert.equal(
          found.map(([name]) => name),
          comparisonRows,
        );
        for (const [name, paxlock = "", redis = "", ratio = "", target = "", verdict] of found) {
          assert.match(paxlock, /^[\d.,]+( ms|\/s) \([\d.,]+–[\d.,]+\)$/, name);
          assert.match(redis, /^[\d.,]+( ms|\/s) \([\d.,]+–[\d.,]+\)$/, name);
          assert.match(ratio, /^\d+\.\d\d \(/, name);
          assert.is(verdict, "", "a short run judges nothing");
          const bound = name?.endsWith("1 client")
            ? ""
            : name?.endsWith("p50")
              ? "≤ 2.00"
              : name?.endsWith("16")
                ? "≥ 0.35"
                : "≥ 0.50";
          assert.is(target, bound, name);
        }
        for (const word of ["machine:", "disk:", "node: v", "date:", "command: `npm run bench"]) {
          assert.match(text, word);
        }
        const report = JSON.parse(readFileSync(json, "utf8")) as {
          redis: { name: string; paxlock: { values: number[] } }[];
        };
        assert.equal(
          report.redis.map(({ name }) => name),
          comparisonRows,
        );
        assert.ok(report.redis.every(({ paxlock }) => paxlock.values.length === 1));
        assert.equal(readdirSync(data), [], "nothing stays on disk");
      });
    });

    test("the cost suite reports every metric for this checkout and for a commit", async () => {
      await withTemporaryDirectory(async (directory) => {
        const [, ...found] = rows(
          await output(["cost", "HEAD", "--part", "direct", "--short", "--dir", directory]),
        );
        const metrics = ["function calls", "allocated bytes", "reads and writes", "CPU time, µs"];
        assert.equal([...new Set(found.map(([, metric]) => metric))], metrics);
        for (const row of found)
          assert.ok(
            row.slice(2, 6).every((cell) => Number(cell) > 0),
            row.join(),
          );
      });
    });

    test("the cost of listing locks is compared with that on Redis", async () => {
      await withTemporaryDirectory(async (directory) => {
        const found = rows(
          await output(["cost", "--part", "listing", "--short", "--dir", directory]),
        );
        assert.match(
          found.find(([name]) => name === "Paxlock relative to Redis")?.[1] ?? "",
          /^\d/,
        );
      });
    });

    test("memory and restart are measured on a node that keeps its locks", async () => {
      await withTemporaryDirectory(async (directory) => {
        const found = rows(await output(["memory", "--short", "--dir", directory]));
        const names = found.map(([name = ""]) => name);
        for (const name of [
          "memory for each held lock",
          "first reply after kill -9",
          "first reply after a graceful stop",
        ]) {
          assert.ok(names.includes(name), name);
        }
        assert.equal(readdirSync(directory), []);
      });
    });

    test("the capacity suites compare, grow and load clusters without a failed request", async () => {
      await withTemporaryDirectory(async (directory) => {
        const chart = `${directory}/growth.svg`;
        const found = rows(
          await output(["scale", "growth", "peak", "--short", "--dir", directory, "--svg", chart]),
        );

        const valueOf = (name: string): string =>
          found.find(([first]) => first === name)?.at(-1) ?? "";
        for (const name of [
          "route by slot",
          "spread evenly",
          "spread over agents",
          "all on one node",
          "adding nodes",
          "six nodes",
          ...["direct", "deployed"].map((one) => `${one}, simple lock`),
        ])
          assert.match(valueOf(name), /^\d/, name);
        assert.equal(readdirSync(directory), ["growth.svg"]);
      });
    });

    test("the overload suite reports each period and each kind of holder", async () => {
      await withTemporaryDirectory(async (directory) => {
        const found = rows(
          await output(["overload", "--part", "pipelines", "--short", "--dir", directory]),
        );

        const names = found.map(([name]) => name);
        assert.equal(names.slice(0, 5), ["period", "capacity", "to 0.5 s", "to 1 s", "holders"]);
        assert.is(found.length, 5 + 8);
        for (const [name, grants] of found.slice(5)) assert.ok(Number(grants) >= 2, name);
        assert.equal(readdirSync(directory), []);
      });
    });

    test("the overload of a fleet reports each period, and the switches after a failure", async () => {
      await withTemporaryDirectory(async (directory) => {
        const args = ["overload", "--part", "fleet", "--short", "--dir", directory];
        const found = rows(await output(args));

        assert.equal(
          found.slice(1).map(([name]) => name),
          [
            "capacity",
            "before",
            "flood, to 0.5 s",
            "recovery",
            "after",
            "high load",
            "a node is killed",
          ],
        );
        assert.match(found.at(-1)?.[6] ?? "", /^[1-9]/);
        assert.equal(readdirSync(directory), []);
      });
    });

    test("the agent suite has a result for each of its parts", async () => {
      await withTemporaryDirectory(async (directory) => {
        const found = rows(await output(["agent", "--short", "--dir", directory])).slice(1);

        for (const [name, value = ""] of found) assert.match(value, /^-?\d/, name);
        for (const word of [
          "pause",
          "saturated",
          "after a kill",
          "CPU time",
          "latency",
          "idle agents",
          "held locks to Redis",
          "relay to Paxlock",
        ])
          assert.match(found.join(), word);
        assert.equal(readdirSync(directory), []);
      });
    });

    test("the moves suite moves slots under load without a failed request", async () => {
      await withTemporaryDirectory(async (directory) => {
        const found = rows(await output(["moves", "--short", "--dir", directory])).slice(1);

        for (const [name, value = ""] of found) assert.match(value, /^-?\d/, name);
        const failures = found.filter(([name]) => name?.endsWith("failed requests"));
        assert.equal(
          failures.map(([, value = ""]) => Number(value.split(" ")[0])),
          [0, 0, 0, 0],
        );
        assert.is(found.at(-2)?.[0], "machine alone: a packet out of 10,000 locks");
        assert.equal(readdirSync(directory), []);
      });
    });

    test("every microbenchmark runs", async () => {
      const folder = join(dirname(program), "micro");
      const text = await output(["micro", "--short"]);
      for (const file of readdirSync(folder)) {
        assert.match(text, `## Microbenchmark ${file.replace(/\.ts$/, "")}\n`);
      }
    });

    test("the profile names the functions that took the time", async () => {
      await withTemporaryDirectory(async (directory) => {
        const text = await output(["profile", "--short", "--dir", directory]);
        assert.match(text, /SET NX PX, 50 clients, profiled: \d+\/s/);
        assert.match(text, /SET NX PX, 50 clients × pipeline 16, profiled: \d+\/s/);
        assert.match(text, "main thread, ");
        assert.ok(rows(text).length > 20);
      });
    });

    test("a benchmark that a signal interrupts leaves no server and no data", async () => {
      await withTemporaryDirectory(async (directory) => {
        const child = bench(["redis", "--short", "--dir", directory]);
        await child.until(() => (serversIn(directory).length >= 2 ? true : null), 60_000);
        const { code } = await child.end("SIGINT");
        assert.is(code, 130);
        assert.match(child.stderr, "stopped by SIGINT");
        for (let attempt = 0; attempt < 1_000 && serversIn(directory).length > 0; attempt += 1) {
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
        assert.equal(serversIn(directory), []);
        assert.equal(readdirSync(directory), []);
      });
    });

    test("if Redis is not installed, the benchmark names the packages to install and starts nothing", async () => {
      const child = bench(["--short"], { ...process.env, PATH: dirname(process.execPath) + "-no" });
      const { code } = await child.waitForExit(LIMIT_MS);
      assert.is(code, 1);
      assert.match(child.stderr, "redis-server is not installed (apt-get install redis-server)");
      assert.match(child.stderr, "redis-benchmark is not installed (apt-get install redis-tools)");
      assert.is(child.stdout, "");
    });

    test("an unknown benchmark is refused with the usage, when run from the sources", async () => {
      const args = ["--import", import.meta.resolve("tsx"), program, "rediss"];
      const child = new ManagedProcess({ command: process.execPath, args });
      const { code } = await child.waitForExit(LIMIT_MS);
      assert.is(code, 2);
      assert.match(child.stderr, 'unknown benchmark "rediss"');
      assert.match(child.stderr, "npm run bench --");
    });
  },
  { timeoutMs, needs: ["redis-server", "redis-benchmark", "java", "javac", "mvn"] },
);
