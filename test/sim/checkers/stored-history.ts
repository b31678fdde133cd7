/**
 * Each sink holds exactly the lock events that the groups published, apart from gaps that the outbox has counted [H1].
 * Without gaps, every hold has one grant and one end, and every wait has one outcome.
 */
import { describeClient } from "../../../src/base/identity/client-identity.ts";
import type { HistoryEvent, OutboxView } from "../../../src/base/history-sink.ts";
import { HISTORY_END_KINDS } from "../../../src/base/history-sink.ts";
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import type { LockEvent } from "../../../src/machine/events.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { Machine } from "../../../src/machine/machine.ts";
import { isTenantDatabase } from "../../../src/machine/namespace.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { findSilentLoss } from "../../history/accounting.ts";
import type { MemorySink, StoredStream } from "../memory-sink.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

const ENDS: readonly string[] = HISTORY_END_KINDS;

interface Published {
  readonly text: string;
  /** Allowed by history.md: "A key that is written without a condition is not recorded" */
  readonly isOptional: boolean;
}

/** The events of one log entry, which have the sequence numbers above `after` and up to `last`. */
interface Recorded {
  readonly after: number;
  readonly last: number;
  readonly published: readonly Published[];
}

interface GroupModel extends Pick<OutboxView, "stream" | "sequence" | "sinks" | "bytes"> {
  readonly index: LogIndex;
  /** The replica that applied the last entry first. */
  readonly machine: Machine;
  readonly entries: Recorded[];
}

export class StoredHistory implements Checker {
  readonly name = "history holds every event once, or a gap [H1]";
  readonly #groups = new Map<GroupId, GroupModel>();
  readonly #sinks: ReadonlyMap<string, MemorySink>;
  /** The holds that may have begun with an unconditional write. */
  readonly #plainHolds = new Set<string>();

  constructor(sinks: ReadonlyMap<string, MemorySink>) {
    this.#sinks = sinks;
  }

  isNew(group: GroupId, index: LogIndex): boolean {
    return index > (this.#groups.get(group)?.index ?? 0);
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" || !this.isNew(step.group, step.index)) return;
    const machine = step.machine as Machine;
    const { stream, sequence, sinks, bytes } = machine.inspect.outbox;
    const before = this.#groups.get(step.group);
    const entries = before?.entries ?? [];
    const published = (step.events?.list ?? []).flatMap((event) =>
      "client" in event
        ? [{ text: showPublished(event), isOptional: this.#mayBePlain(event, step) }]
        : [],
    );
    if (before !== undefined && before.sinks.length > 0 && sinks.length > 0) {
      entries.push({ after: before.sequence, last: sequence, published });
    } else if (sinks.length === 0 && hasMovedInFromHistory(step)) {
      throw new Violation(this.name, `group ${step.group} took over locks without recording them`);
    }
    this.#groups.set(step.group, {
      index: step.index,
      machine,
      stream,
      sequence,
      sinks,
      bytes,
      entries,
    });
  }

  #mayBePlain(event: LockEvent, { entry, machine }: Extract<Step, { kind: "applied" }>): boolean {
    const { kind, db, key, token, session } = event;
    const hold = `${db} ${key} ${token}`;
    if (session !== "" || (machine as Machine).level < FEATURES.plainSetsUnrecorded) return false;
    if (kind === "acquired" && entry.operations.some((one) => mayWritePlainly(one, key)))
      this.#plainHolds.add(hold);
    return this.#plainHolds.has(hold);
  }

  /** Says what has not been exported or trimmed yet, or returns null. */
  unrest(): string | null {
    for (const [id, { sinks, bytes, stream, sequence }] of this.#groups) {
      if (sinks.length < this.#sinks.size) return `group ${id} has ${sinks.length} history sinks`;
      if (bytes > 0) return `the outbox of group ${id} holds ${bytes} bytes`;
      for (const { name, start } of sinks) {
        const cursor = this.#sinks.get(name)?.streams.get(stream)?.cursor ?? start;
        if (cursor < sequence) return `sink ${name} has lost events of group ${id} unnoticed`;
      }
    }
    return null;
  }

  /** Call this once {@link unrest} returns null. Returns the number of stored and of lost events. */
  judge(): { readonly stored: number; readonly lost: number } {
    const total = { stored: 0, lost: 0 };
    for (const [name, sink] of this.#sinks) {
      const streams = [...this.#groups].map(([id, group]) => {
        const stored = sink.streams.get(group.stream) ?? {
          start: 0,
          cursor: 0,
          events: [],
          gaps: [],
          commits: [],
        };
        this.#judgeStream(`sink ${name}, group ${id}`, name, group, stored);
        total.stored += stored.events.length;
        total.lost += stored.gaps.reduce((sum, { first, last }) => sum + last - first + 1, 0);
        return stored;
      });
      // Allowed by history.md: "Every event is stored, or is counted in a gap."
      if (streams.some(({ gaps, start }) => gaps.length > 0 || start > 0)) continue;
      this.#judgePairs(streams.flatMap(({ events }) => events));
    }
    return total;
  }

