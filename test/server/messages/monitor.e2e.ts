/** Compares MONITOR with a real Redis, and tests how a node handles a monitor that does not read. */
import * as assert from "uvu/assert";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { suite } from "../../support/suite.ts";

/** Both servers must show these calls identically: special strings, passwords, rejected commands and admin commands. */
const CALLS = [
  ["SET", "a", 'x\n\u0001\u00e9"\\\u0007\b\t\r'],
  ["get", "nosuch"],
  ["NOSUCH"],
  ["GET"],
  ["MULTI"],
  ["SET", "a", "1"],
  ["INCR", "a"],
  ["EXEC"],
  ["MULTI"],
  ["SET", "a", "2"],
  ["DISCARD"],
  ["AUTH", "secret"],
  ["HELLO", "2", "AUTH", "default", "secret", "SETNAME", "me"],
  ["CONFIG", "GET", "port"],
  ["LPUSH", "a", "b"],
  ["PING"],
];

interface Node {
  client(): Promise<RespClient>;
}

/** Returns the MONITOR lines for another client's calls, without times and addresses. */
async function linesOf(node: Node): Promise<readonly string[]> {
  const [monitor, caller] = [await node.client(), await node.client()];
  assert.is(await monitor.call("MONITOR"), "OK");
  for (const call of CALLS) await caller.call(...call);
  const lines: string[] = [];
  for (;;) {
    const line = String(await monitor.reply());
    const found = /^\d{10}\.\d{6} (\[0) 127\.0\.0\.1:\d+(\] .*)$/s.exec(line);
    assert.ok(found, line);
    lines.push(`${found[1]}${found[2]}`);
    if (line.endsWith('"PING"')) return lines;
  }
}

suite(
  "server/monitor (e2e)",
  (test) => {
    test("MONITOR prints the same lines as in Redis, without passwords", async () => {
      const theirs = await withRedisServer({}, linesOf);
      assert.not.match(theirs.join("\n"), "secret");
      assert.equal(await withPaxlock({}, linesOf), theirs);
    });

    test("RESET ends MONITOR, and a monitor that does not read is disconnected", async () => {
      const args = [
        "--pubsub-output-buffer-limit",
        "2mb",
        "--pubsub-output-buffer-soft-limit",
        "0",
      ];
      await withPaxlock({ args }, async (paxlock) => {
        const [caller, reader, slow] = [
          await paxlock.client(),
          await paxlock.client(),
          await paxlock.client(),
        ];
        for (const monitor of [reader, slow]) assert.is(await monitor.call("MONITOR"), "OK");
        slow.pause();
        const monitors = async (): Promise<number> =>
          String(await caller.call("CLIENT", "LIST")).split(" flags=O ").length - 1;
        let count = 0;
        for (; count < 100 && (await monitors()) === 2; count += 1) {
          await caller.call("ECHO", `${count}${"x".repeat(500_000)}`);
          assert.match(String(await reader.reply()), `"ECHO" "${count}x`);
        }
        assert.ok(count > 4 && count < 100, `${count} commands`);
        assert.is(await reader.call("RESET"), "RESET");
        await caller.call("PING");
        assert.is(await reader.call("ECHO", "after"), "after");
      });
    });

    test("tenant users cannot run MONITOR", () =>
      withPaxlock({}, async (paxlock) => {
        const [admin, tenant] = [await paxlock.client(), await paxlock.client()];
        await admin.call("TENANT", "SET", "own");
        await admin.call("ACL", "SETUSER", "ann", "on", ">x", "~*", "+@all", "tenant=own");
        assert.is(await tenant.call("AUTH", "ann", "x"), "OK");
        const refusal = await tenant.call("MONITOR");
        assert.match(refusal instanceof RespError ? refusal.message : "", /^NOPERM/);
      }));
  },
  { needs: "redis-server", timeoutMs: 60_000 },
);
