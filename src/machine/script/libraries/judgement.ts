/** Decides whether keys are locks. A verdict may change a report or cause a question, but never data or a reply. */
import { companionOf, libraryOfData, libraryOfLock, possibleLibraryOfLock } from "./names.ts";

export interface Judgement {
  readonly verdict: "lock" | "not-a-lock" | "unsure";
  /** A clause in lower case. It never contains a value. */
  readonly reason: string;
  /** Set for a doubt that every small cache entry raises too. */
  readonly isFaint?: true;
}

/** The things that requests were seen to do to the keys of one pattern, as bits. */
export const SEEN = {
  /** Created a key or field only if it was missing, as `SET NX` does. */
  conditional: 1,
  /** Tested a key in a script or after WATCH, and then created it. Rate limiters do that too. */
  tested: 2,
  /** Compared the value with an owner, and then deleted or extended the key. */
  ownerChecked: 4,
  /** Wrote a key without any condition. */
  written: 8,
  /** Raised a number in the key. */
  incremented: 16,
  /** Lowered a number in the key. */
  decremented: 32,
  /** Read the value, and did not go on to release or renew the key. */
  read: 64,
  /** Mostly created the key right after a read had missed it. */
  filled: 128,
  /** Read and deleted the value in one step, without checking its owner. */
  consumed: 256,
} as const;

/** The outcomes of the holds of one pattern, as the statistics count them. */
export type HoldCounts = Readonly<
  Record<"refused" | "renewals" | "shortened" | "released" | "expired" | "broken" | "late", number>
>;

export interface Evidence {
  /** A library that a script, a key or an owner has shown. */
  readonly library: string | null;
  /** Bits of {@link SEEN}. */
  readonly seen: number;
  readonly counts: HoldCounts;
}

/** An owner is a token or a host name. A longer value is data. */
export const OWNER_BYTES_MAX = 256;

const lock = (reason: string): Judgement => ({ verdict: "lock", reason });
const notALock = (reason: string): Judgement => ({ verdict: "not-a-lock", reason });
const unsure = (reason: string): Judgement => ({ verdict: "unsure", reason });

/** A lock is created only while it is free, and is normally ended or renewed by its holder. */
export function judgeTraffic({ library, seen, counts }: Evidence): Judgement {
  const saw = (bits: number): boolean => (seen & bits) !== 0;
  if (library !== null) return lock(`${library} uses them as locks`);
  const isGuarded = saw(SEEN.conditional | SEEN.tested);
  if (isGuarded && saw(SEEN.incremented) && saw(SEEN.decremented))
    return unsure("their count rises and falls, as that of a semaphore or a quota does");
  if (saw(SEEN.incremented | SEEN.decremented)) return notALock("they are counters");
  if (!isGuarded && (saw(SEEN.written) || !saw(SEEN.ownerChecked)))
    return notALock("they are written without a condition");

  if (saw(SEEN.consumed) && !saw(SEEN.ownerChecked))
    return notALock("they are deleted by whoever reads them, as one-time codes are");

  const { refused, renewals, shortened, released, expired, broken, late } = counts;
  const ended = released + late + shortened;
  if (broken > ended) return notALock("they are overwritten more often than released");
  if (saw(SEEN.ownerChecked)) return lock("their owner is checked before a release or renewal");
  const abandoned = Math.max(0, expired - late - shortened);
  if (ended > 0 && 2 * ended >= abandoned) {
    return saw(SEEN.read) && (refused === 0 || saw(SEEN.filled))
      ? unsure("they are taken and deleted as locks are, but also read as cache entries are")
      : lock("they are taken only while free, and then released");
  }
  if (!saw(SEEN.conditional)) {
    return renewals + expired > 0
      ? notALock("they are updated or expire, and are not released")
      : unsure("they are tested and then created, but no hold was seen to end");
  }
  if (renewals > 0 && refused > 0) return lock("their holder renews them while others are refused");
  if (saw(SEEN.read)) return notALock("they are filled once and then read, as cache entries are");
  return unsure(
    expired === 0
      ? "they are taken only while free, but no hold was seen to end"
      : "they are taken only while free and left to expire, as idempotency keys and some job locks are",
  );
}

/** A key as it is stored, without any traffic. */
export interface StoredKey {
  readonly key: string;
  /** The reply of TYPE. */
  readonly type: string;
  readonly hasTtl: boolean;
  /** The value of a string, which may be cut after {@link OWNER_BYTES_MAX} + 1 bytes, or some fields or members. */
  readonly contents: readonly string[];
}

const LOCK_WORD = /(?<![a-z])(?:[Ll]ock|LOCK)|[a-z]Lock|[Mm]utex|[Ss]emaphore|redlock/;

/** Hexadecimal, a UUID or Base64, possibly with a host or a thread. */
const RANDOM_TOKEN = /^(?=.*\d)(?=.*[A-Za-z])[\w+/=:.@-]{16,}$/;

export function judgeKey({ key, type, hasTtl, contents }: StoredKey): Judgement {
  const keeper = libraryOfData(key);
  if (keeper !== null) return notALock(`it belongs to the data of ${keeper.name}`);
  const companion = companionOf(key);
  const library =
    companion?.isAmbiguous === false ? companion.library : libraryOfLock(key, contents);
  if (library !== null) return lock(`it belongs to a lock of ${library.name}`);
  // A list may have permits, and an owner may carry metadata.
  if (LOCK_WORD.test(key)) return unsure("its name suggests a lock");
  if (type !== "string" && type !== "hash" && type !== "zset")
    return notALock(`it has the type ${type}`);
  const possible = type === "string" ? null : (companion?.library ?? possibleLibraryOfLock(key));
  if (possible !== null) return unsure(`${possible.name} keeps locks under such names`);
  if (contents.some(({ length }) => length > OWNER_BYTES_MAX))
    return notALock("its value is too long for an owner");
  if (!hasTtl) return notALock("it has no TTL");
  return contents.some((text) => RANDOM_TOKEN.test(text))
    ? unsure("it has a TTL, and a value like an owner's random token")
    : { ...unsure("it has a TTL and a short value"), isFaint: true };
}
