/** Keeps the values of keys out of the sinks, see `--history-owners`. */
import { createHash, createHmac } from "node:crypto";
import type { HistoryBatch, HistoryEvent, OwnerForm } from "../base/history-sink.ts";

export function ownerDigest(owner: string, secret: string): string {
  return `hmac:${createHmac("sha256", secret).update(owner, "latin1").digest("hex")}`;
}

/** Returns every digest under which an owner may be stored. The last one is the unkeyed digest of version 0.15. */
export function ownerDigests(owner: string, secrets: readonly string[]): string[] {
  const unkeyed = `sha256:${createHash("sha256").update(owner, "latin1").digest("hex")}`;
  return [...secrets.map((secret) => ownerDigest(owner, secret)), unkeyed];
}

export function withOwnerForm(batch: HistoryBatch, form: OwnerForm, secret: string): HistoryBatch {
  if (form === "text") return batch;
  const events = batch.events.map((event) => withoutValues(event, form === "names", secret));
  return { ...batch, events };
}

function withoutValues(event: HistoryEvent, keepsNames: boolean, secret: string): HistoryEvent {
  if (event.kind === "admin") return event;
  const isText = keepsNames && event.isOwnerName === true;
  const owner = isText ? event.owner : ownerDigest(event.owner, secret);
  // The error for a deadlock lists the owners in the cycle. All of them wait in `LOCK.*` commands, so they are names.
  const detail = !keepsNames && event.detail.startsWith("DEADLOCK ") ? "DEADLOCK" : event.detail;
  return { ...event, owner, detail };
}
