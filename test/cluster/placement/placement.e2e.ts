/** Six nodes with three replicas per group: every node serves every feature, and reports what it hosts. */
// runner: release
// runner: timed (needs both cores)
import * as assert from "uvu/assert";
import { statusText } from "../../../src/cli/admin/status-text.ts";
import {
  fieldsOf,
  keyIn,
  move,
  openGroups,
  taken,
  textOf,
  untilSlots,
} from "../../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { RespClient } from "../../support/resp-client.ts";
import type { RespValue } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { SCENARIOS } from "./placement-scenarios.ts";

/** Group 1 has the lower half of the slots, and group 2 the upper half. */
const NEAR = keyIn("tag", 0, 8191);
const FAR = keyIn("tag", 8192, 16383);

interface Layout {
  readonly cluster: PaxlockCluster;
  readonly admin: RespClient;
  /** The hosts of group 1, and the other nodes. */
  readonly hosts: readonly number[];
  readonly others: readonly number[];
}

async function place(cluster: PaxlockCluster): Promise<Layout> {
  const admin = await cluster.node(1).client();
  await taken(admin, "PAXOS.REPLICAS", 3);
  await taken(admin, "PAXOS.BALANCE", "OFF");
  await openGroups(admin, 3);
  await move(admin, "SLOTS", "0-8191", "TO", 1);
  await move(admin, "SLOTS", "8192-16383", "TO", 2);
  for (const id of cluster.ids) await untilSlots(await cluster.node(id).client(), 0, 8192, 8192);
  const view = await cluster.until(
    "the groups run on their hosts",
    ({ changes, problems }) => changes[0] ?? problems[0] ?? null,
  );
  const hosts = view.groups[1]?.hosts ?? [];
  const others = cluster.ids.filter((id) => !hosts.includes(id));
  assert.equal(view.groups[2]?.hosts, others);
  return { cluster, admin, hosts, others };
}

async function http(
  cluster: PaxlockCluster,
  node: number,
  method: string,
  path: string,
  body?: object,
): Promise<Response> {
  const json =
    body === undefined
      ? {}
      : { body: JSON.stringify(body), headers: { "content-type": "application/json" } };
  return fetch(`http://127.0.0.1:${cluster.doorPort(node, "http")}${path}`, { method, ...json });
}

async function playScenarios({ cluster, hosts, others }: Layout): Promise<void> {
  const failures: string[] = [];
  for (const [index, { name, play, expected }] of SCENARIOS.entries()) {
    for (const node of [others[index % 3] ?? 0, hosts[0] ?? 0]) {
      const run = `run${index}at${node}`;
      const clients: RespClient[] = [];
      const connect = async (id = node): Promise<RespClient> => {
        const client = await cluster.node(id).client();
        clients.push(client);
        return client;
      };
      const replies = await play({
        ...{ run, connect, here: await connect(), host: await connect(hosts[1]) },
        key: (word) => `{${NEAR}}${run}:${word}`,
        farKey: (word) => `{${FAR}}${run}:${word}`,
        http: async (method, path, body) => http(cluster, node, method, path, body),
      }).catch(String);
      const text = JSON.stringify(replies);
      if (text !== JSON.stringify(expected)) failures.push(`${name}, at node ${node}: ${text}`);
      for (const client of clients) client.close();
    }
  }
  assert.equal(failures, [], `nodes ${hosts.join()} host the group\n${failures.join("\n")}`);
}

/** Each node's Redlock port is a separate server, although all of them store the key in one group. */
async function checkRedlockPorts({ cluster }: Layout): Promise<void> {
  for (const id of cluster.ids) {
    const client = await RespClient.connect({ port: cluster.doorPort(id, "redlock") });
    const replies = await client.pipeline([
      ["SET", NEAR, "a", "NX", "PX", 60_000],
      ["SET", NEAR, "b", "NX", "PX", 60_000],
      ["DEL", NEAR],
    ]);
    client.close();
    assert.equal(replies, ["OK", null, 1]);
  }
}

