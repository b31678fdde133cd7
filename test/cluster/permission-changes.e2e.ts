/** When a change of users or tenants takes effect: at the node that replies, and for commands that are blocked. */
import * as assert from "uvu/assert";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import type { RespClient } from "../support/resp-client.ts";
import type { RespValue } from "../support/resp3-reader.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

/** Longer than the test may take: no wait ends by itself. */
const WAIT_MS = 60_000;

function textOf(reply: RespValue): string {
  return reply instanceof RespError ? reply.message : String(reply);
}

async function logIn(cluster: PaxlockCluster, id: number, name: string): Promise<RespClient> {
  const client = await cluster.node(id).client();
  assert.is(await client.call("AUTH", name, "x"), "OK");
  return client;
}

async function untilInfoHas(client: RespClient, line: string): Promise<void> {
  await until(line, async () => textOf(await client.call("INFO")).includes(`${line}\r\n`));
}

async function changesHoldAtOnce(cluster: PaxlockCluster, id: number): Promise<void> {
  const [admin, user] = [await cluster.node(id).client(), await cluster.node(id).client()];
  for (let round = 0; round < 5; round += 1) {
    const password = `secret${id}${round}`;
    assert.is(await admin.call("ACL", "SETUSER", "ann", "on", `>${password}`, "+ping"), "OK");
    assert.is(await user.call("AUTH", "ann", password), "OK");
    assert.is(await user.call("PING"), "PONG");
    assert.is(await admin.call("ACL", "SETUSER", "ann", `<${password}`, "-ping"), "OK");
    assert.match(textOf(await user.call("PING")), /^NOPERM/);
    assert.match(textOf(await user.call("AUTH", "ann", password)), /^WRONGPASS/);
  }

  const tenant = `team${id}`;
  assert.is(await admin.call("TENANT", "SET", tenant), "OK");
  const rules = ["on", ">x", "+@all", `tenant=${tenant}`];
  assert.is(await admin.call("ACL", "SETUSER", tenant, ...rules), "OK");
  const member = await logIn(cluster, id, tenant);
  assert.is(await admin.call("TENANT", "SET", tenant, "RATE", 1), "OK");
  const burst = await member.pipeline(Array.from({ length: 100 }, () => ["DBSIZE"]));
  assert.match(textOf(burst.at(-1) ?? null), /^QUOTA/);

  // As in Redis, a user that deletes itself gets the reply before its connection is closed.
  assert.is(await admin.call("ACL", "SETUSER", "root", "on", ">x", "+@all"), "OK");
  const root = await logIn(cluster, id, "root");
  assert.is(await root.call("ACL", "DELUSER", "root"), 1);
  await root.untilClosed();
}

async function blockedCommandsAreDenied(
  cluster: PaxlockCluster,
  { waitsAt, changesAt }: { readonly waitsAt: number; readonly changesAt: number },
): Promise<void> {
  const [admin, local] = [
    await cluster.node(changesAt).client(),
    await cluster.node(waitsAt).client(),
  ];
  await admin.call("FLUSHALL");
  assert.is(await local.call("ACL", "SETUSER", "app", "on", ">x", "~*", "&*", "+@all"), "OK");
  await admin.call("LOCK.ACQUIRE", "lock", "admin", WAIT_MS);
  await admin.call("LOCK.ACQUIRE", "quiet", "admin", WAIT_MS);
  const ticket = textOf(
    await admin.call("LOCK.ACQUIRE", "quiet", "async", WAIT_MS, "WAIT", WAIT_MS, "ASYNC"),
  );
  const commands = [
    ["BLPOP", "kept:jobs", 60],
    ["BLPOP", "jobs", 60],
    ["BLMOVE", "source", "kept:target", "LEFT", "LEFT", 60],
    ["BZPOPMIN", "kept:scores", 60],
    ["LOCK.ACQUIRE", "lock", "app", WAIT_MS, "WAIT", WAIT_MS],
    ["LOCK.ACQUIREALL", 2, "kept:lock", "lock", "all", WAIT_MS, "WAIT", WAIT_MS],
    ["LOCK.WATCH", "unused", Number.MAX_SAFE_INTEGER, "WAIT", WAIT_MS],
    ["LOCK.TICKET", ticket, "WAIT", WAIT_MS],
  ];
  const clients = await Promise.all(commands.map(() => logIn(cluster, waitsAt, "app")));
  const [permitted, ...denied] = clients.map((client, at) => client.call(...(commands[at] ?? [])));
  const overHttp = fetch(`http://127.0.0.1:${cluster.doorPort(waitsAt, "http")}/v1/locks/lock`, {
    method: "POST",
    headers: { authorization: `Basic ${btoa("app:x")}`, "content-type": "application/json" },
    body: JSON.stringify({ owner: "http", ttlMs: WAIT_MS, waitMs: WAIT_MS }),
  });
  await untilInfoHas(local, `blocked_clients:${commands.length + 1}`);

  assert.is(await admin.call("ACL", "SETUSER", "app", "resetkeys", "~kept:*", "-bzpopmin"), "OK");
  // Another node applies the change slightly later, and would deliver a grant until then.
  if (waitsAt !== changesAt) await untilInfoHas(local, "blocked_clients:1");
  assert.is(await admin.call("LOCK.RELEASE", "lock", "admin"), 1);

  for (const reply of await Promise.all(denied)) assert.match(textOf(reply), /^NOPERM/);
  assert.is((await overHttp).status, 403);
  await admin.pipeline(["jobs", "source", "kept:jobs"].map((key) => ["LPUSH", key, "job"]));
  assert.equal(await permitted, ["kept:jobs", "job"]);
  assert.is(await admin.call("EXISTS", "jobs", "source"), 2);
  assert.is(await admin.call("EXISTS", "lock", "kept:lock", "kept:target"), 0);
  assert.match(textOf(await admin.call("LOCK.CANCEL", ticket)), "state,cancelled");
  assert.match(JSON.stringify(await local.call("ACL", "LOG")), '"object","bzpopmin"');
}

suite(
  "cluster/permission-changes",
  (test) => {
    test("a permission change is in force at the node that replies, and ends the waits that it forbids at every node", async () => {
      await withPaxlockCluster({ doors: ["http"] }, async (cluster) => {
        for (const id of cluster.ids) await changesHoldAtOnce(cluster, id);
        for (const id of cluster.ids) {
          await blockedCommandsAreDenied(cluster, { waitsAt: id, changesAt: id });
          await blockedCommandsAreDenied(cluster, { waitsAt: id, changesAt: (id % 3) + 1 });
        }
      });
    });
  },
  { timeoutMs: 50_000 },
);
