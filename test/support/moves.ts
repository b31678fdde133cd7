/** Admin operations on groups and slot moves that wait for completion, for tests and benchmarks. */
import { hashSlot } from "../../src/base/slots/hash-slot.ts";
import type { RespClient } from "./resp-client.ts";
import { RespError, type RespValue } from "./resp3-reader.ts";
import { until } from "./until.ts";

export type Words = readonly (string | number)[];

/** A move as reported by PAXOS.MOVES. */
export interface ShownMove {
  readonly id: number;
  readonly state: "moving" | "done" | "cancelled" | "failed";
  readonly slots: number;
  readonly arrived: number;
  readonly "elapsed-ms": number;
  readonly "longest-pause-ms": number;
  readonly reason: string;
}

/** A group as reported by PAXOS.GROUPS. */
export interface ShownGroup {
  readonly state: "founding" | "serving" | "emptying" | "closed";
  readonly slots: number;
  readonly ranges: readonly (readonly [number, number])[];
  readonly "tenant-slots": Words;
}

/** Converts a reply, including an error reply, to text. */
export function textOf(reply: RespValue | undefined): string {
  return reply instanceof RespError ? reply.message : String(reply);
}

/** The fields of a map that came as a flat list. */
export function fieldsOf(reply: RespValue): Readonly<Record<string, RespValue>> {
  if (!Array.isArray(reply)) throw new Error(`no map: ${textOf(reply)}`);
  const fields: Record<string, RespValue> = {};
  for (let index = 0; index < reply.length; index += 2) {
    fields[String(reply[index])] = reply[index + 1] ?? null;
  }
  return fields;
}

/** Sends a command and retries it after transient errors. Throws any other error. */
export async function taken(client: RespClient, ...words: Words): Promise<RespValue> {
  const [reply = null] = await until(words.join(" "), async () => {
    const answer = await client.call(...words);
    if (!(answer instanceof RespError)) return [answer];
    if (/^(TRYAGAIN|CLUSTERDOWN) /.test(answer.message)) return null;
    throw new Error(`${words.join(" ")}: ${answer.message}`);
  });
  return reply;
}

async function listOf<T>(client: RespClient, command: string): Promise<readonly T[]> {
  return ((await taken(client, command)) as RespValue[]).map((map) => fieldsOf(map) as T);
}

export async function groupsOf(client: RespClient): Promise<readonly ShownGroup[]> {
  return listOf(client, "PAXOS.GROUPS");
}

export async function movesOf(client: RespClient): Promise<readonly ShownMove[]> {
  return listOf(client, "PAXOS.MOVES");
}

/** Waits until the node of `client` reports the given number of hash slots for each group. */
export async function untilSlots(client: RespClient, ...slots: readonly number[]): Promise<void> {
  await until(`the groups have ${slots.join(", ")} slots`, async () => {
    const found = (await groupsOf(client)).map((group) => group.slots);
    return found.join() === slots.join();
  });
}

/** Opens groups, and waits until the node of `client` has them. */
export async function openGroups(client: RespClient, count: number): Promise<void> {
  await taken(client, "PAXOS.GROUPS", count);
  await until(`${count} groups serve`, async () => {
    const groups = (await groupsOf(client)).slice(0, count);
    return groups.every(({ state }) => state === "serving");
  });
}

export async function beginMove(client: RespClient, ...words: Words): Promise<number> {
  return Number(await taken(client, "PAXOS.MOVE", ...words));
}

/** Waits until a move has ended or satisfies `isFarEnough`. */
export async function followMove(
  client: RespClient,
  id: number,
  isFarEnough: (move: ShownMove) => boolean = () => false,
): Promise<ShownMove> {
  // The timeout applies to each step, because moving a million locks takes a long time.
  for (let arrived = -1; ;) {
    const before = arrived;
    const next = await until(`move ${id} goes on`, async () => {
      const found = (await movesOf(client)).find((one) => one.id === id);
      return found !== undefined && (found.state !== "moving" || found.arrived > before)
        ? found
        : null;
    });
    if (next.state !== "moving" || isFarEnough(next)) return next;
    arrived = next.arrived;
  }
}

/** Runs a move to completion. Throws unless it succeeds. */
export async function move(client: RespClient, ...words: Words): Promise<ShownMove> {
  const ended = await followMove(client, await beginMove(client, ...words));
  if (ended.state !== "done") throw new Error(`${words.join(" ")}: ${JSON.stringify(ended)}`);
  return ended;
}

/** Returns a key's group according to the node of `client`, or -1 while its slot is in transit. */
export async function groupOf(client: RespClient, key: string): Promise<number> {
  const slot = hashSlot(key);
  return (await groupsOf(client)).findIndex(({ ranges }) =>
    ranges.some(([first, last]) => first <= slot && slot <= last),
  );
}

/** A name that begins with `prefix` and has a hash slot from `first` to `last`. */
export function keyIn(prefix: string, first: number, last: number): string {
  for (let number = 0; ; number += 1) {
    const key = `${prefix}:${number}`;
    if (first <= hashSlot(key) && hashSlot(key) <= last) return key;
  }
}
