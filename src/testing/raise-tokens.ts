/** Gives an unused node 16-digit fencing tokens. It restores an empty backup, so that the server needs no test mode. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Redis } from "ioredis";
import { ByteWriter } from "../base/encoding/bytes.ts";
import { writeOperation } from "../machine/operations/table.ts";

/**
 * With the epoch of a restore, the first token is 8912345678901201. Rounding the first 49 tokens to 14 digits lowers
 * them, so a fence that rounds accepts a former holder even in a short test.
 */
const TOKEN_COUNTER = 186_621_400_870_864;

const STEPS = [
  { name: "begin", floor: { tokenCounter: TOKEN_COUNTER, nextRow: 0, lockVersion: 0 } },
  { name: "finish", holdMs: 0, records: [] },
] as const;

export async function raiseTokens(redis: Redis): Promise<void> {
  for (const step of STEPS) {
    const writer = new ByteWriter();
    writeOperation(writer, { kind: "recovery-step", id: "large-tokens", step });
    await redis.call("PAXOS.RESTORE", 0, Buffer.from(writer.written()));
  }
  // Even a write freeze of 0 ms lasts until a log entry has a later timestamp.
  await sleep(5);
  await redis.del("unused");
}
