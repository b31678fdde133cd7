/** Writes states with the frozen machine, so that tests can give the live machine what older feature levels leave behind. */
import { present } from "../../src/base/assert.ts";
import type { GroupId } from "../../src/base/ids.ts";
import type { Entry } from "../../src/machine/entry.ts";
import type { FrozenMachine } from "../../src/machine/frozen-machine.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeGroupMeta, decodeStateRow } from "../../src/wire/state-codec.ts";
import { ALL_EVENTS } from "../support/events.ts";
import { luaModule } from "./script/script-fixture.ts";
import type { Rig } from "./machine-fixture.ts";
import { Disk } from "./machine-fixture.ts";

// This builds the interpreter if it is missing.
await luaModule;

export class FrozenRig {
  /** The checkpoints so far. */
  readonly disk = new Disk();
  readonly #machine: FrozenMachine;

  constructor(group: GroupId = 0) {
    this.#machine = frozenMachines(1)(group);
  }

  apply(entry: Entry): void {
    this.#apply(encodeEntry(entry));
  }

  /** Applies the entry that ends a migration. */
  raise(wallMs: number): void {
    this.#apply(this.#machine.raisingEntry(wallMs, wallMs));
  }

  checkpoint(): Disk {
    const { disk } = this;
    const { meta, rows } = this.#machine.takeChanges([]);
    disk.meta = present(decodeGroupMeta(meta), "the metadata is readable").machine;
    for (const { row, bytes } of rows) {
      if (bytes === null) disk.rows.delete(row);
      else disk.rows.set(row, present(decodeStateRow(bytes), "the row is readable"));
    }
    return disk;
  }

  #apply(value: Uint8Array): void {
    this.#machine.apply(value, (this.disk.appliedIndex += 1), () => false);
  }
}

/**
 * Gives a new rig the state that `write` would have produced in entries with these `fields`, followed by an upgrade.
 * The replies inside `write` are those of the live machine.
 */
export function upgraded<Upgraded extends Rig>(
  rig: Upgraded,
  fields: Pick<Entry, "level" | "redlockQuorum">,
  write: (rig: Upgraded) => void,
): Upgraded {
  const frozen = new FrozenRig(rig.machineOptions.group);
  const apply = rig.machine.apply.bind(rig.machine);
  rig.machine.apply = (entry, index) => {
    frozen.apply({ ...entry, ...fields });
    return apply(entry, index);
  };
  write(rig);
  frozen.raise(rig.wallMs);
  const machine = frozen.checkpoint().restore(rig.machineOptions);
  machine.buildEventsFor(ALL_EVENTS);
  return Object.assign(rig, { machine }, "outcomes" in rig ? { outcomes: [], events: [] } : {});
}
