/** Formats one group's Paxos promise, checkpoint and log records for `paxlock log dump`. */
import { unreachable } from "../base/assert.ts";
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import { describeClient } from "../base/identity/client-identity.ts";
import type { GroupId, LogIndex } from "../base/ids.ts";
import type { AcceptedRecord, Recovery } from "../base/ports.ts";
import type { OperationOrigin, Proposal } from "../machine/entry.ts";
import { upgrade } from "../machine/old-data/json-commands.ts";
import type { Operation } from "../machine/operation.ts";
import type { Fields } from "../machine/operations/fields.ts";
import { definitionOf } from "../machine/operations/table.ts";
import { describeBallot } from "../paxos/ballot.ts";
import type { Member } from "../paxos/membership.ts";
import { decodeMembers, isMembersValue } from "../paxos/members.ts";
import { decodeGroupMeta } from "../wire/state-codec.ts";
import { decodeEntry, entryFault } from "../wire/entry-codec.ts";

/** A group's promise and checkpoint, printed before its log records. */
export interface GroupHead {
  readonly kind: "group";
  readonly group: GroupId;
  /** `round.node`, `-` for none. */
  readonly promised: string;
  /** The newest checkpoint, or null. */
  readonly checkpoint: CheckpointLine | null;
  /** Present if this node has deleted a replica of the group: the last log index of that replica. */
  readonly droppedThrough?: LogIndex;
}

/** The metadata of a checkpoint. */
export interface CheckpointLine {
  /** The last log index that the checkpoint includes. The name is part of the released JSON output. */
  readonly slot: LogIndex;
  /** The group time of the last included entry. */
  readonly nowMs: number;
  readonly rows: number;
  /** The counter that forms the low bits of fencing tokens. The name is part of the released JSON output. */
  readonly grants: number;
  /** The group's members at the checkpoint. */
  readonly members: readonly Member[];
}

/** One record of the log. */
export interface RecordLine {
  readonly kind: "record";
  readonly group: GroupId;
  /** The log index. The name is part of the released JSON output. */
  readonly slot: LogIndex;
  readonly ballot: string;
  readonly bytes: number;
  readonly value: RecordValue;
}

/** The decoded value of a log record. */
export type RecordValue =
  /** An empty entry with which a new leader filled a gap in the log. */
  | { readonly kind: "no-op" }
  | { readonly kind: "members"; readonly members: readonly Member[] }
  | {
      readonly kind: "entry";
      /** Group time and the leader's wall clock. */
      readonly nowMs: number;
      readonly wall: string;
      /**
       * The proposal as `node.boot.number`, optionally followed by `after` and its predecessor. Null on a single
       * node.
       */
      readonly proposal: string | null;
      /** The feature level, which decides what the operations mean: see `feature-level.ts`. */
      readonly level: number;
      readonly operations: readonly string[];
    }
  | { readonly kind: "unreadable"; readonly reason: string };

export type DumpLine = GroupHead | RecordLine;

/** Selects the groups and log indexes to print. */
export interface DumpRange {
  /** Null: all groups. */
  readonly group: GroupId | null;
  readonly from: LogIndex;
}

/** Calls `visit` for each selected line, group by group, with records in write order. */
export function dump(
  recovery: Recovery,
  { group: only, from }: DumpRange,
  visit: (line: DumpLine) => void,
): void {
  for (let group = 0; group < recovery.groups; group += 1) {
    if (only !== null && only !== group) continue;
    const mark = recovery.dropped(group);
    visit({
      kind: "group",
      group,
      promised: describeBallot(Math.max(recovery.promise(group), mark?.promised ?? 0)),
      checkpoint: checkpointLine(recovery, group),
      ...(mark === null ? {} : { droppedThrough: mark.through }),
    });
    recovery.log(group, (record) => {
      if (record.index >= from) visit(recordLine(record));
    });
  }
}

function checkpointLine(recovery: Recovery, group: GroupId): CheckpointLine | null {
  const checkpoint = recovery.checkpoint(group);
  if (checkpoint === null) return null;
  const meta = decodeGroupMeta(checkpoint.meta);
  if (meta === null) throw recovery.damage(`the checkpoint of group ${group}`, "it is malformed");
  const { machine, members } = meta;
  return {
    slot: checkpoint.appliedIndex,
    nowMs: machine.nowMs,
    rows: machine.storedRows,
    grants: machine.tokenCounter,
    members,
  };
}

function recordLine({ group, index, ballot, value }: AcceptedRecord): RecordLine {
  return {
    kind: "record",
    group,
    slot: index,
    ballot: describeBallot(ballot),
    bytes: value.length,
    value: valueOf(value),
  };
}

function valueOf(bytes: Uint8Array): RecordValue {
  if (bytes.length === 0) return { kind: "no-op" };
  if (isMembersValue(bytes)) {
    const members = decodeMembers(bytes);
    return members === null
      ? { kind: "unreadable", reason: "the membership is malformed" }
      : { kind: "members", members };
  }
  const entry = decodeEntry(bytes);
  if (entry === null) return { kind: "unreadable", reason: entryFault(bytes) ?? "" };
  const { level, nowMs, wallMs, proposal, operations, origins } = entry;
  const originOf = new Map(origins.map((origin) => [origin.index, origin]));
  return {
    kind: "entry",
    nowMs,
    wall: new Date(wallMs).toISOString(),
    proposal: proposal === null ? null : proposalText(proposal),
    level,
    operations: operations.map(
      (operation, index) =>
        operationText(operation, originOf.get(index) ?? null) +
        clientText(entry.clients?.[index] ?? ""),
    ),
  };
}

