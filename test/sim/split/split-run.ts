/**
 * The operator, clients, faults and checkers of a run with a split. Three nodes leave with one of two tenants. Like
 * `paxlock split --force`, the operator repeats its commands at any node until the split is done.
 *
 * Once they have left, the ordinary clients and operators no longer use these nodes. Faults still hit them.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import { KeySlots, namespaceOf } from "../../../src/base/slots/key-slots.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { MapReply, Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { ForeignPart } from "../../../src/machine/cluster/cluster-map.ts";
import { decodeMap } from "../../../src/machine/cluster/cluster-map.ts";
import { moveOperation } from "../../../src/machine/moves/move-steps.ts";
import type { Step } from "../checkers/checker.ts";
import { SplitSides } from "../checkers/split-sides.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { Applied } from "../observe.ts";
import { Operator } from "../operator.ts";
import { layoutDifference } from "../placement/layout.ts";
import type { SimNode } from "../sim-node.ts";
import { groupsMaxOf } from "../swarm.ts";
import { isNewLog, NewFirstGroup } from "./new-first-group.ts";
import { SplitClient } from "./split-client.ts";

const ASK_EVERY_MS = 40;

/**
 * The odds (one in N) that a replica crashes when it applies a step or seal, and that a node crashes while it
 * switches.
 */
const STEP_FAULT_ODDS = 12;
const SWITCH_FAULT_ODDS = 3;

/** The faults go on for this long after the split is done. */
const AFTERMATH_MS = 300;

interface Hooks {
  ownedBy(group: GroupId): KeySlots;
  /** Called before the split is started. */
  starting(): void;
}

export class SplitRun {
  readonly sides: SplitSides;
  /** Null before the point of no return. */
  leaving: ForeignPart | null = null;
  isHealed = false;
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #hooks: Hooks;
  readonly #clients: readonly [leaving: SplitClient, staying: SplitClient];
  readonly #request: readonly string[];
  #newFirstGroup: NewFirstGroup | null = null;
  #cancels: number;
  #staleTies: number;
  #stage = "planned";
  #doneMs = Infinity;

  constructor(world: FaultyWorld, random: Prng, hooks: Hooks) {
    this.#world = world;
    this.#random = random;
    this.#hooks = hooks;
    this.sides = new SplitSides(groupsMaxOf(world.swarm), hooks.ownedBy);
    const clientOf = (name: string): SplitClient =>
      new SplitClient(world, random.split(name), name);
    this.#clients = [clientOf("leaving"), clientOf("staying")];
    const ids = world.machines.map(({ id }) => String(id));
    const nodes = [1, 2, 3].flatMap(() => ids.splice(random.below(ids.length), 1));
    this.#request = ["NODES", ...nodes, "TENANTS", "leaving"];
    this.#cancels = random.pick([0, 0, 0, 1]);
    this.#staleTies = random.pick([0, 1, 3]);
  }

