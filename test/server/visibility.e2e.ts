/** Events and status reports show a user only what its permissions allow. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

const BILLING = ["billing", "on", ">x", "~billing:*", "&*", "+@all", "-select"];

/** Returns the messages that a subscriber receives before the one that contains `last`. */
async function messagesBefore(subscriber: RespClient, last: string): Promise<string> {
  const messages: string[] = [];
  for (;;) {
    const message = JSON.stringify(await subscriber.push());
    if (message.includes(last)) return messages.join("\n");
    messages.push(message);
  }
}

suite(
  "server/visibility",
  (test) => {
    test("lock events, pushes and deadlocks follow the present key and database permissions", async () => {
      await withPaxlock({}, async (node) => {
        const [admin, other, user] = [
          await node.client(),
          await node.client(),
          await node.client(),
        ];
        await admin.call("ACL", "SETUSER", ...BILLING);
        await other.call("SELECT", 3);
        await user.hello3("AUTH", "billing", "x");
        await user.send("PSUBSCRIBE *\r\nSUBSCRIBE __lock@0__:session\r\n");
        await messagesBefore(user, "__lock@0__:session");
        const write = async (last: string): Promise<string> => {
          await admin.call("SET", "session", `other-key-${last}`);
          await other.call("SET", "billing:1", `other-database-${last}`);
          await admin.call("SET", "billing:1", `${last}-end`);
          return messagesBefore(user, `${last}-end`);
        };

        assert.not.match(await write("first"), "other-");
        await admin.call("ACL", "SETUSER", "billing", "~session", "+select|3");
        assert.match(await write("second"), /other-key-second[^]*other-database-second/);
        await admin.call("ACL", "SETUSER", "billing", "resetkeys", "~billing:*", "-select");
        assert.not.match(await write("third"), "other-");

        // The session IDs of earlier releases name no user, so two users can share such a session.
        const session = "0".repeat(32);
        await admin.call("LOCK.SESSION", "RESUME", session);
        await admin.call("LOCK.ACQUIRE", "taken-over", "other-session", 60_000, "BIND");
        assert.is(await user.call("LOCK.SESSION", "RESUME", session), session);
        await admin.call("LOCK.BREAK", "taken-over");
        assert.not.match(await write("fourth"), "other-");

        await other.call("LOCK.ACQUIRE", "billing:1", "waiter", 60_000, "ASYNC");
        await admin.call("ACL", "SETUSER", "billing", "allkeys");
        assert.match(JSON.stringify(await admin.call("LOCK.DEADLOCKS")), "other-database");
        assert.not.match(JSON.stringify(await user.call("LOCK.DEADLOCKS")), "other-database");
      });
    });

    test("only the user that opened a session can resume it", async () => {
      await withPaxlock({}, async (node) => {
        const [admin, first, second] = [
          await node.client(),
          await node.client(),
          await node.client(),
        ];
        await admin.call("ACL", "SETUSER", ...BILLING);
        for (const user of [first, second]) await user.call("AUTH", "billing", "x");
        await first.call("LOCK.ACQUIRE", "billing:1", "owner", 0, "BIND");
        const ofUser = String(await first.call("LOCK.SESSION"));
        const ofAdmin = String(await admin.call("LOCK.SESSION"));

        assert.match(JSON.stringify(await first.call("LOCK.SESSION", "RESUME", ofAdmin)), "NOPERM");
        assert.match(JSON.stringify(await admin.call("LOCK.SESSION", "RESUME", ofUser)), "NOPERM");
        assert.is(
          await first.call("LOCK.SESSION"),
          ofUser,
          "a denial keeps the connection's session",
        );
        assert.is(await second.call("LOCK.SESSION", "RESUME", ofUser), ofUser);
      });
    });

    test("only a user who may run ACL LOG sees the address of a history sink", async () => {
      const [port, database] = [await freePort(), await freePort()];
      const history = `postgres://paxlock@127.0.0.1:${database}/audit`;
      await withPaxlock(
        { args: ["--http-port", `${port}`, "--history", history] },
        async (node) => {
          const [admin, user] = [await node.client(), await node.client()];
          await admin.call("ACL", "SETUSER", ...BILLING, "-@dangerous", "+info");
          await user.call("AUTH", "billing", "x");
          const reports = async (): Promise<string[]> => [
            String(await user.call("INFO", "history")),
            ...(await Promise.all(
              ["/metrics", "/v1/activity"].map(async (path) => {
                const headers = { authorization: "Bearer billing:x" };
                return (await fetch(`http://127.0.0.1:${port}${path}`, { headers })).text();
              }),
            )),
          ];
          while (!String(await admin.call("INFO", "history")).includes("status=failing")) {
            await admin.call("SET", "job", "owner", "PX", 1);
            await sleep(50);
          }

          for (const report of await reports()) {
            assert.match(report, "postgres-0");
            assert.not.match(report, `127.0.0.1:${database}`);
          }
          await admin.call("ACL", "SETUSER", "billing", "+acl|log");
          for (const report of await reports()) assert.match(report, `127.0.0.1:${database}`);
        },
      );
    });
  },
  { timeoutMs: 120_000 },
);
