/** On a single node, impossible moves are rejected or fail with a reason, and lose no data. */
import * as assert from "uvu/assert";
import { fillLocks } from "../../../bench/fill.ts";
import { hashSlot } from "../../../src/base/slots/hash-slot.ts";
import { PACKET_ROWS_MAX } from "../../../src/base/limits.ts";
import { beginMove, followMove, groupOf, groupsOf, keyIn, move } from "../../support/moves.ts";
import { movesOf, openGroups, taken, textOf, untilSlots, type Words } from "../../support/moves.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";

const LEASE_MS = 300_000;

async function refused(client: RespClient, words: Words, text: RegExp): Promise<void> {
  const reply = await client.call(...words);
  assert.instance(reply, RespError, words.join(" "));
  assert.match((reply as RespError).message, text);
}

/** Writes values of `bytes` bytes across the slots, until twenty consecutive writes hit the memory limit. */
async function fillUp(client: RespClient, bytes: number): Promise<void> {
  const value = "x".repeat(bytes);
  for (let index = 0, inVain = 0; inVain < 20; index += 1) {
    const reply = await client.call("SET", `${bytes}:${index}`, value);
    if (reply !== "OK") assert.match(textOf(reply), /OOM /);
    inVain = reply === "OK" ? 0 : inVain + 1;
  }
}