  start(): void {
    for (const client of this.#clients) client.start();
    this.#askLater(this.#random.between(200, 600));
  }

  /** True when the period of faults may end early. */
  get isOver(): boolean {
    return this.#world.events.nowMs >= this.#doneMs + AFTERMATH_MS;
  }

  /** Returns the reason why the split or the new cluster is not at rest, or null. */
  unrest(): string | null {
    if (this.#doneMs === Infinity) return `the split is not done: ${this.#stage}`;
    const gone = this.#world.machines.filter(({ hasSeceded }) => hasSeceded);
    const moving = gone.map((node) => Operator.unrest(node)).find((why) => why !== null);
    return moving ?? layoutDifference(gone);
  }

  /** Every node must serve the tenant of its own cluster and reject the other. Call this at rest. */
  inspect(): void {
    const [leaving, staying] = this.#clients;
    leaving.stopped = staying.stopped = true;
    for (const node of this.#world.machines) {
      leaving.inspect(node, node.hasSeceded);
      staying.inspect(node, !node.hasSeceded);
    }
  }

  /** Returns the part of a step that is for the ordinary checkers, or null. */
  divert(step: Step): Step | null {
    return this.#newFirstGroup === null ? step : this.#newFirstGroup.divert(step);
  }

  /** Wraps methods of a new process's core. */
  observe(node: SimNode, { options: { storage } }: NodeCore): void {
    const install = storage.install.bind(storage);
    storage.install = (group) => {
      if (group === 0 && node.hasSeceded) this.#aimAt(node, SWITCH_FAULT_ODDS);
      return install(group);
    };
  }

  /** Call this before the checkers see an entry. */
  applied(node: SimNode, group: GroupId, index: LogIndex, { entry, machine }: Applied): void {
    const kinds = entry.operations.map(({ kind }) => kind);
    if (kinds.includes("split-change") || kinds.includes("split-seal"))
      this.#aimAt(node, STEP_FAULT_ODDS);
    if (this.leaving !== null || !kinds.includes("split-change") || isNewLog(group, index)) return;
    const { split, foreign: [part] = [] } = decodeMap(machine.inspect.document("cluster-map"), 1);
    if (split?.stage === "sealed") this.#tieAcross(node);
    if (split === undefined || part === undefined) return;
    this.leaving = part;
    this.#newFirstGroup = new NewFirstGroup(split.voters);
    for (const one of this.#world.machines) one.hasSeceded = part.nodes.includes(one.id);
    this.#world.tally.add("splits");
    this.sides.separate(part);
  }

  #askLater(delayMs: number): void {
    this.#world.events.in(delayMs * 1000, () => {
      if (this.#doneMs !== Infinity) return;
      if (this.#clients.every(({ db }) => db !== null)) this.#ask();
      this.#askLater(this.#random.between(1, 2 * ASK_EVERY_MS));
    });
  }

  #ask(): void {
    const node = this.#random.pick(this.#world.machines);
    const send = (
      words: readonly string[],
      resolve: (reply: Reply) => void = () => undefined,
    ): void => {
      node.admin(["PAXOS.SPLIT", ...words], { resolve });
    };
    this.#hooks.starting();
    send(["CHECK", ...this.#request], (reply) => {
      const fields = new Map(isError(reply) ? [] : (reply as MapReply).entries);
      const stage = fields.get("stage");
      this.#stage = JSON.stringify(isError(reply) ? reply.text : [stage, fields.get("detail")]);
      if (stage === "planned") send(["START", ...this.#request]);
      // The new cluster reports this before the old one has finished.
      else if (stage === "done")
        this.#doneMs = node.hasSeceded ? this.#doneMs : this.#world.events.nowMs;
      if (stage !== "ready" && stage !== "preparing") return;
      if (stage === "ready") send(["COMMIT", "FORCE"]);
      if (this.#cancels === 0 || !this.#random.chance(1, stage === "ready" ? 2 : 20)) return;
      this.#cancels -= 1;
      send(["CANCEL"], (result) => {
        if (!isError(result)) this.#world.tally.add("splits cancelled");
      });
    });
  }

  /**
   * Sends a delayed request from before the split to move a slot across its sides, which races with the sealing of the
   * groups.
   */
  #tieAcross(node: SimNode): void {
    if (this.#staleTies === 0) return;
    this.#staleTies -= 1;
    const { events, tally, swarm } = this.#world;
    const [from, to] = this.#random.chance(1, 2) ? this.#clients : this.#clients.toReversed();
    const slotsOf = (client?: SplitClient): KeySlots =>
      KeySlots.ofNamespace(namespaceOf(client?.db ?? 0));
    const ownerOf = (slots: KeySlots): GroupId =>
      Array.from({ length: groupsMaxOf(swarm) }).findIndex(
        (_, id) => this.#hooks.ownedBy(id).intersection(slots).size > 0,
      );
    const [group, target] = [ownerOf(slotsOf(from)), ownerOf(slotsOf(to))];
    const view = { lastMove: Number.MAX_SAFE_INTEGER, partners: "" };
    events.in(this.#random.below(swarm.leaseMs * 1000), () => {
      const groups = node.core?.groupCount ?? 0;
      if (group === target || ![group, target].every((id) => node.core?.routes.knows(id))) return;
      const operation = moveOperation({
        step: "leave",
        slots: slotsOf(from).text,
        to: target,
        move: 0,
        groups,
        view,
      });
      tally.add("ties across a split");
      node.request([
        { ask: { kind: "group", group, operation }, sink: { resolve: () => undefined } },
      ]);
    });
  }

  /** Crashes the node or cuts its power, or that of all nodes, during its next disk writes. */
  #aimAt(node: SimNode, odds: number): void {
    const { events, swarm, tally, machines } = this.#world;
    const random = this.#random;
    if (this.isHealed || !swarm.faults.includes("crash") || !random.chance(1, odds)) return;
    const victims = random.chance(1, 8) ? machines : [node];
    const losesPower = random.chance(1, 2);
    events.in(random.below(random.pick([1, 4]) * swarm.diskUsMost), () => {
      if (this.isHealed) return;
      tally.add("faults aimed at a split");
      for (const victim of victims) {
        if (losesPower) victim.losePower();
        else victim.kill();
      }
    });
  }
}
