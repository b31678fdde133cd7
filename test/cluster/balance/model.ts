/**
 * A model of a cluster for the balancer's planning functions. The map changes through the production code. Replicas and
 * slots arrive at once, and load reports are random samples of a workload.
 */
import * as assert from "uvu/assert";
import { HASH_SLOTS } from "../../../src/base/slots/hash-slot.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { KeySlot } from "../../../src/base/slots/key-slots.ts";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { ClusterState, Step } from "../../../src/cluster/balance/cluster-state.ts";
import { sum } from "../../../src/cluster/balance/cluster-state.ts";
import type { Plan } from "../../../src/cluster/balance/plan.ts";
import { planNext } from "../../../src/cluster/balance/plan.ts";
import type { LoadReport, SlotLink } from "../../../src/group/load-report.ts";
import { LOAD_SAMPLES } from "../../../src/group/load-report.ts";
import { DEFAULT_TIMINGS, WINDOW_INTERVALS } from "../../../src/group/timings.ts";
import type {
  ActionNote,
  ClusterMap,
  MapChange,
} from "../../../src/machine/cluster/cluster-map.ts";
import { changedMap, decodeMap, foundedGroups } from "../../../src/machine/cluster/cluster-map.ts";
import type { PlacementEdit } from "../../../src/machine/cluster/placement.ts";
import { changedPlacement, hostsOf } from "../../../src/machine/cluster/placement.ts";
import { isSplitEdit } from "../../../src/machine/split/steps.ts";

export const MINUTE = 60_000;
const INTERVAL: number = DEFAULT_TIMINGS.balanceMs;

/** Requests per second, or bytes, that are spread evenly over a range of slots. */
export interface Part {
  readonly first: KeySlot;
  readonly size: number;
  readonly amount: number;
}

export function even(amount: number, namespace = 0): Part {
  return { first: namespace * HASH_SLOTS, size: HASH_SLOTS, amount };
}

export class Model {
  map: ClusterMap;
  nowMs = 0;
  nodes: NodeId[] = [];
  /** Indexed by group. */
  readonly slots: KeySlots[] = [KeySlots.ALL];
  readonly failedAtMs = new Map<NodeId, number>();
  readonly tenants = new Map<number, string>();
  readonly steps: (Step & { readonly atMs: number; readonly slots: KeySlots })[] = [];
  requests: readonly Part[] = [];
  stored: readonly Part[] = [];
  links: readonly SlotLink[] = [];
  tangled: readonly number[] = [];
  bytesMax = 1e9;
  #changedMs = 0;
  #movedMs = 0;
  readonly #random: Prng;

  /** Node n is in the zone of the n-th letter of `zones`, if there is one. */
  constructor(nodes: number, { seed = 1, replicas = 3, zones = "" } = {}) {
    this.#random = new Prng(seed);
    this.map = decodeMap("", 1);
    const voters = Array.from({ length: replicas }, (_, index) => index + 1);
    this.edit({ kind: "replicas", count: replicas, hosts: [voters] });
    for (let node = 1; node <= nodes; node += 1) this.add(node, zones[node - 1] ?? "");
  }

  add(node: NodeId, zone = ""): void {
    this.nodes.push(node);
    this.edit({ kind: "zone", node, zone });
    this.#changedMs = this.nowMs;
  }

  remove(node: NodeId): void {
    this.edit({ kind: "drain", node, draining: true }, { action: "drain", reason: "test" });
    this.#changedMs = this.nowMs;
  }

  fail(...nodes: NodeId[]): void {
    for (const node of nodes) this.failedAtMs.set(node, this.nowMs);
    this.#changedMs = this.nowMs;
  }

  edit(edit: PlacementEdit, note: ActionNote | null = null): void {
    if (edit.kind === "move") this.change(edit);
    this.map = accepted(changedPlacement(this.map, { expected: null, edit, note }, this.nowMs));
    while (this.slots.length < foundedGroups(this.map)) this.slots.push(KeySlots.NONE);
  }

  change(change: MapChange): void {
    this.map = accepted(changedMap(this.map, change, this.nowMs));
  }

  /** Plans once per `stepMs`. Returns the last plan. */
  run(ms: number, stepMs = INTERVAL): Plan {
    for (const endMs = this.nowMs + ms; this.nowMs + stepMs < endMs;) this.#round(stepMs);
    return this.#round(stepMs);
  }

  /** Runs until there is nothing to do. */
  settle(limitMs = 9 * MINUTE): Plan {
    const endMs = this.nowMs + limitMs;
    for (;;) {
      const plan = this.#round(INTERVAL);
      if (plan.state !== "working") return plan;
      assert.ok(this.nowMs < endMs, `still working: ${plan.detail}\n${this.describe()}`);
    }
  }

