/** A node with little memory logs its limits, rejects writes before it runs out, and can restart with its data. */
// runner: same-node (heap use depends on the Node version)
import type { Socket } from "node:net";
import { connect } from "node:net";
import * as assert from "uvu/assert";
import { LATEST_REVISION, LINK_REQUEST, writeFrame } from "../../src/agent/frames.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { memoryLimits } from "../../src/node/memory.ts";
import { OPEN } from "./streams/test-node.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import { encodeCommand } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const HEAP_MB = 96;
/** The young generation has the default size of Node.js 24. */
const env = { NODE_OPTIONS: `--max-old-space-size=${HEAP_MB} --max-semi-space-size=64` };
/** The number of keys per pipeline. All pipelines together write five times the heap size. */
const KEYS = 100;
const PIPELINES = 250;
const VALUE = "v".repeat(20_000);

async function memory(client: RespClient): Promise<{ used: number; max: number }> {
  const info = String(await client.call("INFO", "memory"));
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:(\\d+)`, "m").exec(info)?.[1]);
  return { used: field("used_memory"), max: field("maxmemory") };
}

/** Returns the frames that open and leave many streams, each with a long wrong password. */
function briefStreams(): Uint8Array {
  const writer = new ByteWriter();
  const login = { user: "u".repeat(15_000), password: "p".repeat(100_000) };
  writeFrame(writer, { kind: "revision", latest: LATEST_REVISION });
  for (let handle = 1; handle <= 8; handle += 1) {
    writeFrame(writer, { ...OPEN, handle, login });
    writeFrame(writer, { kind: "leave", handle });
  }
  return writer.take();
}

suite(
  "server/small heap",
  (test) => {
    test("a node logs its heap and memory limits at startup", async () => {
      await withPaxlock({ env }, async (paxlock) => {
        const line = paxlock.log.find(({ msg }) => msg?.startsWith("memory available")) ?? {};
        const heapMb = Number(line["heapBytes"]) / 1024 ** 2;

        // Node adds the young generation to the heap limit.
        assert.ok(heapMb >= HEAP_MB && heapMb <= 2 * HEAP_MB, `${heapMb} MB`);
        assert.is(line["memoryBytes"], memoryLimits().memoryBytes);
        assert.is(line["stateBytesMax"], (await memory(await paxlock.client())).max);
      });
    });

    test("clients without a login cannot exhaust the heap, nor keep others from logging in", async () => {
      await withPaxlock({ env }, async (paxlock) => {
        const admin = await paxlock.client();
        await admin.call("ACL", "SETUSER", "default", "resetpass", ">secret");
        const unfinished = encodeCommand(Array<string>(10).fill("x".repeat(16_000))).slice(0, -1);
        const frames = briefStreams();
        const sockets: Socket[] = [];
        // Each of the two floods sends more than the heap could store.
        for (let count = 0; count < 900; count += 1) {
          const socket = connect({ port: paxlock.port, host: "127.0.0.1" }).resume();
          sockets.push(socket.on("error", () => undefined));
          const isLink = count % 5 === 0;
          await new Promise((resolve) => socket.write(isLink ? LINK_REQUEST : unfinished, resolve));
          if (isLink)
            await new Promise((resolve) => socket.once("data", resolve).once("close", resolve));
        }
        const links = sockets.filter((_, index) => index % 5 === 0);
        const sent = links.map((link) => new Promise((resolve) => link.write(frames, resolve)));
        const client = await paxlock.client();
        assert.is(await client.call("AUTH", "secret"), "OK");
        await Promise.all(sent);
        for (const socket of sockets) socket.end();
        await until("the flood has ended", () => sockets.every(({ closed }) => closed), 60_000);

        assert.is(await client.call("SET", "job", "mine", "NX"), "OK");
        assert.ok(paxlock.log.some(({ msg }) => msg?.includes("had not logged in")));
      });
    });

    test("a node filled until OOM restarts, serves reads, and accepts writes after deletes", async () => {
      await withPaxlock({ env }, async (paxlock) => {
        const client = await paxlock.client();
        let refused: unknown = null;
        for (let pipeline = 0; pipeline < PIPELINES && refused === null; pipeline += 1) {
          const commands = Array.from({ length: KEYS }, (_, key) => [
            "SET",
            `${pipeline}/${key}`,
            VALUE,
          ]);
          const replies = await client.pipeline(commands);
          refused = replies.find((reply) => reply instanceof RespError) ?? null;
        }
        assert.match(refused instanceof RespError ? refused.message : "", /^OOM /);
        const { used, max } = await memory(client);
        assert.ok(used > 0.99 * max && used <= max, `${used} of ${max} bytes`);
        assert.equal(await client.call("CONFIG", "GET", "maxmemory"), ["maxmemory", String(max)]);

        await paxlock.kill();
        await paxlock.restart();

        const again = await paxlock.client();
        assert.is(await again.call("GET", "0/0"), VALUE);
        assert.equal(await memory(again), { used, max });
        assert.instance(await again.call("SET", "new", VALUE), RespError);
        assert.is(await again.call("DEL", "0/0", "0/1"), 2);
        assert.is(await again.call("SET", "new", VALUE), "OK");
      });
    });
  },
  { timeoutMs: 120_000 },
);
