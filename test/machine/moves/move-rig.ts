/** Groups whose slots are moved by hand, step by step. */
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import type { MachineOptions } from "../../../src/machine/machine.ts";
import type { Departure } from "../../../src/machine/moves/move-steps.ts";
import { departureOf, moveOperation, TAKEN } from "../../../src/machine/moves/move-steps.ts";
import { LockRig } from "../locks/lock-rig.ts";

export class Group extends LockRig {
  readonly id: number;
  readonly options: Partial<MachineOptions>;

  /** Initially group 0 owns all slots. Each group has its own clock. */
  constructor(id: number, options: Partial<MachineOptions> & { readonly level?: number } = {}) {
    const all = { group: id, groups: 1, commands: machineCommands, ...options };
    super(all);
    this.id = id;
    this.options = all;
    this.nowMs = [1_000_000, 20, 5_000_000][id] ?? 0;
  }

  /** The sequence number of the last batch of slots that the group sent. */
  get sent(): number {
    return this.machine.inspect.ownership.facts.sent;
  }

  leave(to: Group, slots = KeySlots.ALL): Departure | null {
    const step = { step: "leave", slots: slots.text, to: to.id, move: 0, groups: 2 } as const;
    return departureOf(this.apply(moveOperation(step)));
  }

  enter(from: Group, packet = from.machine.inspect.document("packet"), number = from.sent): Reply {
    return this.apply(moveOperation({ step: "enter", from: from.id, number }, packet));
  }

  refuse(from: Group): Reply {
    return this.apply(moveOperation({ step: "refuse", from: from.id, number: from.sent }));
  }

  end(step: "forget" | "return"): Reply {
    return this.apply(moveOperation({ step, number: this.sent }));
  }

  /** Moves the slots, and returns the number of batches that this took. */
  move(to: Group, slots = KeySlots.ALL): number {
    let packets = 0;
    for (; this.machine.inspect.ownership.slots.intersection(slots).size > 0; packets += 1) {
      if (this.leave(to, slots)?.number !== this.sent) throw new Error("nothing has left");
      if (to.enter(this) !== TAKEN) throw new Error("the packet was not taken");
      this.end("forget");
    }
    return packets;
  }
}
