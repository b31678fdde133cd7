/** Locks over real sockets: blocked connections, tickets, watches, pushes, sessions. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { HASHES } from "../../../src/server/hashes.ts";
import { untilBlocked, untilQueued } from "../../support/lock-queue.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";

const MINUTE = "60000";
/** The timeout for awaited conditions, long enough for a busy machine. */
const LIMIT_MS = 15_000;

async function untilFree(any: RespClient, key: string): Promise<void> {
  await until(`${key} is free`, async () => (await any.call("EXISTS", key)) === 0, LIMIT_MS);
}

function text(reply: unknown): string {
  return reply instanceof RespError ? reply.message : String(reply);
}

suite(
  "server/locks",
  (test) => {
    test("a blocked client runs no further commands, is reported as blocked, and can be unblocked", async () => {
      await withPaxlock({}, async (paxlock) => {
        const holder = await paxlock.client();
        await holder.call("LOCK.ACQUIRE", "k", "holder", MINUTE);
        const blocked = await paxlock.client();
        const id = text(await blocked.call("CLIENT", "ID"));
        await blocked.send(
          encodeCommand(["LOCK.ACQUIRE", "k", "b", MINUTE, "WAIT", MINUTE]) +
            encodeCommand(["SET", "after", "1"]),
        );
        await untilQueued(holder, "k", 1);

        assert.match(text(await holder.call("CLIENT", "LIST", "ID", id)), / flags=b /);
        const info = text(await holder.call("INFO"));
        assert.match(info, /\r\nblocked_clients:1\r\n/);
        assert.match(info, /\r\nlock_requests_waiting:1\r\n/);
        assert.is(await holder.call("GET", "after"), null);
        assert.is(await holder.call("CLIENT", "UNBLOCK", id), 1);
        assert.is(await blocked.reply(), null);
        assert.is(await blocked.reply(), "OK");
        assert.is(await holder.call("CLIENT", "UNBLOCK", id), 0);
        await blocked.send(encodeCommand(["LOCK.ACQUIRE", "k", "b", MINUTE, "WAIT", MINUTE]));
        await untilQueued(holder, "k", 1);
        assert.is(await holder.call("CLIENT", "UNBLOCK", id, "ERROR"), 1);
        assert.is(text(await blocked.reply()), "UNBLOCKED client unblocked via CLIENT UNBLOCK");
        await untilQueued(holder, "k", 0);
      });
    });

    test("CLIENT KILL and disconnects remove a waiter, and RESET frees bound locks", async () => {
      await withPaxlock({}, async (paxlock) => {
        const holder = await paxlock.client();
        await holder.call("LOCK.ACQUIRE", "k", "holder", MINUTE);
        for (const end of ["kill", "close", "half"]) {
          const blocked = await paxlock.client();
          const id = text(await blocked.call("CLIENT", "ID"));
          await blocked.send(encodeCommand(["LOCK.ACQUIRE", "k", end, MINUTE, "WAIT", MINUTE]));
          await untilQueued(holder, "k", 1);

          if (end === "kill") assert.is(await holder.call("CLIENT", "KILL", "ID", id), 1);
          else if (end === "close") blocked.close();
          else blocked.endWriting();

          await untilQueued(holder, "k", 0);
        }
        const bound = await paxlock.client();
        await bound.call("LOCK.ACQUIRE", "bound", "b", "0", "BIND");
        await bound.call("RESET");
        // RESET ends the session.
        await untilFree(holder, "bound");
      });
    });

    test("LOCK.WATCH returns once the lock is newer than the given version, or nil at its timeout", async () => {
      await withPaxlock({}, async (paxlock) => {
        const [one, two] = [await paxlock.client(), await paxlock.client()];
        const first = await one.call("LOCK.WATCH", "k", "0");
        assert.ok(Array.isArray(first));
        const version = text(first[0]);
        assert.is(first[1], null);

        assert.is(await one.call("LOCK.WATCH", "k", version, "WAIT", "50"), null);
        const watch = one.call("LOCK.WATCH", "k", version, "WAIT", MINUTE);
        await untilBlocked(two, 1);
        await two.call("LOCK.ACQUIRE", "other", "o", MINUTE);
        await two.call("LOCK.ACQUIRE", "k", "me", MINUTE);
        const second = await watch;

        assert.ok(Array.isArray(second));
        assert.ok(Number(second[0]) > Number(version));
        assert.match(JSON.stringify(second[1]), /"me"/);
        // A change that has already happened is reported immediately.
        const again = await two.call("LOCK.WATCH", "k", version, "WAIT", MINUTE);
        assert.ok(Array.isArray(again));
        const freed = one.call("LOCK.WATCH", "k", text(again[0]), "WAIT", MINUTE);
        await two.call("SET", "k", "by a plain client");
        assert.match(JSON.stringify(await freed), /by a plain client/);
      });
    });

    test("LOCK.TICKET waits for the grant of an asynchronous request, and claims it", async () => {
      await withPaxlock({}, async (paxlock) => {
        const [holder, asker] = [await paxlock.client(), await paxlock.client()];
        await holder.call("LOCK.ACQUIRE", "k", "holder", MINUTE);
        const ticket = text(
          await asker.call("LOCK.ACQUIRE", "k", "me", MINUTE, "WAIT", MINUTE, "ASYNC"),
        );
        assert.match(JSON.stringify(await asker.call("LOCK.TICKET", ticket)), /"pending"/);
        const pending = asker.call("LOCK.TICKET", ticket, "WAIT", "100");
        assert.match(JSON.stringify(await pending), /"pending"/);
        const granted = asker.call("LOCK.TICKET", ticket, "WAIT", MINUTE);
        await untilBlocked(holder, 1);
        await holder.call("LOCK.RELEASE", "k", "holder");

        assert.match(JSON.stringify(await granted), /"(claimed|granted)"/);
        assert.is(await holder.call("GET", "k"), "me");
      });
    });

    test("claiming, cancelling or inspecting a ticket requires write permission for its key", async () => {
      await withPaxlock({}, async (paxlock) => {
        const admin = await paxlock.client();
        const rules = ["on", ">x", "~own:*", "%R~read:*", "+@all"];
        assert.is(await admin.call("ACL", "SETUSER", "ann", ...rules), "OK");
        const ann = await paxlock.client();
        assert.is(await ann.call("AUTH", "ann", "x"), "OK");
        const draw = async (key: string, owner = "me"): Promise<string> =>
          text(await admin.call("LOCK.ACQUIRE", key, owner, MINUTE, "WAIT", MINUTE, "ASYNC"));
        const state = async (client: RespClient, ...call: string[]): Promise<unknown> =>
          /"(granted|claimed|pending|cancelled)"/.exec(
            JSON.stringify(await client.call(...call)),
          )?.[1];

        for (const key of ["other:k", "read:k"]) {
          const ticket = await draw(key);
          for (const call of [
            ["LOCK.TICKET", ticket],
            ["LOCK.TICKET", ticket, "WAIT", MINUTE],
            ["LOCK.CANCEL", ticket],
          ]) {
            assert.is(
              text(await ann.call(...call)),
              "NOPERM this user has no permissions to access one of the keys used as arguments",
            );
          }
          assert.match(JSON.stringify(await admin.call("ACL", "LOG")), `"${key}"`);
          // The rejected commands had no effect, so the grant can still be cancelled.
          assert.is(await state(admin, "LOCK.CANCEL", ticket), "cancelled");
        }

        await admin.call("LOCK.ACQUIRE", "own:k", "holder", MINUTE);
        const [first, second] = [await draw("own:k"), await draw("own:k", "you")];
        assert.is(await state(ann, "LOCK.TICKET", first), "pending");
        assert.is(await state(ann, "LOCK.CANCEL", second), "cancelled");
        const granted = state(ann, "LOCK.TICKET", first, "WAIT", MINUTE);
        await admin.call("LOCK.RELEASE", "own:k", "holder");
        assert.is(await granted, "claimed");
        assert.is(await ann.call("LOCK.TICKET", "0-999999"), null);
        assert.is(await ann.call("LOCK.CANCEL", "0-999999"), null);
      });
    });

    test("a RESP3 client gets a push when its lock is lost or revoked", async () => {
      await withPaxlock({}, async (paxlock) => {
        const [owner, other] = [await paxlock.client(), await paxlock.client()];
        await owner.hello3();
        await owner.call("LOCK.ACQUIRE", "k", "me", MINUTE);
        await owner.call("LOCK.ACQUIRE", "short", "me", "50");

        const expired = await owner.push();
        assert.equal(
          [expired[0], expired[1], expired[2], expired[4]],
          ["lock-lost", "short", "me", "expired"],
        );
        await other.call("LOCK.REVOKE", "k", "REASON", "please");
        const revoked = await owner.push();
        assert.equal(
          [revoked[0], revoked[1], revoked[2], ...revoked.slice(4)],
          ["lock-revoked", "k", "me", "revoked", "please", 0],
        );
        await other.call("LOCK.BREAK", "k");
        const broken = await owner.push();
        assert.equal([broken[0], broken[1], broken[4]], ["lock-lost", "k", "broken"]);
      });
    });

    test("LOCK.SESSION returns an ID with which another connection can resume the session", async () => {
      await withPaxlock({ args: ["--session-grace", "2s"] }, async (paxlock) => {
        // Connect the second client in advance, so that it resumes well within the grace period.
        const [first, second] = [await paxlock.client(), await paxlock.client()];
        const id = text(await first.call("LOCK.SESSION"));
        assert.match(id, /^[0-9a-f]{32}$/);
        assert.is(await first.call("LOCK.SESSION"), id);
        await first.call("LOCK.ACQUIRE", "k", "me", "0", "BIND");
        first.close();

        assert.is(await second.call("LOCK.SESSION", "RESUME", id), id);
        await sleep(3_000);

        assert.is(await second.call("GET", "k"), "me");
        second.close();
        const looker = await paxlock.client();
        await untilFree(looker, "k");
      });
    });

    test("LOCK.ACQUIREALL over several groups is all or nothing", async () => {
      await withPaxlock({}, async (paxlock) => {
        const [one, two] = [await paxlock.client(), await paxlock.client()];
        const keys = ["a", "b", "c", "d", "e", "f"];
        const all = await one.call("LOCK.ACQUIREALL", "6", ...keys, "me", MINUTE);
        assert.ok(Array.isArray(all) && Array.isArray(all[0]));
        assert.equal(
          all[0].map((pair) => (Array.isArray(pair) ? pair[0] : pair)),
          keys,
        );
        assert.is(await two.call("LOCK.ACQUIREALL", "2", "x", "c", "you", MINUTE), null);
        assert.is(await two.call("EXISTS", "x"), 0);
        const later = two.call("LOCK.ACQUIREALL", "2", "x", "c", "you", MINUTE, "WAIT", MINUTE);
        await untilQueued(one, "c", 1);
        for (const key of keys) assert.is(await one.call("LOCK.RELEASE", key, "me"), 1);
        assert.ok(Array.isArray(await later));
      });
    });

    test("commands pipelined after a delayed EVAL see its cached script and its writes", async () => {
      await withPaxlock({ args: ["--groups", "4"] }, async (paxlock) => {
        const client = await paxlock.client();
        const append = "return redis.call('append', ARGV[1], 'x')";
        const length = "return redis.call('strlen', KEYS[1])";
        // Raise the feature level now, instead of waiting for the periodic check.
        await client.pipeline([..."abcd"].map((key) => ["DEL", key]));
        // The node learns that this script uses undeclared keys, and runs it alone from now on.
        await client.call("EVAL", append, 1, "a", "b");

        const replies = await client.pipeline([
          ["EVAL", append, 1, "a", "c"],
          ["EVAL", length, 1, "c"],
          ["EVALSHA", HASHES.sha1(length), 1, "d"],
          ["SCRIPT", "EXISTS", HASHES.sha1(length)],
          ["EVAL", append, 1, "c", "d"],
          ["SCAN", 0, "MATCH", "d", "COUNT", 100],
        ]);

        assert.equal(replies.slice(0, 5), [1, 1, 0, [1], 1]);
        assert.equal((replies[5] as readonly unknown[])[1], ["d"]);
      });
    });

    test("LOCK.ACQUIREALL across groups can wait for longer than its TTL", async () => {
      await withPaxlock({ args: ["--groups", "4"] }, async (paxlock) => {
        const [one, two] = [await paxlock.client(), await paxlock.client()];
        // One key in each group.
        const keys = ["b", "c", "d", "a"];
        for (const key of keys.slice(1)) await one.call("LOCK.ACQUIRE", key, "other", MINUTE);
        const all = two.call("LOCK.ACQUIREALL", "4", ...keys, "me", "1500", "WAIT", MINUTE);
        for (const key of keys.slice(1)) {
          await sleep(1_800);
          assert.is(await one.call("EXISTS", "b"), 0, "it takes all at once");
          assert.is(await one.call("LOCK.RELEASE", key, "other"), 1);
        }

        const reply = await all;

        assert.ok(Array.isArray(reply), text(reply));
        const remainingMs = Number(reply[1]);
        assert.ok(remainingMs > 0 && remainingMs <= 1_500, String(remainingMs));
        for (const key of keys) await untilFree(one, key);
      });
    });
  },
  { timeoutMs: 120_000 },
);