  #judgeStream(place: string, name: string, group: GroupModel, stored: StoredStream): void {
    const fail = (what: string): never => {
      throw new Violation(this.name, `${place}: ${what}`);
    };
    const { start, events, gaps } = stored;
    const bySequence = new Map(events.map((event) => [event.sequence, event]));
    const { dropped = 0 } = group.sinks.find((sink) => sink.name === name) ?? {};
    const notices = events.flatMap(({ sequence, loss }) => (loss === undefined ? [] : [sequence]));
    const problem = findSilentLoss(
      { sequences: events.map(({ sequence }) => sequence), gaps },
      { start, dropped, sequence: group.sequence, notices, mayRepeat: false },
    );
    if (problem !== null) fail(problem);
    for (const { after, last, published } of group.entries) {
      const found = Array.from({ length: last - after }, (_, at) => bySequence.get(after + 1 + at));
      if (found.some((event) => event === undefined || event.loss?.missing !== undefined)) continue;
      let next = 0;
      for (const event of found as HistoryEvent[]) {
        const text = showStored(event);
        let at = next;
        while (published[at]?.isOptional === true && published[at]?.text !== text) at += 1;
        if (published[at]?.text === text) next = at + 1;
        else if (!isUnpublished(event)) fail(`has ${text} instead of ${published[at]?.text}`);
      }
      const lacking = published.slice(next).find(({ isOptional }) => !isOptional);
      if (lacking !== undefined) fail(`lacks ${lacking.text}`);
    }
  }

  #judgePairs(events: readonly HistoryEvent[]): void {
    const open = new Map<string, HistoryEvent>();
    const waits = new Map<string, number>();
    const seen = new Set<string>();
    for (const event of events.toSorted(
      (a, b) => a.version - b.version || a.sequence - b.sequence,
    )) {
      const { kind, tenant, db, key, token, request } = event;
      const lock = `${tenant} ${db} ${key}`;
      if (request !== "") waits.set(`${lock} ${request}`, kind === "queued" ? 1 : 0);
      if (kind !== "granted" && !ENDS.includes(kind)) continue;
      const hold = `${lock} ${token}`;
      // Ordering by version must also put the grant first [H2].
      if (seen.has(hold) && !(kind !== "granted" && open.has(hold))) {
        throw new Violation(this.name, `${showStored(event)} repeats or is out of order [H2]`);
      }
      seen.add(hold);
      if (kind === "granted") open.set(hold, event);
      else open.delete(hold);
    }
    const machines = [...this.#groups.values()].map(({ machine }) => machine);
    for (const event of open.values()) {
      if (event.tenant !== "" || machines.some((machine) => holds(machine, event))) continue;
      throw new Violation(this.name, `${showStored(event)} has no end, but is not held`);
    }
    const unfinished = [...waits].filter(([, isOpen]) => isOpen === 1).map(([wait]) => wait);
    if (unfinished.length > 0 && machines.every(({ inspect }) => inspect.waiterCount === 0)) {
      throw new Violation(this.name, `the wait ${unfinished[0]} has no outcome`);
    }
  }
}

function mayWritePlainly(operation: Operation, key: string): boolean {
  if ("operation" in operation) return mayWritePlainly(operation.operation, key);
  const { kind } = operation;
  if (kind === "transaction") return operation.operations.some((one) => mayWritePlainly(one, key));
  if (kind === "set") return operation.key === key && operation.when !== "nx";
  if (kind === "mset") return !operation.onlyIfNone && operation.keys.includes(key);
  if (kind === "append") return operation.key === key;
  if (kind === "rename" || kind === "copy") return operation.newKey === key;
  if (kind === "command") return operation.args.includes(key);
  return kind === "eval" || kind === "recovery-step" || kind === "abandon-load";
}

function hasMovedInFromHistory({ transfers }: Extract<Step, { kind: "applied" }>): boolean {
  const arrived = [...(transfers?.values() ?? [])].filter(({ way }) => way === "in");
  return arrived.some(({ packet }) => (packet.history?.sinks.length ?? 0) > 0);
}

/** LOCK.INFO does not list the shared hold of an owner that has upgraded. */
function holds(machine: Machine, { db, key, token, owner, mode }: HistoryEvent): boolean {
  const info = machine.read({ kind: "lock-info", db, key }, { nowMs: 0, wallMs: 0 });
  const text = JSON.stringify(info);
  const isUpgraded = mode === "shared" && text.includes('["mode","exclusive"]');
  return text.includes(isUpgraded ? `["owner","${owner}"]` : `["token","${token}"]`);
}

/**
 * Only the history has administrative actions, downgrades, repeated grants and the ends of suspended shared holds.
 *
 * Allowed by locks.md: "No event is published when an owner re-enters or downgrades a lock with LOCK.ACQUIRE"
 */
function isUnpublished({ kind, mode, detail }: HistoryEvent): boolean {
  if (kind === "renewed") return detail !== "";
  return kind === "admin" || (mode === "shared" && ENDS.includes(kind));
}

function showPublished(event: LockEvent): string {
  const kind = event.kind === "acquired" ? "granted" : event.kind;
  const { address } = describeClient(event.client);
  return show(
    { ...event, kind, detail: event.reason },
    isTenantDatabase(event.db) ? -1 : event.db,
    address,
  );
}

function showStored(event: HistoryEvent): string {
  return show(event, event.tenant === "" ? event.db : -1, event.client?.address ?? "");
}

type Shown = Pick<
  HistoryEvent,
  | "kind"
  | "key"
  | "owner"
  | "token"
  | "mode"
  | "leaseMs"
  | "waitedMs"
  | "version"
  | "wallMs"
  | "detail"
>;

function show(event: Shown, db: number, address: string): string {
  const { kind, key, owner, token, mode, leaseMs, waitedMs, version, wallMs, detail } = event;
  return JSON.stringify([
    kind,
    db,
    key,
    owner.slice(0, 100),
    token,
    mode,
    leaseMs,
    waitedMs,
    version,
    wallMs,
    detail,
    address,
  ]);
}
