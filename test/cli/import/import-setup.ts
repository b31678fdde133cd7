/** A Redis server and a Paxlock node for the tests of `paxlock import`. */
import * as assert from "uvu/assert";
import { textOf } from "../../support/moves.ts";
import { runPaxlock, withPaxlock, type PaxlockResult } from "../../support/paxlock-process.ts";
import { withRedisServer, type RedisServer } from "../../support/redis-server.ts";
import type { RespClient } from "../../support/resp-client.ts";

export const TTL = 600_000;

export interface Setup {
  readonly server: RedisServer;
  readonly redis: RespClient;
  readonly paxlock: RespClient;
  readonly port: number;
  readonly url: string;
  readonly connect: () => Promise<RespClient>;
  readonly run: (...args: readonly string[]) => Promise<PaxlockResult>;
}

export async function withBoth(
  redisArgs: readonly string[],
  body: (setup: Setup) => Promise<void>,
): Promise<void> {
  await withRedisServer({ args: redisArgs, hasFile: true }, (server) =>
    withPaxlock({ args: ["--groups", "3"] }, async (node) => {
      await body({
        server,
        redis: await server.client(),
        paxlock: await node.client(),
        port: node.port,
        url: `redis://127.0.0.1:${server.port}`,
        connect: () => node.client(),
        run: (...args) => runPaxlock(["import", ...args, "--port", String(node.port)]),
      });
    }),
  );
}

export function expectExit(result: PaxlockResult, code: number, ...texts: readonly string[]): void {
  const output = result.stdout + result.stderr;
  assert.is(result.code, code, output);
  for (const text of texts) assert.ok(output.includes(text), `no ${text} in:\n${output}`);
  assert.not.match(output, "s3cret");
}

export async function isBlocked(redis: RespClient): Promise<boolean> {
  return textOf(await redis.call("DEL", "none")).startsWith("NOREPLICAS");
}
