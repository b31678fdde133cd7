/**
 * Applies a seal, which stops a group from sending slots to the other side of a split.
 *
 * [X2] No slot crosses a seal. Seals are versioned, so a node with an old cluster map can neither lift a seal nor
 * restore one that was lifted.
 */
import type { GroupId, LogIndex } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Seal } from "../moves/ownership.ts";
import type { Operation } from "../operation.ts";
import { closedTo } from "./sides.ts";

/** A group's reply to `split-seal`, the operation that stops it from sending slots to the other side of a split. */
export interface SealReport {
  readonly version: number;
  /** The log index at which this version took effect. */
  readonly since: LogIndex;
  /** The slots that the group owns or is sending. */
  readonly slots: KeySlots;
  /** True if slots that left earlier are still on their way to the other side of the split. */
  readonly isCrossing: boolean;
}

/** Builds the operation that tells a group which groups a split has closed to its slots. It is idempotent. */
export function sealOperation(map: ClusterMap, group: GroupId): Operation {
  return { kind: "split-seal", version: map.sealVersion ?? 0, closed: closedTo(map, group) };
}

export function seal(keyspace: Keyspace, { version, closed }: Omit<Seal, "since">): Reply {
  const { ownership, events } = keyspace;
  const known = ownership.facts.seal;
  const current =
    known !== undefined && known.version >= version
      ? known
      : { version, closed, since: events.index };
  if (current !== known) ownership.change({ seal: current });
  const { outgoing } = ownership.facts;
  const slots = ownership.slots.union(new KeySlots(outgoing?.slots ?? ""));
  const isCrossing = outgoing !== null && current.closed.includes(outgoing.to);
  return [current.version, current.since, slots.text, Number(isCrossing)];
}

/** Parses the reply to `split-seal`. Returns null for an error. */
export function sealReportOf(reply: Reply): SealReport | null {
  if (!Array.isArray(reply)) return null;
  const [version, since, slots, crossing] = reply as [number, LogIndex, string, number];
  return { version, since, slots: new KeySlots(slots), isCrossing: crossing === 1 };
}
