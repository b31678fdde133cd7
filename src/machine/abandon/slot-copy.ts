/** Reads slots from the surviving replica of an abandoned group, without changing it. */
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { encodePacket } from "../moves/packet.ts";
import { exportSlots } from "../moves/take-out.ts";
import { tenantCopies } from "../access/tenants.ts";
import { countersOf } from "./counter-mark.ts";

export interface SlotCopy {
  /**
   * The slots to load from {@link packet}. If this and {@link tooLarge} are empty, the replica has none of the
   * requested slots.
   */
  readonly slots: KeySlots;
  readonly tooLarge: KeySlots;
  /** The encoded rows of the copied slots. Rows of other slots may be included. */
  readonly packet: string;
}

/** Copies as many of the `wanted` slots as fit in one batch. Slots that the group was sending away come last. */
export function copySlots(keyspace: Keyspace, wanted: KeySlots): SlotCopy {
  const { ownership, documents } = keyspace;
  const owned = ownership.slots.intersection(wanted);
  if (owned.size === 0) {
    const slots = new KeySlots(ownership.facts.outgoing?.slots ?? "").intersection(wanted);
    return {
      slots,
      tooLarge: KeySlots.NONE,
      packet: slots.size > 0 ? documents.get("packet") : "",
    };
  }
  const { slots, tooLarge, rows } = exportSlots(keyspace, owned, { keeps: true });
  const tenants = tenantCopies(keyspace);
  const { nowMs, tokenEpoch } = keyspace;
  const head = { ...countersOf(keyspace), slots: slots.text, nowMs, tokenEpoch, tenants };
  const packet = encodePacket({ ...head, bytes: 0, groups: 0 }, rows);
  return { slots: slots.intersection(wanted), tooLarge: tooLarge.intersection(wanted), packet };
}
