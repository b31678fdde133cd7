/** Queries the hash slots, moves, balancer, split and abandoned groups, and selects the fields that the CLI prints. */
import { list, read } from "../../admin/record.ts";
import type {
  AbandonStatus,
  BalanceStatus,
  GroupLayout,
  MoveProgress,
  PlannedAbandonment,
  SplitProgress,
} from "../../admin/replies.ts";
import {
  ABANDON_PLAN,
  ABANDON_STATUS,
  BALANCE,
  GROUPS,
  MOVES,
  SPLIT,
} from "../../admin/replies.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import type { NodeClient } from "../connection/node-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";

export type { MoveProgress, PlannedAbandonment, SplitProgress };

export interface GroupSlots extends Omit<GroupLayout, "tenantSlots" | "hosts"> {
  readonly tenantSlots: Readonly<Record<string, number>>;
}

export interface Balance extends Omit<BalanceStatus, "enabled" | "nodes" | "actions"> {
  readonly actions: readonly Omit<BalanceStatus["actions"][number], "move">[];
}

export type AbandonProgress = Pick<AbandonStatus, "group" | "state" | "holdMs" | "detail">;

export interface Layout {
  /** By ascending group id. */
  readonly groups: readonly GroupSlots[];
  readonly moves: readonly MoveProgress[];
  /** The balancer's state. Absent unless replica placement is on. */
  readonly balance?: Balance;
  /** Absent unless a split is in progress or has taken place. */
  readonly split?: SplitProgress;
  /** Absent unless a group has been abandoned. */
  readonly abandoned?: readonly AbandonProgress[];
}

/** Returns null if the node denies the command or does not reply. */
export async function askLayout(client: NodeClient): Promise<Layout | null> {
  try {
    const groups = await client.call("PAXOS.GROUPS");
    if (!Array.isArray(groups)) return null;
    const layout = {
      groups: readGroups(groups),
      moves: readMoves(await client.call("PAXOS.MOVES")),
    };
    const balance = await client.call("PAXOS.BALANCE");
    if (!Array.isArray(balance)) return layout;
    const split = readSplit(await client.call("PAXOS.SPLIT"));
    const hasSplit = split.stage !== "none" || split.others.length > 0;
    const abandoned = readAbandoned(await client.call("PAXOS.ABANDON"));
    return {
      ...layout,
      balance: readBalance(balance),
      ...(hasSplit ? { split } : {}),
      ...(abandoned.length > 0 ? { abandoned } : {}),
    };
  } catch (thrown) {
    if (thrown instanceof NodeUnreachable) return null;
    throw thrown;
  }
}

function readGroups(reply: ClientReply): readonly GroupSlots[] {
  return read(GROUPS, reply).map(({ group, state, slots, ranges, tenantSlots }) => {
    return { group, state, slots, ranges, tenantSlots: Object.fromEntries(tenantSlots) };
  });
}

function readBalance(reply: ClientReply): Balance {
  const { state, detail, warnings, desiredNodes, actions } = read(BALANCE, reply);
  const shown = actions.map(({ ageMs, action, reason }) => ({ ageMs, action, reason }));
  return { state, detail, warnings, desiredNodes, actions: shown };
}

/** Returns the nodes that a reply to PAXOS.BALANCE lists as draining. */
export function readDraining(reply: ClientReply): number[] {
  return read(BALANCE, reply).nodes.flatMap(({ node, draining }) => (draining ? [node] : []));
}

/** Parses the progress of a cluster split. An error reply yields the stage `none`. */
export function readSplit(reply: ClientReply): SplitProgress {
  return read(SPLIT, reply);
}

export function readAbandonPlan(reply: ClientReply): PlannedAbandonment {
  return read(ABANDON_PLAN, reply);
}

export function readAbandoned(reply: ClientReply): readonly AbandonProgress[] {
  const groups = read(list(ABANDON_STATUS), reply);
  return groups.map(({ group, state, holdMs, detail }) => ({ group, state, holdMs, detail }));
}

/** Parses the list of slot moves. An error reply yields an empty list. */
export function readMoves(reply: ClientReply): readonly MoveProgress[] {
  return read(MOVES, reply);
}
