/**
 * Runs the balancer on the leader of group 0: asks the leaders for their load, plans one action and writes it to the
 * cluster map. The write is a compare-and-set, so a deposed leader or an outdated plan changes nothing.
 */
import type { GroupId, Millis, NodeId } from "../../base/ids.ts";
import { namespaceOf } from "../../base/slots/key-slots.ts";
import { DEFAULT_NODE_CAPACITY } from "../../base/limits.ts";
import { isError } from "../../base/reply.ts";
import type { BalanceStatus } from "../../admin/replies.ts";
import type { Outage } from "../../admin/status.ts";
import { hasLeader } from "../../group/group.ts";
import type { Group } from "../../group/group.ts";
import type { LoadReport } from "../../group/load-report.ts";
import { WINDOW_INTERVALS } from "../../group/timings.ts";
import { openMoves } from "../../machine/cluster/cluster-map.ts";
import { placementOperation } from "../../machine/moves/map-operations.ts";
import {
  isBalancing,
  isDraining,
  placementVersion,
  recentActions,
  zoneOf,
} from "../../machine/cluster/placement.ts";
import { isSplitEdit, splitOperation } from "../../machine/split/steps.ts";
import { databaseOf } from "../../machine/access/tenants.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { CommandRates } from "../status/command-rates.ts";
import type { Task } from "../task.ts";
import { all, run, wait, write } from "../task.ts";
import type { ClusterState, NodeState } from "./cluster-state.ts";
import { bytesAt, rateOf, totalAt, usableNodes } from "./cluster-state.ts";
import type { DesiredNodes } from "./desired-nodes.ts";
import { desiredNodes } from "./desired-nodes.ts";
import type { Plan } from "./plan.ts";
import { planNext } from "./plan.ts";
import { replacementOutlook } from "./repairs.ts";

/** The number of plans per balancing interval. */
const ROUNDS_WHILE_WORKING = 10;
const ROUNDS_WHILE_IDLE = 2;

/** The leader's observations during one term. A new leader starts over, which only delays actions. */
class Term {
  /** The tick since which each faulty node has had a fault. */
  readonly faultTicks = new Map<NodeId, number>();
  /** The usable nodes with their zones, and the tick at which they last changed. */
  nodes = { usable: "", tick: 0 };
  /** The id of the latest move, and the last tick at which a move was open. */
  moves = { last: -1, tick: 0 };
  loads: ReadonlyMap<GroupId, LoadReport> = new Map();
  plan: Plan | null = null;
  /** The placement version that {@link plan} is based on. */
  plannedVersion = 0;
  readonly commandRates = new CommandRates();
  desiredNodes: DesiredNodes | null = null;
  roundTick = -Infinity;
  isInRound = false;
}

export class Balancer {
  readonly #context: NodeContext;
  /** Null unless this node leads group 0 and placement is on. */
  #term: Term | null = null;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Null on other nodes than the leader of group 0, and until the load has been measured. */
  get desiredNodes(): number | null {
    return this.#term?.desiredNodes?.count ?? null;
  }

