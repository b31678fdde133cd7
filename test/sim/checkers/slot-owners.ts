/**
 * Checks that each slot is in exactly one group or packet [M1], and that an operation runs only in the owning
 * group [M2] [M3].
 *
 * An entry is checked on the first replica that applies it. The checker derives each slot's location from the
 * logged move steps and their replies, and the groups must agree. It also informs other checkers when keys
 * change groups.
 */
import { slotsOfGroup } from "../../../src/base/slots/hash-slot.ts";
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { Machine } from "../../../src/machine/machine.ts";
import type { MoveStep } from "../../../src/machine/moves/move-steps.ts";
import { departureOf, REFUSED, TAKEN } from "../../../src/machine/moves/move-steps.ts";
import { slotsOf } from "../../../src/machine/operations/table.ts";
import type { Packet } from "../../../src/machine/moves/packet.ts";
import { decodePacket } from "../../../src/machine/moves/packet.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { isMoved } from "../../../src/machine/replies/results.ts";
import type { Applied } from "../observe.ts";
import type { Tally } from "../tally.ts";
import type { Transfer } from "./checker.ts";
import { Violation } from "./checker.ts";

interface Sent {
  readonly name: string;
  readonly to: GroupId;
  readonly slots: KeySlots;
  readonly packet: Packet;
  /** The feature level of the source when the packet left. */
  readonly level: number;
  state: "on its way" | "taken" | "refused" | "returned";
}

interface GroupFacts {
  readonly id: GroupId;
  owned: KeySlots;
  index: LogIndex;
  /** The machine's slot set when it last matched `owned`. */
  compared: unknown;
  /** The answered forwarded operations, by node, boot and sequence number. True if the reply was "moved". */
  readonly answered: Map<string, boolean>;
}

const NO_TRANSFERS: ReadonlyMap<number, Transfer> = new Map();

/** Returns the operation's move step, or null for other operations. */
export function moveStepOf(operation: Operation): MoveStep | null {
  return operation.kind === "move-step" ? operation.step : null;
}

export class SlotOwners {
  readonly name = "a slot has one owner [M1 M2 M3]";
  readonly #groups: readonly GroupFacts[];
  readonly #packets = new Map<string, Sent>();
  readonly #tally: Tally;

