/** The flows of this node, which are the tenants and the users without a tenant, and what its peers report of theirs. */
import type { Millis } from "../../base/ids.ts";
import { DEEP_PIPELINES_MAX, WAIT_MS_MAX } from "./overload.ts";
import type { FlowLoad, FlowStatistics } from "../../commands/statistics.ts";

/** How long a command, a measurement or a peer's report counts. A client that only holds a lock renews it about this often. */
export const ACTIVE_MS: Millis = 10_000;

/** An inactive flow is forgotten after this long. */
const KEPT_MS: Millis = 600_000;

/** The database of a tenant, or the name of a user without a tenant. */
export type FlowId = number | string;

const NO_SCRIPTS = { count: 0, atMs: 0, workMs: 0, firstRunMs: 0 };

export class Flow implements FlowStatistics {
  workMs = 0;
  waitedMs = 0;
  queued = 0;
  /** Since when commands have been queued without a break. */
  queuedSinceMs: Millis = 0;
  activeAtMs = -Infinity;
  /** The flow's load in the last second. */
  load: FlowLoad = NO_LOAD;
  /** The totals when {@link load} was computed. */
  sampled = { workMs: 0, waitedMs: 0 };
  /** The expected work of the next command of each kind. */
  readonly estimates = new Map<string, Millis>();
  /** The flow's latest series of cheap new scripts; see `Estimates`. */
  newScripts = NO_SCRIPTS;
  readonly id: FlowId;
  /** Identifies the flow in reports. */
  readonly label: string;
  /** About the number of commands that started in the {@link WAIT_MS_MAX} before `#startedAtMs`. */
  #started = 0;
  #startedAtMs: Millis = 0;

  constructor(id: FlowId) {
    this.id = id;
    this.label = typeof id === "number" ? String(id) : `@${encodeURIComponent(id)}`;
  }

  commandStarts(nowMs: Millis): void {
    this.#started = this.#startedBefore(nowMs) + 1;
    this.#startedAtMs = Math.max(nowMs, this.#startedAtMs);
  }

  /** True if a further command would wait for over half of the age limit. Releases that overtake it take the rest. */
  isFull(nowMs: Millis): boolean {
    return this.queued > Math.max(this.#startedBefore(nowMs) / 2, 2 * DEEP_PIPELINES_MAX);
  }

  #startedBefore(nowMs: Millis): number {
    return this.#started * Math.exp(Math.min(0, this.#startedAtMs - nowMs) / WAIT_MS_MAX);
  }
}

const NO_LOAD: FlowLoad = { workMs: 0, queued: 0, waitedMs: 0 };

const REPORTED_FLOW = /\bflow:(\S+)=(\d+):(\d+):(\d+)/g;

export class Flows {
  readonly #flows = new Map<FlowId, Flow>();
  /** The labels of the flows that are active on any node. */
  readonly #active = new Set<string>();
  /** The loads on the other nodes on which a flow is active, by label. */
  readonly #elsewhere = new Map<string, FlowLoad[]>();
  #sampledAtMs: Millis | null = null;

  /** True if several flows are active in the cluster. */
  get isShared(): boolean {
    return this.#active.size > 1;
  }

  all(): Iterable<Flow> {
    return this.#flows.values();
  }

  get(id: FlowId): Flow {
    let flow = this.#flows.get(id);
    if (flow === undefined) {
      flow = new Flow(id);
      this.#flows.set(id, flow);
    }
    return flow;
  }

  /** Records a command of the flow. Returns true if the flow was inactive on this node. */
  activate(flow: Flow, nowMs: Millis): boolean {
    const isNew = nowMs - flow.activeAtMs >= ACTIVE_MS;
    flow.activeAtMs = nowMs;
    if (isNew) this.#active.add(flow.label);
    return isNew;
  }

  /** Returns the number of nodes on which a flow of this node is active. */
  nodesOf({ label }: Flow): number {
    return 1 + (this.#elsewhere.get(label)?.length ?? 0);
  }

  /** Returns a tenant's load, summed over all nodes. */
  load(db: number): FlowLoad {
    return (this.#elsewhere.get(String(db)) ?? []).reduce(
      (sum, one) => ({
        workMs: sum.workMs + one.workMs,
        queued: sum.queued + one.queued,
        waitedMs: sum.waitedMs + one.waitedMs,
      }),
      this.#flows.get(db)?.load ?? NO_LOAD,
    );
  }

  /** Call this once per second. */
  sample(nowMs: Millis): void {
    const seconds = Math.max(1, (nowMs - (this.#sampledAtMs ?? nowMs)) / 1000);
    this.#sampledAtMs = nowMs;
    for (const flow of this.#flows.values()) {
      const { workMs, waitedMs, queued, sampled } = flow;
      flow.load = {
        workMs: Math.round((workMs - sampled.workMs) / seconds),
        queued,
        waitedMs: Math.round((waitedMs - sampled.waitedMs) / seconds),
      };
      flow.sampled = { workMs, waitedMs };
      if (nowMs - flow.newScripts.atMs > ACTIVE_MS) flow.newScripts = NO_SCRIPTS;
      if (queued > 0) this.activate(flow, nowMs);
      else if (workMs === sampled.workMs && nowMs - flow.activeAtMs > KEPT_MS)
        this.#flows.delete(flow.id);
    }
  }

  /** Encodes the loads of the active flows as words: `flow:34=120:3:45`. */
  report(nowMs: Millis): string[] {
    return this.#activeHere(nowMs).map(
      ({ label, load }) => `flow:${label}=${load.workMs}:${load.queued}:${load.waitedMs}`,
    );
  }

  /** Takes the latest reports of the peers. */
  read(reports: string, nowMs: Millis): void {
    this.#elsewhere.clear();
    for (const [, label = "", ...numbers] of reports.matchAll(REPORTED_FLOW)) {
      const [workMs = 0, queued = 0, waitedMs = 0] = numbers.map(Number);
      const loads = this.#elsewhere.get(label) ?? [];
      this.#elsewhere.set(label, [...loads, { workMs, queued, waitedMs }]);
    }
    this.#active.clear();
    for (const label of this.#elsewhere.keys()) this.#active.add(label);
    for (const { label } of this.#activeHere(nowMs)) this.#active.add(label);
  }

  #activeHere(nowMs: Millis): Flow[] {
    return [...this.#flows.values()].filter(({ activeAtMs }) => nowMs - activeAtMs < ACTIVE_MS);
  }
}
