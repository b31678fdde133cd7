/** Checks that the sketches, the minimal servers used as benchmark baselines, do the work that they claim to do. */
// runner: release
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { startHandOffSketch, startSketch } from "../../bench/sketch/sketch.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

suite(
  "sketch of the data path",
  (test) => {
    test("a grant is in the logs of two nodes, and a held lock is not granted again", async () => {
      await withTemporaryDirectory(async (directory) => {
        const sketch = await startSketch(directory);
        try {
          const [port = 0] = sketch.ports;
          const client = await RespClient.connect({ port });
          const set = (key: string): Promise<unknown> => {
            return client.call("SET", key, "tok", "NX", "PX", "30000");
          };
          const keys = Array.from({ length: 100 }, (_, index) => `lock:${index}`);
          const replies = await Promise.all(keys.map(set));
          const folder = join(directory, "sketch");
          const logs = readdirSync(folder).map((name) =>
            readFileSync(join(folder, name), "latin1"),
          );
          client.close();
          assert.equal([...new Set(replies)], ["OK"]);
          assert.is(logs.length, 3);
          for (const key of keys) {
            const holding = logs.filter((log) => log.includes(`${key} tok\n`));
            assert.ok(holding.length >= 2, key);
          }
          const again = await RespClient.connect({ port });
          assert.is(await again.call("SET", "lock:0", "tok", "NX", "PX", "30000"), null);
          again.close();
        } finally {
          await sketch.stop();
        }
      });
    });

    test("a released lock goes to the next waiter on another node, and two nodes log the release", async () => {
      await withTemporaryDirectory(async (directory) => {
        const sketch = await startHandOffSketch(directory);
        try {
          const clients = await Promise.all(
            sketch.ports.map(async (port) => RespClient.connect({ port })),
          );
          const [first, second, third] = clients;
          if (first === undefined || second === undefined || third === undefined) throw new Error();
          const ask = ["LOCK.ACQUIRE", "key", "owner", 60_000, "WAIT", 60_000] as const;
          assert.equal(await first.call(...ask), [1, 0, 1]);
          let isGranted = false;
          const grant = second.call(...ask).then((reply) => {
            isGranted = true;
            return reply;
          });
          assert.equal(await third.call("LOCK.ACQUIRE", "other", "owner", 60_000), [2, 0, 1]);
          assert.not(isGranted);
          assert.is(await first.call("LOCK.RELEASE", "key", "owner"), 1);
          assert.equal(await grant, [3, 0, 1]);
          for (const client of clients) client.close();
          const folder = join(directory, "hand-off-sketch");
          const logs = readdirSync(folder).map((name) =>
            readFileSync(join(folder, name), "latin1"),
          );
          assert.is(logs.length, 3);
          assert.ok(logs.filter((log) => log.includes('"key":"key","releases":true')).length >= 2);
        } finally {
          await sketch.stop();
        }
      });
    });
  },
  { timeoutMs: 60_000 },
);
