/** Checks that a slot move never shortens the remaining lease of a key. */
import { keySlot } from "../../../src/base/slots/key-slots.ts";
import { slotsOf } from "../../../src/machine/operations/table.ts";
import { isQueued } from "../lock-history.ts";
import type { Checker, Step, Transfer } from "./checker.ts";
import { Violation } from "./checker.ts";
import { isError } from "../../../src/base/reply.ts";

type Applied = Extract<Step, { kind: "applied" }>;

export class MovedLeases implements Checker {
  readonly name = "a move makes no lease shorter [M4]";

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied") return;
    for (const [index, transfer] of step.transfers ?? []) {
      if (transfer.way === "in") this.#entered(step, index, transfer);
    }
  }

  #entered(
    { entry, machine, transfers, group }: Applied,
    index: number,
    { packet }: Transfer,
  ): void {
    const later = entry.operations.slice(index + 1);
    // Later operations in the same entry may have changed or removed a key.
    if (later.some(({ kind }) => kind === "flush" || kind === "eval" || kind === "migration"))
      return;
    if ([...(transfers ?? [])].some(([at, { way }]) => at > index && way === "out")) return;
    const changed = new Set(later.flatMap(slotsOf));
    for (const row of packet.rows) {
      if (row.kind !== "string" || changed.has(keySlot(row.db, row.key))) continue;
      // Holders of these locks have individual leases, which the reference model checks to the millisecond.
      if (isQueued(row.key)) continue;
      const { db, key, deadlineMs } = row;
      const before = deadlineMs === 0 ? Infinity : deadlineMs - packet.nowMs;
      const ttl = machine.read({ kind: "ttl", db, key, unit: "ms", absolute: false }, entry);
      // A tenant that a migration has closed shows no TTL.
      if (isError(ttl) && /^CLOSED |paxlock migrate/.test(ttl.text)) continue;
      const after = ttl === -1 ? Infinity : Number(ttl);
      if (after >= before && (after === Infinity) === (before === Infinity)) continue;
      const what = `${key} has left with ${before} ms, and has ${after} ms in group ${group}`;
      throw new Violation(this.name, what);
    }
  }
}
