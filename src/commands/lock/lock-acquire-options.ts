/** Parses the options that LOCK.ACQUIRE and LOCK.ACQUIREALL have in common. */
import { FAILOVER_ID_PREFIX } from "../../base/identity/failover-id.ts";
import {
  LOCK_CLAIM_MS_DEFAULT,
  LOCK_PERMITS_MAX,
  LOCK_PRIORITY_MAX,
  LOCK_WAIT_MS_MAX,
} from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Asker, Acquisition, Sequence } from "../../machine/locks/lock-operation.ts";
import { isRedlockDatabase } from "../../machine/namespace.ts";
import { parseExpireTime } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { GivenOptions, OptionList } from "./lock-arguments.ts";
import {
  parseBounded,
  parseSequence,
  parseWait,
  readOptions,
  tokenError,
  WAIT,
} from "./lock-arguments.ts";
import type { SwitchKind } from "../traits.ts";
import type { ArgumentSpec } from "../metadata.ts";
import { oneOf, token } from "../spec.ts";

/**
 * A placeholder for the client fields. Scripts keep it; for other requests the server replaces it.
 */
export const NOBODY: Asker = { session: "", node: 0, boot: 0, request: 0, address: "" };

const COMMON = [
  ["wait", 1],
  ["exclusive", 0],
  ["shared", 0],
  ["permits", 3],
  ["priority", 1],
  ["reentrant", 0],
  ["bind", 0],
  ["delay", 1],
  ["data", 1],
] as const;

/** The ticket options are valid only for a single lock. */
const WITH_TICKET = [...COMMON, ["async", 0], ["claim", 1]] as const;

/** A script cannot number its requests: it runs once, and may be rolled back. */
const NUMBERED = [...COMMON, ["seq", 2]] as const;
const NUMBERED_WITH_TICKET = [...WITH_TICKET, ["seq", 2], ["token", 1]] as const;

type Word = (typeof NUMBERED_WITH_TICKET)[number][0];
type Given = GivenOptions<Word | `${Word} of`>;

/** Describes the calling command to {@link parseClaim}. */
export interface ClaimForm {
  /** The command name, for the invalid-expiry error. */
  readonly name: string;
  readonly db: number;
  /** The index of the owner; the lease and the options follow. */
  readonly ownerIndex: number;
  readonly tickets: boolean;
  /** A script cannot wait, and has no connection to bind a lock to. */
  readonly inScript: boolean;
}

/** A parsed lock request, including its ticket and SEQ options. */
export interface ParsedAcquisition extends Acquisition {
  readonly kind: "claim";
  readonly async: boolean;
  readonly claimMs: number;
  readonly sequence: Sequence | undefined;
  readonly token: string | undefined;
}

/**
 * Parses the owner, lease and options. As in Redis, the syntax is checked first. The values are
 * then checked in their documented order.
 */
export function parseClaim(
  args: readonly string[],
  form: ClaimForm,
): ParsedAcquisition | ErrorReply {
  const { ownerIndex, inScript } = form;
  const given: Given | ErrorReply = readOptions(args, ownerIndex + 2, optionsOf(form));
  if ("kind" in given) return given;
  const isAsync = given.has("async");
  const bind = given.has("bind");
  if (modesGiven(given) > 1 || (given.has("claim") && !isAsync)) return errors.SYNTAX_ERROR;
  if (inScript && isAsync) return errors.notInScripts("ASYNC");
  if (inScript && bind) return errors.notInScripts("BIND");
  const owner = args[ownerIndex] ?? "";
  if (owner === "") return errors.EMPTY_OWNER;
  const lease = args[ownerIndex + 1] ?? "";
  const ttlMs = bind && lease === "0" ? 0 : parseExpireTime(lease, "ms", form.name);
  if (typeof ttlMs !== "number") return ttlMs;
  // Without WAIT, an ASYNC request waits until it is granted or cancelled.
  const waitMs = valueOr(given.get("wait"), isAsync ? LOCK_WAIT_MS_MAX : 0, parseWait);
  if (typeof waitMs !== "number") return waitMs;
  const mode = parseMode(given);
  if ("kind" in mode) return mode;
  const priority = valueOr(given.get("priority"), 0, parsePriority);
  if (typeof priority !== "number") return priority;
  const delayMs = valueOr(given.get("delay"), 0, parseDelay);
  if (typeof delayMs !== "number") return delayMs;
  const claimMs = valueOr(given.get("claim"), LOCK_CLAIM_MS_DEFAULT, parseClaimTime);
  if (typeof claimMs !== "number") return claimMs;
  const sequence = parseSequence(given);
  if (sequence !== undefined && "kind" in sequence) return sequence;
  if (isRedlockDatabase(form.db) && sequence?.id.startsWith(FAILOVER_ID_PREFIX) === true) {
    return errors.FAILOVER_AT_REDLOCK_PORT;
  }
  const held = given.get("token");
  if (held !== undefined) {
    const error = sequence === undefined ? errors.needsSequence("TOKEN") : tokenError(held);
    if (error !== null) return error;
  }
  return {
    kind: "claim",
    session: NOBODY.session,
    node: NOBODY.node,
    boot: NOBODY.boot,
    request: NOBODY.request,
    address: NOBODY.address,
    db: form.db,
    owner,
    ttlMs,
    waitMs: inScript ? 0 : waitMs,
    mode: mode.mode,
    permits: mode.permits,
    limit: mode.limit,
    priority,
    reentrant: given.has("reentrant"),
    bind,
    delayMs,
    data: given.get("data") ?? "",
    async: isAsync,
    claimMs,
    sequence,
    token: held,
  };
}

