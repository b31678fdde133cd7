/**
 * Ties the ID of a lock session to its user, so that no other user can resume the session.
 *
 *     id = 20 random digits, MARKER, 8 digits of SHA-256(random digits, user name)
 *
 * Any node can check an ID without stored state. The hash needs no secret: IDs are visible in LOCK.INFO, but a user who
 * changes the hash names a different session.
 */
import { HASHES } from "../hashes.ts";

const RANDOM_DIGITS = 20;
const HASH_DIGITS = 8;

/** Distinguishes these IDs from purely random ones, which a stored state may still have. */
const MARKER = "5e55";

/** `random` must have at least 20 hexadecimal digits. The `tag` of an agent's stream replaces the first ones. */
export function sessionIdFor(user: string, random: string, tag = ""): string {
  const digits = tag + random.slice(tag.length - RANDOM_DIGITS);
  return digits + MARKER + HASHES.sha256(digits + user).slice(0, HASH_DIGITS);
}

export function mayResume(user: string, id: string): boolean {
  if (!id.startsWith(MARKER, RANDOM_DIGITS)) return true;
  return id === sessionIdFor(user, id.slice(0, RANDOM_DIGITS));
}
