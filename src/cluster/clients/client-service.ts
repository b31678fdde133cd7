/** Tracks whether each node serves clients, and evacuates a node before it stops or is removed. */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { ServiceState } from "../../group/client-report.ts";
import type { NodeContext } from "../../router/node-context.ts";

/**
 * How long a request to evacuate is valid. It covers the commit of the removal and the health checks of a load
 * balancer. If the removal fails, the node then serves again.
 */
const REQUEST_MS: Millis = 3_000;

/** The server that has this node's client connections. */
export interface ClientFrontEnd {
  isReady(): boolean;
  /** Stops running requests. A node that `isStopping` also closes the connections of administrators. */
  evacuate(isStopping: boolean): void;
  /** Returns true once the clients have their replies, or the time for that is up. Called on every tick until then. */
  finishEvacuation(): boolean;
  resume(): void;
}

export class ClientService {
  state: ServiceState = "starting";
  readonly #context: NodeContext;
  readonly #onChange: () => void;
  #frontEnd: ClientFrontEnd | null = null;
  #checkedTick = 0;
  #isStopping = false;
  #onEvacuated: (() => void) | null = null;
  /** When each peer's current request to evacuate this node last arrived. */
  readonly #requestedBy = new Map<NodeId, number>();
  /** The ticks of the first and the latest attempt to remove each peer. */
  readonly #removals = new Map<NodeId, { readonly firstTick: number; readonly lastTick: number }>();

  /** `onChange` is called when the peers need a new report. */
  constructor(context: NodeContext, onChange: () => void) {
    this.#context = context;
    this.#onChange = onChange;
  }

  /** Call this when the node begins to serve clients. */
  start(frontEnd: ClientFrontEnd): void {
    this.#frontEnd = frontEnd;
    this.#checkReadiness(frontEnd);
  }

  /** Evacuates this node for good, and then calls `done`. */
  stop(done: () => void): void {
    if (this.#frontEnd === null) return done();
    this.#isStopping = true;
    this.#onEvacuated = done;
    this.#frontEnd.evacuate(true);
    if (this.state !== "evacuated") this.#enter("evacuating");
    this.#context.scheduler.defer(() => this.tick());
  }

  /** Returns null for a peer that has not reported a state over its current link. */
  stateOf(node: NodeId): ServiceState | null {
    const { self, reports } = this.#context;
    return node === self ? this.state : (reports.of(node)?.clients?.state ?? null);
  }

  /**
   * Asks a peer to evacuate, because its removal would cut off the replies to its clients. Call it until it returns
   * true. A peer that is down or does not react is not waited for.
   */
  prepareRemoval(node: NodeId): boolean {
    const { tick, timings } = this.#context;
    const state = this.stateOf(node);
    if (state === null || state === "starting") return true;
    const earlier = this.requestsEvacuation(node) ? this.#removals.get(node) : undefined;
    const firstTick = earlier?.firstTick ?? tick;
    this.#removals.set(node, { firstTick, lastTick: tick });
    if (earlier === undefined) this.#onChange();
    const limitMs =
      timings.adminPatienceMs + (state === "evacuating" ? timings.requestTimeoutMs : 0);
    return state === "evacuated" || this.#msSince(firstTick) >= limitMs;
  }

  requestsEvacuation(peer: NodeId): boolean {
    return this.#msSince(this.#removals.get(peer)?.lastTick ?? -Infinity) < REQUEST_MS;
  }

  /** Call this after a peer's report has been stored. */
  reported(peer: NodeId): void {
    const { reports, tick } = this.#context;
    if (reports.of(peer)?.clients?.requestsEvacuation === true) this.#requestedBy.set(peer, tick);
    else this.#requestedBy.delete(peer);
  }

  tick(): void {
    const frontEnd = this.#frontEnd;
    if (frontEnd === null) return;
    for (const [peer, tick] of this.#requestedBy)
      if (this.#msSince(tick) >= REQUEST_MS) this.#requestedBy.delete(peer);
    const isServing = this.state === "ready" || this.state === "unready";
    if (this.#isStopping || this.#requestedBy.size > 0) {
      if (isServing) {
        frontEnd.evacuate(false);
        this.#enter("evacuating");
      }
      if (this.state === "evacuating" && !frontEnd.finishEvacuation()) return;
      this.#enter("evacuated");
      this.#onEvacuated?.();
      this.#onEvacuated = null;
    } else if (!isServing) {
      frontEnd.resume();
      this.#enter("unready");
    } else if (this.#msSince(this.#checkedTick) >= this.#context.timings.policyMs)
      this.#checkReadiness(frontEnd);
  }

  #checkReadiness(frontEnd: ClientFrontEnd): void {
    this.#checkedTick = this.#context.tick;
    this.#enter(frontEnd.isReady() ? "ready" : "unready");
  }

  #enter(state: ServiceState): void {
    if (state === this.state) return;
    this.state = state;
    this.#onChange();
  }

  #msSince(tick: number): Millis {
    return (this.#context.tick - tick) * this.#context.timings.tickMs;
  }
}
