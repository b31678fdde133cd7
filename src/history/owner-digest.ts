/** Keeps the values of keys out of the sinks, see `--history-owners`. */
import { createHash } from "node:crypto";
import type { HistoryBatch, HistoryEvent, OwnerForm } from "../base/history-sink.ts";

export function ownerDigest(owner: string): string {
  return `sha256:${createHash("sha256").update(owner, "latin1").digest("hex")}`;
}

export function withOwnerForm(batch: HistoryBatch, form: OwnerForm): HistoryBatch {
  if (form === "text") return batch;
  const events = batch.events.map((event) => withoutValues(event, form === "names"));
  return { ...batch, events };
}

function withoutValues(event: HistoryEvent, keepsNames: boolean): HistoryEvent {
  if (event.kind === "admin") return event;
  const owner = keepsNames && event.isOwnerName === true ? event.owner : ownerDigest(event.owner);
  // The error for a deadlock lists the owners in the cycle. All of them wait in `LOCK.*` commands, so they are names.
  const detail = !keepsNames && event.detail.startsWith("DEADLOCK ") ? "DEADLOCK" : event.detail;
  return { ...event, owner, detail };
}
