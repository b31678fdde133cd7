/**
 * A transcript: the bytes of the entries that two groups received, what each entry returned, and the state rows that
 * it changed. `test/golden/hidden-v3` has one for each internal operation.
 */
import { present } from "../../src/base/assert.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { Plan } from "../../src/commands/plan.ts";
import type { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import {
  decodeGroupMeta,
  decodeStateRow,
  encodeGroupMeta,
  encodeStateRow,
} from "../../src/wire/state-codec.ts";
import { fakeServer, fakeSession, plan } from "../commands/fakes.ts";
import { Disk, localEntry, newMachine } from "../machine/machine-fixture.ts";
import { outcomesOf } from "../support/events.ts";

export interface Result {
  /** JSON of the reply and of the waits that ended. */
  readonly reply: string;
  readonly digest: string;
}

/** Bytes are hexadecimal. */
export interface Step extends Result {
  readonly group: number;
  /** Names the operation for a reader; no test uses it. */
  readonly title: string;
  /** An entry with one operation. A read is not in the log, but a node forwards it in the same encoding. */
  readonly entry: string;
  /** The checkpoint after the entry. */
  readonly meta: string;
  readonly changedRows: readonly string[];
  readonly removedRows: readonly number[];
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}

/** Group 0 starts with all hash slots, group 1 with none. */
export function emptyGroups(): Machine[] {
  return [0, 1].map((group) => newMachine({ group, groups: 1 }));
}

export function operationOf({ entry }: Pick<Step, "entry">): Operation {
  return present(decodeEntry(Buffer.from(entry, "hex"))?.operations[0], "the entry is readable");
}

/** The wording of an error may change, so only its code is recorded. */
function stablePart(_: string, value: Reply): unknown {
  if (typeof value === "number" && !Number.isFinite(value)) return String(value);
  if (typeof value !== "object" || value === null || !("kind" in value)) return value;
  if (value.kind === "error") return `-${value.text.split(" ")[0]}`;
  if (value.kind === "status") return `+${value.text}`;
  return value.kind === "map" ? Object.fromEntries(value.entries) : value;
}

/** Decodes an entry and executes it. */
export function execute(machine: Machine, bytes: string): Result & { readonly value: Reply } {
  const entry = present(decodeEntry(Buffer.from(bytes, "hex")), "the entry is readable");
  const operation = operationOf({ entry: bytes });
  const value = isWrite(operation)
    ? (machine.apply(entry, machine.appliedIndex + 1)[0] ?? null)
    : machine.read(operation, entry);
  const ended = (isWrite(operation) ? outcomesOf(machine) : []).map(
    ({ session, request, reply }) => [session, request, reply],
  );
  return { value, reply: JSON.stringify([value, ...ended], stablePart), digest: machine.digest() };
}

/** A group as a restart finds it after `steps`, from the stored rows alone. */
export function restore(steps: readonly Step[], group: number): Machine {
  const disk = new Disk();
  for (const step of steps.filter((each) => each.group === group)) {
    if (isWrite(operationOf(step))) disk.appliedIndex += 1;
    disk.meta = present(decodeGroupMeta(Buffer.from(step.meta, "hex")), "it is readable").machine;
    for (const bytes of step.changedRows) {
      const row = present(decodeStateRow(Buffer.from(bytes, "hex")), "the row is readable");
      disk.rows.set(row.row, row);
    }
    for (const row of step.removedRows) disk.rows.delete(row);
  }
  return disk.restore({ group, groups: 1 });
}

/** Runs operations with the code of this checkout and records them. */
export class Recorder {
  readonly steps: Step[] = [];
  readonly groups = emptyGroups();
  /** Group time of group 0. Each group has its own, so group 1 is far ahead. */
  nowMs = 1_000;
  readonly level: number;

  constructor(level: number) {
    this.level = level;
  }

  run(operation: Operation, group = 0): Reply {
    const machine = present(this.groups[group], "there are two groups");
    this.nowMs += 1;
    const clocks = { nowMs: this.nowMs + group * 500_000, wallMs: 1_700_000_000_000 + this.nowMs };
    const entry = hex(
      encodeEntry(localEntry({ level: this.level, ...clocks, operations: [operation] })),
    );
    const { value, ...result } = execute(machine, entry);
    const { meta, changed, removed } = machine.checkpoints.take();
    this.steps.push({
      group,
      title: operation.kind === "command" ? operation.args.join(" ").slice(0, 100) : operation.kind,
      entry,
      ...result,
      meta: hex(encodeGroupMeta({ machine: meta, members: [] })),
      changedRows: changed.map((row) => hex(encodeStateRow(row))),
      removedRows: [...removed],
    });
    return value;
  }

  /** Runs a client's command, with all of its steps. */
  command(line: string, db = 0): Reply {
    return this.#follow(
      plan(line, fakeSession({ db }), fakeServer({ groups: 1, featureLevel: () => this.level })),
    );
  }

  #follow(planned: Plan): Reply {
    if (planned.kind === "reply") return planned.reply;
    if (planned.kind === "alone") return this.#follow(planned.plan());
    if (planned.kind === "steps") return this.#follow(planned.next(this.#follow(planned.first)));
    if (
      planned.kind === "operation" ||
      planned.kind === "group" ||
      planned.kind === "every-group"
    ) {
      return this.run(planned.operation);
    }
    throw new Error(`a plan of kind ${planned.kind} cannot be recorded`);
  }
}
