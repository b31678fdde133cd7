/** Builds history events and batches for tests of the sinks. */
import type { HistoryBatch, HistoryEvent, HistorySink } from "../../src/base/history-sink.ts";

export const START_MS = Date.now();
export const ALICE = { address: "10.0.0.1:4000", name: "billing", user: "alice" };
export const BOB = { address: "10.0.0.2:4000", name: "", user: "bob" };

export type EventFields = Partial<HistoryEvent> & { readonly atMs?: number };

export function batchOf(
  stream: string,
  after: number,
  events: readonly EventFields[],
): HistoryBatch {
  const first = events[0]?.sequence ?? after + 1;
  return {
    cluster: "c1",
    stream,
    after,
    events: events.map(({ atMs = 0, ...fields }, index) => ({
      sequence: first + index,
      kind: "granted",
      wallMs: START_MS + atMs,
      version: first + index,
      tenant: "",
      tenantId: "",
      db: 0,
      key: "job",
      owner: "a",
      token: "",
      mode: "exclusive",
      leaseMs: null,
      waitedMs: null,
      request: "",
      detail: "",
      client: ALICE,
      actor: null,
      ...fields,
    })),
  };
}

export async function cursorOf(sink: HistorySink, stream: string): Promise<number> {
  return sink.cursor({ stream, start: 0, confirmed: 0 });
}

/** Appends events to a stream, and returns the new cursor. */
export async function append(
  sink: HistorySink,
  stream: string,
  events: readonly EventFields[],
  cluster = "c1",
): Promise<number> {
  return sink.store({ ...batchOf(stream, await cursorOf(sink, stream), events), cluster });
}

/** Keys and owners that break careless storage. */
export const AWKWARD_TEXTS = [
  "'; DROP TABLE paxlock.locks; --",
  "$where",
  "zero\0byte",
  "zero\\x00byte",
  "\xff\xfe",
  Buffer.from("größe").toString("latin1"),
  "\x01".repeat(60_000),
  `${"\x01".repeat(59_999)}\x02`,
];
