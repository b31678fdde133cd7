/** Recognises the commands that `--nx-wait` can queue: `SET … NX` with a TTL, and the acquire scripts of lock libraries. */
import { EXPIRE_MS_MAX } from "../../base/limits.ts";
import { NameSet } from "../../base/collections/name-map.ts";
import { OK } from "../../base/reply.ts";
import type { EvalOperation, SetOperation } from "../../machine/operation.ts";
import { recognise } from "../../machine/script/libraries/catalogue.ts";
import type { NxAttempt } from "../../router/nx-wait.ts";

/** Returns null unless the operation is `SET … NX` with EX or PX. With GET, the caller wants the current value at once. */
export function attemptOfSet(operation: SetOperation): NxAttempt | null {
  const { db, key, value, when, expireMode, expireMs, answer } = operation;
  if (when !== "nx" || expireMode !== "after" || answer !== "status") return null;
  return { db, keys: [key], value, ttlMs: expireMs, granted: OK, busy: null };
}

/** Returns null unless the script is a known acquire script, and is called with valid arguments. */
export function attemptOfScript(
  { sha, keys, args }: Pick<EvalOperation, "sha" | "keys" | "args">,
  body: string,
  db: number,
): NxAttempt | null {
  const script = recognise(sha, body).nx;
  if (script === null) return null;
  const [value, time = "", third] = args;
  const ttlMs = /^[1-9]\d{0,15}$/.test(time) ? Number(time) : Infinity;
  if (keys.length === 0 || value === undefined || ttlMs >= EXPIRE_MS_MAX) return null;
  const { granted, busy, thirdArgument = third } = script;
  if (third !== thirdArgument) return null;
  if (granted !== "key-count") return { db, keys: keys.slice(0, 1), value, ttlMs, granted, busy };
  const distinct = keys.length === 1 ? keys : [...new NameSet(keys)];
  return { db, keys: distinct, value, ttlMs, granted: keys.length, busy };
}
