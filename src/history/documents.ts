/** The form of events and gaps in the sinks that store documents: MongoDB and JSON lines. */
import type { HistoryBatch, HistoryClient, HistoryEvent } from "../base/history-sink.ts";
import { storedKey, storedText } from "./stored-text.ts";

export type Document = Record<string, unknown>;

/** Fields that do not apply are left out. */
export function eventDocument({ cluster, stream }: HistoryBatch, event: HistoryEvent): Document {
  const { sequence, kind, version, db, leaseMs, waitedMs, client, actor } = event;
  const document: Document = { time: new Date(event.wallMs), kind, cluster, stream, sequence };
  document["tenant"] = storedText(event.tenant);
  if (event.tenantId !== "") document["tenantId"] = storedText(event.tenantId);
  if (kind !== "admin") {
    document["db"] = db;
    document["key"] = storedKey(event);
    document["owner"] = storedText(event.owner);
    document["mode"] = event.mode;
    document["version"] = version;
  }
  if (event.token !== "") document["token"] = event.token;
  if (leaseMs !== null) document["leaseMs"] = leaseMs;
  if (waitedMs !== null) document["waitedMs"] = waitedMs;
  if (event.request !== "") document["request"] = storedText(event.request);
  if (event.detail !== "") document["detail"] = storedText(event.detail);
  if (event.untracked !== undefined) document["untracked"] = event.untracked;
  if (client !== null) document["client"] = storedClient(client);
  if (actor !== null) document["actor"] = storedClient(actor);
  return document;
}

export function storedClient({ address, name, user }: HistoryClient): HistoryClient {
  return { address: storedText(address), name: storedText(name), user: storedText(user) };
}

/** Describes the events that were lost before a batch, if any. `time` is that of the first event after them. */
export function gapDocument({ cluster, stream, after, events }: HistoryBatch): Document | null {
  const [first] = events;
  if (first === undefined || first.sequence === after + 1) return null;
  const sequence = first.sequence - 1;
  const time = new Date(first.wallMs);
  return { time, kind: "gap", cluster, stream, sequence, missing: sequence - after };
}

/** Describes the loss that the first event of a batch reports, if any. It has that event's sequence number, negated. */
export function lossDocument({ cluster, stream, events: [first] }: HistoryBatch): Document | null {
  if (first?.loss === undefined) return null;
  const { fromMs, ...loss } = first.loss;
  const time = new Date(first.wallMs);
  const from = fromMs === undefined ? {} : { from: new Date(fromMs) };
  return { time, kind: "gap", cluster, stream, sequence: -first.sequence, ...loss, ...from };
}
