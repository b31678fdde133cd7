/**
 * Runs the short form of `npm run bench -- peers`, once with Paxlock alone and once with every installed
 * system. Exactly the systems that are not installed must be reported as missing. Performance is not checked.
 */
// runner: release
// runner: online (Go downloads etcd)
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { PARTS, type Part } from "../../bench/peers/parts.ts";
import type { PeersReport } from "../../bench/peers/results.ts";
import { serviceOf, SYSTEMS } from "../../bench/peers/systems.ts";
import { compile } from "../support/bundle.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const program = fileURLToPath(new URL("../../bench/main.ts", import.meta.url));
/** The bundle starts several seconds faster than the sources under tsx. */
const bundle = await compile(program);
const LIMIT_MS = 240_000;
const timeoutMs = 300_000;
const STARTED_LIMIT_MS = 120_000;

function bench(args: readonly string[], env: NodeJS.ProcessEnv = process.env): ManagedProcess {
  return new ManagedProcess({
    command: process.execPath,
    args: [bundle, "peers", "--short", ...args],
    env,
  });
}

/** Lists the processes, other than the benchmark, that have `directory` in their command line or working directory. */
function serversIn(directory: string): string[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .flatMap((pid) => {
      try {
        const line = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
        return [`${pid} ${line} in ${readlinkSync(`/proc/${pid}/cwd`)}`];
      } catch {
        return [];
      }
    })
    .filter((line) => line.includes(directory) && !line.includes(bundle));
}

/** Runs the comparison, asserts that it succeeds, and returns its results. */
async function measured(
  directory: string,
  parts: readonly Part[],
  env?: NodeJS.ProcessEnv,
): Promise<{ text: string; svg: string; peers: PeersReport }> {
  const [json, svg] = [join(directory, "figures.json"), join(directory, "chart.svg")];
  const data = join(directory, "data");
  const selected = parts.flatMap((part) => ["--part", part]);
  const child = bench([...selected, "--json", json, "--svg", svg, "--dir", data], env);
  const { code } = await child.waitForExit(LIMIT_MS);
  assert.is(code, 0, child.describe());
  assert.equal(readdirSync(data), [], "nothing stays on disk");
  assert.equal(serversIn(directory), [], "nothing stays running");
  const { peers } = JSON.parse(readFileSync(json, "utf8")) as { peers: PeersReport };
  return { text: child.stdout, svg: readFileSync(svg, "utf8"), peers };
}

suite(
  "benchmark of peers",
  (test) => {
    test("without other systems, Paxlock is measured alone and their install command is shown", async () => {
      await withTemporaryDirectory(async (directory) => {
        const env = { ...process.env, PATH: `${dirname(process.execPath)}-no` };
        const parts = ["throughput", "contention", "connections", "failover"] as const;
        const { text, peers } = await measured(directory, parts, env);
        assert.equal(peers.growth, [], "only the selected parts run");
        for (const { rows } of peers.workloads) {
          assert.ok(rows.length > 0);
          for (const { system } of rows) assert.match(system, /^paxlock-/);
        }
        assert.match(text, "redis-server is not installed (apt-get install redis-server)");
        assert.match(text, "etcd is not installed (apt-get install golang)");
        assert.match(text, /zookeeper is not installed \(apt-get install .*default-jre-headless\)/);
        assert.match(
          text,
          /to have them all: apt-get update && RUNLEVEL=1 apt-get install -y .*golang/,
        );
      });
    });

    test("a benchmark that a signal interrupts leaves no server, no client and no data", async () => {
      await withTemporaryDirectory(async (directory) => {
        const child = bench(["--dir", directory]);
        const measuring = (): true | null => (child.stderr.includes("round 1") ? true : null);
        await child.until(measuring, STARTED_LIMIT_MS);
        assert.ok(serversIn(directory).length >= 3);
        const { code } = await child.end("SIGINT");
        assert.is(code, 130);
        for (let attempt = 0; attempt < 1_000 && serversIn(directory).length > 0; attempt += 1) {
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
        assert.equal(serversIn(directory), []);
        assert.equal(readdirSync(directory), []);
      });
    });

    test("every system that is installed has a row in each workload, the others are named", async () => {
      await withTemporaryDirectory(async (directory) => {
        const { text, svg, peers } = await measured(directory, PARTS);
        const takers = SYSTEMS.filter(({ service }) => serviceOf(service).missing().length === 0);
        for (const { kind, title, rows } of peers.workloads) {
          const taking = takers.filter(({ contends, crowds }) => {
            return { pairs: true, contended: contends, held: crowds }[kind];
          });
          assert.equal(
            rows.map(({ system }) => system),
            taking.map(({ id }) => id),
            title,
          );
          for (const { system, pairsPerSecond, p50Ms, serverSeconds, ...row } of rows) {
            for (const { median } of [pairsPerSecond, p50Ms]) assert.ok(median > 0, system);
            assert.ok(serverSeconds.median >= 0, system);
            // Several systems are under load at once, so disk writes cannot be attributed to one of them.
            assert.is(row.deviceBytesPerPair, null, system);
          }
          for (const { title: name } of rows) assert.match(text, name);
        }
        assert.equal(
          peers.workloads.map(({ id }) => id),
          ["pairs-1", "pairs-10", "contended-0", "contended-50", "held"],
        );
        const clusters = new Set<string>(takers.map(({ service }) => service));
        for (const rows of [peers.failover, peers.frozenFailover])
          assert.equal(
            rows.map(({ system }) => system),
            ["paxlock", "etcd", "zookeeper"].filter((id) => clusters.has(id)),
          );
        assert.equal(
          peers.fresh.map(({ id }) => id),
          ["fresh-pairs-10", "fresh-contended-0"],
        );
        assert.match(text, "10 workers: the first 0.2 s of fresh nodes");
        assert.is(peers.growth.length, 2);
        // 500 renewals and 100 lock/unlock pairs per second give 120 samples in 200 ms.
        for (const row of [peers.million?.one, peers.million?.three]) {
          assert.ok((row?.overall.count ?? 0) >= 120);
        }
        assert.match(text, "1,000 held locks, 500 renewals");
        assert.ok(peers.targets.every(({ reached }) => reached === null));
        const lacking = SYSTEMS.filter((system) => !takers.includes(system));
        const names = new Set(lacking.map(({ service }) => serviceOf(service).name));
        const said = peers.missing.filter((line) => line.includes("is not installed"));
        assert.is(said.length, names.size);
        for (const name of names) assert.match(text, `${name} is not installed (apt-get install `);
        assert.match(svg, /^<svg [^]*<\/svg>\n$/);
      });
    });
  },
  { timeoutMs, needs: "redis-server" },
);
