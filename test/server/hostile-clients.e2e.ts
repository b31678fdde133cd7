/**
 * Clients that request too much, send too much or never disconnect must not exhaust a node's memory or lock others out.
 */
// runner: timed-light (other clients must be served in time)
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { Paxlock } from "../support/paxlock-process.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { encodeCommand } from "../support/resp-client.ts";
import type { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const MB = 1024 * 1024;
/** The timeout for awaited conditions, long enough for a busy machine. */
const LIMIT_MS = 20_000;

function text(reply: unknown): string {
  return reply instanceof RespError ? reply.message : String(reply);
}

/** Returns the node's peak memory use. */
function peakBytes(paxlock: Paxlock): number {
  const status = readFileSync(`/proc/${paxlock.pid}/status`, "latin1");
  return Number(/VmHWM:\s*(\d+) kB/.exec(status)?.[1]) * 1024;
}

/** A client that keeps its side open whatever the server does. */
async function stubborn(port: number): Promise<Socket> {
  const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  socket.on("error", () => undefined);
  await new Promise<void>((resolve) => socket.once("connect", resolve));
  return socket;
}

async function clientCount(watcher: RespClient): Promise<number> {
  const list = text(await watcher.call("CLIENT", "LIST"));
  return list.trim().split("\n").length;
}

async function untilAlone(watcher: RespClient): Promise<void> {
  await until(
    "the other clients are gone",
    async () => (await clientCount(watcher)) <= 1,
    LIMIT_MS,
  );
}

suite(
  "server/hostile-memory",
  (test) => {
    test("an MGET whose reply would exceed the size limit returns an error", async () => {
      await withPaxlock({}, async (paxlock) => {
        const client = await paxlock.client();
        await client.call("SET", "k", "x".repeat(MB));

        const refused = await client.call("MGET", ...new Array<string>(4_400).fill("k"));

        assert.match(text(refused), /^LIMIT the reply is longer than the 67108864 bytes/);
        assert.is(
          text(await client.call("MGET", ...new Array<string>(60).fill("k"))).length,
          60 * MB + 59,
        );
        assert.ok(peakBytes(paxlock) < 600 * MB, String(peakBytes(paxlock)));
      });
    });

    test("the replies to reads that are queued after a write are not all built at once", async () => {
      await withPaxlock({}, async (paxlock) => {
        const client = await paxlock.client();
        const value = "x".repeat(MB);
        const before = peakBytes(paxlock);
        client.pause();
        const count = 300;

        await client.send(
          encodeCommand(["SET", "k", value]) + encodeCommand(["GET", "k"]).repeat(count),
        );
        await sleep(1_000);

        const used = peakBytes(paxlock) - before;
        assert.ok(used < 150 * MB, `${used} more than before`);
        client.resume();
        assert.is(await client.reply(), "OK");
        for (let index = 0; index < count; index += 1) {
          if ((await client.reply()) !== value) assert.unreachable("another value");
        }
      });
    });

    test("replies to many pipelined queries of a long queue are not all built at once", async () => {
      await withPaxlock({}, async (paxlock) => {
        const client = await paxlock.client();
        const owners = Array.from({ length: 5_000 }, (_, index) => `owner-${index}`);
        const asked = owners.map((owner) => ["LOCK.ACQUIRE", "k", owner, "60000", "ASYNC"]);
        await client.send(asked.map((args) => encodeCommand(args)).join(""));
        for (const owner of owners) assert.is.not(await client.reply(), null, owner);
        const before = peakBytes(paxlock);
        client.pause();

        const look = encodeCommand(["LOCK.QUEUE", "k", "COUNT", "10000"]);
        await client.send(encodeCommand(["SET", "v", "1"]) + look.repeat(250));
        await sleep(2_000);

        const used = peakBytes(paxlock) - before;
        assert.ok(used < 250 * MB, `${used} more than before`);
        client.resume();
        assert.is(await client.reply(), "OK");
        assert.ok(Array.isArray(await client.reply()));
        // Otherwise the node would send all replies before it stops, and this process would read 400 MB.
        client.close();
      });
    });
  },
  { timeoutMs: 60_000 },
);

suite(
  "server/hostile-transactions",
  (test) => {
    test("10,000 clients with an open MULTI use bounded memory", async () => {
      // The number of clients is limited by this process's file descriptor limit.
      const files = /Max open files\s+(\d+)/.exec(readFileSync("/proc/self/limits", "latin1"));
      const count = Math.min(10_000, Number(files?.[1]) - 500);
      await withPaxlock({ args: ["--maxclients", String(count + 10)] }, async (paxlock) => {
        const watcher = await paxlock.client();
        // In total, the values exceed the node's limit for open transactions.
        const value = "x".repeat(Math.ceil((160 * MB) / count));
        const opened = encodeCommand(["MULTI"]) + encodeCommand(["SET", "k", value]);
        const sockets: Socket[] = [];
        while (sockets.length < count) {
          const some = Array.from({ length: Math.min(100, count - sockets.length) }, () =>
            stubborn(paxlock.port),
          );
          for (const socket of await Promise.all(some)) {
            socket.resume().write(opened);
            sockets.push(socket);
          }
          assert.is(await watcher.call("PING"), "PONG");
        }
        const endsAt = Date.now() + LIMIT_MS;
        let left = await clientCount(watcher);
        while (left > count && Date.now() < endsAt) left = await clientCount(watcher);

        assert.ok(left < count && left > count / 2, `${left} of ${count} are left`);
        assert.ok(peakBytes(paxlock) < 700 * MB, String(peakBytes(paxlock)));
        assert.is(await watcher.call("SET", "k", "v"), "OK");
        for (const socket of sockets) socket.destroy();
        await untilAlone(watcher);
      });
    });
  },
  { timeoutMs: 120_000 },
);

suite(
  "server/hostile-ends",
  (test) => {
    test("a fragmented HELLO 3 works, and a truncated one leaves no connection behind", async () => {
      await withPaxlock({}, async (paxlock) => {
        const watcher = await paxlock.client();
        const hello = encodeCommand(["HELLO", "3"]);
        for (const end of [1, 9, hello.length - 1]) {
          const [slow, gone] = [await paxlock.client(), await paxlock.client()];
          for (const client of [slow, gone]) await client.send(hello.slice(0, end));
          assert.is(await watcher.call("PING"), "PONG");
          gone.endWriting();
          await gone.untilClosed();
          assert.is(gone.takeRaw(), "");
          slow.readResp3();
          await slow.send(hello.slice(end));
          assert.is(((await slow.reply()) as Map<unknown, unknown>).get("proto"), 3);
          slow.close();
        }
        await untilAlone(watcher);
      });
    });

    test("a client that stays connected after QUIT or a protocol error is disconnected", async () => {
      await withPaxlock({}, async (paxlock) => {
        const watcher = await paxlock.client();
        const sockets: Socket[] = [];
        for (const bytes of [encodeCommand(["QUIT"]), "*1\r\n:5\r\n"]) {
          const socket = await stubborn(paxlock.port);
          socket.write(bytes);
          sockets.push(socket);
        }
        await sleep(200);

        await untilAlone(watcher);
        for (const socket of sockets) socket.destroy();
      });
    });

    test("a client that half-closes and never reads its replies is disconnected", async () => {
      await withPaxlock({}, async (paxlock) => {
        const watcher = await paxlock.client();
        await watcher.call("SET", "k", "x".repeat(MB));
        const socket = await stubborn(paxlock.port);
        socket.pause();
        socket.write(encodeCommand(["GET", "k"]).repeat(50) + encodeCommand(["QUIT"]));
        await sleep(1_000);
        socket.end();

        await untilAlone(watcher);
        socket.destroy();
      });
    });

    test("a client that half-closes and reads slowly still gets every reply", async () => {
      await withPaxlock({}, async (paxlock) => {
        const watcher = await paxlock.client();
        await watcher.call("SET", "k", "x".repeat(MB));
        const socket = await stubborn(paxlock.port);
        let received = 0;
        const ended = new Promise<void>((resolve) => socket.once("end", resolve));
        socket.end(encodeCommand(["GET", "k"]).repeat(30));
        socket.on("data", (chunk) => {
          received += chunk.length;
          socket.pause();
          setTimeout(() => socket.resume(), 5);
        });

        await ended;

        assert.is(received, 30 * (MB + "$1048576\r\n\r\n".length));
        await untilAlone(watcher);
      });
    });

    test("CLIENT KILL closes the connection of a client that does not read", async () => {
      await withPaxlock({}, async (paxlock) => {
        const watcher = await paxlock.client();
        await watcher.call("SET", "k", "x".repeat(MB));
        const socket = await stubborn(paxlock.port);
        socket.pause();
        socket.write(encodeCommand(["GET", "k"]).repeat(50));
        // Wait until the node has accepted the client and sent the replies that it does not read.
        while ((await clientCount(watcher)) < 2) await sleep(10);
        await sleep(300);

        assert.is(await watcher.call("CLIENT", "KILL", "TYPE", "normal"), 1);

        // The client must be gone within a few event loop turns of the node, not after a timeout.
        let looks = 1;
        while ((await clientCount(watcher)) > 1) looks += 1;
        assert.ok(looks <= 20, `it was still there at ${looks} looks`);
        socket.destroy();
      });
    });

    test("the idle timeout closes the connection of a client that neither reads nor closes", async () => {
      await withPaxlock({ args: ["--timeout", "1"] }, async (paxlock) => {
        const watcher = await paxlock.client();
        // A subscriber is exempt from the timeout, and in RESP3 it may still run any command.
        watcher.readResp3();
        await watcher.send(encodeCommand(["HELLO", "3"]) + encodeCommand(["SUBSCRIBE", "none"]));
        await watcher.reply();
        await watcher.call("SET", "k", "x".repeat(MB));
        const socket = await stubborn(paxlock.port);
        socket.pause();
        socket.write(encodeCommand(["GET", "k"]).repeat(50));
        await sleep(300);

        await untilAlone(watcher);
        socket.destroy();
      });
    });

    test("a request that takes longer than the timeout to arrive is served", async () => {
      await withPaxlock({ args: ["--timeout", "2"] }, async (paxlock) => {
        const client = await paxlock.client();
        await client.send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$16\r\n");
        for (let part = 0; part < 16; part += 1) {
          await sleep(250);
          await client.send("x");
        }
        await client.send("\r\n");

        assert.is(await client.reply(), "OK");
      });
    });
  },
  { timeoutMs: 60_000 },
);

suite(
  "server/hostile-words",
  (test) => {
    test("nothing a client sends as a command's name is printed in CLIENT LIST", async () => {
      await withPaxlock({}, async (paxlock) => {
        const client = await paxlock.client();
        const watcher = await paxlock.client();
        assert.match(text(await client.call("x\nid=77 addr=1.2.3.4:5")), /^ERR unknown command/);

        const lines = text(await watcher.call("CLIENT", "LIST"))
          .trim()
          .split("\n");

        assert.is(lines.length, 2);
        assert.match(lines[0] ?? "", / cmd=NULL /);
        assert.match(lines[1] ?? "", / cmd=client\|list /);
      });
    });

    test("removing the password also admits clients that connected while it was set", async () => {
      await withPaxlock({ args: ["--requirepass", "secret"] }, async (paxlock) => {
        const early = await paxlock.client();
        assert.is(text(await early.call("GET", "k")), "NOAUTH Authentication required.");
        const admin = await paxlock.client();
        await admin.call("AUTH", "secret");

        assert.is(await admin.call("CONFIG", "SET", "requirepass", ""), "OK");

        assert.is(await early.call("GET", "k"), null);
        const value = "x".repeat(20_000);
        assert.is(await early.call("ECHO", value), value);
        assert.is(await admin.call("CONFIG", "SET", "requirepass", "other"), "OK");
        assert.is(text(await early.call("GET", "k")), "NOAUTH Authentication required.");
      });
    });

    test("RESET restores the limits for unauthenticated clients", async () => {
      await withPaxlock({ args: ["--requirepass", "secret"] }, async (paxlock) => {
        const client = await paxlock.client();
        await client.call("AUTH", "secret");
        await client.call("RESET");
        client.takeRaw();

        await client.send("*11\r\n");
        await client.untilClosed();

        assert.is(client.takeRaw(), "-ERR Protocol error: unauthenticated multibulk length\r\n");
      });
    });
  },
  { timeoutMs: 60_000 },
);
