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
}

/** `-text`: `text` begins with the code, such as `ERR` or `WRONGTYPE`; no CR or LF. */
export interface ErrorReply {
  readonly kind: "error";
  readonly text: string;
}

/** RESP2 `*-1`, RESP3 `_`. */
export interface NilArrayReply {
  readonly kind: "nil-array";
}

/** RESP3 map; a flat array in RESP2. */
export interface MapReply {
  readonly kind: "map";
  readonly entries: readonly (readonly [Reply, Reply])[];
  /** The entries have an order, or come twice: RESP3 has an array of pairs. */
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

/** A status reply with the given text. */
export function status(text: string): StatusReply {
  return { kind: "status", text };
}

/** An error reply; `text` starts with its code. CR and LF become spaces, as Redis does. */
export function errorReply(text: string): ErrorReply {
  return { kind: "error", text: text.replace(/[\r\n]/g, " ") };
}

const LIMIT_ERRORS = new WeakSet<ErrorReply>();

/**
 * An error for a limit of Paxlock's own. Clients written for Redis do not expect one, so a script or transaction that
 * meets it is rolled back. Which errors these are decides what a log entry does: it can change only with a feature level.
 */
export function limitReply(text: string): ErrorReply {
  const reply = errorReply(text);
  LIMIT_ERRORS.add(reply);
  return reply;
}

/** True for a reply that {@link limitReply} made. A copy, or a script's own error with the same text, is none. */
export function isLimitError(reply: Reply): reply is ErrorReply {
  return isError(reply) && LIMIT_ERRORS.has(reply);
}

/** True when a reply is an error. */
export function isError(reply: Reply): reply is ErrorReply {
  return typeof reply === "object" && reply !== null && "kind" in reply && reply.kind === "error";
}
