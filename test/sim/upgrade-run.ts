/** An operator who starts with the previous release, holds its level, installs later ones, rolls them back and confirms them. */
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import { OK } from "../../src/base/reply.ts";
import { Violation } from "./checkers/checker.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import { OLDER_LEVEL } from "./older-release.ts";
import type { SimNode } from "./sim-node.ts";

const CHECKER = "level hold";

/** A CONFIRM without an OK may take effect for this many leases. */
const UNKNOWN_LEASES = 10;

const SETTLE_LEASES = 200;

export class UpgradeRun {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  /** The feature level of each machine's installed release. */
  readonly #releases = new Map<NodeId, number>();
  /** When each CONFIRM has taken effect at the latest. */
  readonly #confirmations: { endMs: number }[] = [];
  /** The level that HOLD has returned, until a CONFIRM may have ended the hold. */
  #held: number | null = null;
  #highestApplied = 0;
  #isStopped = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  /** A new machine gets the newest release. */
  releaseOf(id: NodeId): number {
    const level = this.#releases.get(id) ?? this.#newest;
    this.#releases.set(id, level);
    return level;
  }

  start(): void {
    const { events, swarm } = this.#world;
    events.in(this.#random.between(1, 2 * swarm.leaseMs) * 1000, () => {
      if (this.#isStopped) return;
      const step = this.#random.below(8);
      if (step < 2) this.#hold();
      else if (step < 6) this.#upgrade();
      else if (step < 7) this.#rollBack();
      else this.#confirm();
      this.start();
    });
  }

  /** Call this for every entry that is not void. */
  applied(level: number): void {
    this.#highestApplied = Math.max(this.#highestApplied, level);
    if (this.#held !== null && this.#highestApplied > this.#held)
      throw new Violation(
        CHECKER,
        `level ${this.#highestApplied} is used, but ${this.#held} is held`,
      );
  }

  /** Upgrades the remaining nodes. Call this before the faults heal. */
  stop(): void {
    this.#isStopped = true;
    for (const node of this.#nodes) this.#install(node, this.#newest);
  }

  /** Call this once all faults are healed. A confirmation must raise every group and end the hold. */
  finish(): void {
    const { events, swarm } = this.#world;
    const isDone = ({ core }: SimNode): boolean =>
      core === null ||
      (core.catalog.heldLevel === 0 &&
        core.groups.every(({ summary }) => summary.level === this.#newest));
    for (let leases = 0; !this.#nodes.every(isDone); leases += 1) {
      if (leases > SETTLE_LEASES)
        throw new Violation(CHECKER, `a confirmation does not reach level ${this.#newest}`);
      if (this.#nodes.some(({ core }) => (core?.catalog.heldLevel ?? 0) > 0)) this.#confirm();
      events.runUntil(events.nowUs + swarm.leaseMs * 1000);
    }
  }

  get #nodes(): SimNode[] {
    return this.#world.nodes.filter(({ retired }) => !retired);
  }

  get #newest(): number {
    return Math.max(OLDER_LEVEL, ...this.#nodes.map(({ id }) => this.#releases.get(id) ?? 0));
  }

  get #outdated(): SimNode[] {
    return this.#nodes.filter(({ id }) => this.releaseOf(id) < this.#newest);
  }

  #install(node: SimNode, level: number): void {
    if (this.releaseOf(node.id) === level) return;
    this.#releases.set(node.id, level);
    node.kill();
  }

  /** Nodes that are still joining go first, because the level can rise without them. */
  #upgrade(): void {
    const node = this.#outdated.at(-1);
    if (node !== undefined) this.#install(node, this.#newest);
    else for (const last of this.#nodes.slice(-1)) this.#install(last, this.#newest + 1);
  }

  /** The older release fails an assertion if it meets an entry of a higher level. */
  #rollBack(): void {
    if (this.#held === null) return;
    this.#install(this.#random.pick(this.#nodes), this.#held);
    this.#world.tally.add("releases rolled back");
  }

  #hold(): void {
    const { events, tally } = this.#world;
    const sentMs = events.nowMs;
    this.#random.pick(this.#nodes).admin(["PAXOS.UPGRADE", "HOLD"], {
      resolve: (level) => {
        if (typeof level !== "number") return;
        if (this.#confirmations.some(({ endMs }) => endMs >= sentMs)) return;
        this.#held = Math.min(level, this.#held ?? level);
        this.applied(level);
        tally.add("level holds");
      },
    });
  }

  #confirm(): void {
    const { events, swarm } = this.#world;
    if (this.#outdated.length > 0) return;
    const confirmation = { endMs: events.nowMs + UNKNOWN_LEASES * swarm.leaseMs };
    this.#confirmations.push(confirmation);
    this.#held = null;
    this.#random.pick(this.#nodes).admin(["PAXOS.UPGRADE", "CONFIRM"], {
      resolve: (reply) => {
        if (reply === OK) confirmation.endMs = events.nowMs;
      },
    });
  }
}
