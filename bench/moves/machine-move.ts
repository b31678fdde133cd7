/** Moves packets of held locks between two state machines, without log or network, to measure each replica's pause. */
import { KeySlots } from "../../src/base/slots/key-slots.ts";
import type { Reply } from "../../src/base/reply.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { Machine } from "../../src/machine/machine.ts";
import { departureOf, moveOperation, TAKEN } from "../../src/machine/moves/move-steps.ts";
import { decodePacket } from "../../src/machine/moves/packet.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { lockKey, uniqueOwner } from "../fill.ts";

/** One value for each packet. */
export interface MachineMoveFigures {
  readonly rows: number[];
  readonly leaveMs: number[];
  readonly enterMs: number[];
}

const ENTRY_OPERATIONS = 1_000;
const LEASE_MS = 3_600_000;

function newMachine(group: number): Machine {
  return new Machine({
    hashes: HASHES,
    group,
    groups: 1,
    scripts: { compile: () => null, run: () => ({ kind: "done", reply: null }) },
    commands: { execute: () => null, parse: () => ({ kind: "reply", reply: null }) },
  });
}

function apply(machine: Machine, operations: readonly Operation[]): Reply {
  const stamps = { nowMs: 0, wallMs: 0, level: FEATURE_LEVEL, proposal: null, origins: NO_ORIGINS };
  const [reply = null] = machine.apply({ ...stamps, operations }, machine.appliedIndex + 1);
  return reply;
}

function take(index: number): Operation {
  const names = { db: 0, key: lockKey(index), value: uniqueOwner(index) };
  const how = { when: "nx", compare: "", expireMode: "after", answer: "status" } as const;
  return { kind: "set", ...names, ...how, expireMs: LEASE_MS };
}

/** Moves `packets` packets from a machine that holds `held` locks. */
export function measureMachineMove(held: number, packets: number): MachineMoveFigures {
  const [source, target] = [newMachine(0), newMachine(1)];
  for (let from = 0; from < held; from += ENTRY_OPERATIONS) {
    apply(
      source,
      Array.from({ length: ENTRY_OPERATIONS }, (_, index) => take(from + index)),
    );
    source.checkpoints.take(Number.MAX_SAFE_INTEGER);
  }
  // A real node builds the slot index incrementally, as soon as it has a second group.
  for (const machine of [source, target]) machine.inspect.indexSlots(Infinity);
  const figures: MachineMoveFigures = { rows: [], leaveMs: [], enterMs: [] };
  const leave = moveOperation({
    step: "leave",
    slots: KeySlots.ALL.text,
    to: 1,
    move: 1,
    groups: 2,
  });
  for (let number = 1; number <= packets; number += 1) {
    const beganMs = performance.now();
    const departure = departureOf(apply(source, [leave]));
    const leftMs = performance.now();
    const packet = source.inspect.document("packet");
    const verdict = apply(target, [moveOperation({ step: "enter", from: 0, number }, packet)]);
    figures.enterMs.push(performance.now() - leftMs);
    figures.leaveMs.push(leftMs - beganMs);
    if (departure?.number !== number || verdict !== TAKEN)
      throw new Error("a packet has not moved");
    figures.rows.push(decodePacket(packet).rows.length);
    apply(source, [moveOperation({ step: "forget", number })]);
    for (const machine of [source, target]) machine.checkpoints.take(Number.MAX_SAFE_INTEGER);
  }
  return figures;
}
