/** What is sent to both servers: steps of commands, pipelined and cut at any byte, and pauses. */
import { encodeCommand } from "../support/resp-client.ts";

export interface Command {
  readonly args: readonly string[];
  /** Send as an inline command instead of a RESP array. Requires {@link canBeInline}. */
  readonly inline?: boolean;
  /** An equivalent Redis 7.0 command, which is sent to Redis instead. */
  readonly forRedis?: readonly string[];
}

export type Step =
  /** Pipelined commands. `cuts` gives the fractions of the total length at which the bytes are split. */
  | {
      readonly kind: "pipeline";
      readonly commands: readonly Command[];
      readonly cuts: readonly number[];
    }
  /** A pipeline that sets short leases. The step then waits for `longestMs` plus a grace period. */
  | {
      readonly kind: "leases";
      readonly commands: readonly Command[];
      readonly shortestMs: number;
      readonly longestMs: number;
    }
  /** A full SCAN iteration with these options. The sets of returned keys are compared. */
  | { readonly kind: "scan"; readonly options: readonly string[] }
  /** Several RANDOMKEY calls. Each must return a key that KEYS lists. */
  | { readonly kind: "randomkey" }
  /** Draws `count` random elements from a hash, a set and a sorted set. Each element must be a member. */
  | { readonly kind: "draws"; readonly count: string };

export type Program = readonly Step[];

/** An inline command can have any arguments, but not an empty name, which would give an empty line. */
export function canBeInline(args: readonly string[]): boolean {
  const first = args[0] ?? "";
  return first !== "" && !first.startsWith("*") && args.join("").length < 10_000;
}

/** Returns the form of the command to send to Redis 7.0. */
export function asRedisTakesIt(command: Command): Command {
  return command.forRedis === undefined ? command : { args: command.forRedis };
}

export function encode({ args, inline }: Command): string {
  if (inline !== true || !canBeInline(args)) return encodeCommand(args);
  return `${args.map(quote).join(" ")}\r\n`;
}

/** Quotes an inline argument if necessary, and escapes its special bytes. */
function quote(argument: string): string {
  if (/^[\w.:{}*?@+=<>^-]+$/.test(argument)) return argument;
  const escaped = argument.replace(/[^\w .:{}*?@+=<>^()[\],;'/-]/g, (byte) => {
    return `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`;
  });
  return `"${escaped}"`;
}

/** Splits the bytes at `cuts`, which are fractions of the length from 0 to 1. */
export function pieces(bytes: string, cuts: readonly number[]): string[] {
  const places = cuts.map((cut) => Math.floor(cut * bytes.length)).sort((a, b) => a - b);
  const found: string[] = [];
  let start = 0;
  for (const place of [...places, bytes.length]) {
    if (place > start) found.push(bytes.slice(start, place));
    start = Math.max(start, place);
  }
  return found;
}

/** Tracks a connection's CLIENT REPLY mode, to predict which commands get a reply. */
export class ReplyModes {
  #mode: "on" | "off" | "skip";

  constructor(mode: "on" | "off" | "skip" = "on") {
    this.#mode = mode;
  }

  copy(): ReplyModes {
    return new ReplyModes(this.#mode);
  }

  /** Whether the next command is answered. */
  answers(args: readonly string[]): boolean {
    const [name = "", sub = "", mode = ""] = args.map((word) => word.toLowerCase());
    const before = this.#mode;
    if (this.#mode === "skip") this.#mode = "on";
    if (name === "reset" && args.length === 1) {
      this.#mode = "on";
      return before !== "skip";
    }
    if (name !== "client" || sub !== "reply" || args.length !== 3) return before === "on";
    if (mode === "on") {
      this.#mode = "on";
      return true;
    }
    if (mode === "off") this.#mode = "off";
    else if (mode !== "skip") return before === "on";
    else if (before !== "off") this.#mode = "skip";
    return false;
  }
}

/**
 * Removes any QUIT whose reply is suppressed. Redis 7.0 closes the connection after sending the reply, so
 * without a reply it neither closes the connection nor reads further.
 */
export function withoutSilentQuit(
  commands: readonly Command[],
  modes: ReplyModes,
): readonly Command[] {
  const follower = modes.copy();
  return commands.filter(({ args }) => follower.answers(args) || !endsConnection(args));
}

export function endsConnection(args: readonly string[]): boolean {
  return args[0]?.toLowerCase() === "quit";
}
