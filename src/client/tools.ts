/** Settings and services that all parts of a client share. */
import type { Dialer } from "./dialer.ts";
import type { Clock } from "./clock.ts";
import type { HoldLedger } from "./hold-ledger.ts";
import type { EventSubscription } from "./event-subscription.ts";
import type { NodeWatch } from "./node-watch.ts";
import type { ClientSettings } from "./options.ts";
import type { Requester } from "./requester.ts";
import type { WaitLines } from "./wait-line.ts";

export interface Tools {
  readonly settings: ClientSettings;
  readonly clock: Clock;
  readonly dialer: Dialer;
  readonly requester: Requester;
  readonly lines: WaitLines;
  readonly nodes: NodeWatch;
  readonly events: EventSubscription;
  readonly ledger: HoldLedger;
  /** The holdings of which something may be left to release. */
  readonly holdings: Set<{ readonly owner: string; closeDown(): Promise<void> }>;
  /** Aborted when the client is closed. */
  readonly closing: AbortSignal;
  /** Work that nobody waits for and that `close()` lets end. */
  readonly background: (work: Promise<unknown>) => void;
}
