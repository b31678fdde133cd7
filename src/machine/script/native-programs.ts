/**
 * The common part of the TypeScript equivalents of the scripts in `libraries/`.
 *
 * Each program either returns exactly what the Lua script would return, or falls back to Lua before it has
 * run any command.
 */
import { EXPIRE_MS_MAX } from "../../base/limits.ts";
import { errorReply, isError, type ErrorReply, type Reply } from "../../base/reply.ts";

/** A {@link NativeProgram} returns this to fall back to Lua. */
export const LEAVE_TO_LUA = Symbol("leave to Lua");

export type NativeProgram = (call: NativeCall) => Reply | typeof LEAVE_TO_LUA;

export interface NativeScript {
  readonly program: NativeProgram;
  /** The source line of each command call in the script. */
  readonly callLines: readonly number[];
  /** Below this feature level, the script runs in Lua. */
  readonly level?: number | undefined;
}

/** A script with more keys runs in Lua, where its steps are counted. */
export const NATIVE_KEYS_MAX = 256;

/**
 * The commands of common lock scripts, callable without building and parsing arguments. Each behaves exactly like
 * `call`. Keys must be among the script's KEYS, and durations must be integers from 1 to below 2^52.
 */
export interface DirectCommands {
  /** `GET key` */
  get(key: string): Reply;
  /** `DEL key` */
  delete(key: string): Reply;
  /** `EXISTS key` */
  exists(key: string): Reply;
  /** `SET key value PX milliseconds` */
  setFor(key: string, value: string, milliseconds: number): Reply;
  /** `PEXPIRE key milliseconds` */
  expireAfter(key: string, milliseconds: number): Reply;
  /** `PTTL key` */
  timeToLive(key: string): Reply;
}

/** The part of a `ScriptHost` that a program uses. The keyspace imports the programs, so they cannot import that type. */
interface NativeHost {
  call(args: readonly string[]): Reply;
  readonly direct?: DirectCommands | undefined;
}

/** A run of a recognised script. */
export class NativeCall {
  readonly keys: readonly string[];
  readonly args: readonly string[];
  readonly #host: NativeHost;
  readonly #direct: DirectCommands | null;
  readonly #sha: string;
  readonly #lines: readonly number[];

  constructor(
    run: Pick<NativeCall, "keys" | "args"> & { readonly sha: string },
    host: NativeHost,
    lines: readonly number[],
  ) {
    this.keys = run.keys;
    this.args = run.args;
    this.#host = host;
    this.#direct = host.direct ?? null;
    this.#sha = run.sha;
    this.#lines = lines;
  }

  get(key: string): Reply {
    return this.#direct === null ? this.#host.call(["get", key]) : this.#direct.get(key);
  }

  exists(key: string): Reply {
    return this.#direct === null ? this.#host.call(["exists", key]) : this.#direct.exists(key);
  }

  delete(key: string): Reply {
    return this.#direct === null ? this.#host.call(["del", key]) : this.#direct.delete(key);
  }

  timeToLive(key: string): Reply {
    return this.#direct === null ? this.#host.call(["pttl", key]) : this.#direct.timeToLive(key);
  }

  expireAfter(key: string, milliseconds: string): Reply {
    const plain = plainMilliseconds(milliseconds);
    if (this.#direct === null || plain === 0) {
      return this.#host.call(["pexpire", key, milliseconds]);
    }
    return this.#direct.expireAfter(key, plain);
  }

  setFor(key: string, value: string, milliseconds: string): Reply {
    const plain = plainMilliseconds(milliseconds);
    if (this.#direct === null || plain === 0) {
      return this.#host.call(["set", key, value, "PX", milliseconds]);
    }
    return this.#direct.setFor(key, value, plain);
  }

  call(args: readonly string[]): Reply {
    return this.#host.call(args);
  }

  /** Returns the script's reply for an error raised by its command number `at`, counted from 0. */
  raise(error: ErrorReply, at: number): ErrorReply {
    return errorReply(
      `${error.text} script: ${this.#sha}, on @user_script:${this.#lines[at] ?? 0}.`,
    );
  }

  /** Returns the script's reply when it passes on the result of its command number `at`. */
  pass(reply: Reply, at: number): Reply {
    if (isError(reply)) return this.raise(reply, at);
    const isNilArray = typeof reply === "object" && reply !== null && "kind" in reply;
    return isNilArray && reply.kind === "nil-array" ? null : reply;
  }
}

/** Parses a duration in milliseconds. Returns 0 unless the text is a plain decimal number in the valid range. */
export function plainMilliseconds(text: string): number {
  if (text.length > 15) return 0;
  let value = 0;
  for (let at = 0; at < text.length; at += 1) {
    const digit = text.charCodeAt(at) - 48;
    // Leave a leading zero to the command parser, which rejects it as Redis does.
    if (digit < 0 || digit > 9 || (digit === 0 && at === 0)) return 0;
    value = value * 10 + digit;
  }
  return value < EXPIRE_MS_MAX ? value : 0;
}

/** The command to run if the key's value equals `ARGV[1]`. */
export type Action = "del" | "unlink" | "pexpire" | "expire" | "set";

/** The possible replies of a compare-and-act script. */
export interface Answers {
  /** The reply if the value matches. Null passes on the command's own reply. */
  readonly match: number | null;
  readonly mismatch: Reply;
  readonly missing: Reply;
}

/** Creates a program that runs `action` on `KEYS[1]` if its value equals `ARGV[1]`. `ARGV[2]` is the TTL, if needed. */
export function compareAnd(action: Action, answers: Answers): NativeProgram {
  const argumentCount = action === "del" || action === "unlink" ? 1 : 2;
  return (call) => {
    const { keys, args } = call;
    const [key] = keys;
    const [value, time = ""] = args;
    if (key === undefined || value === undefined || args.length < argumentCount) {
      return LEAVE_TO_LUA;
    }
    const present = call.get(key);
    if (isError(present)) return call.raise(present, 0);
    if (present !== value) return present === null ? answers.missing : answers.mismatch;
    const reply = act(call, action, key, { value, time });
    return answers.match === null || isError(reply) ? call.pass(reply, 1) : answers.match;
  };
}

function act(
  call: NativeCall,
  action: Action,
  key: string,
  { value, time }: { readonly value: string; readonly time: string },
): Reply {
  switch (action) {
    case "del":
      return call.delete(key);
    case "unlink":
      return call.call(["unlink", key]);
    case "pexpire":
      return call.expireAfter(key, time);
    case "expire":
      return call.call(["expire", key, time]);
    case "set":
      return call.setFor(key, value, time);
  }
}
