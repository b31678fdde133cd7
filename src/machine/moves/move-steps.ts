/**
 * Applies the steps of a slot move in the logs of the source and destination groups. Every step is idempotent.
 *
 *     source        leave ──────────────────────┬─▶ forget
 *                     │                 taken   │
 *     destination     └─▶ enter | refuse ───────┤
 *                                       refused │
 *     source                                    └─▶ return
 *
 * [M1] A slot has at most one owner. `enter` carries the packet that `leave` created. Whichever of `enter` and
 * `refuse` is applied first is final, and `return` only follows a refusal. A group has at most one outgoing packet.
 */
import type { GroupId } from "../../base/ids.ts";
import type { SlotBounds } from "../../base/key-slots.ts";
import { KeySlots } from "../../base/key-slots.ts";
import { MOVES_PAUSE_MS } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { fenceForPacket } from "../keyspace/redlock-votes.ts";
import type { Operation, OperationOf } from "../operation.ts";
import { findTenant, tenantNames } from "../tenants.ts";
import type { Packet } from "./packet.ts";
import { decodePacket, encodePacket } from "./packet.ts";
import { importPacket } from "./put-in.ts";
import { exportSlots } from "./take-out.ts";

interface Leave {
  readonly step: "leave";
  readonly slots: SlotBounds;
  readonly to: GroupId;
  /** The id of the move in the cluster map, see `Outgoing`. */
  readonly move: number;
  /** The number of open groups. */
  readonly groups: number;
  /** Set only for a tie: the database of the client that needs it. All the slots are in that database's namespace. */
  readonly tiedFor?: number | undefined;
}

interface Decision {
  readonly step: "enter" | "refuse";
  readonly from: GroupId;
  readonly number: number;
}

interface End {
  readonly step: "forget" | "return";
  readonly number: number;
}

/** `pause` briefly stops slots from leaving, so that a command can run in all groups. */
export type MoveStep = Leave | Decision | End | { readonly step: "pause" };

/** The replies to `enter` and `refuse`. A repeated step gets nil instead if a later packet has been decided since. */
export const TAKEN = "taken";
export const REFUSED = "refused";

/** Only `enter` has a packet. */
export function moveOperation(step: MoveStep, packet = ""): Operation {
  return { kind: "move-step", step: step as OperationOf<"move-step">["step"], packet };
}

/** The parsed reply to `leave`. */
export interface Departure {
  /** The number of the packet, or 0 if no slot has left. */
  readonly number: number;
  readonly tooLarge: KeySlots;
}

/** Returns null for an error, or if the group does not let slots leave at the moment. */
export function departureOf(reply: Reply): Departure | null {
  if (reply === null || isError(reply)) return null;
  const [number = 0, ...tooLarge] = reply as readonly number[];
  return { number, tooLarge: new KeySlots(tooLarge) };
}

export function executeMoveStep(keyspace: Keyspace, step: MoveStep, packet: string): Reply {
  switch (step.step) {
    case "leave":
      return leave(keyspace, step);
    case "enter":
    case "refuse":
      return decide(keyspace, step, packet);
    case "forget":
    case "return":
      return end(keyspace, step);
    case "pause":
      keyspace.ownership.change({ pausedUntilMs: keyspace.nowMs + MOVES_PAUSE_MS });
      return OK;
  }
}

function leave(keyspace: Keyspace, { slots: requested, to, move, groups, tiedFor }: Leave): Reply {
  const { ownership, nowMs } = keyspace;
  const { version, sent, outgoing, pausedUntilMs } = ownership.facts;
  if (outgoing !== null || nowMs < pausedUntilMs || to === ownership.group) return null;
  const bytesBefore = keyspace.stateBytes;
  const wanted = ownership.slots.intersection(new KeySlots(requested));
  const { slots, tooLarge, rows } = exportSlots(keyspace, wanted);
  if (slots.size === 0) return [0, ...tooLarge.bounds];
  const head = {
    slots: slots.bounds,
    bytes: bytesBefore - keyspace.stateBytes,
    nowMs,
    nextRow: keyspace.locks.ledger.nextRowId(),
    tokenEpoch: keyspace.tokenEpoch,
    tokenCounter: keyspace.tokenCounter,
    lockVersion: keyspace.lockVersion,
    groups,
    tiedFor,
    voteFence: fenceForPacket(keyspace),
    tenants: tenantNames(keyspace).map(
      (name) => [name, [...(findTenant(keyspace, name) ?? [])]] as const,
    ),
  };
  keyspace.documents.set("packet", encodePacket(head, rows));
  const number = sent + 1;
  ownership.change({
    version: version + 1,
    slots: ownership.slots.without(slots).bounds,
    groups,
    sent: number,
    outgoing: { number, to, slots: slots.bounds, move },
  });
  return [number, ...tooLarge.bounds];
}

function decide(keyspace: Keyspace, { step, from, number }: Decision, text: string): Reply {
  const { ownership } = keyspace;
  const last = ownership.facts.verdicts[from];
  if (last !== undefined && number < last.number) return null;
  if (last?.number === number) return last.isTaken ? TAKEN : REFUSED;
  const packet = step === "enter" ? decodePacket(text) : null;
  const isTaken = packet !== null && hasRoom(keyspace, packet);
  if (isTaken) importPacket(keyspace, packet);
  ownership.change({ verdicts: { ...ownership.facts.verdicts, [from]: { number, isTaken } } });
  return isTaken ? TAKEN : REFUSED;
}

/** A tenant's tie counts against its limits in this group. Otherwise ties would let it exceed them without bound. */
function hasRoom(keyspace: Keyspace, { bytes, rows, tiedFor: db }: Packet): boolean {
  if (keyspace.limits.checkGrowth(bytes) !== null) return false;
  if (db === undefined) return true;
  const keys = rows.filter(({ kind }) => kind === "string" || kind === "content").length;
  const waiters = rows.filter(({ kind }) => kind.endsWith("waiter")).length;
  if (waiters > 0 && keyspace.limits.checkTenantWaiters(db, waiters) !== null) return false;
  return keyspace.limits.checkTenant(db, { keys, bytes }) === null;
}

/**
 * Completes a move in the source group. A returning packet ignores the memory limit, because it has nowhere else to go.
 */
function end(keyspace: Keyspace, { step, number }: End): Reply {
  const { ownership, documents } = keyspace;
  if (ownership.facts.outgoing?.number !== number) return 0;
  if (step === "return") importPacket(keyspace, decodePacket(documents.get("packet")));
  documents.set("packet", "");
  ownership.change(step === "return" ? { outgoing: null, returned: number } : { outgoing: null });
  return 1;
}