async function checkReports({ cluster, admin, hosts, others }: Layout): Promise<void> {
  const [host = 0, other = 0] = [hosts[0], others[0]];
  const metrics = async (node: number): Promise<string> =>
    (await http(cluster, node, "GET", "/metrics")).text();
  await Promise.all([metrics(host), metrics(other), admin.call("FLUSHALL")]);
  for (const key of [`{${NEAR}}a`, `{${NEAR}}b`, FAR])
    await admin.call("LOCK.ACQUIRE", key, "a", 60_000);
  for (const [node, group, keys] of [
    [host, 1, 2],
    [other, 2, 1],
  ] as const) {
    const client = await cluster.node(node).client();
    await until(`INFO of node ${node} counts hosted keys and all keys`, async () => {
      const info = String(await client.call("INFO"));
      return info.includes(`hosted_groups:2\r\nhosted_keys:${keys}\r\n`) &&
        info.includes("db0:keys=3,")
        ? true
        : null;
    });
    const lines = (await metrics(node)).split("\n");
    assert.equal(
      lines.filter((line) => /^paxlock_(group_lock_events_total|keys)\{/.test(line)).sort(),
      [
        `paxlock_group_lock_events_total{event="acquired",group="${group}"} ${keys}`,
        'paxlock_keys{db="0"} 3',
      ],
    );
  }
  const groups = (await admin.call("PAXOS.GROUPS")) as RespValue[];
  assert.equal(
    groups.slice(1).map((group) => fieldsOf(group)["hosts"]),
    [hosts, others],
  );
  const view = await cluster.until("all is well", ({ problems }) => problems[0] ?? null);
  assert.match(statusText(view), /All is well/);
  assert.not.match(statusText(view), /catching up|not yet|under way/);
  const shown = (await (await http(cluster, other, "GET", "/v1/cluster")).json()) as typeof view;
  assert.equal([shown.groups[1]?.hosts, shown.changes], [hosts, []]);
}

async function checkHandover({ cluster, hosts, others }: Layout): Promise<void> {
  const [other = 0] = others;
  const client = await cluster.node(other).client();
  const { groups } = await cluster.until(
    "group 1 has a leader",
    (view) => view.problems[0] ?? null,
  );
  const next = hosts.find((id) => id !== groups[1]?.leader) ?? 0;
  assert.is(await client.call("PAXOS.HANDOVER", 1, next), "OK");
  assert.is((await cluster.status(next))?.groups[1]?.leader, next);
  assert.match(textOf(await client.call("PAXOS.HANDOVER", 1, other)), /not a member of group 1/);
  const learner = cluster.ids.find((id) => groups[0]?.hosts?.includes(id) === false) ?? 0;
  assert.match(textOf(await client.call("PAXOS.HANDOVER", 0, learner)), /does not vote in group 0/);
}

async function checkReadiness({ cluster, hosts, others }: Layout): Promise<void> {
  const [node = 0, ...rest] = others;
  const client = await cluster.node(node).client();
  const discovery = await RespClient.connect({ port: cluster.doorPort(node, "cluster") });
  const sentinel = await RespClient.connect({ port: cluster.doorPort(node, "sentinel") });
  const health = async (): Promise<readonly unknown[]> => [
    (await http(cluster, node, "GET", "/readyz")).status,
    textOf(await client.call("PAXOS.HEALTH")).split(" ")[0],
    textOf(await client.call("ROLE")).split(",")[0],
    /cluster_state:(\w+)/.exec(textOf(await discovery.call("CLUSTER", "INFO")))?.[1],
    Array.isArray(await sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks")),
  ];
  const untilLeaderless = async (group: number): Promise<unknown> =>
    until(`group ${group} has no leader`, async () => {
      const metrics = await (await http(cluster, node, "GET", "/metrics")).text();
      return metrics.includes(`paxlock_group_leaderless{group="${group}"} 1`);
    });
  const ready = [200, "OK", "master", "ok", true];
  assert.equal(await health(), ready);
  await Promise.all(hosts.map(async (id) => cluster.node(id).kill()));
  await untilLeaderless(1);
  assert.equal(await health(), ready);
  assert.is(await client.call("SET", FAR, 1), "OK");
  await Promise.all(rest.map(async (id) => cluster.node(id).kill()));
  await untilLeaderless(2);
  assert.equal(await health(), [503, "CLUSTERDOWN", "slave", "fail", false]);
  discovery.close();
  sentinel.close();
}

suite(
  "cluster/placement",
  (test) => {
    test("a node serves and reports a group that it does not host, and stays ready when that group fails", async () => {
      const doors = ["http", "redlock", "cluster", "sentinel"] as const;
      await withPaxlockCluster(
        { nodes: 6, doors, args: ["--session-grace", "0"] },
        async (cluster) => {
          const layout = await place(cluster);
          await checkReports(layout);
          await playScenarios(layout);
          await checkRedlockPorts(layout);
          await checkHandover(layout);
          await checkReadiness(layout);
        },
      );
    });
  },
  { timeoutMs: 180_000 },
);