suite(
  "cluster/moves that are refused",
  (test) => {
    test("invalid arguments, closed groups, overlapping moves and late cancellations get specific errors", async () => {
      await withPaxlock({}, async (paxlock) => {
        const client = await paxlock.client();
        await fillLocks({ port: paxlock.port, count: 20_000, leaseMs: LEASE_MS });
        for (const [words, text] of [
          [["PAXOS.GROUPS", 0], /the number of groups .*1 .*1024/],
          [["PAXOS.GROUPS", 1025], /the number of groups/],
          [["PAXOS.GROUPS", 2, "EVENLY"], /syntax error/],
          [["PAXOS.MOVE", "KEY", "a"], /no other group/],
          [["PAXOS.MOVE", "KEY", "a", "TO", 1], /group 1 does not exist/],
          [["PAXOS.MOVE", "KEY", "a", "TO", -1], /TO/],
          [["PAXOS.MOVE", "TO", 0], /say what is to move/],
          [["PAXOS.MOVE", "SLOTS", "9-3"], /no range of hash slots/],
          [["PAXOS.MOVE", "SLOTS", "0-16384"], /no range of hash slots/],
          [["PAXOS.MOVE", "TENANT", "nobody"], /nobody/],
          [["PAXOS.CANCEL", 7], /there is no move 7/],
        ] as const) {
          await refused(client, words, text);
        }
        assert.equal(await movesOf(client), []);
        await openGroups(client, 3);

        // One pipeline, so that the first move is still in progress when the other commands run.
        const [id, ...refusals] = await client.pipeline([
          ["PAXOS.MOVE", "SLOTS", "0-16383", "TO", 2],
          ["PAXOS.MOVE", "SLOTS", 16_383, "TO", 1],
          ["PAXOS.GROUPS", 2],
        ]);
        assert.match(textOf(refusals[0]), /move 1 \(slots 0-16383\) has some of these slots/);
        assert.match(textOf(refusals[1]), /move 1 brings slots to group 2/);
        assert.is((await followMove(client, Number(id))).state, "done");
        await refused(client, ["PAXOS.CANCEL", Number(id)], /move 1 has ended \(done\)/);

        await taken(client, "PAXOS.GROUPS", 2);
        await refused(client, ["PAXOS.MOVE", "KEY", "a", "TO", 2], /closed, or being emptied/);
        await untilSlots(client, 16_384, 0, 0);
        assert.is((await groupsOf(client))[2]?.state, "closed");

        const cancelled = await beginMove(client, "SLOTS", "0-16383", "TO", 1);
        assert.is(await client.call("PAXOS.CANCEL", cancelled), "OK");
        assert.is(await client.call("PAXOS.CANCEL", cancelled), "OK");
        assert.is((await followMove(client, cancelled)).state, "cancelled");
        assert.is(await client.call("DBSIZE"), 20_000);
      });
    });

    test("a slot that is too large to transfer stays available in its group, the others move, and the move reports it", async () => {
      await withPaxlock({ args: ["--groups", "2"] }, async (paxlock) => {
        const client = await paxlock.client();
        const [hot, heavy] = [keyIn("hot", 9000, 10_000), keyIn("heavy", 12_000, 13_000)];
        const commands = [
          ["LOCK.ACQUIRE", hot, "holder", LEASE_MS],
          ...Array.from({ length: PACKET_ROWS_MAX + 1 }, (_, index) => {
            return ["LOCK.ACQUIRE", hot, `waiter-${index}`, LEASE_MS, "ASYNC"];
          }),
          ...Array.from({ length: 8 }, (_, at) => ["SET", `{${heavy}}${at}`, "x".repeat(1e6)]),
        ];
        // On a slow machine, a single pipeline would overload the node, which then rejects acquisitions.
        for (let at = 0; at < commands.length; at += 500) {
          const replies = await client.pipeline(commands.slice(at, at + 500));
          assert.not.ok(replies.find((reply) => reply instanceof RespError));
        }

        const ended = await followMove(
          client,
          await beginMove(client, "SLOTS", "0-16383", "TO", 0),
        );

        assert.equal([ended.state, ended.arrived], ["failed", 16_382]);
        assert.match(ended.reason, `hash slot ${hashSlot(heavy)} has more`);
        assert.equal([await groupOf(client, hot), await groupOf(client, heavy)], [1, 1]);
        await refused(client, ["MSET", "a", 1, `{${hot}}b`, 2], /^CROSSSLOT .* too many/);
        assert.is(await client.call("LOCK.RELEASE", hot, "holder"), 1);
        assert.is(await client.call("GET", hot), "waiter-0");
      });
    });

    test("a group without room gives the slots back, with all their keys", async () => {
      const env = { NODE_OPTIONS: "--max-old-space-size=256 --max-semi-space-size=1" };
      await withPaxlock({ args: ["--groups", "2"], env }, async (paxlock) => {
        const client = await paxlock.client();
        await fillUp(client, 400_000);
        await fillUp(client, 20_000);
        const keys = await client.call("DBSIZE");

        const ended = await followMove(client, await beginMove(client, "SLOTS", "0-8191", "TO", 1));

        assert.equal([ended.state, ended.reason], ["failed", "group 1 has no room for more keys"]);
        assert.is(await client.call("DBSIZE"), keys);
        assert.is(await client.call("FLUSHALL"), "OK");
        await move(client, "SLOTS", "0-8191", "TO", 1);
      });
    });

    test("multi-key commands across all slots gather them in one group, and are refused with --ties no", async () => {
      const bySlot = new Map<number, string>();
      for (let index = 0; bySlot.size < 16_384; index += 1)
        bySlot.set(hashSlot(`k${index}`), `k${index}`);
      const keys = [...bySlot.values()];
      const commands = Array.from({ length: 1024 }, (_, at) => [
        ...["MSET", bySlot.get(0) ?? "", at],
        ...keys.slice(16 * at, 16 * at + 16).flatMap((key) => [key, at]),
      ]);
      await withPaxlock({ args: ["--groups", "8"] }, async (paxlock) => {
        const clients = await Promise.all(Array.from({ length: 64 }, async () => paxlock.client()));
        const replies = await Promise.all(
          clients.map(async (client, at) => client.pipeline(commands.slice(16 * at, 16 * at + 16))),
        );
        assert.equal([...new Set(replies.flat().map(textOf))], ["OK"]);
        const client = await paxlock.client();
        await untilSlots(client, 16_384, 0, 0, 0, 0, 0, 0, 0);
        assert.is(await client.call("DBSIZE"), 16_384);
      });
      await withPaxlock({ args: ["--groups", "8", "--ties", "no"] }, async (paxlock) => {
        const client = await paxlock.client();
        await refused(client, commands[0] ?? [], /^CROSSSLOT /);
        await untilSlots(client, ...new Array<number>(8).fill(2048));
      });
    });
  },
  { timeoutMs: 120_000 },
);
