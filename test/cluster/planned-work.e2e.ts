/** Handovers, graceful stops and removals answer every request that they run. */
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { encodeCommand, RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

/** A pause of a node on a busy machine must not count as its failure. */
const OPTIONS = { doors: ["sentinel", "http"], args: ["--election-timeout", "3s"] } as const;

async function callOnce(port: number, ...args: readonly string[]): Promise<unknown> {
  const client = await RespClient.connect({ port });
  return client.call(...args).finally(() => client.close());
}

/** Returns the master that a node reports, or 0. */
async function masterAt(cluster: PaxlockCluster, id: number): Promise<number> {
  const port = cluster.doorPort(id, "sentinel");
  const reply = await callOnce(port, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m").catch(() => null);
  const address = Array.isArray(reply) ? Number(reply[1]) : 0;
  return cluster.ids.find((each) => cluster.clientPort(each) === address) ?? 0;
}

/** Increments counters at the master. Like Redisson, it drops its connections when any port reports another master. */
class Counters {
  master = 0;
  moves = -1;
  /** The replies that show a request to have failed, or to have run without a reply. */
  readonly faults: string[] = [];
  readonly #cluster: PaxlockCluster;
  readonly #clients = new Set<RespClient>();
  readonly #counts = [0, 0, 0, 0];
  readonly #loops: readonly Promise<void>[];
  #isStopped = false;

  constructor(cluster: PaxlockCluster) {
    this.#cluster = cluster;
    this.#loops = [this.#follow(), ...this.#counts.map(async (_, index) => this.#count(index))];
  }

  async progress(): Promise<void> {
    const goals = this.#counts.map((count) => count + 30);
    await until("all counters advance", () =>
      goals.every((goal, index) => (this.#counts[index] ?? 0) >= goal),
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #follow(): Promise<void> {
    for (let turn = 0; !this.#isStopped; turn += 1) {
      const master = await masterAt(this.#cluster, 1 + (turn % 3));
      if (master !== 0 && master !== this.master) {
        this.master = master;
        this.moves += 1;
        for (const client of this.#clients) client.close();
      }
      await sleep(20);
    }
  }

  async #count(index: number): Promise<void> {
    // A closed or refused connection is retried.
    for (; !this.#isStopped; await sleep(20)) await this.#connect(index).catch(() => undefined);
  }

  async #connect(index: number): Promise<void> {
    const client = await RespClient.connect({ port: this.#cluster.clientPort(this.master) });
    this.#clients.add(client);
    while (!this.#isStopped) {
      const reply = await client.call("INCR", `counter:${index}`);
      const expected = (this.#counts[index] ?? 0) + 1;
      if (reply !== expected) this.faults.push(`${String(reply)} instead of ${expected}`);
      if (typeof reply === "number") this.#counts[index] = reply;
    }
    client.close();
  }
}

suite(
  "cluster/planned-work",
  (test) => {
    test("a Sentinel client moves only when its node stops or is removed, and no request runs twice", async () => {
      await withPaxlockCluster(OPTIONS, async (cluster) => {
        const counters = new Counters(cluster);
        const administer = async (...args: readonly (string | number)[]): Promise<void> => {
          await taken(await cluster.node(counters.master).client(), ...args);
          await counters.progress();
        };
        try {
          await counters.progress();
          for (const id of [3, 2, 1]) await administer("PAXOS.HANDOVER", 0, id);
          assert.is(counters.moves, 0);

          for (const leads of [true, false]) {
            const { master } = counters;
            await administer("PAXOS.HANDOVER", 0, leads ? master : 1 + (master % 3));
            await cluster.node(master).stop();
            await counters.progress();
            await cluster.node(master).restart();
            await cluster.untilWell();
          }
          assert.is(counters.moves, 2);

          const removed = counters.master;
          await taken(await cluster.node(1 + (removed % 3)).client(), "PAXOS.REMOVENODE", removed);
          await counters.progress();
          assert.equal([counters.moves, counters.faults], [3, []]);
        } finally {
          await counters.stop();
        }
      });
    });

    test("a stopping node passes its health checks while it owes a reply, and runs no new request", async () => {
      // Long heartbeats keep the node ready while its frozen peers delay the reply.
      const args = [...OPTIONS.args, "--heartbeat-interval", "1s", "--request-timeout", "20s"];
      await withPaxlockCluster({ ...OPTIONS, args }, async (cluster) => {
        const node = cluster.node(3);
        const [early, idle] = [await node.client(), await node.client()];
        await taken(early, "SET", "count", 0);
        for (const id of [1, 2]) await cluster.node(id).freeze();
        const reply = early.call("INCR", "count");
        await until("the request has started", async () =>
          String(await idle.call("CLIENT", "LIST")).includes("cmd=incr"),
        );
        const stopped = node.stop();
        await idle.untilClosed();

        const late = await node.client();
        assert.is(await late.call("PAXOS.HEALTH"), "OK");
        assert.match(String(await late.call("INFO", "replication")), "role:master");
        await late.send(encodeCommand(["INCR", "count"]));
        assert.is(
          (await fetch(`http://127.0.0.1:${cluster.doorPort(3, "http")}/readyz`)).status,
          200,
        );
        for (const id of [1, 2]) cluster.node(id).signal("SIGCONT");

        assert.is(await reply, 1);
        await Promise.all([late.untilClosed(), stopped]);
        assert.is(late.pendingReplies, 0);
        assert.is(await taken(await cluster.node(1).client(), "GET", "count"), "1");
      });
    });

    test("a restarted node waits a second for a leader before it reports the role of a replica", async () => {
      await withPaxlockCluster({}, async (cluster) => {
        await Promise.all(cluster.ids.map(async (id) => cluster.node(id).stop()));
        await cluster.node(3).restart();

        const info = String(await callOnce(cluster.clientPort(3), "INFO"));

        assert.match(info, "role:slave");
        assert.match(info, /uptime_in_seconds:[1-9]/);
      });
    });

    test("a client that keeps sending during a stop and reads late gets all its replies", async () => {
      await withPaxlock({}, async (node) => {
        const admin = await node.client();
        const pair = encodeCommand(["INCR", "count"]) + encodeCommand(["ECHO", "x".repeat(20_000)]);
        const socket = connect(node.port, "127.0.0.1").pause();
        const closed = once(socket, "close");
        socket.write(pair.repeat(50));
        await until(
          "the requests have run",
          async () => (await admin.call("GET", "count")) === "50",
        );
        const stopped = node.stop();
        await admin.untilClosed();
        for (let sent = 0; sent < 30; sent += 1) await sleep(100, socket.write(pair));

        let replies = "";
        socket.on("data", (chunk) => (replies += chunk.toString())).resume();
        await Promise.all([closed, stopped]);
        await node.restart();

        assert.is(replies.match(/:\d+/g)?.length, 50);
        assert.is(await (await node.client()).call("GET", "count"), "50");
      });
    });
  },
  { timeoutMs: 240_000 },
);
