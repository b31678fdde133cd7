/** Applications that keep taking locks during an upgrade: ioredis with default settings, behind an agent, as a tenant. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { withAgents } from "../support/agent-process.ts";
import { taken } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { until } from "../support/until.ts";

const RELEASE = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`;
const LEASE_MS = 3_600_000;
const PAUSE_MS = 50;

const TENANT = "team";

class Application {
  readonly redis: Redis;
  readonly problems: string[] = [];
  rounds = 0;
  #isRunning = true;

  constructor(port: number, key: string) {
    this.redis = new Redis({ port, username: TENANT, password: "pw" });
    this.redis.on("close", () => this.problems.push(`${key} was disconnected`));
    this.redis.on("error", ({ message }: Error) => this.problems.push(message));
    this.#run(key).catch((thrown: unknown) => this.problems.push(`${key}: ${String(thrown)}`));
  }

  stop(): void {
    this.#isRunning = false;
    this.redis.disconnect();
  }

  async #run(key: string): Promise<void> {
    const { redis } = this;
    for (; this.#isRunning; this.rounds += 1) {
      const owner = String(this.rounds);
      assert.is(await redis.set(key, owner, "PX", LEASE_MS, "NX"), "OK", "the lock was taken");
      assert.is(await redis.incr(`${key}:rounds`), this.rounds + 1, "the counter is wrong");
      assert.is(await redis.eval(RELEASE, 1, key, owner), 1, "the lock was lost");
      await sleep(PAUSE_MS);
    }
  }
}

/**
 * Runs `upgrade` while the applications use one agent of the build in `root`, and one of this build. Each call of `grow`
 * starts more applications, and checks that all of them work without an error.
 */
export async function withRunningTenants(
  cluster: PaxlockCluster,
  root: URL,
  upgrade: (grow: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const admin = await cluster.node(1).client();
  await taken(admin, "TENANT", "SET", TENANT, "LOCKS", 1_000, "BYTES", 10_000_000);
  await taken(
    admin,
    "ACL",
    "SETUSER",
    TENANT,
    "on",
    ">pw",
    "~*",
    "&*",
    "+@all",
    `tenant=${TENANT}`,
  );
  const nodes = cluster.ids.map((id) => cluster.clientPort(id));
  await withAgents([{ nodes, root }, { nodes }], async (agents) => {
    const running: Application[] = [];
    const grow = async (): Promise<void> => {
      for (const { port } of agents) running.push(new Application(port, `job:${running.length}`));
      for (const application of running) {
        const { rounds, problems } = application;
        await until(
          "the application works",
          () => application.rounds > rounds + 1 || problems.length > 0,
        );
        assert.equal(problems, [], problems.join());
      }
    };
    try {
      await grow();
      await upgrade(grow);
      await grow();
    } finally {
      for (const application of running) application.stop();
    }
  });
}