  /** Call this periodically. */
  run(): void {
    const { routes, timings } = this.#context;
    if (routes.map.placement === undefined || this.#context.group(0).hosted?.leads !== true) {
      this.#term = null;
      return;
    }
    const term = (this.#term ??= new Term());
    this.#observe(term);
    const rounds =
      this.#currentPlan(term)?.state === "working" ? ROUNDS_WHILE_WORKING : ROUNDS_WHILE_IDLE;
    const isDue =
      this.#currentPlan(term) === null ||
      this.#msSince(term.roundTick) >= timings.balanceMs / rounds;
    if (isDue && !term.isInRound) run(this.#round(term));
  }

  /** Returns null unless this node runs the balancer and has planned with the current nodes and map. */
  status(): BalanceStatus | null {
    const term = this.#term;
    if (term === null) return null;
    this.#observe(term);
    const plan = this.#currentPlan(term);
    if (plan === null) return null;
    const cluster = this.#clusterState(term);
    const { map, wallMs } = cluster;
    return {
      ...{ state: plan.state, detail: plan.detail },
      warnings: [...plan.warnings, ...(term.desiredNodes?.warnings ?? [])],
      enabled: isBalancing(map),
      desiredNodes: this.desiredNodes,
      nodes: cluster.nodes.map(({ id }) => ({
        node: id,
        draining: isDraining(map, id),
        requestsPerSecond: Math.round(totalAt(cluster, id, rateOf)),
        bytes: bytesAt(cluster, id),
      })),
      actions: recentActions(map).map(({ action, reason, move, ...at }) => ({
        ...{ action, reason, move },
        ageMs: Math.max(0, Math.round(wallMs - at.wallMs)),
      })),
    };
  }

  /** Returns the cluster as the balancer sees it, or null if this node does not run the balancer. */
  clusterState(): ClusterState | null {
    return this.#term === null ? null : this.#clusterState(this.#term);
  }

  /** Returns when a faulty node will be replaced, or why not. Empty unless this node runs the balancer. */
  outlook(node: NodeId): Outage {
    const term = this.#term;
    return term?.faultTicks.has(node) === true
      ? replacementOutlook(this.#clusterState(term), node)
      : {};
  }

  #currentPlan({ plan, plannedVersion }: Term): Plan | null {
    return plannedVersion === placementVersion(this.#context.routes.map) ? plan : null;
  }

  #observe(term: Term): void {
    const { tick, routes } = this.#context;
    const { map } = routes;
    const nodes = this.#nodeStates(term);
    const faulty = nodes.filter(({ fault }) => fault !== "").map(({ id }) => id);
    for (const id of term.faultTicks.keys()) if (!faulty.includes(id)) term.faultTicks.delete(id);
    for (const id of faulty) if (!term.faultTicks.has(id)) term.faultTicks.set(id, tick);
    const usable = usableNodes({ map, nodes })
      .map((id) => `${id} ${zoneOf(map, id)}`)
      .join();
    if (usable !== term.nodes.usable) {
      term.nodes = { usable, tick };
      term.plan = null;
    }
    if (map.lastMove !== term.moves.last || openMoves(map).length > 0) {
      term.moves = { last: map.lastMove, tick };
    }
  }

  *#round(term: Term): Task {
    const { tick, groups, routes, timings, activity, clock } = this.#context;
    term.isInRound = true;
    term.roundTick = tick;
    const { lastMove } = routes.map;
    // Requests from before a move would be counted at the wrong group.
    const windowMs = Math.min(WINDOW_INTERVALS * timings.balanceMs, this.#msSince(term.moves.tick));
    term.commandRates.add(activity.ofMembers(), clock.monotonicMs(), windowMs);
    const loads = new Map<GroupId, LoadReport>();
    function* measure(group: Group): Task {
      const report = yield* wait<LoadReport | null | undefined>((done) =>
        group.query("load", [Math.ceil(windowMs)], done),
      );
      if (report !== undefined && report !== null) loads.set(group.id, report);
    }
    yield* all(groups.filter(hasLeader).map(measure));
    if (term !== this.#term) return;
    term.loads = routes.map.lastMove === lastMove ? loads : new Map();
    yield* this.#act(term);
    term.isInRound = false;
  }

  *#act(term: Term): Task {
    this.#observe(term);
    const cluster = this.#clusterState(term);
    const plan = planNext(cluster);
    const expected = placementVersion(cluster.map);
    term.plan = plan;
    term.plannedVersion = expected;
    term.desiredNodes =
      desiredNodes(cluster, term.commandRates.dominantNode()) ?? term.desiredNodes;
    if (plan.step === null || this.#context.isStopping) return;
    const { edit, action, reason } = plan.step;
    const note = { action, reason };
    const operation = isSplitEdit(edit)
      ? splitOperation(edit, expected, note)
      : placementOperation(edit, { expected, note });
    const reply = yield* write(this.#context.group(0), operation);
    if (!isError(reply)) this.#context.onEvent({ kind: "balance", action, reason });
    else term.plan = { ...plan, warnings: [...plan.warnings, `cannot ${action}: ${reply.text}`] };
  }

  #clusterState(term: Term): ClusterState {
    const { routes, groups, catalog, clock, timings, options, stateBytesMax } = this.#context;
    const tenants = catalog.tenantNames().flatMap((name) => {
      const record = catalog.tenant(name);
      return record === null ? [] : [[namespaceOf(databaseOf(record)), name] as const];
    });
    return {
      map: routes.map,
      nodes: this.#nodeStates(term),
      groups: groups.map((group) => ({
        id: group.id,
        hasLeader: hasLeader(group),
        members: group.leaderSummary.members,
        slots: group.summary.slots,
        bytes: group.summary.stateBytes,
        load: term.loads.get(group.id) ?? null,
      })),
      tenants: new Map(tenants),
      wallMs: clock.wallMs(),
      stableMs: this.#msSince(term.nodes.tick),
      bytesMax: stateBytesMax,
      nodeCapacity: options.nodeCapacity ?? DEFAULT_NODE_CAPACITY,
      timings,
    };
  }

  #nodeStates({ faultTicks }: Term): NodeState[] {
    const { members, tick } = this.#context;
    return members.map(({ id, address }) => {
      const faultMs = this.#msSince(faultTicks.get(id) ?? tick);
      return { id, address, fault: this.#faultOf(id), faultMs };
    });
  }

  #faultOf(node: NodeId): string {
    const { self, outbound, reports, clock, timings, diskFailure } = this.#context;
    if (node === self) return diskFailure === "" ? "" : "is unable to write to its disk";
    if (!outbound.isConnected(node)) return "is unreachable";
    if (reports.diskFailureOf(node) !== "") return "is unable to write to its disk";
    // A node reports once per second, and a new node starts to do so when it has received the member list.
    const isSilent = reports.ageMs(node, clock.monotonicMs()) > timings.sessionTimeoutMs + 1_000;
    return isSilent ? "is not responding" : "";
  }

  #msSince(tick: number): Millis {
    return (this.#context.tick - tick) * this.#context.timings.tickMs;
  }
}
