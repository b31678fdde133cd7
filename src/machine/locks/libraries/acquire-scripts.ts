/**
 * Records a `rejected` event when a library's acquire script finds the lock taken. Such a script only reads the key, so
 * the attempt would otherwise leave no trace. Scripts are recognised by the calls that have stayed the same across the
 * library's versions. Recognition affects only events, never the state or a reply.
 */
import type { Reply } from "../../../base/reply.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { EvalOperation } from "../../operation.ts";
import { layoutOf } from "./collection-layouts.ts";
import { modeOfOwner } from "../lock-holders.ts";

interface AcquireScript {
  /** A string script locks each of its KEYS. A collection script locks the first. */
  readonly type: "string" | "collection";
  readonly mode: "exclusive" | "shared";
  /** Indexes into ARGV, from 0. */
  readonly owner: number;
  readonly ttl: number;
}

/**
 * Recognises each library's acquire script. `owner` and `ttl` capture positions in ARGV, and all of `needs` must match
 * too.
 */
const PATTERNS: readonly {
  readonly type: AcquireScript["type"];
  readonly mode: AcquireScript["mode"];
  readonly needs: readonly RegExp[];
  readonly owner: RegExp;
  readonly ttl: RegExp;
}[] = (() => {
  const redisson = {
    type: "collection",
    owner: /'hincrby',keys\[1\],argv\[(\d)\],1\)/,
    ttl: /'pexpire',keys\[1\],argv\[(\d)\]\)/,
  } as const;
  const symfony = {
    type: "collection",
    owner: /local uniquetoken=argv\[(\d)\]/,
    ttl: /local ttl=tonumber\(argv\[(\d)\]\)/,
  } as const;
  return [
    { ...redisson, mode: "shared", needs: [/'mode','read'\)/] },
    { ...redisson, mode: "exclusive", needs: [/'hexists'/] },
    { ...symfony, mode: "exclusive", needs: [/'zcount'/, /'__write__'/] },
    { ...symfony, mode: "shared", needs: [/'zadd'/, /'zrem',key,'__write__'/] },
    {
      // redis-semaphore
      type: "collection",
      mode: "shared",
      needs: [/'zcard'/, /'zadd'/],
      owner: /local identifier=argv\[(\d)\]/,
      ttl: /local locktimeout=tonumber\(argv\[(\d)\]\)/,
    },
    {
      // Redlock, Spring Integration and others that test for the key before a plain SET.
      type: "string",
      mode: "exclusive",
      needs: [/'exists'|if not \w+ (?:or|then redis)/, /^(?!.*'nx')/],
      owner: /'set',(?:key|keys\[1\]),argv\[(\d)\],'px',argv\[\d\]\)/,
      ttl: /'set',(?:key|keys\[1\]),argv\[\d\],'px',argv\[(\d)\]\)/,
    },
  ];
})();

/** The longest known acquire script has about 3 KB. */
const SCRIPT_BYTES_MAX = 8 * 1024;
const REMEMBERED_MAX = 1_000;

function recognise(body: string): AcquireScript | null {
  if (body.length > SCRIPT_BYTES_MAX) return null;
  const text = body
    .toLowerCase()
    .replaceAll('"', "'")
    .replaceAll(/\s+/g, " ")
    .replaceAll(/ ?([,=(]) ?/g, "$1");
  for (const { type, mode, needs, ...patterns } of PATTERNS) {
    const owner = patterns.owner.exec(text)?.[1];
    const ttl = patterns.ttl.exec(text)?.[1];
    if (owner === undefined || ttl === undefined) continue;
    if (needs.every((need) => need.test(text))) {
      return { type, mode, owner: Number(owner) - 1, ttl: Number(ttl) - 1 };
    }
  }
  return null;
}

export class AcquireScripts {
  readonly #keyspace: Keyspace;
  readonly #bySha = new Map<string, AcquireScript | null>();

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  /**
   * Records a `rejected` event if a known acquire script did not get its lock. Call this after a script has run as part
   * of a log entry, unless it is rolled back. The holders must be up to date.
   */
  reportRejection({ db, sha, keys, args }: EvalOperation, body: string, reply: Reply): void {
    const script = this.#recognised(sha, body);
    const named = script === null ? undefined : args[script.owner];
    if (script === null || named === undefined) return;
    const keyspace = this.#keyspace;
    const { type, mode } = script;
    for (const key of type === "string" ? keys : keys.slice(0, 1)) {
      const item = keyspace.database(db).get(key) ?? null;
      const isFree = item === null ? !keyspace.locks.isReserved(db, key) : keyspace.isGone(item);
      // A fair lock can reject an owner even while it is free.
      if (type === "string" && isFree) continue;
      const owner = (item?.content && layoutOf(item.content)?.ownerOf(named)) ?? named;
      const held = modeOfOwner(item, owner);
      if (held === "exclusive" || held === mode) continue;
      const ttlMs = Math.max(0, Math.floor(Number(args[script.ttl])));
      const request = { owner, mode, ttlMs: Number.isSafeInteger(ttlMs) ? ttlMs : 0 };
      keyspace.locks.notifier.rejectedAttempt({ db, key }, request, reply);
    }
  }

  includes(sha: string, body: string): boolean {
    return this.#recognised(sha, body) !== null;
  }

  #recognised(sha: string, body: string): AcquireScript | null {
    let script = this.#bySha.get(sha);
    if (script === undefined) {
      if (this.#bySha.size >= REMEMBERED_MAX) this.#bySha.clear();
      this.#bySha.set(sha, (script = recognise(body)));
    }
    return script;
  }
}
