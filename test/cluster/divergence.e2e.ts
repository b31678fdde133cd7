/** The steps of "Replicas differ" in `docs/operations.md`, with real processes and a planted determinism bug. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { withAgent } from "../support/agent-process.ts";
import { move, taken, textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import type { Paxlock } from "../support/paxlock-process.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { withPlantedBug } from "../support/planted-build.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

/** A node that is started with `--zone N` skips N tokens when it creates the key `trigger`. */
const SKIPS_TOKENS = {
  after: "createItem(db, key, value, deadlineMs, content = null) {",
  insert: `if (key === "trigger") this.raiseTokens(0, this.tokenCounter + Number(process.argv.at(-1)));`,
};

const cli = ({ port }: Paxlock, ...args: string[]) => runPaxlock([...args, "--port", `${port}`]);

async function tokenFrom(node: Paxlock, key: string): Promise<number> {
  return until(`a grant of ${key}`, async () => {
    const reply = await (await node.client()).call("LOCK.ACQUIRE", key, "owner", "1500");
    return Array.isArray(reply) && Number(reply[0]);
  });
}

async function isQuarantined(cluster: PaxlockCluster, id: number): Promise<boolean> {
  return (await cluster.status(id))?.groups[0]?.divergence?.isQuarantined === true;
}

async function untilQuarantined(cluster: PaxlockCluster, ids: readonly number[]): Promise<void> {
  for (const id of ids) {
    await until(`node ${id} is quarantined`, async () => isQuarantined(cluster, id));
  }
}

suite(
  "replicas differ",
  (test) => {
    test("a diverged node is named, stays quarantined, and serves again only with --replica-mismatch warn", () =>
      withPlantedBug(SKIPS_TOKENS, (root) =>
        withPaxlockCluster({ doors: ["http"] }, async (cluster) => {
          const [bad, good] = [cluster.node(1), cluster.node(2)];
          await bad.restart(root, ["--zone", "500"]);
          await cluster.untilWell();
          await tokenFrom(good, "before");
          const equal = await cli(good, "verify");
          assert.equal(
            [equal.code, equal.stdout],
            [0, "group 0: the replicas on nodes 1, 2, 3 are equal\n"],
          );

          await tokenFrom(good, "trigger");
          await untilQuarantined(cluster, [1]);
          await until("the log names the cause", () => bad.stdout.includes("is quarantined"));
          let attempt = 0;
          await until(
            "the tokens rise",
            async () => (await tokenFrom(good, `${(attempt += 1)}`)) > 500,
          );
          for (const command of ["status", "verify"]) {
            const { code, stdout } = await cli(good, command);
            assert.is(code, 1);
            assert.match(stdout, /diverged in group 0 .* replace node 1/s);
          }

          await bad.restart();
          const http = `http://127.0.0.1:${cluster.doorPort(1, "http")}`;
          assert.is((await fetch(`${http}/readyz`)).status, 503);
          assert.match(
            await (await fetch(`${http}/metrics`)).text(),
            /^paxlock_group_quarantined\{.*\} 1$/m,
          );

          const file = join(cluster.directory(1), "diverged-0.json");
          assert.ok(existsSync(file));
          writeFileSync(file, "{");
          await bad.restart();
          await until("a damaged file still counts", () =>
            bad.stdout.includes("so its replica is quarantined"),
          );

          for (const id of cluster.ids)
            await cluster.node(id).restart(undefined, ["--replica-mismatch", "warn"]);
          assert.ok((await tokenFrom(bad, "after")) > 500);
        }),
      ));

    test("a quarantined node gives up its bound locks and serves no revoked user, and an agent's subscriber switches", () =>
      withPlantedBug(SKIPS_TOKENS, (root) =>
        withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster) => {
          const [bad, good] = [cluster.node(1), cluster.node(2)];
          await bad.restart(root, ["--zone", "500"]);
          await cluster.untilWell();
          const [admin, user] = [await good.client(), await bad.client()];
          // The key "b" is in group 0 with the users, and "a" is in group 1.
          await move(admin, "KEY", "trigger", "TO", 0);
          await taken(admin, "ACL", "SETUSER", "app", "on", ">pw", "~*", "&*", "+@all");
          assert.is(await taken(user, "AUTH", "app", "pw"), "OK");
          const connect = (port: number) => new Redis({ port, retryStrategy: () => null });
          const [holder, subscriber] = [connect(bad.port), connect(bad.port)];
          assert.ok(await holder.call("LOCK.ACQUIRE", "b", "me", 0, "BIND"));
          await subscriber.subscribe("news");

          await withAgent({ nodes: [bad.port, good.port] }, async (agent) => {
            const carried = connect(agent.port);
            await carried.subscribe("news");
            await tokenFrom(good, "trigger");
            await untilQuarantined(cluster, [1]);
            await taken(admin, "ACL", "DELUSER", "app");
            for (const command of ["SET a v", "GET a", "PUBLISH news m", "MONITOR", "SHUTDOWN"])
              assert.match(
                textOf(await user.call(...command.split(" "))),
                /CLUSTERDOWN .* quarantined/,
              );
            await until("the clients are disconnected", () =>
              [holder, subscriber].every(({ status }) => status === "end"),
            );
            await tokenFrom(good, "b");
            assert.match((await cli(bad, "status")).stdout, /diverged in group 0/);
            assert.equal([carried.status, agent.closings], ["ready", []]);
            carried.disconnect();
          });
        }),
      ));

    test("if no majority agrees, a restore from the data directories continues above every side", () =>
      withPlantedBug(SKIPS_TOKENS, (root) =>
        withPaxlockCluster({}, async (cluster) => {
          for (const id of [1, 2]) await cluster.node(id).restart(root, ["--zone", `${id}000`]);
          await cluster.untilWell();
          // A leader change can lose the reply, and quarantined replicas cannot grant a retry.
          const client = await cluster.node(3).client();
          await until(
            "the trigger is applied",
            async () =>
              Array.isArray(await client.call("LOCK.ACQUIRE", "trigger", "owner", "1500")) ||
              isQuarantined(cluster, 3),
          );
          await untilQuarantined(cluster, cluster.ids);
          assert.match(
            (await cli(cluster.node(3), "status")).stdout,
            /no majority agrees.* paxlock restore/s,
          );

          for (const id of cluster.ids) await cluster.node(id).stop();
          await withPaxlock(
            { args: ["--bootstrap", "restore", "--cluster-id", "new"] },
            async (fresh) => {
              const directories = cluster.ids.map((id) => cluster.directory(id));
              const restored = await cli(fresh, "restore", ...directories, "--hold", "2s");
              assert.is(restored.code, 0, restored.stderr);
              assert.ok((await tokenFrom(fresh, "trigger")) > 2001);
            },
          );
        }),
      ));
  },
  { timeoutMs: 120_000 },
);
