/**
 * The identity of a client connection: its address, its `CLIENT SETNAME` name and its user.
 *
 * ```
 * identity = address [" " name [" " user]]
 * ```
 * Addresses and names contain no spaces. The default user is left out. An address on its own is an identity with an
 * unknown user: releases before 0.4.0 stored only that. Logs and checkpoints contain identities, so this format never
 * changes.
 */
import { IDENTITY_NAME_BYTES_MAX } from "../limits.ts";

/** An encoded identity, or an empty string for an unknown client. Use {@link describeClient} to show it. */
export type ClientIdentity = string;

/** The parts of an identity. A part that is not known is empty. */
export interface ClientDescription {
  readonly address: string;
  readonly name: string;
  readonly user: string;
}

/** The name of the connection with which `paxlock import` copies locks. Their real holders are unknown. */
export const IMPORT_CLIENT_NAME = "paxlock-import";

/** The user of a connection that has not logged in. */
const IMPLIED_USER = "default";

const CUT_MARK = "...";

export function encodeClient({ address, name, user }: ClientDescription): ClientIdentity {
  const parts = [address, shortened(name)];
  if (user !== IMPLIED_USER) parts.push(shortened(user));
  // Unlike a concatenation, `join` returns a flat string that keeps no other string alive.
  return parts.join(" ");
}

export function describeClient(identity: ClientIdentity): ClientDescription {
  const first = identity.indexOf(" ");
  if (first < 0) return { address: identity, name: "", user: "" };
  const address = identity.slice(0, first);
  const second = identity.indexOf(" ", first + 1);
  if (second < 0) return { address, name: identity.slice(first + 1), user: IMPLIED_USER };
  return { address, name: identity.slice(first + 1, second), user: identity.slice(second + 1) };
}

function shortened(name: string): string {
  if (name.length <= IDENTITY_NAME_BYTES_MAX) return name;
  return name.slice(0, IDENTITY_NAME_BYTES_MAX - CUT_MARK.length) + CUT_MARK;
}
