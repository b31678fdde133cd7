/** The time of a batch of locks that is not refreshed automatically, and the button that refreshes it. */
import type { VNode } from "preact";
import type { Batch } from "../lock-scan.ts";
import { clock } from "../model/format.ts";
import type { Polled } from "../poll.ts";

export function Snapshot({ batch }: { readonly batch: Polled<Batch> }): VNode | null {
  if (batch.data?.isCostly !== true) return null;
  return (
    <div class="buttons">
      <span class="badge warning" title="This list is too costly to refresh automatically.">
        Snapshot from {clock(batch.updatedMs)}
      </span>
      <button onClick={batch.refresh}>Refresh</button>
    </div>
  );
}
