/** Reads, writes and prolongs the lock keys in Redis. */
import type { Millis } from "../../base/ids.ts";
import { KEY_BYTES_MAX } from "../../base/limits.ts";
import { encodeKeyRecord, type KeyRecord } from "../../base/migration.ts";
import { itemsOf, textOf, type Redis } from "../import/redis.ts";
import { keyText } from "../import/report.ts";
import { copyOf, readKeys, scanKeys, timeMs, type SourceKey } from "../import/source-keys.ts";
import { CommandFailed } from "../output/complain.ts";
import { batches } from "./batches.ts";
import type { Source } from "./source.ts";
import { Subscription } from "./subscription.ts";

/** Prolongs each lease below ARGV[1]. The added second keeps the resulting invalidation from causing another write. */
const PROLONG_SCRIPT = `
for _, key in ipairs(KEYS) do
  local ttl = redis.call('pttl', key)
  if ttl >= 0 and ttl < tonumber(ARGV[1]) then redis.call('pexpire', key, ARGV[1] + 1000) end
  if redis.call('type', key).ok == 'hash' then
    for _, field in ipairs(ARGV[2] == 'fields' and redis.call('hkeys', key) or {}) do
      ttl = redis.call('hpttl', key, 'fields', 1, field)[1]
      if ttl >= 0 and ttl < tonumber(ARGV[1]) then redis.call('hpexpire', key, ARGV[1] + 1000, 'fields', 1, field) end
    end
  end
end`;

/** Replaces the keys. ARGV has their records. */
const WRITE_SCRIPT = `
local at = 1
for _, key in ipairs(KEYS) do
  local ttl, command, last = ARGV[at + 1], ARGV[at + 2], at + 3 + ARGV[at + 3]
  redis.call('del', key)
  for first = at + 4, last, 1000 do
    redis.call(command, key, unpack(ARGV, first, math.min(first + 999, last)))
  end
  at = last + 2 + ARGV[last + 1]
  for field = last + 2, at - 1, 2 do
    redis.call('hpexpire', key, ARGV[field + 1], 'fields', '1', ARGV[field])
  end
  if ttl ~= '' then redis.call('pexpire', key, ttl) end
end`;

export async function writeKeys(redis: Redis, records: readonly KeyRecord[]): Promise<void> {
  const write = async (batch: (readonly string[])[]): Promise<unknown> =>
    redis.require(
      "EVAL",
      WRITE_SCRIPT,
      String(batch.length),
      ...batch.map(([key = ""]) => key),
      ...batch.flat(),
    );
  await Promise.all(batches(records.map(encodeKeyRecord)).map(write));
}

export async function deleteKeys(redis: Redis, keys: readonly string[]): Promise<void> {
  for (const batch of batches(keys.map((key) => [key])))
    await redis.require("DEL", ...batch.flat());
}

/** A copy of the lock keys. It is read while Redis is in use, so that the pause reads only the keys that have changed. */
export class Mirror {
  readonly #redis: Redis;
  readonly #values = new Map<string, SourceKey | string>();
  readonly #changed = new Set<string>();
  readonly #invalidations: Subscription;
  /** The last arguments of {@link PROLONG_SCRIPT}, once the leases are protected. */
  #floor: readonly string[] | null = null;

  private constructor(source: Source, redis: Redis, listener: Redis) {
    this.#redis = redis;
    const socket = listener.stream("SUBSCRIBE", "__redis__:invalidate");
    this.#invalidations = new Subscription(socket, `Redis ${redis.name}`, (message) => {
      // Null follows a flush of any database.
      const keys = message === null ? this.#values.keys() : itemsOf(message).map(textOf);
      const locks = [...keys].filter((key) => source.keys.has(key));
      for (const key of locks) this.#changed.add(key);
      // A lost connection also fails the next update.
      this.#prolong(locks).catch(() => undefined);
    });
  }

  static async read(source: Source): Promise<Mirror> {
    const [redis, listener] = [await source.connect(), await source.connect()];
    const id = textOf(await listener.require("CLIENT", "ID"));
    const mirror = new Mirror(source, redis, listener);
    redis.keepAlive();
    await mirror.#invalidations.sync();
    const prefixes = source.keys.prefixes.flatMap((text) => (text === "" ? [] : ["PREFIX", text]));
    await redis.require("CLIENT", "TRACKING", "ON", "REDIRECT", id, "BCAST", ...prefixes);
    for await (const { keys } of scanKeys(redis, (key) => source.keys.has(key)))
      await mirror.#read(keys);
    await mirror.update();
    return mirror;
  }

  get keys(): string[] {
    return [...this.#values.keys()];
  }

  /** Describes the keys that cannot be copied. */
  get problems(): string[] {
    return [...this.#values].flatMap(([key, value]) =>
      typeof value === "string" && !this.#changed.has(key) ? cannotCopy(key, value) : [],
    );
  }

  /** Reads the keys that have changed. The copy is exact once all writers are disconnected. */
  async update(): Promise<void> {
    await this.#invalidations.sync();
    const keys = [...this.#changed];
    this.#changed.clear();
    for (const batch of batches(keys.map((key) => [key]))) await this.#read(batch.flat());
  }

  /** Ends the updates and the protection. */
  async stop(): Promise<void> {
    this.#floor = null;
    await this.#redis.require("CLIENT", "TRACKING", "OFF");
  }

  /** Keeps every lease from ending within `floorMs`, from now on also after each write. */
  async protect(floorMs: Millis): Promise<void> {
    // Fields cannot expire before Redis 7.4.
    const [known = null] = itemsOf(await this.#redis.require("COMMAND", "INFO", "HPTTL"));
    this.#floor = [String(floorMs), known === null ? "" : "fields"];
    await this.#prolong([...new Set([...this.#values.keys(), ...this.#changed])]);
  }

  async #prolong(keys: readonly string[]): Promise<void> {
    const floor = this.#floor;
    if (floor === null) return;
    const prolong = async (batch: (readonly string[])[]): Promise<unknown> =>
      this.#redis.require("EVAL", PROLONG_SCRIPT, String(batch.length), ...batch.flat(), ...floor);
    await Promise.all(batches(keys.map((key) => [key])).map(prolong));
  }

  /** Each lease lasts at least as long as in Redis, and at least `floorMs`. */
  async records(floorMs: Millis): Promise<KeyRecord[]> {
    const nowMs = timeMs(await this.#redis.require("TIME"));
    return [...this.#values].map(([key, value]) => {
      if (typeof value === "string") throw new CommandFailed(cannotCopy(key, value));
      // The TTL was read shortly after `readAtMs`.
      const readMs =
        value.lease === null ? value.readAtMs : value.lease.latestMs - value.lease.ttlMs;
      const copy = copyOf(value, (ttlMs) => Math.max(floorMs, readMs + ttlMs - nowMs));
      return { key, ...copy } as KeyRecord;
    });
  }

  async #read(keys: readonly string[]): Promise<void> {
    if (keys.length === 0) return;
    const values = await readKeys(this.#redis, keys);
    for (const [index, key] of keys.entries()) {
      const value = values[index] ?? null;
      if (value === null) this.#values.delete(key);
      else this.#values.set(key, key.length > KEY_BYTES_MAX ? "its name is too long" : value);
    }
  }
}

function cannotCopy(key: string, reason: string): string {
  return `the key ${keyText(key)} cannot be copied: ${reason}`;
}
