/** `--history-owners digest`, which keeps the values of keys out of the sinks. */
import { createHash } from "node:crypto";
import type { HistoryBatch, HistoryEvent } from "../base/history-sink.ts";

export function ownerDigest(owner: string): string {
  return `sha256:${createHash("sha256").update(owner, "latin1").digest("hex")}`;
}

export function withOwnerDigests(batch: HistoryBatch): HistoryBatch {
  return { ...batch, events: batch.events.map(withoutOwner) };
}

function withoutOwner(event: HistoryEvent): HistoryEvent {
  if (event.kind === "admin") return event;
  // The error for a deadlock lists the owners in the cycle.
  const detail = event.detail.startsWith("DEADLOCK ") ? "DEADLOCK" : event.detail;
  return { ...event, owner: ownerDigest(event.owner), detail };
}
