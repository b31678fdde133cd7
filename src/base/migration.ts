/** The vocabulary of `paxlock migrate`, which nodes, relays and the command share. See `machine/migration/README.md`. */

/** The phases are stored by index, so add new ones at the end. */
export const MIGRATION_PHASES = [
  "redis",
  "leaving-redis",
  "paxlock",
  "draining",
  "leaving-paxlock",
  "done",
  "restored",
] as const;

export type MigrationPhase = (typeof MIGRATION_PHASES)[number];

/** The tenant's channel that receives each new step. A message is only a hint to send TENANT SIDE. */
export const MIGRATION_CHANNEL = "paxlock:migration";

/** Returns the channel on which the users without a tenant receive a tenant's TENANT REPORT messages. */
export function reportChannel(tenant: string): string {
  return `${MIGRATION_CHANNEL}:${tenant}`;
}

/** The fields that the replies to TENANT MIGRATION and TENANT SIDE have in common. */
export interface MigrationState {
  /** Increases with each change. */
  readonly step: number;
  readonly phase: MigrationPhase;
  /** The ID of the running command, or an empty string. */
  readonly owner: string;
  /** The prefix of the relays' user names in Redis. The server only stores it. */
  readonly login: string;
}

/** The reply to TENANT SIDE. */
export type SideReply = readonly [
  tenant: string,
  user: string,
  step: number,
  phase: MigrationPhase,
  owner: string,
  login: string,
];

/** The commands that create a key. `incrby` creates a counter, which is not a lock. */
export const KEY_COMMANDS = ["set", "incrby", "hset", "sadd", "rpush", "zadd"] as const;

/** One key of TENANT MIGRATE LOAD or DUMP. */
export interface KeyRecord {
  readonly key: string;
  /** The remaining TTL in milliseconds, or an empty string. */
  readonly ttl: string;
  readonly command: (typeof KEY_COMMANDS)[number];
  /** The arguments of the command after the key. */
  readonly args: readonly string[];
  /** Pairs of a hash field and its remaining TTL in milliseconds. */
  readonly fieldTtls: readonly string[];
}

export function encodeKeyRecord({ key, ttl, command, args, fieldTtls }: KeyRecord): string[] {
  return [key, ttl, command, String(args.length), ...args, String(fieldTtls.length), ...fieldTtls];
}

/** Decodes a sequence of records. Returns null if it is malformed. The values and TTLs are not checked. */
export function decodeKeyRecords(texts: readonly string[]): KeyRecord[] | null {
  const records: KeyRecord[] = [];
  let at = 0;
  const counted = (): readonly string[] | null => {
    const count = texts[at] ?? "";
    const start = at + 1;
    at = start + Number(count);
    return /^\d+$/.test(count) && at <= texts.length ? texts.slice(start, at) : null;
  };
  while (at < texts.length) {
    const [key = "", ttl = "", name] = texts.slice(at, at + 3);
    at += 3;
    const command = KEY_COMMANDS.find((one) => one === name);
    const args = counted();
    const fieldTtls = args === null ? null : counted();
    if (command === undefined || args === null || fieldTtls === null) return null;
    records.push({ key, ttl, command, args, fieldTtls });
  }
  return records;
}

/** The JSON text of a relay's TENANT REPORT. In a pause, it means that the relay has no command in flight. */
export interface RelayReport {
  readonly id: string;
  readonly host: string;
  readonly step: number;
  readonly usesLockCommands: boolean;
  /** The `run_id` of the Redis that has accepted the state's login at this step, or an empty string. */
  readonly redis: string;
  /** Why {@link redis} is empty. */
  readonly problem: string;
}

/** Returns the name in Redis of a tenant's user. A relay to another database than the prepared one cannot log in. */
export function relayUser(login: string, db: number, user: string): string {
  return `${login}db${db}-${user}`;
}
