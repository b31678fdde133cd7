/**
 * Agents and connectors of this build and of the previous release work with the nodes of both, and switch between them.
 */
// runner: online (installs the packages of an earlier release)
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import * as current from "../../src/client/index.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { withAgents } from "../support/agent-process.ts";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { untilLevel } from "./levels.ts";
import { LAST_RELEASE, releasedBuild, unavailable } from "./released-build.ts";

const THIS_BUILD = new URL("../../", import.meta.url);

/** A node keeps messages from its first link on. Two such pauses outlast the longest delay of a redial. */
const RELINK_MS = 1_500;

/** Larger than a stream's window. */
const LARGE = "x".repeat(600_000);

/** Counts on one connection, in a database that a switch must restore, and receives each count on another. */
class Application {
  readonly #name: string;
  readonly #redis: Redis;
  readonly #subscriber: Redis;
  readonly #problems: string[] = [];
  readonly #messages: number[] = [];
  readonly #counts: unknown[] = [];

  constructor(name: string, redis: Redis) {
    this.#name = name;
    this.#redis = redis;
    this.#subscriber = redis
      .duplicate()
      .on("message", (_, text) => this.#messages.push(Number(text)));
    for (const client of [redis, this.#subscriber]) {
      client.on("error", ({ message }) => this.#problems.push(message));
      client.on("close", () => this.#problems.push("closed"));
    }
  }

  async countDuring(work: Promise<unknown>): Promise<void> {
    const script =
      "local n = redis.call('incr', KEYS[1]) redis.call('publish', KEYS[1], n) return n";
    const done = new AbortController();
    void work.finally(() => done.abort()).catch(() => undefined);
    if (this.#counts.length === 0) await this.#subscriber.subscribe(this.#name);
    do this.#counts.push(await this.#redis.eval(script, 1, this.#name));
    while (!done.signal.aborted);
    await work;
    const echoes = await Promise.all([this.#redis.echo(LARGE), this.#redis.echo(LARGE)]);
    assert.ok(
      echoes.every((echo) => echo === LARGE),
      this.#name,
    );
    await until("all messages arrive", () => {
      assert.equal(this.#problems, [], this.#name);
      return this.#messages.length >= this.#counts.length;
    });
    const expected = this.#counts.map((_, index) => index + 1);
    assert.equal([this.#counts, this.#messages], [expected, expected], this.#name);
  }

  async wait(): Promise<void> {
    const [waiter, key] = [this.#redis.duplicate(), `${this.#name}:list`];
    try {
      const [popped] = await Promise.all([waiter.blpop(key, 0), this.#redis.rpush(key, "job")]);
      assert.equal(popped, [key, "job"]);
    } finally {
      waiter.disconnect();
    }
  }

  close(): void {
    this.#redis.disconnect();
    this.#subscriber.disconnect();
  }
}

suite(
  "upgrade/agents",
  (test) => {
    test(`old and new agents and connectors notice nothing of a rolling upgrade from ${LAST_RELEASE.version} and its rollback`, async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      const released = (await import(new URL("dist/client/index.js", root).href)) as typeof current;
      await withPaxlockCluster({ root }, async (cluster) => {
        await untilLevel(cluster, LAST_RELEASE.featureLevel);
        const nodes = cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
        await withAgents(
          [
            { nodes, root },
            { nodes, args: ["--application", "shop"] },
          ],
          async (agents) => {
            const applications = [
              ...agents.map(({ port }) => new Redis({ host: "127.0.0.1", port, db: 3 })),
              ...[released, current].map(
                (build) => new Redis({ Connector: build.agentConnector(nodes), db: 3 }),
              ),
            ].map(
              (redis, index) =>
                new Application(
                  `${index % 2 === 0 ? "old" : "new"} ${index < 2 ? "agent" : "connector"}`,
                  redis,
                ),
            );
            const check = async (work: Promise<unknown>): Promise<void> => {
              await Promise.all(applications.map(async (each) => each.countDuring(work)));
              for (const each of applications) await each.wait();
            };
            const upgrade = async (action: string): Promise<unknown> =>
              taken(await cluster.node(1).client(), "PAXOS.UPGRADE", action);
            const restartAll = async (build: URL): Promise<void> => {
              for (const id of cluster.ids) {
                await check(
                  cluster
                    .node(id)
                    .restart(build)
                    .then(async () => Promise.all([cluster.untilWell(), sleep(RELINK_MS)])),
                );
              }
            };
            try {
              await check(Promise.resolve());
              await upgrade("HOLD");
              for (const build of [THIS_BUILD, root, THIS_BUILD]) await restartAll(build);
              await check(upgrade("CONFIRM"));
              await check(untilLevel(cluster, FEATURE_LEVEL));
              await restartAll(THIS_BUILD);
            } finally {
              for (const each of applications) each.close();
            }
          },
        );
      });
    });
  },
  { timeoutMs: 240_000, unavailable: unavailable(LAST_RELEASE.commit) },
);
