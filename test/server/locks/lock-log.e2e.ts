/** Real nodes log long waits and holds, with the client, for locks taken by SET, a script or LOCK.ACQUIRE. */
// runner: release
// runner: timed-light (a short hold must stay below the logging threshold)
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import type { LogLine, Paxlock } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";

const TAKE = "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])";

const HELD = "a lock has been held for a long time";
const WAITED = "a client has been waiting for a lock for a long time";
const ENDED = "a lock that was held for a long time is no longer held";

function lines(node: Paxlock, text: string): LogLine[] {
  return node.log.filter(({ msg }) => msg === text);
}

suite(
  "server/lock-log",
  (test) => {
    test("each node logs the long holds and waits of its own clients, whichever node leads", async () => {
      const args = ["--log-lock-holds-longer-than", "1s", "--log-lock-waits-longer-than", "500ms"];
      await withPaxlockCluster({ args }, async (cluster) => {
        const leader = await cluster.leader();
        const nodes = [cluster.node(leader), cluster.node((leader % 3) + 1)] as const;
        for (const [index, node] of nodes.entries()) {
          const client = await node.client();
          await client.call("CLIENT", "SETNAME", `billing-${index}`);
          await client.call("SET", `set-${index}`, "me", "NX", "PX", 60_000);
          await client.call("EVAL", TAKE, 1, `eval-${index}`, "me", 60_000);
          await client.call("LOCK.ACQUIRE", `acquire-${index}`, "me", 60_000);
          // Failed attempts, plain data and promptly released locks must not be logged.
          await client.call("SET", "set-0", "you", "NX", "PX", 60_000);
          await client.call("SET", `data-${index}`, "me");
          await client.call("SET", `short-${index}`, "me", "NX", "PX", 60_000);
          await client.call("DEL", `short-${index}`);
        }
        const waiter = await nodes[1].client();
        await waiter.call("CLIENT", "SETNAME", "queue");
        const waiting = waiter.call("LOCK.ACQUIRE", "acquire-0", "late", 60_000, "WAIT", 60_000);

        for (const [index, node] of nodes.entries()) {
          await until(HELD, () => lines(node, HELD).length >= 3, 30_000);
          const held = lines(node, HELD);
          assert.equal(
            held.map(({ key }) => key),
            [`set-${index}`, `eval-${index}`, `acquire-${index}`],
          );
          for (const line of held) {
            const owner = line["key"] === `acquire-${index}` ? "me" : "(hidden)";
            assert.equal([line["owner"], line["client"]], [owner, `billing-${index}`]);
            assert.match(String(line["address"]), /^127\.0\.0\.1:\d+$/);
            assert.ok(Number(line["heldMs"]) >= 1_000);
          }
        }
        await until(WAITED, () => lines(nodes[1], WAITED).length > 0, 30_000);
        const [waited] = lines(nodes[1], WAITED);
        assert.equal(
          [waited?.["key"], waited?.["owner"], waited?.["client"]],
          ["acquire-0", "late", "queue"],
        );

        const other = await nodes[1].client();
        await other.call("LOCK.RELEASE", "acquire-0", "me");
        await waiting;
        await until(ENDED, () => lines(nodes[0], ENDED).length > 0, 30_000);
        const [ended] = lines(nodes[0], ENDED);
        assert.equal([ended?.["key"], ended?.["end"]], ["acquire-0", "released"]);
        // The former waiter now holds the lock, and its hold is monitored too.
        await until(HELD, () => lines(nodes[1], HELD).length >= 4, 30_000);
        assert.is(lines(nodes[1], HELD)[3]?.["client"], "queue");
      });
    });
  },
  { timeoutMs: 60_000 },
);
