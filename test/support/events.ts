/** Helpers for tests that read or fake the event stream. */
import type { EventKind, EventOf, LockEvent, WaitEndedEvent } from "../../src/machine/events.ts";
import { demandFor, EVENT_KINDS, LOCK_KINDS } from "../../src/machine/events.ts";
import type { Machine } from "../../src/machine/machine.ts";

/** The end of a wait, without the number of its event. */
export type LockOutcome = Omit<WaitEndedEvent, "kind" | "group" | "index" | "position">;

export const ALL_EVENTS = demandFor(EVENT_KINDS);

type Source = Pick<Machine, "events">;

/** The events of the last applied entry that have one of the kinds. */
export function eventsOf<Kind extends EventKind>(
  { events }: Source,
  ...kinds: readonly Kind[]
): EventOf<Kind>[] {
  return events.filter((event): event is EventOf<Kind> => kinds.includes(event.kind as Kind));
}

export function outcomesOf(machine: Source): WaitEndedEvent[] {
  return eventsOf(machine, "wait-ended");
}

export function lockEventsOf(machine: Source): LockEvent[] {
  return eventsOf(machine, ...LOCK_KINDS);
}

export function messagesOf(machine: Source): EventOf<"message">[] {
  return eventsOf(machine, "message");
}

/** The grant of a plain key, unless `changes` say otherwise. */
export function lockEvent(changes: Partial<LockEvent> = {}): LockEvent {
  return {
    kind: "acquired",
    ...{ group: 0, index: 34, position: 1, version: 34, wallMs: 0 },
    ...{ db: 0, key: "k", owner: "me", token: "12", mode: "exclusive", leaseMs: null },
    ...{ session: "", node: 0, boot: 0, client: "" },
    ...{ senderNode: 0, senderBoot: 0, senderClient: "" },
    ...{ reason: "", queuePosition: 0, waitedMs: null },
    ...changes,
  };
}
