/** Recognises libraries from what MONITOR shows: usually only the SHA-1 of a script, and the names of keys. */
import { isHelperName } from "../../machine/locks/libraries/library-keys.ts";
import type { ScriptFacts } from "../../machine/script/libraries/catalogue.ts";
import { listedScript, recognise } from "../../machine/script/libraries/catalogue.ts";

/** The catalogue knows these scripts only by their text, which a client sends once in the life of a Redis server. */
const SHAS = {
  "redis-py": [
    "c3f8721cbb97f72bc19e972846bd7aaf91901658",
    "a4e8783852e6b949f9ef3a97212805108459a890",
    "1cac51482acf5858da00f6d685d68f886cd6b6b2",
  ],
  redlock: [
    "e5a322e2634ef59a516e8ea150cb085afafee684",
    "0f0f23b9048b36752b5be114f357ba083449f908",
    "ce46f80993d5dac20dd066eb301a4e37994bdbed",
    "96da70f7716f27d278a5218544df37fd8b0a5e4c",
    "e4612211c9f8f51c257e26e056b0a654b3187242",
    "aed6f382e410db8ba7926d4e5e9aab410bf2a78a",
  ],
  "redis-semaphore": [
    "7157921a7cc7cfba979acf6d63f073151df17d12",
    "594683e49a64ebaf975caf5f8079a1d097c438f1",
    "43ebdb49120d170e08af560cb4e46e36f8585936",
  ],
  redsync: ["e950836ed1e694540c503ef9972b8de518044d3b", "b6b55c439e02c6f52ffb8be7ec8c0d0ac816ea79"],
};

const BY_SHA = new Map(
  Object.entries(SHAS).flatMap(([name, shas]) => shas.map((sha) => [sha, name] as const)),
);

/** A longer text is no lock script, and must not enter the catalogue's cache. */
const BODY_BYTES_MAX = 8 * 1024;

/** The keys and channels of Redisson's locks. Its other structures have two underscores after `redisson`. */
const REDISSON_NAME = /^redisson_(?:lock|unlock|rwlock|sc:|countdownlatch)/;

/** Celery's broker and BullMQ guard their own data with these locks, which must stay with the queue. */
const QUEUE_NAME = /unacked_mutex$|^\{?bull\}?:/;

/** `body` is null for EVALSHA. */
export function identify(
  sha: string,
  body: string | null,
  keys: readonly string[],
): Pick<ScriptFacts, "library" | "purpose"> {
  const facts =
    body === null || body.length > BODY_BYTES_MAX ? listedScript(sha) : recognise(sha, body);
  let library = BY_SHA.get(sha) ?? facts?.library ?? null;
  if (keys.some((key) => REDISSON_NAME.test(key))) library = "Redisson";
  if (keys.some((key) => key.startsWith("lock-signal:"))) library = "python-redis-lock";
  return { library, purpose: facts?.purpose ?? null };
}

/** True for a key or channel that a lock library uses besides the lock itself. */
export function isLockHelper(name: string): boolean {
  return isHelperName(name, Infinity) || REDISSON_NAME.test(name);
}

export function isQueueKey(key: string): boolean {
  return QUEUE_NAME.test(key);
}
