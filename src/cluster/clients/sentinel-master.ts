/** Agrees with the other nodes on the master that Sentinel ports report. `README.md` states the rules. */
import type { NodeId } from "../../base/ids.ts";
import type { Appointment } from "../../group/client-report.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { isPreferred } from "../../machine/leader-preference.ts";
import { nodeOf } from "../../paxos/ballot.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { ClientService } from "./client-service.ts";

const NO_APPOINTMENT: Appointment = { master: 0, ballot: 0, version: 0 };

export class SentinelMaster {
  appointment = NO_APPOINTMENT;
  /** Called when the master has changed. */
  onSwitch = (): void => undefined;
  readonly #context: NodeContext;
  readonly #service: ClientService;
  readonly #report: () => void;
  /** The election timeout, or 0 before {@link start}. Ticks do not advance while this node is paused. */
  #timeoutTicks = 0;
  /** The tick of each peer's latest message, by node ID. */
  readonly #heardTicks: number[] = [];
  /** The last known leader of group 0, also during an election. */
  #leader: NodeId = 0;
  /** The last tick at which no heartbeats or replies to them were due from the master. */
  #unwatchedTick = 0;
  /** The last tick at which the master was at least as ready as this node. */
  #readyTick = 0;
  #splits = 0;

  constructor(context: NodeContext, service: ClientService, report: () => void) {
    this.#context = context;
    this.#service = service;
    this.#report = report;
  }

  /** Call this when the node begins to serve clients. Until then, it only learns the master from its peers. */
  start(electionTicks: number): void {
    this.#timeoutTicks = electionTicks;
    this.update();
  }

  /** The master to report, or 0. A master that may have been replaced without its knowledge does not report itself. */
  get node(): NodeId {
    const { master } = this.appointment;
    if (master !== this.#context.self) return master;
    const { leader } = this.#context.group(0).summary;
    return this.#hears(leader, this.#timeoutTicks) && this.#isServing(master) ? master : 0;
  }

  /** True if the master is unknown or accepts no clients, and a majority is connected to replace it. */
  get isChanging(): boolean {
    // Followers rarely hear each other. A master that is cut off must nevertheless send its clients on at once.
    const ticks = this.appointment.master === this.#context.self ? this.#timeoutTicks : Infinity;
    return !this.#isServing(this.node) && this.#hasMajority(ticks);
  }

  /** Call this for every message from a peer. */
  heard(peer: NodeId): void {
    this.#heardTicks[peer] = this.#context.tick;
  }

  /** Call this after a peer's report has been stored. */
  reported(peer: NodeId): void {
    const report = this.#context.reports.of(peer);
    this.#followSplits();
    if (report?.clients && report.splits === this.#splits) this.#adopt(report.clients);
    this.update();
  }

  /** Call this on every tick, and after an election or the loss of a link. */
  update(): void {
    if (this.#timeoutTicks === 0) return;
    this.#followSplits();
    const { self, tick } = this.#context;
    const { leader, ballot } = this.#context.group(0).summary;
    const { master, version } = this.appointment;
    if (this.#leader !== self && this.#leader !== master) this.#unwatchedTick = tick;
    const state = this.#service.stateOf(master);
    const isUnready = master !== 0 && state !== "ready" && state !== "evacuating";
    if (!isUnready || this.#service.state !== "ready") this.#readyTick = tick;
    // The summary learns of a new ballot before it learns of its leader.
    if (leader === 0 || nodeOf(ballot) !== leader) return;
    this.#leader = leader;
    const followsLeader = this.#hasOlderPeer();
    if (leader !== self && !followsLeader) return;
    if (master !== leader && (followsLeader || this.#mustTakeOver())) {
      const next = master === 0 && !followsLeader ? this.#firstMaster() : leader;
      if (this.#adopt({ master: next, ballot, version: version + 1 })) this.#report();
    } else if (master !== 0 && this.#adopt({ master, ballot, version })) this.#report();
  }

  /** The first leader soon hands over to the preferred one, whose clients save a hop. */
  #firstMaster(): NodeId {
    const { self, members, routes } = this.#context;
    const voters = members.filter(({ voter }) => voter).map(({ id }) => id);
    const preferred = voters.find((id) => isPreferred(routes.map, 0, id)) ?? voters[0] ?? self;
    return this.#hears(preferred, this.#timeoutTicks) ? preferred : self;
  }

  #mustTakeOver(): boolean {
    const { self, tick, members, outbound } = this.#context;
    const { master } = this.appointment;
    const state = this.#service.stateOf(master);
    const heardTick = Math.max(this.#heardTicks[master] ?? 0, this.#unwatchedTick);
    const hasFailed =
      !members.some(({ id }) => id === master) ||
      !outbound.isConnected(master) ||
      state === "evacuated" ||
      tick - Math.min(heardTick, this.#readyTick) >= this.#timeoutTicks;
    // To a leader that is cut off, every master looks failed.
    return hasFailed && this.#isServing(self) && this.#hasMajority(this.#timeoutTicks / 2);
  }

  /** Returns true if the appointment is newer than the known one. */
  #adopt({ master, ballot, version }: Appointment): boolean {
    const known = this.appointment;
    if ((ballot - known.ballot || version - known.version) <= 0) return false;
    this.appointment = { master, ballot, version };
    if (master !== known.master) this.onSwitch();
    return true;
  }

  /** A split gives the leaving nodes a new group 0, whose ballots cannot be compared with the earlier ones. */
  #followSplits(): void {
    const splits = this.#context.routes.foreign.length;
    if (splits !== this.#splits) this.appointment = { ...this.appointment, ballot: 0 };
    this.#splits = splits;
  }

  /** A connected peer that has reported no state counts as serving. */
  #isServing(node: NodeId): boolean {
    const { self, outbound } = this.#context;
    const state = this.#service.stateOf(node) ?? "ready";
    return (node === self || outbound.isConnected(node)) && ["ready", "unready"].includes(state);
  }

  #hasMajority(withinTicks: number): boolean {
    const voters = this.#context.members.filter(({ voter }) => voter);
    return 2 * voters.filter(({ id }) => this.#hears(id, withinTicks)).length > voters.length;
  }

  #hears(node: NodeId, withinTicks: number): boolean {
    const { self, tick, outbound } = this.#context;
    if (node === self) return true;
    return outbound.isConnected(node) && tick - (this.#heardTicks[node] ?? 0) <= withinTicks;
  }

  #hasOlderPeer(): boolean {
    const { members, outbound } = this.#context;
    return members.some(
      ({ id }) => outbound.isConnected(id) && outbound.releaseLevelOf(id) < FEATURES.stableMaster,
    );
  }
}