/** A bound lock and a ticket belong to the session on one node. */
export function switchKindOfClaim(
  claim: ErrorReply | (Pick<Acquisition, "bind" | "waitMs"> & { readonly async?: boolean }),
): SwitchKind {
  if ("text" in claim) return "plain";
  if (claim.bind || claim.async === true) return "pinning";
  return claim.waitMs > 0 ? "queueing" : "acquiring";
}

function optionsOf({ tickets, inScript }: ClaimForm): OptionList<Word> {
  if (inScript) return tickets ? WITH_TICKET : COMMON;
  return tickets ? NUMBERED_WITH_TICKET : NUMBERED;
}

function modesGiven(given: Given): number {
  return (
    Number(given.has("exclusive")) + Number(given.has("shared")) + Number(given.has("permits"))
  );
}

function parseMode(given: Given): Pick<Acquisition, "mode" | "permits" | "limit"> | ErrorReply {
  const text = given.get("permits");
  if (text === undefined) {
    return { mode: given.has("shared") ? "shared" : "exclusive", permits: 1, limit: 0 };
  }
  const permits = parseBounded(text, "PERMITS", [1, LOCK_PERMITS_MAX]);
  if (typeof permits !== "number") return permits;
  const limit = parseBounded(given.get("permits of") ?? "", "the limit of PERMITS", [
    1,
    LOCK_PERMITS_MAX,
  ]);
  if (typeof limit !== "number") return limit;
  return permits > limit
    ? errors.permitsAboveLimit(permits, limit)
    : { mode: "permits", permits, limit };
}

function valueOr(
  text: string | undefined,
  absent: number,
  parse: (text: string) => number | ErrorReply,
): number | ErrorReply {
  return text === undefined ? absent : parse(text);
}

function parsePriority(text: string): number | ErrorReply {
  return parseBounded(text, "PRIORITY", [0, LOCK_PRIORITY_MAX]);
}

/** Parses the DELAY option, in milliseconds. */
export function parseDelay(text: string): number | ErrorReply {
  return parseBounded(text, "DELAY", [0, LOCK_WAIT_MS_MAX]);
}

function parseClaimTime(text: string): number | ErrorReply {
  return parseBounded(text, "CLAIM", [1, LOCK_WAIT_MS_MAX]);
}

/** The DELAY option, for COMMAND DOCS. */
export const DELAY: ArgumentSpec = {
  name: "delay-ms",
  type: "integer",
  token: "DELAY",
  optional: true,
};

/** The arguments of both commands after the lease, for COMMAND DOCS. */
export const CLAIM_ARGUMENTS: readonly ArgumentSpec[] = [
  WAIT,
  oneOf(
    "mode",
    [
      token("EXCLUSIVE"),
      token("SHARED"),
      {
        name: "permits-of-limit",
        type: "block",
        arguments: [
          { name: "permits", type: "integer", token: "PERMITS" },
          { name: "limit", type: "integer", token: "OF" },
        ],
      },
    ],
    { optional: true },
  ),
  { name: "priority", type: "integer", token: "PRIORITY", optional: true },
  token("REENTRANT", { optional: true }),
  token("BIND", { optional: true }),
  DELAY,
];

/** The last option, for COMMAND DOCS. */
export const DATA: ArgumentSpec = { name: "data", type: "string", token: "DATA", optional: true };
