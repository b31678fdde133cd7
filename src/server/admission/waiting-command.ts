/** Interprets a command that waits in a connection's input, before it is planned. */
import { isWord, parseInteger } from "../../commands/arguments.ts";
import type { Session } from "../../commands/session.ts";
import { hasArity, lookup } from "../../commands/table.ts";
import type { Operation } from "../../machine/operation.ts";
import { limitError } from "../../machine/operations/table.ts";
import { HASHES } from "../hashes.ts";
import type { Claim } from "./classify.ts";
import { NAMES_MAX } from "./classify.ts";

/** A longer script is not a lock library's, and would take long to compile. */
const SCRIPT_BYTES_MAX = 8 * 1024;

/**
 * How the next command relates to the connection's present session. It is `queued` in a transaction, which may be
 * discarded, and `unknown` after a change of the database or the user, or when the connection can run no command.
 */
export type Setting = "present" | "queued" | "unknown";

const CHANGES_SESSION = new Set(["select", "auth", "hello", "reset", "quit"]);

export function settingAfter(name: string, before: Setting, { protocol }: Session): Setting {
  const known = lookup([name])?.spec.name ?? "";
  const subscribes = protocol === 2 && /^[ps]?subscribe$/.test(known);
  if (before === "unknown" || subscribes || CHANGES_SESSION.has(known)) return "unknown";
  if (known === "multi") return "queued";
  return known === "exec" || known === "discard" ? "present" : before;
}

export function presentSetting(session: Session): Setting {
  const { protocol, channels, patterns, shardChannels, transaction } = session;
  if (protocol === 2 && channels + patterns + shardChannels > 0) return "unknown";
  return transaction === null ? "present" : "queued";
}

/** Returns the locks and owners that a command names, if it might renew or release them. This is only a cheap filter. */
export function ownerClaimOf(args: readonly string[]): Claim | null {
  const spec = lookup(args)?.spec;
  if (spec === undefined || !hasArity(spec, args.length)) return null;
  const { name } = spec;
  if (name === "eval" || name === "evalsha") {
    const count = parseInteger(args[2] ?? "");
    if (count === null || count <= 0) return null;
    const end = 3 + Number(count);
    return {
      keys: args.slice(3, Math.min(end, 3 + NAMES_MAX)),
      owners: args.slice(end, end + NAMES_MAX),
    };
  }
  const mayRenew = name === "set" && args.some((arg) => isWord(arg, "ifeq"));
  if (!mayRenew && name !== "lock.renew" && name !== "lock.release") return null;
  return { keys: args.slice(1, 2), owners: args.slice(2, 3) };
}

/** For a command with an {@link ownerClaimOf}. Returns null if it would fail, or if its script is unknown or long. */
export function operationOf(
  args: readonly string[],
  { db, access }: Session,
  bodyOf: (sha: string) => string | null,
): Operation | null {
  const spec = lookup(args)?.spec;
  if (spec === undefined || access?.denial(spec, args)) return null;
  if (spec.parse !== undefined) {
    const parsed = spec.parse(args, db);
    if (parsed.kind === "error" || parsed.kind === "refused-if-present") return null;
    return limitError(parsed) === null ? parsed : null;
  }
  const [, script = "", count] = args;
  const body = spec.name === "eval" ? script : bodyOf(script.toLowerCase());
  if (body === null || body.length > SCRIPT_BYTES_MAX) return null;
  const sha = spec.name === "eval" ? HASHES.sha1(body) : script.toLowerCase();
  const end = 3 + Number(count);
  const call = { db, sha, body, keys: args.slice(3, end), args: args.slice(end), readOnly: false };
  return { kind: "eval", ...call, ...(access === null ? {} : { access: access.text }) };
}
