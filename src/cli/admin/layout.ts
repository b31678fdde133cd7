/** Parses the replies to PAXOS.GROUPS, PAXOS.MOVES, PAXOS.BALANCE, PAXOS.SPLIT and PAXOS.ABANDON. */
import type { SplitStatus } from "../../commands/paxos/paxos-split.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import type { NodeClient } from "../connection/node-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";

export interface GroupSlots {
  readonly group: number;
  /** `founding`, `serving`, `emptying` or `closed`. */
  readonly state: string;
  /** Of clients without a tenant: how many, and the first and last of each range. */
  readonly slots: number;
  readonly ranges: readonly (readonly [number, number])[];
  /** By the name of the tenant. */
  readonly tenantSlots: Readonly<Record<string, number>>;
}

export interface MoveProgress {
  readonly id: number;
  readonly subject: string;
  /** The groups that have yet to send slots. */
  readonly from: readonly number[];
  /** Null where the slots are spread over all groups. */
  readonly to: number | null;
  /** `moving`, `done`, `cancelled` or `failed`. */
  readonly state: string;
  readonly slots: number;
  readonly arrived: number;
  readonly elapsedMs: number;
  readonly longestPauseMs: number;
  /** Why some slots stay; empty while none does. */
  readonly reason: string;
}

export interface Balance {
  /** `off`, `working` or `balanced`. */
  readonly state: string;
  readonly detail: string;
  readonly warnings: readonly string[];
  readonly desiredNodes: number | null;
  /** Oldest first. */
  readonly actions: readonly {
    readonly ageMs: number;
    readonly action: string;
    readonly reason: string;
  }[];
}

/** See `SplitStatus` for the fields. */
export interface SplitProgress extends Omit<SplitStatus, "others"> {
  readonly others: readonly {
    readonly cluster: string;
    readonly nodes: readonly number[];
    readonly addresses: readonly string[];
    readonly tlsAddresses?: readonly string[];
    readonly tenants: readonly string[];
    readonly hasDefaultDatabases: boolean;
  }[];
}

export interface AbandonProgress {
  readonly group: number;
  /** `recovering`, `held` or `recovered`. */
  readonly state: string;
  /** The rest of the hold. */
  readonly holdMs: number;
  /** The current step of the recovery, or its reason for waiting. */
  readonly detail: string;
}

/** See `AbandonPlan`. */
export interface PlannedAbandonment {
  readonly group: number;
  /** `abandon`, or for a repeated command `continue`, `lengthen` or `none`. */
  readonly action: string;
  readonly cluster: string;
  readonly hosts: readonly number[];
  readonly unreachable: readonly number[];
  readonly survivor: number | null;
  readonly target: number | null;
  readonly holdMs: number;
  readonly tokensAbove: string;
  readonly headroomYears: number;
  readonly lost: string;
  readonly warnings: readonly string[];
}

export interface Layout {
  /** By their number. */
  readonly groups: readonly GroupSlots[];
  readonly moves: readonly MoveProgress[];
  /** Absent without placement. */
  readonly balance?: Balance;
  /** Absent unless a split is in progress or has taken place. */
  readonly split?: SplitProgress;
  /** Absent unless a group has been abandoned. */
  readonly abandoned?: readonly AbandonProgress[];
}

/** Null where the node does not tell: it is of an older release, the user lacks the right, or no answer comes. */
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

function readBalance(reply: ClientReply): Balance {
  const fields = fieldsOf(reply);
  const desiredNodes = fields.get("desired-nodes");
  return {
    state: textOf(fields.get("state")),
    detail: textOf(fields.get("detail")),
    warnings: listOf(fields.get("warnings")).map(textOf),
    desiredNodes: typeof desiredNodes === "number" ? desiredNodes : null,
    actions: listOf(fields.get("actions"))
      .map(fieldsOf)
      .map((action) => ({
        ageMs: Number(action.get("age-ms")),
        action: textOf(action.get("action")),
        reason: textOf(action.get("reason")),
      })),
  };
}

/** Returns the nodes that a reply to PAXOS.BALANCE lists as draining. */
export function readDraining(reply: ClientReply): number[] {
  return listOf(fieldsOf(reply).get("nodes"))
    .map(fieldsOf)
    .filter((node) => node.get("draining") === 1)
    .map((node) => Number(node.get("node")));
}

