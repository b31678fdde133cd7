/** The requests with which the leader of group 0 examines and reads the surviving replicas of a lost group. */
import type { GroupId, Millis, NodeId, LogIndex, WallMillis } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import { findGroup, hasLeader } from "../../group/group.ts";
import type { SlotCopy } from "../../machine/abandon/slot-copy.ts";
import type { OwnershipFacts } from "../../machine/moves/ownership.ts";
import type { CounterFloor } from "../../machine/restore/fields.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";

/** The admin command `paxos.survivor node group [slots]`. With slots it returns their rows, and otherwise a report. */
export const SURVIVOR = "paxos.survivor";

export interface SurvivingReplica {
  /** False while the replica still runs, so that its state may change. */
  readonly isStopped: boolean;
  /** The last log index that an abandon would get from this replica. */
  readonly lastIndex: LogIndex;
  /** Finds the leases in the entries that are not applied yet. After a restart, that is the whole log. */
  requestedLeases(): { readonly longestMs: Millis; readonly hasScripts: boolean };
  readonly state: {
    readonly counters: CounterFloor;
    readonly ownership: { readonly facts: OwnershipFacts };
    readonly lastToken: string;
    longestLease(boundMs: Millis): Millis;
    copySlots(wanted: KeySlots): SlotCopy;
  };
}

export interface Survivors {
  find(group: GroupId): SurvivingReplica | null;
}

/** One node's view of a group. */
export interface SurvivorReport {
  readonly node: NodeId;
  readonly hasLeader: boolean;
  /** The highest log index that the node knows to be committed, and the voters at that time. */
  readonly knownIndex: LogIndex;
  readonly voters: readonly NodeId[];
  readonly replica: "none" | "running" | "stopped";
  readonly lastIndex: LogIndex;
  readonly counters: CounterFloor | null;
  /** By source group, the number of the latest slot transfer, if the replica has accepted it. */
  readonly taken: Readonly<Record<GroupId, number>>;
  /** The last token of the replica. */
  readonly token?: string | undefined;
  /** The longest lease in the replica and in the groups that the node leads. Present only while the group seems lost. */
  readonly leaseMs?: Millis | undefined;
  /** True if `leaseMs` may lack the leases of scripts that the replica has not applied. */
  readonly hasUnappliedScripts?: boolean | undefined;
  readonly wallMs: WallMillis;
  /** How far the node's clock is ahead of the clock of the node that has asked. */
  readonly clockOffsetMs: Millis;
}

type SentReport = Omit<SurvivorReport, "clockOffsetMs">;

export function survivorReply(
  context: NodeContext,
  survivors: Survivors,
  [, , groupText, wanted]: readonly string[],
): Reply {
  const id = Number(groupText);
  const replica = survivors.find(id);
  if (wanted !== undefined) {
    if (replica?.isStopped !== true) return null;
    const { slots, tooLarge, packet } = replica.state.copySlots(new KeySlots(wanted));
    return [slots.text, tooLarge.text, packet];
  }
  const group = findGroup(context.groups, id);
  const summaries = group === undefined ? [] : [group.summary, group.leaderSummary];
  const [newest] = summaries.sort((a, b) => b.chosenIndex - a.chosenIndex);
  const verdicts = Object.entries(replica?.state.ownership.facts.verdicts ?? {});
  const seemsLost = id !== 0 && group !== undefined && !hasLeader(group);
  const requested = seemsLost ? replica?.requestedLeases() : undefined;
  const report: SentReport = {
    node: context.self,
    hasLeader: group !== undefined && hasLeader(group),
    knownIndex: newest?.chosenIndex ?? 0,
    voters: newest?.members.filter(({ voter }) => voter).map((member) => member.id) ?? [],
    replica: replica === null ? "none" : replica.isStopped ? "stopped" : "running",
    lastIndex: replica?.lastIndex ?? 0,
    counters: replica?.state.counters ?? null,
    taken: Object.fromEntries(
      verdicts.filter(([, { isTaken }]) => isTaken).map(([from, { number }]) => [from, number]),
    ),
    token: replica?.state.lastToken,
    leaseMs: seemsLost
      ? Math.max(requested?.longestMs ?? 0, longestLeaseAt(context, survivors, id))
      : undefined,
    hasUnappliedScripts: requested?.hasScripts,
    wallMs: context.clock.wallMs(),
  };
  return JSON.stringify(report);
}

/**
 * Returns the longest lease in the lost group's replica and in the groups that this node leads. Keys are spread by
 * their hash, so the lost group may have granted any lease that another group has.
 */
function longestLeaseAt(
  { hosted, timings }: NodeContext,
  survivors: Survivors,
  lost: GroupId,
): Millis {
  const boundMs = timings.sessionTimeoutMs + timings.sessionGraceMs;
  const scanned = hosted.filter(({ id, isLeader }) => id === lost || isLeader);
  return Math.max(
    0,
    ...scanned.map(({ id }) => survivors.find(id)?.state.longestLease(boundMs) ?? 0),
  );
}

/** Returns null if the node does not reply. */
export function* askSurvivor(
  { clock }: NodeContext,
  ask: AskNode,
  { node, group }: { readonly node: NodeId; readonly group: GroupId },
): Task<SurvivorReport | null> {
  const reply = yield* ask([SURVIVOR, String(node), String(group)]);
  if (typeof reply !== "string") return null;
  const report = JSON.parse(reply) as SentReport;
  return { ...report, clockOffsetMs: report.wallMs - clock.wallMs() };
}

/** Reads the first of the `wanted` slots. Returns null if the node does not reply or has no stopped replica. */
export function* readSurvivor(
  ask: AskNode,
  { node, group }: { readonly node: NodeId; readonly group: GroupId },
  wanted: KeySlots,
): Task<SlotCopy | null> {
  const reply = yield* ask([SURVIVOR, String(node), String(group), wanted.text]);
  const [slots, tooLarge = "", packet = ""] = Array.isArray(reply) ? (reply as string[]) : [];
  if (slots === undefined) return null;
  return { slots: new KeySlots(slots), tooLarge: new KeySlots(tooLarge), packet };
}
