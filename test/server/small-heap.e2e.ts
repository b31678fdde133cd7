/** A node with little memory logs its limits, rejects writes before it runs out, and can restart with its data. */
// runner: same-node (heap use depends on the Node version)
import * as assert from "uvu/assert";
import { memoryLimits } from "../../src/node/memory.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";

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
