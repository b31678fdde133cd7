/** Selects the keys that PAXOS.ABANDON loads from the encoded rows of some hash slots (a packet). */
import { recordsOf } from "../../backup/loaded-records.ts";
import type { Millis } from "../../base/ids.ts";
import type { KeySlots } from "../../base/slots/key-slots.ts";
import { keySlot } from "../../base/slots/key-slots.ts";
import type { Catalog } from "../../group/catalog.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { decodePacket } from "../../machine/moves/packet.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import type { LoadedKey } from "../../machine/restore/fields.ts";
import { databaseOf } from "../../machine/access/tenants.ts";

interface Terms {
  readonly catalog: Pick<Catalog, "tenant">;
  readonly holdMs: Millis;
  /** The feature level of the receiving group. The lost group may have raised its own first. */
  readonly level: number;
}

export function packetRecords(
  text: string,
  slots: KeySlots,
  { catalog, holdMs, level }: Terms,
): readonly LoadedKey[] {
  const { nowMs, rows, tenants } = decodePacket(text);
  // The packet may be older than the deletion of a tenant, whose database may have passed to another one.
  const databases = tenants.flatMap(([name, fields]) => {
    const record = new Map(fields);
    return catalog.tenant(name)?.get("id") === record.get("id") ? [databaseOf(record)] : [];
  });
  const records = [...recordsOf({ nowMs, rows: () => rows }, holdMs)].filter(
    ({ db, key }) =>
      slots.has(keySlot(db, key)) && (!isTenantDatabase(db) || databases.includes(db)),
  );
  if (level >= FEATURES.plainSetsUnrecorded) return records;
  // The level cannot rise while nodes are lost, so waiting for it would keep the slots closed.
  return records.map((record) => (record.type === "plain" ? { ...record, type: "lock" } : record));
}