function clientText(client: ClientIdentity): string {
  if (client === "") return "";
  const { address, name, user } = describeClient(client);
  return `; client ${shown(address)}, name ${shown(name)}, user ${shown(user)}`;
}

function proposalText({ node, boot, number, after }: Proposal): string {
  const name = `${node}.${boot}.${number}`;
  return after === 0 ? name : `${name} after ${after}`;
}

/** Formats a line for humans. Operations are listed below their log record. */
export function lineText(line: DumpLine): string {
  if (line.kind === "group") {
    const { group, promised, checkpoint, droppedThrough } = line;
    const dropped = droppedThrough === undefined ? "" : `dropped at index ${droppedThrough}, `;
    return `group ${group}: promised ${promised}, ${dropped}${checkpointText(checkpoint)}\n`;
  }
  const { slot, ballot, bytes, value } = line;
  const head = `  index ${slot} ballot ${ballot} (${bytes} bytes)`;
  switch (value.kind) {
    case "no-op":
      return `${head}: no-op, fills a gap\n`;
    case "members":
      return `${head}: members ${value.members.map(memberText).join(", ")}\n`;
    case "unreadable":
      return `${head}: unreadable, ${value.reason}\n`;
    case "entry": {
      const proposal = value.proposal === null ? "" : `, proposal ${value.proposal}`;
      const level = value.level === 0 ? "" : `, feature level ${value.level}`;
      const stamps = `group time ${value.nowMs} ms, wall ${value.wall}${proposal}${level}`;
      const operations = value.operations.map((text) => `    ${text}\n`).join("");
      return `${head}: ${stamps}\n${operations === "" ? "    advances group time\n" : operations}`;
    }
    default:
      return unreachable(value);
  }
}

function checkpointText(checkpoint: CheckpointLine | null): string {
  if (checkpoint === null) return "no checkpoint";
  const { slot, nowMs, rows, grants, members } = checkpoint;
  const facts = `group time ${nowMs} ms, ${rows} rows, token counter ${grants}`;
  return `checkpoint at index ${slot}: ${facts}, members ${members.map(memberText).join(", ")}`;
}

function memberText({ id, voter, address }: Member): string {
  return `${id}${address === "" ? "" : `=${address}`}${voter ? "" : " (learner)"}`;
}

/** An operation with its fields by name: `set db 0, key "a", value "me", when nx`. */
function operationText(logged: Operation, origin: OperationOrigin | null): string {
  const operation = upgrade(logged);
  if (operation.kind === "transaction") {
    const watched = operation.watched.map(({ db, key }) => `db ${db}, key ${shown(key)}`);
    const parts = operation.operations.map((part) => operationText(part, null));
    const condition = watched.length === 0 ? "" : ` unless changed: ${watched.join("; ")};`;
    return `transaction${condition} [${parts.join(" | ")}]`;
  }
  const from =
    origin === null
      ? ""
      : `; from node ${origin.node}, start ${origin.boot}, number ${origin.sequence}`;
  return `${bodyText(operation)}${from}`;
}

function bodyText(operation: Operation): string {
  if (operation.kind === "guard") {
    const inner = operationText(operation.operation, null);
    return `if the group has${fieldsText(operation.expected)}: ${inner}`;
  }
  if (operation.kind === "map-change") {
    return `map-${operation.change.kind}${fieldsText(operation.change)}`;
  }
  if (operation.kind !== "move-step") {
    return `${operation.kind}${fieldsText(operation, definitionOf(operation).fields)}`;
  }
  const { step, slots, ...rest } = operation.step as { step: string; slots?: string };
  const { length } = operation.packet;
  const moved = slots === undefined ? "" : `, key slots ${shown(slots)}`;
  const size = length === 0 ? "" : `, packet of ${length} bytes`;
  return `slots-${step}${fieldsText(rest)}${moved}${size}`;
}

/** Formats each field as ` name value`. Strings are quoted unless `fields` declares them as words. */
function fieldsText(of: object, fields: Fields = {}): string {
  return Object.entries(of)
    .filter(([name, value]) => name !== "kind" && value !== "" && value !== null)
    .map(
      ([name, value]) => ` ${words(name)} ${fields[name]?.isWord ? String(value) : shown(value)}`,
    )
    .join(",");
}

/** Converts a field name such as `expireMs` to `expire-ms`. */
function words(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

const TEXT_LENGTH_MAX = 64;
const LIST_LENGTH_MAX = 16;

/** Formats a value: quotes strings, escapes non-ASCII bytes, and truncates long strings and lists. */
function shown(value: unknown): string {
  if (typeof value === "string") {
    const cut = value.length > TEXT_LENGTH_MAX ? `… (${value.length} bytes)` : "";
    const text = JSON.stringify(value.slice(0, TEXT_LENGTH_MAX));
    return `${text.replace(/[\x7f-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16)}`)}${cut}`;
  }
  if (Array.isArray(value)) {
    const items = value.slice(0, LIST_LENGTH_MAX).map(shown);
    if (value.length > LIST_LENGTH_MAX) items.push(`… (${value.length})`);
    return `[${items.join(" ")}]`;
  }
  return typeof value === "object" && value !== null ? `{${fieldsText(value)} }` : String(value);
}
