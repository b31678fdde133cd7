/** Runs programs with several connections on Paxlock and Redis 7.0, and compares what each receives after every step. */
import { encodeCommand } from "../support/resp-client.ts";
import { withBothServers } from "./both-servers.ts";
import { agree, parse } from "./compare.ts";
import { meantDifference } from "./meant-differences.ts";
import type { Exchange } from "./raw-connection.ts";
import { RawConnection } from "./raw-connection.ts";

export type Args = readonly string[];

export interface Step {
  /** Which connection sends. */
  readonly by: number;
  /** Sent as one pipeline. */
  readonly commands: readonly Args[];
}

export const CONNECTIONS = 3;

/**
 * Matches a lock event. Redis has no such events, but Paxlock also delivers them to subscribers of all
 * channels. No program publishes on these channels, so every such message comes from the server.
 */
const OF_LOCKS =
  /^[*>]\d\r\n\$\d+\r\n(message|pmessage\r\n\$\d+\r\n[^]*)\r\n\$\d+\r\n__lock@\d+__:[^]*\r\n\$\d+\r\n\{"event":"/;

export class Side {
  readonly #connections: readonly RawConnection[];
  #sentinels = 0;

  constructor(connections: readonly RawConnection[]) {
    this.#connections = connections;
  }

  static async open(port: number): Promise<Side> {
    const opened = Array.from({ length: CONNECTIONS }, () =>
      RawConnection.open(port, (frame) => OF_LOCKS.test(frame)),
    );
    return new Side(await Promise.all(opened));
  }

  async reconnect(): Promise<void> {
    await Promise.all(this.#connections.map((connection) => connection.reconnect()));
  }

  /** Sends a step's commands, and returns the frames that each connection receives as a result. */
  async take({ by, commands }: Step): Promise<readonly (readonly string[])[]> {
    const seen = new Map<number, readonly string[]>();
    seen.set(by, await this.#exchange(by, commands));
    for (let index = 0; index < CONNECTIONS; index += 1) {
      if (index !== by) seen.set(index, await this.#exchange(index, []));
    }
    return Array.from({ length: CONNECTIONS }, (_, index) => seen.get(index) ?? []);
  }

  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  async #exchange(index: number, commands: readonly Args[]): Promise<readonly string[]> {
    this.#sentinels += 1;
    const mark = `sentinel-${this.#sentinels}`;
    const last = `-ERR unknown command '${mark}', with args beginning with: \r\n`;
    const bytes = [...commands, [mark]].map(encodeCommand).join("");
    const connection = this.#connections[index];
    if (connection === undefined) throw new Error("there is no such connection");
    const { frames, closed, rest }: Exchange = await connection.exchange([bytes], last);
    if (closed || rest !== "") throw new Error(`closed: ${String(closed)}, rest: ${rest}`);
    return frames.slice(0, -1);
  }
}

const LEFT = /^([*>]3\r\n\$\d+\r\n[ps]?unsubscribe\r\n)([^]*)(:\d+\r\n)$/;
const PATTERN_MESSAGE = /^[*>]4\r\n\$8\r\npmessage\r\n/;

/** Sorts each run of frames whose order is unspecified. */
function normalised(frames: readonly string[], leavesAll: boolean): readonly string[] {
  const result = [...frames];
  const sortRuns = (
    matches: (frame: string) => boolean,
    sort: (run: string[]) => string[],
  ): void => {
    for (let start = 0; start < result.length; start += 1) {
      let end = start;
      while (end < result.length && matches(result[end] ?? "")) end += 1;
      if (end > start) result.splice(start, end - start, ...sort(result.slice(start, end)));
      start = end;
    }
  };
  sortRuns(
    (frame) => PATTERN_MESSAGE.test(frame),
    (run) => run.sort(),
  );
  if (leavesAll) {
    // Sort the channel names, but leave the subscription counts in place.
    sortRuns(
      (frame) => LEFT.test(frame),
      (run) => {
        const parts = run.map((frame) => LEFT.exec(frame) ?? []);
        const names = parts.map(([, head = "", name = ""]) => head + name).sort();
        return names.map((name, index) => name + (parts[index]?.[3] ?? ""));
      },
    );
  }
  return result;
}

const IN_ANY_ORDER = /^pubsub channels/i;
const BY_FIELDS = /^(client info|hello \d)$/i;

/** The first difference of a program, or null. */
export async function firstDifference(
  sides: { readonly redis: Side; readonly paxlock: Side },
  program: readonly Step[],
): Promise<string | null> {
  const begin = Array.from({ length: CONNECTIONS }, (_, by) => ({ by, commands: [["RESET"]] }));
  const history: string[] = [];
  for (const current of [...begin, ...program]) {
    history.push(JSON.stringify(current));
    const [theirs, ours] = await Promise.all([
      sides.redis.take(current),
      sides.paxlock.take(current),
    ]);
    const leavesAll = current.commands.some(
      (args) => args.length === 1 && /^[ps]?unsubscribe$/i.test(args[0] ?? ""),
    );
    for (let index = 0; index < CONNECTIONS; index += 1) {
      const left = normalised(theirs[index] ?? [], leavesAll);
      const right = normalised(ours[index] ?? [], leavesAll);
      const same =
        left.length === right.length &&
        left.every((frame, at) => areAlike(frame, right[at] ?? "", current));
      if (!same) {
        const seen = `Redis   ${JSON.stringify(left)}\nPaxlock ${JSON.stringify(right)}`;
        return `connection ${index}\n${seen}\nafter\n${history.join("\n")}`;
      }
    }
  }
  return null;
}

function areAlike(theirs: string, ours: string, { commands }: Step): boolean {
  if (theirs === ours) return true;
  const [first] = commands;
  if (first !== undefined && meantDifference({ args: first, theirs, ours }, false)) return true;
  return commands.some((args) => {
    const line = args.join(" ");
    if (IN_ANY_ORDER.test(line)) {
      const [left, right] = [theirs, ours].map((frame) => parse(frame));
      return (
        Array.isArray(left) &&
        Array.isArray(right) &&
        theirs.charAt(0) === ours.charAt(0) &&
        JSON.stringify(left.sort()) === JSON.stringify(right.sort())
      );
    }
    return BY_FIELDS.test(line) && agree({ args, theirs, ours }, { milliseconds: 0 });
  });
}

export async function withSides(
  body: (sides: { readonly redis: Side; readonly paxlock: Side }) => Promise<void>,
): Promise<void> {
  await withBothServers({}, async ({ ports }) => {
    const sides = { redis: await Side.open(ports.redis), paxlock: await Side.open(ports.paxlock) };
    try {
      await body(sides);
    } finally {
      sides.redis.close();
      sides.paxlock.close();
    }
  });
}

/** Builds a program from lines. A prefix such as `1:` selects the connection, which is 0 by default. */
export function program(...lines: readonly string[]): readonly Step[] {
  return lines.map((line) => {
    const [, by = "0", text = ""] = /^(?:(\d):)?(.*)$/.exec(line) ?? [];
    return { by: Number(by), commands: text.split(" | ").map((part) => part.split(" ")) };
  });
}