/** An error yields the stage `none`. */
export function readSplit(reply: ClientReply): SplitProgress {
  const fields = fieldsOf(reply);
  return {
    stage: (fields.get("stage") ?? "none") as SplitProgress["stage"],
    detail: textOf(fields.get("detail")),
    nodes: listOf(fields.get("nodes")).map(Number),
    tenants: listOf(fields.get("tenants")).map(textOf),
    cluster: textOf(fields.get("cluster")),
    wrongSide: Number(fields.get("wrong-side") ?? 0),
    silent: listOf(fields.get("silent")).map(Number),
    connections: listOf(fields.get("connections"))
      .map(fieldsOf)
      .map((one) => ({
        node: Number(one.get("node")),
        address: textOf(one.get("address")),
        user: textOf(one.get("user")),
        name: textOf(one.get("name")),
      })),
    others: listOf(fields.get("others"))
      .map(fieldsOf)
      .map((other) => ({
        cluster: textOf(other.get("cluster")),
        nodes: listOf(other.get("nodes")).map(Number),
        addresses: listOf(other.get("addresses")).map(textOf),
        ...(other.has("tls-addresses") && {
          tlsAddresses: listOf(other.get("tls-addresses")).map(textOf),
        }),
        tenants: listOf(other.get("tenants")).map(textOf),
        hasDefaultDatabases: other.get("default-databases") === 1,
      })),
  };
}

/** Reads the reply to PAXOS.ABANDON with DRYRUN. */
export function readAbandonPlan(reply: ClientReply): PlannedAbandonment {
  const fields = fieldsOf(reply);
  const optional = (name: string): number | null => fields.get(name) as number | null;
  return {
    ...{ group: Number(fields.get("group")), action: textOf(fields.get("action")) },
    cluster: textOf(fields.get("cluster")),
    hosts: listOf(fields.get("hosts")).map(Number),
    unreachable: listOf(fields.get("unreachable")).map(Number),
    ...{ survivor: optional("survivor"), target: optional("target") },
    holdMs: Number(fields.get("hold-ms")),
    tokensAbove: textOf(fields.get("tokens-above")),
    headroomYears: Number(fields.get("headroom-years")),
    lost: textOf(fields.get("lost")),
    warnings: listOf(fields.get("warnings")).map(textOf),
  };
}

export function readAbandoned(reply: ClientReply): readonly AbandonProgress[] {
  return listOf(reply)
    .map(fieldsOf)
    .map((fields) => ({
      group: Number(fields.get("group")),
      state: textOf(fields.get("state")),
      holdMs: Number(fields.get("hold-ms")),
      detail: textOf(fields.get("detail")),
    }));
}

function readGroups(reply: ClientReply): readonly GroupSlots[] {
  return listOf(reply)
    .map(fieldsOf)
    .map((fields) => ({
      group: Number(fields.get("group")),
      state: textOf(fields.get("state")),
      slots: Number(fields.get("slots")),
      ranges: listOf(fields.get("ranges")).map((range) => {
        const [first, last] = listOf(range);
        return [Number(first), Number(last)] as const;
      }),
      tenantSlots: Object.fromEntries(
        [...fieldsOf(fields.get("tenant-slots"))].map(([name, size]) => [name, Number(size)]),
      ),
    }));
}

/** Empty for an error. */
export function readMoves(reply: ClientReply): readonly MoveProgress[] {
  return listOf(reply)
    .map(fieldsOf)
    .map((fields) => ({
      id: Number(fields.get("id")),
      subject: textOf(fields.get("subject")),
      from: listOf(fields.get("from")).map(Number),
      to: fields.get("to") === null ? null : Number(fields.get("to")),
      state: textOf(fields.get("state")),
      slots: Number(fields.get("slots")),
      arrived: Number(fields.get("arrived")),
      elapsedMs: Number(fields.get("elapsed-ms")),
      longestPauseMs: Number(fields.get("longest-pause-ms")),
      reason: textOf(fields.get("reason")),
    }));
}

function listOf(reply: ClientReply | undefined): readonly ClientReply[] {
  return Array.isArray(reply) ? (reply as readonly ClientReply[]) : [];
}

function textOf(reply: ClientReply | undefined): string {
  return typeof reply === "string" ? reply : "";
}

/** A map comes as a flat list. */
function fieldsOf(reply: ClientReply | undefined): ReadonlyMap<string, ClientReply> {
  const items = listOf(reply);
  const fields = new Map<string, ClientReply>();
  for (let index = 0; index + 1 < items.length; index += 2) {
    fields.set(textOf(items[index]), items[index + 1] ?? null);
  }
  return fields;
}
