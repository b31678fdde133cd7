/** The load of a group as its leader has sampled it. The balancer reads it with the `load` query. */
import type { Millis } from "../base/ids.ts";
import type { KeySlot } from "../base/slots/key-slots.ts";

/** A leader takes this many samples of its requests per balancing interval, and as many of its keys. */
export const LOAD_SAMPLES = 1_000;

/** Two slots that one request has used together. */
export type SlotLink = [KeySlot, KeySlot];

export interface LoadReport {
  /** The period that `requests` covers. It is shorter than requested if the leader has not measured for that long. */
  readonly measuredMs: Millis;
  /** The estimated number of requests for each sampled slot. The sum is accurate even where single values are not. */
  readonly requests: ReadonlyMap<KeySlot, number>;
  /** The estimated bytes of keys and values, from a sample of the keys. */
  readonly stored: ReadonlyMap<KeySlot, number>;
  /** The slots that were recently used together [B2]. */
  readonly links: readonly SlotLink[];
  /** The namespaces whose requests keep combining slots in new ways, so that no division of their slots would last. */
  readonly tangled: readonly number[];
}
