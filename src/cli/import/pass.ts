/** One pass over the selected keys of Redis, which either copies them or only checks what a copy would do. */
import { KEY_BYTES_MAX } from "../../base/limits.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { copyCommand, type Destination } from "./destination.ts";
import type { ImportOptions } from "./options.ts";
import { covers, markerKey } from "./markers.ts";
import { itemsOf, textOf, type Redis } from "./redis.ts";
import { Selection, type KeyName, type Patterns } from "./selection.ts";
import { neverExpires, readKeys, scanKeys } from "./source-keys.ts";
import { throwIfInterrupted } from "./stopped.ts";
import { Unselected } from "./unselected.ts";

const CONFLICT = "the key also exists in Paxlock, so two clients may hold this lock";

export interface Tally {
  readonly selection: Selection;
  readonly unselected: Unselected;
  /** The keys that were copied, or that would be. */
  readonly copied: KeyName[];
  /** The number of copied keys that never expire. */
  withoutTtl: number;
  /** The keys that an earlier import copied. */
  earlier: number;
  /** The keys in other databases, and those that match no pattern. */
  other: number;
  readonly failures: (KeyName & { readonly reason: string })[];
}

export interface Pass {
  readonly redis: Redis;
  readonly destination: Destination;
  readonly options: Pick<ImportOptions, "sourceDb" | "targetDb">;
  readonly patterns: Patterns;
  readonly mode: "check" | "copy";
  /** True if the pass examines the unselected keys. */
  readonly samples: boolean;
  readonly signal: AbortSignal;
  /** Called after each batch with the number of keys examined, and an estimate of their total. */
  readonly progress: (done: number, total: number) => void;
}

export async function runPass(pass: Pass): Promise<Tally> {
  const { redis, destination, options, signal } = pass;
  const selection = new Selection(pass.patterns.match);
  const unselected = new Unselected(pass.patterns.skip);
  const tally: Tally = {
    selection,
    unselected,
    copied: [],
    withoutTtl: 0,
    earlier: 0,
    other: 0,
    failures: [],
  };
  const sizes = await redis.databases();
  const total = [...sizes.values()].reduce((sum, size) => sum + size.keys, 0);
  for (const [db, size] of sizes) {
    if (db !== (options.sourceDb ?? db)) {
      tally.other += size.keys;
      if (size.withTtl > 0) unselected.otherDatabases.set(db, size.withTtl);
      continue;
    }
    await redis.require("SELECT", String(db));
    for await (const { keys, skipped } of scanKeys(redis, (key) => selection.select(key))) {
      throwIfInterrupted(signal);
      tally.other += skipped.length;
      if (pass.samples) await unselected.examine(redis, db, skipped);
      if (keys.length > 0) {
        await destination.select(options.targetDb ?? db);
        await runBatch(pass, { db, keys }, tally);
      }
      pass.progress(
        tally.copied.length + tally.earlier + tally.other + tally.failures.length,
        total,
      );
    }
  }
  return tally;
}

async function runBatch(
  { redis, destination, mode }: Pass,
  { db, keys }: { readonly db: number; readonly keys: readonly string[] },
  tally: Tally,
): Promise<void> {
  const fail = (key: string, reason: string): [] => {
    tally.failures.push({ db, key, reason });
    return [];
  };
  // Read the markers of imported keys before the keys. If a marker has expired by now, so has its key in
  // Redis, which is then not copied again.
  const markers = await destination.run(keys.map((key) => ["SMEMBERS", markerKey(key)]));
  const sources = await readKeys(redis, keys);
  const wanted = keys.flatMap((key, index) => {
    const [source = null, members = null] = [sources[index], markers[index]];
    if (source === null) return [];
    if (typeof source === "string") return fail(key, source);
    if (key.length > KEY_BYTES_MAX)
      return fail(key, "the key is longer than Paxlock's limit of 64 KB");
    if (isErrorReply(members)) return fail(key, `Paxlock: ${members.text}`);
    const marker = textOf(itemsOf(members)[0]);
    if (!covers(marker, source)) return [{ key, source, marker }];
    tally.earlier += 1;
    return [];
  });
  const replies = await destination.run(
    wanted.map(({ key, source, marker }) =>
      mode === "copy" ? copyCommand(key, source, marker) : ["EXISTS", key],
    ),
  );
  const success: ClientReply = mode === "copy" ? 1 : 0;
  for (const [index, { key, source }] of wanted.entries()) {
    const reply = replies[index] ?? null;
    if (reply !== success) fail(key, isErrorReply(reply) ? `Paxlock: ${reply.text}` : CONFLICT);
    else {
      tally.copied.push({ db, key });
      if (neverExpires(source)) tally.withoutTtl += 1;
    }
  }
}