  state(): ClusterState {
    const measuredMs = Math.min(WINDOW_INTERVALS * INTERVAL, this.nowMs - this.#movedMs);
    return {
      map: this.map,
      nodes: this.nodes.map((id) => ({
        ...{ id, address: `host:${id}`, fault: this.failedAtMs.has(id) ? "is unreachable" : "" },
        faultMs: this.nowMs - (this.failedAtMs.get(id) ?? this.nowMs),
      })),
      groups: this.slots.map((slots, id) => {
        const hosts = hostsOf(this.map, id);
        const hasLeader =
          2 * hosts.filter((node) => this.failedAtMs.has(node)).length < hosts.length;
        return {
          ...{ id, hasLeader, slots, members: hosts.map((node) => ({ id: node, voter: true })) },
          bytes: amountIn(this.stored, slots),
          load: hasLeader ? this.#report(slots, measuredMs) : null,
        };
      }),
      tenants: this.tenants,
      ...{ wallMs: this.nowMs, stableMs: this.nowMs - this.#changedMs },
      ...{ bytesMax: this.bytesMax, nodeCapacity: 20_000, timings: DEFAULT_TIMINGS },
    };
  }

  /** Returns each node's actual load or data size as a multiple of the mean. */
  ratios(parts: readonly Part[]): number[] {
    const amounts = this.slots.map((slots) => amountIn(parts, slots));
    const totals = this.nodes.map((node) =>
      sum(amounts.filter((_, id) => id === 0 || hostsOf(this.map, id).includes(node))),
    );
    return totals.map((total) => (total * totals.length) / sum(totals));
  }

  /** Lists the hosts of the groups that own slots, as in `1,2,3`. */
  get layout(): string[] {
    return this.slots.flatMap(({ size }, id) => (size > 0 ? [hostsOf(this.map, id).join()] : []));
  }

  ownerOf(slot: KeySlot): number {
    return this.slots.findIndex((slots) => slots.has(slot));
  }

  describe(): string {
    return this.steps.map(({ atMs, action, reason }) => `${atMs} ${action}: ${reason}`).join("\n");
  }

  #round(stepMs: number): Plan {
    this.nowMs += stepMs;
    const plan = planNext(this.state());
    if (plan.step !== null) this.#perform(plan.step);
    for (const node of this.map.placement?.draining ?? []) {
      if (this.slots.some((_, id) => hostsOf(this.map, id).includes(node))) continue;
      this.nodes = this.nodes.filter((id) => id !== node);
      this.edit({ kind: "drain", node, draining: false });
    }
    return plan;
  }

  #perform(step: Step): void {
    const { edit } = step;
    if (isSplitEdit(edit)) throw new Error("the model starts no split");
    this.edit(edit, step);
    const slots = edit.kind === "move" ? new KeySlots(edit.slots) : KeySlots.NONE;
    this.steps.push({ ...step, atMs: this.nowMs, slots });
    if (edit.kind !== "move" || !("group" in edit.to)) return;
    for (const [id, owned] of this.slots.entries()) {
      this.slots[id] = id === edit.to.group ? owned.union(slots) : owned.without(slots);
    }
    this.change({ kind: "arrived", id: this.map.lastMove, slots: edit.slots });
    this.#movedMs = this.nowMs;
  }

  #report(slots: KeySlots, measuredMs: number): LoadReport {
    return {
      measuredMs,
      requests: this.#sample(this.requests, slots, measuredMs / 1_000),
      stored: this.#sample(this.stored, slots, 1),
      links: this.links.filter(([slot]) => slots.has(slot)),
      tangled: this.tangled.filter((namespace) => slots.sizeIn(namespace) > 0),
    };
  }

  #sample(parts: readonly Part[], slots: KeySlots, factor: number): Map<KeySlot, number> {
    const samples = new Map<KeySlot, number>();
    const total = amountIn(parts, slots);
    for (const part of parts) {
      const owned = slotsIn(part, slots);
      const amount = (part.amount * owned.length) / part.size;
      const count = amount === 0 ? 0 : Math.ceil((LOAD_SAMPLES * amount) / total);
      for (let index = 0; index < count; index += 1) {
        const slot = owned[this.#random.below(owned.length)] as KeySlot;
        samples.set(slot, (samples.get(slot) ?? 0) + (factor * amount) / count);
      }
    }
    return samples;
  }
}

const OWNED = new WeakMap<KeySlots, Map<Part, readonly KeySlot[]>>();

function slotsIn(part: Part, slots: KeySlots): readonly KeySlot[] {
  const known = OWNED.get(slots) ?? new Map<Part, readonly KeySlot[]>();
  OWNED.set(slots, known);
  const cached = known.get(part);
  if (cached !== undefined) return cached;
  const owned: KeySlot[] = [];
  for (let slot = part.first; slot < part.first + part.size; slot += 1) {
    if (slots.has(slot)) owned.push(slot);
  }
  known.set(part, owned);
  return owned;
}

function amountIn(parts: readonly Part[], slots: KeySlots): number {
  return sum(parts.map((part) => (part.amount * slotsIn(part, slots).length) / part.size));
}

function accepted(map: ClusterMap | string): ClusterMap {
  if (typeof map === "string") throw new Error(`the map rejects the change: ${map}`);
  return map;
}
