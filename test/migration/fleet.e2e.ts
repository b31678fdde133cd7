/** Unmodified libraries keep locking through two agents, while `paxlock migrate` moves their locks back and forth. */
// runner: release (installs and runs Java and Python libraries for minutes)
// runner: timed (a pause must end within the libraries' timeouts)
// runner: online
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { nodeDefaults } from "../agent/default-clients.ts";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { javaProgram, pythonProgram } from "../sdk/projects.ts";
import { contents } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { acquire, project, withVariables, type Programs } from "../without-agent/programs.ts";
import { Contests } from "./contests.ts";
import { createRelayed, installAgent, withTestbed, type Testbed } from "./relayed-application.ts";
import type { SourceRedis } from "./source-redis.ts";
import { pathOf } from "./toolchains.ts";

const MOVES = Number(process.env["MOVES"] ?? 20);
const CACHE_KEYS = 1_000_000;

async function buildLibraries(scratch: string): Promise<Programs> {
  // The recipes need addresses to compile, but their drivers use LOCK_URL instead.
  const ports = { main: [1, 1, 1], sentinel: [1, 1, 1] };
  const cwd = project(scratch, ports, ["locks.py", "RedissonLocks.java", "SpringLocks.java"]);
  const [node, python, java] = await Promise.all([
    nodeDefaults(scratch, ports),
    pythonProgram(cwd, pathOf("../without-agent/drivers/requirements.txt"), "driver.py"),
    javaProgram(cwd, pathOf("../libraries/java/pom.xml"), "Driver.java"),
  ]);
  return {
    Redisson: { ...java, args: [...java.args, "default-Redisson"] },
    ShedLock: { ...java, args: [...java.args, "default-ShedLock"] },
    "redis-py": python,
    redlock4: present(node["redlock4"], "it was built"),
    redlock5: present(node["redlock5"], "it was built"),
  };
}

/** Uses the cache on one direct connection during `event`. Every command must succeed. */
async function withCacheClient(
  { tlsPort, tls }: SourceRedis,
  event: () => Promise<void>,
): Promise<void> {
  const cache = new Redis({
    host: "127.0.0.1",
    port: tlsPort,
    tls: contents(tls),
    retryStrategy: null,
  });
  const over = new AbortController();
  const work = async (): Promise<void> => {
    for (let round = 0; !over.signal.aborted; round += 1) {
      // The other keys share the first characters of the lock keys.
      for (const key of [`cache:${round}`, "billing-report", "job-queue", "redisson"]) {
        await cache.set(key, round);
        assert.is(await cache.get(key), String(round));
      }
      await sleep(20);
    }
  };
  await Promise.all([event().finally(() => over.abort()), work()]).finally(() =>
    cache.disconnect(),
  );
}

async function moveUnderLoad({ migrate, source }: Testbed, contests: Contests): Promise<void> {
  const [acrossAll, acrossOne] = [contests.spanning(), contests.spanning()];
  const pausesMs: number[] = [];
  const move = async (): Promise<void> => {
    const [action, side] = pausesMs.length % 2 === 0 ? ["move", "Paxlock"] : ["back", "Redis"];
    const output = await migrate(action);
    const moved = new RegExp(
      `Paused 2 agents.\nMoved \\d\\d+ keys to ${side}. The pause lasted (\\d+) ms`,
    );
    assert.match(output, moved);
    pausesMs.push(Number(moved.exec(output)?.[1]));
    assert.equal(contests.problems, [], `after move ${pausesMs.length}`);
  };
  const moveRepeatedly = async (): Promise<void> => {
    while (pausesMs.length < MOVES) await acrossOne(move);
  };
  try {
    await withCacheClient(source, async () => acrossAll(async () => contests.busy(moveRepeatedly)));
  } finally {
    console.log(`summary: ${contests.grants} grants; pauses of ${pausesMs.join(", ")} ms`);
  }
}

suite(
  "migration/fleet",
  (test) => {
    test("no holds overlap, no lock is lost, no waiter is stranded and no call fails in moves in both directions", () =>
      withTemporaryDirectory(async (scratch) => {
        const programs = await buildLibraries(scratch);
        await withTestbed({ cacheKeys: CACHE_KEYS }, async (testbed) => {
          await createRelayed(testbed, "billing:*, job-lock:*");
          const agents = [
            await installAgent(testbed, "a"),
            await installAgent(testbed, "b"),
          ] as const;
          const on = async (index: 0 | 1, body: (drivers: readonly Driver[]) => Promise<void>) =>
            withPrograms(withVariables(programs, { LOCK_URL: agents[index].url }), body);
          await on(0, async (first) =>
            on(1, async (second) => {
              const drivers = [...first, ...second];
              for (const { job } of await Promise.all(drivers.map(acquire))) await job.end();
              const contests = new Contests(
                first.map((driver, index) => [driver, present(second[index], "both run it")]),
              );
              await moveUnderLoad(testbed, contests);

              assert.equal(contests.problems, []);
              for (const { stderr } of drivers) assert.not.match(stderr, /WARN|ERROR|Exception/);
              for (const agent of agents) assert.not.match(agent.process.stdout, '"msg":"closed');
              const keys = await (await testbed.source.master.client()).call("DBSIZE");
              assert.ok(Number(keys) > CACHE_KEYS, "the cache has kept its keys");
            }),
          );
        });
      }));
  },
  { needs: ["redis-server", "openssl", "python3", "pip3", "javac", "mvn"], timeoutMs: 1_200_000 },
);
