/**
 * Builders that bring a Paxos group into a given state using only messages, and helpers for its inputs and
 * effects. Times are milliseconds on the node's own clock, which starts at 0.
 */
import { ballotOf } from "../../src/paxos/ballot.ts";
import type { Effect, SendEffect } from "../../src/paxos/effects.ts";
import { PaxosGroup } from "../../src/paxos/group.ts";
import type { Member } from "../../src/paxos/membership.ts";
import type { PaxosMessage } from "../../src/paxos/messages.ts";
import type { GroupOptions } from "../../src/paxos/options.ts";
import type { AcceptedEntry, Recovered } from "../../src/paxos/records.ts";

/** Members that all vote, without addresses. */
export function voters(ids: readonly number[]): Member[] {
  return ids.map((id) => ({ id, voter: true, address: "" }));
}

/** Everything has a default: node 1 of three, a new disk, and a lease of 600 ms. */
export interface GroupShape {
  readonly self?: number;
  readonly members?: readonly number[];
  readonly options?: Partial<GroupOptions>;
  readonly recovered?: Partial<Recovered>;
}

export const LEASE_MS = 600;
/** The time at which a newly started group has waited out its lease. */
export const AWAKE_MS = LEASE_MS;

/** A value that prints as its text. */
export function value(text: string): Uint8Array {
  return Uint8Array.from(text, (char) => char.charCodeAt(0));
}

/** Returns a group that was started at time 0 and has no pending effects. */
export function group(shape: GroupShape = {}): PaxosGroup {
  const { self = 1, members = [1, 2, 3] } = shape;
  const made = new PaxosGroup(
    {
      self,
      members: voters(members),
      window: 4,
      takesLeases: true,
      leaseMs: LEASE_MS,
      electionTicksMin: 10,
      electionTicksMax: 10,
      heartbeatTicks: 2,
      retransmitTicks: 3,
      ...shape.options,
    },
    { promised: 0, accepted: [], appliedIndex: 0, ...shape.recovered },
  );
  made.start();
  made.takeEffects();
  return made;
}

/** A follower that has waited out the lease after its restart. */
export function follower(shape: GroupShape = {}): PaxosGroup {
  const made = group(shape);
  made.tick(0);
  made.tick(AWAKE_MS);
  made.takeEffects();
  return made;
}

/** Reports every persist effect as durable. Returns all effects, including those that this triggers. */
export function settle(of: PaxosGroup): Effect[] {
  const all: Effect[] = [];
  for (;;) {
    const effects = of.takeEffects();
    if (effects.length === 0) return all;
    all.push(...effects);
    for (const effect of effects) if (effect.kind === "persist") of.stored(effect.mark);
  }
}

/** Ticks `count` times with the clock fixed at `nowMs`. */
export function tick(of: PaxosGroup, count: number, nowMs = AWAKE_MS): void {
  for (let ticked = 0; ticked < count; ticked += 1) of.tick(nowMs);
}

/** Returns a group whose election timeout has passed and whose probe has succeeded. */
export function candidate(shape: GroupShape = {}): PaxosGroup {
  const made = follower(shape);
  // `follower` has already used two of the ten ticks of the election timeout.
  tick(made, 8);
  for (const { to, message } of sends(settle(made))) {
    if (message.kind !== "probe" || made.role !== "follower") continue;
    const ack = {
      kind: "probe-ack",
      ballot: message.ballot,
      granted: true,
      promised: 0,
      chosen: 0,
    };
    made.step(to, ack as PaxosMessage, AWAKE_MS);
  }
  return made;
}

/** Returns a leader with no pending effects. All members have promised, and reported `reported` as accepted. */
export function leader(
  shape: GroupShape = {},
  reported: readonly AcceptedEntry[] = [],
): PaxosGroup {
  const made = candidate(shape);
  const prepares = sends(settle(made)).filter(({ message }) => message.kind === "prepare");
  for (const { to, message } of prepares) {
    if (message.kind !== "prepare") continue;
    const { ballot, from } = message;
    made.step(to, { kind: "promise", ballot, from, entries: reported, next: 0 }, AWAKE_MS);
  }
  made.takeEffects();
  return made;
}

export function sends(effects: readonly Effect[]): SendEffect[] {
  return effects.filter((effect) => effect.kind === "send");
}

/** Returns the sent messages of one kind as `[to, message]`. */
export function sent<Kind extends PaxosMessage["kind"]>(
  effects: readonly Effect[],
  kind: Kind,
): [number, Extract<PaxosMessage, { kind: Kind }>][] {
  const found: [number, Extract<PaxosMessage, { kind: Kind }>][] = [];
  for (const { to, message } of sends(effects)) {
    if (message.kind === kind) {
      found.push([to, message as Extract<PaxosMessage, { kind: Kind }>]);
    }
  }
  return found;
}

/** `[log index, text]` of every commit, `-` for a no-op. */
export function commits(effects: readonly Effect[]): [number, string][] {
  const found: [number, string][] = [];
  for (const effect of effects) {
    if (effect.kind !== "commit") continue;
    found.push([effect.index, String.fromCharCode(...effect.value) || "-"]);
  }
  return found;
}

export { ballotOf };