  /** The cluster begins with `groups`, and has `groupsMax` at most. */
  constructor(
    { groups, groupsMax }: { readonly groups: number; readonly groupsMax: number },
    tally: Tally,
  ) {
    this.#tally = tally;
    this.#groups = Array.from({ length: groupsMax }, (_, id) => ({
      id,
      owned: id < groups ? KeySlots.ofHashSlots(...slotsOfGroup(id, groups)) : KeySlots.NONE,
      index: 0,
      compared: null,
      answered: new Map(),
    }));
  }

  ownedBy(group: GroupId): KeySlots {
    return this.#groups[group]?.owned ?? KeySlots.NONE;
  }

  /** Checks an entry. Returns the slot transfers in it, by operation index. */
  follow(group: GroupId, index: LogIndex, applied: Applied): ReadonlyMap<number, Transfer> {
    const facts = this.#groups[group];
    if (facts === undefined || index <= facts.index) return NO_TRANSFERS;
    facts.index = index;
    const { entry, replies, machine } = applied;
    const origins = new Map(entry.origins.map((origin) => [origin.index, origin]));
    const transfers = new Map<number, Transfer>();
    for (const [index, operation] of entry.operations.entries()) {
      const reply = replies[index] ?? null;
      const origin = origins.get(index);
      const name = origin && `${origin.node}.${origin.boot}.${origin.sequence}`;
      if (name !== undefined && !this.#isFirst(facts, name, reply)) continue;
      const step = isError(reply) ? null : moveStepOf(operation);
      const transfer = step === null ? null : this.#take(facts, step, reply, machine);
      if (transfer !== null) transfers.set(index, transfer);
      if (isMoved(reply)) this.#tally.add("answers of moved");
      if (!slotsOf(operation).every((one) => facts.owned.has(one))) {
        this.#fail(facts, `[M2] runs ${operation.kind} on a key that is not its own`);
      }
    }
    const { slots } = machine.inspect.ownership;
    if (slots === facts.compared && transfers.size === 0) return transfers;
    if (slots.text !== facts.owned.text) {
      this.#fail(facts, "[M1] owns other slots than its log has given it");
    }
    facts.compared = slots;
    return transfers;
  }

  #isFirst(facts: GroupFacts, name: string, reply: Reply): boolean {
    const wasMoved = facts.answered.get(name);
    if (wasMoved === undefined) facts.answered.set(name, isMoved(reply));
    else if (wasMoved && !isError(reply)) this.#fail(facts, `[M3] runs ${name} after "moved"`);
    return wasMoved === undefined;
  }

  #take(facts: GroupFacts, step: MoveStep, reply: Reply, machine: Machine): Transfer | null {
    switch (step.step) {
      case "leave": {
        const number = departureOf(reply)?.number ?? 0;
        if (number === 0) return null;
        const isTie = step.move === 0 && facts.id < step.groups;
        this.#tally.add(isTie ? "packets of ties" : "packets of moves");
        return this.#leave(facts, { name: `${facts.id}.${number}`, to: step.to }, machine);
      }
      case "enter":
      case "refuse":
        if (reply === null) return null;
        return this.#decide(facts, `${step.from}.${step.number}`, reply, machine);
      case "forget":
      case "return":
        return reply === 1 ? this.#end(facts, `${facts.id}.${step.number}`, step.step) : null;
      case "pause":
      case "fence":
        return null;
    }
  }

  /** The packet still exists, because the step that removes it is proposed only after this entry is applied. */
  #leave(facts: GroupFacts, { name, to }: Pick<Sent, "name" | "to">, machine: Machine): Transfer {
    const packet = decodePacket(machine.inspect.document("packet"));
    const slots = new KeySlots(packet.slots);
    if (this.#packets.has(name)) this.#fail(facts, `[M1] sends packet ${name} twice`);
    if (slots.without(facts.owned).size > 0) this.#fail(facts, "[M1] sends slots of others");
    facts.owned = facts.owned.without(slots);
    this.#packets.set(name, { name, to, slots, packet, level: machine.level, state: "on its way" });
    return { way: "out", name, slots, packet };
  }

  #decide(facts: GroupFacts, name: string, verdict: Reply, { level }: Machine): Transfer | null {
    const sent = this.#packets.get(name);
    if (sent?.to !== facts.id) this.#fail(facts, `[M1] decides on packet ${name}, not its own`);
    if (sent.state === "on its way") {
      if (verdict === TAKEN && level < sent.level)
        this.#fail(facts, `[M5] takes packet ${name} of level ${sent.level} at level ${level}`);
      if (verdict === TAKEN) return this.#putIn(facts, sent, "taken");
      sent.state = "refused";
    } else if (verdict !== (sent.state === "taken" ? TAKEN : REFUSED)) {
      this.#fail(facts, `[M1] changes its verdict on packet ${name}, which is ${sent.state}`);
    }
    return null;
  }

  #end(facts: GroupFacts, name: string, step: "forget" | "return"): Transfer | null {
    const sent = this.#packets.get(name);
    if (sent?.state !== (step === "forget" ? "taken" : "refused")) {
      this.#fail(facts, `[M1] does ${step} with packet ${name}, which is ${sent?.state}`);
    }
    if (step === "forget") return null;
    this.#tally.add("packets returned");
    return this.#putIn(facts, sent, "returned");
  }

  #putIn(facts: GroupFacts, sent: Sent, state: Sent["state"]): Transfer {
    const { name, slots, packet } = sent;
    sent.state = state;
    facts.owned = facts.owned.union(slots);
    this.#tally.add("rows moved", packet.rows.length);
    return { way: "in", name, slots, packet };
  }

  #fail({ id, index }: GroupFacts, what: string): never {
    throw new Violation(this.name, `at log index ${index} group ${id} ${what}`);
  }
}
