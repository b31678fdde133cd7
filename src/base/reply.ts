/**
 * The reply to a command, before it is converted to RESP or to a Lua value.
 *
 * Common replies are plain JavaScript values, which avoids allocation: `null` is nil, a `number` (always a
 * safe integer) or `bigint` is an integer, a `string` is a bulk string, and an array is an array. All other
 * replies are objects with a `kind`. Strings hold **one character per byte** (latin-1), so binary data passes
 * through unchanged.
 */
export type Reply =
  | null
  | number
  | bigint
  | string
  | readonly Reply[]
  | StatusReply
  | ErrorReply
  | NilArrayReply
  | MapReply
  | SetReply
  | DoubleReply
  | BooleanReply
  | VerbatimReply
  | PushReply;

/** `+text`: a simple string; no CR or LF in `text`. */
export interface StatusReply {
  readonly kind: "status";
  readonly text: string;
  /** Set only in the result of a request that joined a wait queue. */
  readonly isQueued?: true;
}

/** `-text`: `text` begins with the code, such as `ERR` or `WRONGTYPE`; no CR or LF. */
export interface ErrorReply {
  readonly kind: "error";
  readonly text: string;
  /** Present if the server itself reacts to the error. Clients receive only the text. */
  readonly cause?: ErrorCause;
}

/**
 * Why an operation failed. A cause that is sent between nodes must also be listed in
 * `machine/replies/result-encoding.ts`.
 */
export type ErrorCause =
  /** The operation had no effect, and a retry may succeed. */
  | { readonly type: "transient" }
  /** This node has no room for another connection, or for another one of its tenant. */
  | { readonly type: "no-room" }
  /** The operation may have taken effect, or may still do so. `isBug` makes the node close the client's connection. */
  | { readonly type: "unknown-outcome"; readonly isBug?: true }
  /** The operation had no effect, because the group does not own a slot that it needs. */
  | { readonly type: "moved"; readonly neededSlot: number | null }
  /** The operation had no effect, and its receipt stops every other copy: see `machine/receipts/`. */
  | { readonly type: "overtaken" }
  /** The command does not exist, or not at the group's feature level. */
  | { readonly type: "unknown-command" }
  /** An administrative request reached a former leader, or named a node outside the cluster. */
  | { readonly type: "leader-changed" | "not-a-member" }
  /** ACL SETUSER rejected this rule. */
  | { readonly type: "acl-syntax" | "acl-no-such-password"; readonly rule: string };

/** RESP2 `*-1`, RESP3 `_`. */
export interface NilArrayReply {
  readonly kind: "nil-array";
}

/** RESP3 map; a flat array in RESP2. */
export interface MapReply {
  readonly kind: "map";
  readonly entries: readonly (readonly [Reply, Reply])[];
  /** Set if the order matters or keys can repeat. RESP3 then encodes the map as an array of pairs. */
  readonly pairs?: true;
}

/** RESP3 set; an array in RESP2. */
export interface SetReply {
  readonly kind: "set";
  readonly items: readonly Reply[];
}

/** RESP3 double; a bulk string in RESP2. */
export interface DoubleReply {
  readonly kind: "double";
  readonly value: number;
}

/** RESP3 boolean; `:1` or `:0` in RESP2. */
export interface BooleanReply {
  readonly kind: "boolean";
  readonly value: boolean;
}

/** RESP3 verbatim string (`txt`); a bulk string in RESP2. */
export interface VerbatimReply {
  readonly kind: "verbatim";
  readonly format: string;
  readonly text: string;
}

/** RESP3 push; an array in RESP2. */
export interface PushReply {
  readonly kind: "push";
  readonly items: readonly Reply[];
}

/** The shared `+OK`. */
export const OK: StatusReply = { kind: "status", text: "OK" };

/** The shared nil array. */
export const NIL_ARRAY: NilArrayReply = { kind: "nil-array" };

export function status(text: string): StatusReply {
  return { kind: "status", text };
}

/** The error codes that imply a cause. */
const CAUSE_BY_CODE = new Map<string, ErrorCause>([
  ["TRYAGAIN", { type: "transient" }],
  ["CLUSTERDOWN", { type: "transient" }],
  ["MISCONF", { type: "transient" }],
  ["UNKNOWN", { type: "unknown-outcome" }],
]);

/** Creates an error. `message` starts with the error code. CR and LF become spaces, as in Redis. */
export function errorReply(
  message: string,
  cause = CAUSE_BY_CODE.get(message.slice(0, message.indexOf(" "))),
): ErrorReply {
  const text = message.replace(/[\r\n]/g, " ");
  return cause === undefined ? { kind: "error", text } : { kind: "error", text, cause };
}

/** Returns undefined for a successful reply, and for an error that only the client reacts to. */
export function causeOf(reply: Reply): ErrorCause | undefined {
  return isError(reply) ? reply.cause : undefined;
}

const LIMIT_ERRORS = new WeakSet<ErrorReply>();

/**
 * Creates an error for a limit that Redis does not have. Such an error rolls back the script or transaction,
 * because Redis clients do not expect it. Turning an existing error into a limit error changes log replay, so it
 * needs a new feature level.
 */
export function limitReply(text: string): ErrorReply {
  const reply = errorReply(text);
  LIMIT_ERRORS.add(reply);
  return reply;
}

/** True for an error created by {@link limitReply}, but not for a copy or a script's own error with the same text. */
export function isLimitError(reply: Reply): reply is ErrorReply {
  return isError(reply) && LIMIT_ERRORS.has(reply);
}

export function isError(reply: Reply): reply is ErrorReply {
  return typeof reply === "object" && reply !== null && "kind" in reply && reply.kind === "error";
}
