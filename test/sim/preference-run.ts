/** An operator who keeps changing the leader preference, and the check that the cluster follows the last change. */
import type { NodeId } from "../../src/base/ids.ts";
import type { Prng } from "../../src/base/prng.ts";
import { isError } from "../../src/base/reply.ts";
import type { NodeCore } from "../../src/core/node-core.ts";
import { preferenceOf } from "../../src/machine/cluster/leader-preference.ts";
import { Violation } from "./checkers/checker.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import { zoneOfNode } from "./swarm.ts";

const CHECKER = "leader preference";

/** Covers the longest delay between two handbacks of a group. */
const SETTLE_MS = 70_000;

/** The leaders must stay put for this many leases, which is several times `steadyMs`. */
const QUIET_LEASES = 12;

/** A group may go to its fallback, to a preferred node, and to the first preferred node. */
const TRANSFERS_MAX = 3;

interface Wish {
  readonly nodes: readonly NodeId[];
  readonly zones: readonly string[];
  /** When the preference change was acknowledged, or Infinity. Until then, it may take effect at any time. */
  acknowledgedMs: number;
  readonly sentMs: number;
}

export class PreferenceRun {
  isStopped = false;
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #wishes: Wish[] = [{ nodes: [], zones: [], sentMs: 0, acknowledgedMs: 0 }];

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  start(): void {
    const { events, swarm } = this.#world;
    events.in(this.#random.between(1, 3 * swarm.leaseMs) * 1000, () => {
      if (this.isStopped) return;
      this.#ask();
      this.start();
    });
  }

  /** Call this once all faults are healed. Waits until the leaders are where they belong and stay there. */
  finish(): void {
    const { events, swarm } = this.#world;
    const endMs = events.nowMs + SETTLE_MS;
    let layout = "";
    let ballots: readonly number[] = [];
    let transfers: number[] = [];
    for (let quiet = 0; quiet < QUIET_LEASES;) {
      events.runUntil(events.nowUs + swarm.leaseMs * 1000);
      const { groups, routes } = this.#core();
      // The balancer may still move replicas and slots, and the leaders with them.
      const now = JSON.stringify([
        routes.map.version,
        groups.map(({ summary }) => summary.members),
      ]);
      if (now !== layout) transfers = groups.map(() => 0);
      layout = now;
      const changed = groups.map(({ summary }, index) => summary.ballot !== ballots[index]);
      ballots = groups.map(({ summary }) => summary.ballot);
      transfers = transfers.map((count, index) => count + Number(changed[index]));
      if (Math.max(...transfers) > TRANSFERS_MAX + 1)
        throw new Violation(CHECKER, "a leader keeps changing");
      const why = this.#unrest() ?? (changed.includes(true) ? "a leader has changed" : null);
      quiet = why === null ? quiet + 1 : 0;
      if (why !== null && events.nowMs > endMs) throw new Violation(CHECKER, why);
    }
  }

  #ask(): void {
    const { nodes: all, swarm, events, tally } = this.#world;
    const some = [this.#random.pick(all).id, this.#random.pick(all).id];
    const kind = this.#random.pick(["none", "node", "node", swarm.zones > 0 ? "zone" : "node"]);
    const nodes = kind === "node" ? some : [];
    const zones = kind === "zone" ? [zoneOfNode(swarm, some[0] ?? 0)] : [];
    const wish = { nodes, zones, sentMs: events.nowMs, acknowledgedMs: Infinity };
    this.#wishes.push(wish);
    this.#random.pick(all).admin(["PAXOS.PREFER", kind, ...nodes.map(String), ...zones], {
      resolve: (reply) => {
        if (isError(reply)) return;
        wish.acknowledgedMs = events.nowMs;
        tally.add("leader preferences");
      },
    });
  }

  #cores(): NodeCore[] {
    return this.#world.nodes.flatMap(({ core, retired }) =>
      core === null || retired ? [] : [core],
    );
  }

  #core(): NodeCore {
    const [core] = this.#cores();
    if (core === undefined) throw new Violation(CHECKER, "no node runs");
    return core;
  }

  #unrest(): string | null {
    const { groups, routes, members } = this.#core();
    const { nodes, zones } = preferenceOf(routes.map);
    const ids = members.map(({ id }) => id);
    const isStored = (wish: Wish): boolean => {
      const isWanted = (id: NodeId): boolean =>
        wish.nodes.includes(id) || wish.zones.includes(zoneOfNode(this.#world.swarm, id));
      return wish.zones.join() === zones.join() && ids.filter(isWanted).join() === nodes.join();
    };
    const lastMs = Math.max(
      ...this.#wishes.map((wish) => (wish.acknowledgedMs < Infinity ? wish.sentMs : 0)),
    );
    if (!this.#wishes.some((wish) => wish.acknowledgedMs >= lastMs && isStored(wish))) {
      return `the map prefers nodes [${nodes.join()}] of zones [${zones.join()}], which is not the last request`;
    }
    const cores = this.#cores();
    const kept = cores.flatMap((core) =>
      core.status().groups.filter(({ handedOver }) => handedOver),
    );
    const running = nodes.filter((id) => cores.some(({ self }) => self === id));
    for (const { id, summary } of groups) {
      const able = summary.members.filter((member) => member.voter && running.includes(member.id));
      if (able.length === 0 || kept.some(({ group }) => group === id)) continue;
      if (!running.includes(summary.leader)) {
        return `node ${summary.leader} leads group ${id}, although nodes ${running.join()} are preferred`;
      }
    }
    if (kept.length > 0 || routes.map.placement !== undefined || running.length < nodes.length)
      return null;
    const counts = running.map(
      (id) => groups.filter(({ summary }) => summary.leader === id).length,
    );
    return Math.max(...counts) - Math.min(...counts) > 1
      ? `the preferred nodes lead ${counts.join(", ")} groups`
      : null;
  }
}
