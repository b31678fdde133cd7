/** A run of the production agent against the production RESP server: `--agents`. */
import type { KnownNodes } from "../../../src/agent/address-list.ts";
import { Agent } from "../../../src/agent/agent.ts";
import type { Login } from "../../../src/agent/frames.ts";
import type { AgentEvent } from "../../../src/agent/ports.ts";
import type { ClusterCopy } from "../../../src/backup/copy.ts";
import { present } from "../../../src/base/assert.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { RECEIPT_KEPT_MS } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { IdentityView } from "../../../src/cluster/status/identity.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import { Violation } from "../checkers/checker.ts";
import { SimCluster } from "../disaster/sim-cluster.ts";
import { EventQueue } from "../event-queue.ts";
import type { Fault } from "../faults.ts";
import { planFaults } from "../faults.ts";
import { NodeClock } from "../host/node-clock.ts";
import { SimProcess } from "../host/process.ts";
import { FrontEnd } from "../real-clients/front-end.ts";
import type { SimNode } from "../sim-node.ts";
import type { RunOptions } from "../simulation.ts";
import { NotAlive } from "../simulation.ts";
import type { Swarm } from "../swarm.ts";
import { drawSwarm } from "../swarm.ts";
import { Tally } from "../tally.ts";
import { NONE, Trace } from "../trace.ts";
import { ANNOUNCED, clientAddressOf, nodeAt } from "./addresses.ts";
import type { AppWorld } from "./application.ts";
import { Application } from "./application.ts";
import { ordersReleases } from "../checkers/release-order.ts";
import { COMMAND_TEAMS, NX_WAIT } from "./command-workloads.ts";
import type { Command, Result } from "./connection.ts";
import { AppConnection } from "./connection.ts";
import type { Place } from "./distances.ts";
import { addedMs, checkNearest, drawPlace, NEAREST_MS, strayAgent } from "./distances.ts";
import { FOREIGN_ADDRESS, ForeignCluster } from "./foreign-cluster.ts";
import { guarding } from "./guarded-data.ts";
import { isFailure, Ledger } from "./ledger.ts";
import { LOGIN_DATABASES, LOGIN_WORKLOADS } from "./login-workloads.ts";
import { inject, SILENT_FAULTS } from "./node-faults.ts";
import { Outage, OUTAGE_FAULTS } from "./outage.ts";
import { PauseLimit } from "./pause-limit.ts";
import { PopOrder } from "./pop-order.ts";
import {
  destroyAllButSurvivors,
  destroyCluster,
  IN_TRANSIT_MS,
  startBackup,
  startRestore,
} from "./restore.ts";
import type { ChaosFault, Theme } from "./scenario.ts";
import { CHAOS_FAULTS, DELAYS, drawShape, drawTheme, NODE_FAULTS } from "./scenario.ts";
import { LEAVING_NODES, startSplit } from "./split.ts";
import { UNNAMED_TEAMS } from "./unnamed-workloads.ts";
import { Wires } from "./wires.ts";
import { KEYS, producing, TEAMS } from "./workloads.ts";

const STEP_MS = 25;

/** The patience of an agent reaches its maximum after three false alarms. */
const OVERLOAD_SWITCHES_MAX = 4;

const TENANT: Login = { user: "shop", password: "secret" };

interface Host {
  readonly agent: Agent;
  readonly process: SimProcess;
  readonly login: Login | null;
  readonly place: Place | null;
  /** The node that the agent uses, or 0. */
  node: NodeId;
  switches: number;
  clusterChanges: number;
  known: KnownNodes | null;
}

export class AgentRun implements AppWorld {
  readonly swarm: Swarm;
  readonly events = new EventQueue();
  readonly tally = new Tally();
  readonly trace: Trace;
  readonly faults: readonly Fault[];
  readonly keepsMessageOrder: boolean;
  phase: AppWorld["phase"] = "work";
  readonly #options: RunOptions;
  readonly #theme: Theme;
  readonly #random: Prng;
  #cluster: SimCluster;
  readonly #foreign: ForeignCluster;
  readonly #wires: Wires;
  readonly #frontEnds = new Map<NodeId, FrontEnd>();
  readonly #hosts: Host[] = [];
  readonly #applications: Application[] = [];
  readonly #notes: string[] = [];
  readonly #pauses: PauseLimit;
  readonly #pops: PopOrder;

  constructor(options: RunOptions) {
    const root = new Prng(options.seed);
    const { agents = "any" } = options.given;
    this.#options = options;
    this.#random = root.split("run");
    this.#theme = agents === "any" ? drawTheme(root.split("theme")) : agents;
    const shape = drawShape(root.split("shape"), this.#theme);
    this.swarm = drawSwarm(root.split("swarm"), {
      ...shape,
      ...options.given,
      agents: this.#theme,
    });
    this.keepsMessageOrder = !this.swarm.moves && this.swarm.placement === "off";
    this.trace = new Trace(options.trace === "full" ? "full" : "off", options.write);
    // A stall runs other events inside a call, which the order of a simulated connection does not survive.
    this.faults = planFaults(root.split("faults"), this.swarm).filter(
      ({ id, name }) => !options.without.has(id) && !name.startsWith("stall"),
    );
    this.#wires = new Wires(this.events, root.split("wires"));
    this.#cluster = this.#createCluster(root.split("cluster"), "sim-0", false);
    this.#foreign = new ForeignCluster(this.events, root.split("foreign"), "sim-0");
    this.#pauses = new PauseLimit(this.#cluster, this.swarm);
    const login = ["AUTH", TENANT.user, TENANT.password];
    this.#pops = new PopOrder(this.#hosts, login, root.split("pops"));
  }

  run(): Tally {
    this.#cluster.start();
    this.#until(() => this.#unreadiness() ?? this.#foreign.unreadiness);
    for (let index = 0; index < this.swarm.clients; index += 1) this.#startAgent(index);
    this.#until(() =>
      this.#hosts.every(({ node }) => node !== 0) ? null : "an agent has no node",
    );
    this.#createTenant();
    this.#limitClients();
    this.#startApplications();
    if (this.swarm.moves) this.#cluster.operator.start();
    this.#pass(this.#random.between(300, 1_300));
    const scenes = {
      single: () => this.#failOnce(),
      rolling: () => this.#restartAll(),
      overload: () => this.#overload(),
      delays: () => this.#delay(),
      outage: () => this.#loseMajority(),
      chaos: () => this.#chaos(),
      split: () => this.#split(),
      restore: () => this.#restore(),
      turnover: () => this.#replaceAll(),
      nearest: () => this.#failNearest(),
      full: () => this.#failBesideFullNode(),
    };
    scenes[this.#theme]();
    this.#cluster.operator.stop();
    this.#finish();
    const closed = this.tally.of("agent connections closed");
    if (this.#theme === "delays" && closed > 0)
      throw new Violation("delays alone never close a connection [S6]", `${closed} have closed`);
    this.tally.add("events", this.events.ran);
    return this.tally;
  }

  get ordersReleases(): boolean {
    return ordersReleases(this.#cluster.nodes);
  }

  get cancelsWaits(): boolean {
    return this.swarm.receiptKeptMs >= RECEIPT_KEPT_MS;
  }

  get nodeSettings(): AppWorld["nodeSettings"] {
    return Array.from(this.#frontEnds.values(), ({ settings }) => settings);
  }

  /** Empty until the cluster has stored its identity. */
  get #identity(): string {
    const core = this.#cluster.living[0]?.core ?? null;
    return core === null ? "" : new IdentityView(core).current.identity;
  }

  describe(): readonly string[] {
    const waiting = this.#applications.filter(({ awaited }) => awaited !== undefined);
    return [
      ...this.#notes,
      ...waiting.map(({ name, awaited }) => `  ${name} awaits ${awaited?.[0]}`),
    ];
  }

  disturbed(what: string): void {
    if (!["outage", "chaos", "split", "restore"].includes(this.#theme))
      throw new NotAlive(`a single fault is invisible: ${what}`);
  }

  waited(ms: number, what: () => string): void {
    this.trace.line("tell", this.events.nowUs, NONE, NONE, NONE, NONE);
    this.#pauses.check(ms, what);
  }

  log(text: () => string): void {
    if (this.#options.trace === "off") return;
    this.#options.write(`${this.events.nowMs.toFixed(3).padStart(12)} ${text()}`);
  }

  /** Its nodes take over the addresses of any earlier cluster when they start. */
  #createCluster(random: Prng, name: string, awaitsRestore: boolean): SimCluster {
    const cluster = new SimCluster(this, this.swarm, random, {
      keys: KEYS,
      name,
      timings: DEFAULT_TIMINGS,
    });
    cluster.frontEnd = (node) => {
      const frontEnd = new FrontEnd(node, this.swarm);
      Object.assign(frontEnd.coreOptions, { awaitsRestore, clients: ANNOUNCED });
      this.#frontEnds.set(node.id, frontEnd);
      return frontEnd;
    };
    return cluster;
  }

  #failOnce(): void {
    const [fault, victim] = [this.#random.pick(NODE_FAULTS), this.#pickVictim()];
    // A node cannot tell a reset link from a dead agent, whose pops must get nothing.
    if (fault !== "reset-links") this.#queuePops();
    this.#pauses.enforce(SILENT_FAULTS.has(fault) ? victim : null);
    const forMs = this.#random.pick([150, 400, 1_000, 2_500, 7_000]);
    this.#inject(fault, victim, forMs);
    this.#pass(forMs);
    this.#pauses.endSilence();
    this.#pass(1_000);
  }

  #failNearest(): void {
    const hosts = this.#hosts;
    this.#pass(NEAREST_MS.start);
    checkNearest(hosts, Infinity);
    for (const host of hosts) host.switches = 0;
    const forMs = this.#random.pick([400, 2_500]);
    this.#inject(this.#random.pick(NODE_FAULTS), this.#pickVictim(), forMs);
    this.#pass(forMs + 1_000);
    this.#until(() => this.#unreadiness());
    const endMs = this.events.nowMs + NEAREST_MS.back;
    while (strayAgent(hosts) !== null && this.events.nowMs < endMs) this.#pass(STEP_MS);
    this.#pass(1_000);
    checkNearest(hosts, 2);
  }

  /** The limit lasts until the node restarts. It leaves room for the links, and for the tenant's first connections. */
  #limitClients(): void {
    const random = this.#random.split("maxclients");
    if (this.#theme !== "full" && !(this.#theme === "chaos" && random.chance(1, 5))) return;
    const { node } = random.pick(this.#hosts);
    this.#note(`node ${node} has little room`);
    this.#frontEnds.get(node)?.settings.set([["maxclients", String(random.between(3, 12))]]);
  }

  #failBesideFullNode(): void {
    const forMs = this.#random.pick([400, 2_500]);
    this.#inject(this.#random.pick(NODE_FAULTS), this.#pickVictim(), forMs);
    this.#pass(forMs + 1_000);
  }

  #queuePops(): void {
    this.#pops.queue(this.#cluster.nodes, (unrest) => this.#until(unrest));
  }

  #restartAll(): void {
    this.#queuePops();
    this.#pauses.enforce();
    for (const node of this.#random.shuffle([...this.#cluster.nodes])) {
      const { life } = node;
      this.#until(() => this.#unreadiness());
      this.#inject("restart", node, 0);
      this.#until(() =>
        node.life > life ? this.#unreadiness() : `node ${node.id} has not restarted`,
      );
      this.#pass(this.#random.between(300, 1_200));
    }
  }

  #replaceAll(): void {
    const { injector, nodes } = this.#cluster;
    const change = (start: (done: () => void) => void): void => {
      let isDone = false;
      start(() => (isDone = true));
      this.#until(() => (isDone ? this.#unreadiness() : "the members have not changed"));
      this.#pass(this.#random.between(300, 1_500));
    };
    for (const old of this.#random.shuffle([...nodes])) {
      change((done) => injector.grow(done));
      this.#note(`node ${old.id} is replaced`);
      change((done) => injector.shrink(old, done));
    }
    const members = this.#cluster.living.map(({ id }) => clientAddressOf(id)).join();
    this.#startAgent(this.#hosts.length, this.#random.pick(this.#hosts).known);
    this.#until(() =>
      this.#hosts.every(({ agent, known }) => agent.isReady && known?.nodes.join() === members)
        ? null
        : "an agent does not use the new nodes",
    );
  }

  /** No stall is long enough for an election. */
  #overload(): void {
    const random = this.#random;
    const endMs = this.events.nowMs + this.swarm.ticks;
    // Otherwise the nodes are descheduled while they wait for input, and do not notice it.
    const isWork = random.chance(1, 3);
    const stall = (node: SimNode): void => {
      if (this.events.nowMs >= endMs) return;
      const forMs = random.between(20, 450);
      node.process?.pause(forMs * 1000);
      const frontEnd = this.#frontEnds.get(node.id);
      if (isWork && frontEnd !== undefined) frontEnd.busyMs += forMs;
      this.events.in((forMs + random.between(20, 300)) * 1000, () => stall(node));
    };
    for (const host of this.#hosts) host.switches = 0;
    for (const node of this.#cluster.nodes) stall(node);
    this.#pass(this.swarm.ticks);
    const switches = Math.max(...this.#hosts.map((host) => host.switches));
    if (switches > OVERLOAD_SWITCHES_MAX)
      throw new Violation(
        "overload causes no storm of switches",
        `an agent has switched ${switches} times`,
      );
  }

  /** The delays of one link never add up to the silence after which an agent closes it. */
  #delay(): void {
    const random = this.#random;
    for (const endMs = this.events.nowMs + this.swarm.ticks; this.events.nowMs < endMs;) {
      const forMs = random.pick([400, 1_200, 2_500]);
      this.#inject(random.pick(DELAYS), this.#pickVictim(), forMs);
      this.#pass(forMs + random.between(100, 500));
    }
  }

  #loseMajority(): void {
    const random = this.#random;
    const login = ["AUTH", TENANT.user, TENANT.password];
    const outage = new Outage({ events: this.events, hosts: this.#hosts, login, random });
    outage.schedule(500);
    this.#pass(500);
    for (const node of random.shuffle([...this.#cluster.nodes]).slice(1))
      this.#inject(random.pick(OUTAGE_FAULTS), node, outage.forMs);
    this.#pass(outage.forMs);
    this.#until(() => outage.unrest ?? this.#unreadiness());
    outage.audit();
    this.#until(() => outage.unrest);
  }

  #chaos(): void {
    const random = this.#random;
    const { injector, network } = this.#cluster;
    for (const fault of this.faults)
      this.events.in(fault.atMs * 1000, () => injector.inject(fault));
    for (const endMs = this.events.nowMs + this.swarm.ticks; this.events.nowMs < endMs;) {
      const forMs = random.chance(1, 30) ? 6_000 : random.pick([100, 300, 600, 1_500]);
      this.#inject(random.pick(CHAOS_FAULTS), this.#pickVictim(), forMs);
      this.#pass(random.between(STEP_MS, random.pick([100, 1_000])));
    }
    network.heal();
    injector.heal();
  }

  #split(): void {
    const unrest = startSplit(this.#cluster, this.#random.split("split"), TENANT.user);
    if (this.#random.chance(1, 2)) this.#chaos();
    this.#until(unrest);
    this.#pass(2_000);
  }

  /** The checkers of the first applications do not expect lost writes, so new ones start with the loss. */
  #restore(): void {
    const random = this.#random.split("restore");
    const lost = this.#cluster;
    const backup = startBackup(lost);
    this.#until(() => (backup() === null ? "the backup is incomplete" : null));
    const copy = present(backup(), "the backup is complete");
    this.#pass(random.between(0, 500));
    const orphans = [...this.#applications];
    if (this.#identity !== "" && random.split("survivors").chance(1, 2))
      this.#restoreBesideSurvivors(copy, random);
    else {
      const { goneAtMs, evidentMs } = destroyCluster(lost, this.#wires, random);
      this.#note(`the cluster is lost, and its last node stops at ${Math.round(goneAtMs)}`);
      for (const application of orphans) application.orphan(goneAtMs);
      this.#startApplications();
      this.#pass(evidentMs + random.pick([0, 2_000]));
      this.#startSuccessor(copy, random);
      this.#pass(Math.max(0, goneAtMs - this.events.nowMs));
    }
    this.#until(() => {
      const late = orphans.find(({ isOver }) => !isOver);
      return late === undefined ? null : `${late.name} is still connected`;
    });
    this.#applications.splice(0, orphans.length);
    this.#pass(this.swarm.ticks);
    for (const survivor of lost.living) lost.destroy(survivor);
  }

  /** The survivors may have a majority, so the new applications start only once the agents have left them. */
  #restoreBesideSurvivors(copy: ClusterCopy, random: Prng): void {
    const survivors = destroyAllButSurvivors(this.#cluster, random);
    this.#note(`the cluster is given up, but ${survivors.length} of its nodes keep running`);
    for (const application of this.#applications) application.orphan(Number.MAX_VALUE);
    this.#startSuccessor(copy, random);
    this.#until(() =>
      this.#hosts.every(({ clusterChanges }) => clusterChanges === 1)
        ? null
        : "an agent has not changed to the restored cluster",
    );
    for (const application of this.#applications)
      application.orphan(this.events.nowMs + IN_TRANSIT_MS);
    this.#startApplications();
  }

  #startSuccessor(copy: ClusterCopy, random: Prng): void {
    this.#cluster = this.#createCluster(random.split("cluster"), "sim-1", true);
    this.#cluster.start();
    this.#until(startRestore(this.#cluster, random, copy));
    this.#note("the restore is complete");
  }

  #finish(): void {
    const reached = (state: Application["state"]) => (): string | null => {
      const late = this.#applications.find((application) => application.state !== state);
      return late === undefined ? null : `${late.name} has not ${state}`;
    };
    this.phase = "finish";
    this.#pops.push();
    this.#until(() => this.#pops.unrest);
    this.#until(reached("finished"));
    // The audit must see what the old nodes do with their copies of the commands.
    this.#until(() => this.#unreadiness() ?? (this.#wires.isCut ? "a link is cut" : null));
    this.#pass(300);
    this.phase = "audit";
    this.#until(reached("audited"));
    let running = this.#hosts.length;
    for (const { agent, process } of this.#hosts)
      process.post(0, () => agent.stop(() => (running -= 1)));
    this.phase = "stop";
    this.#until(() => {
      const leaking = [...this.#frontEnds].find(([, { connectionCount }]) => connectionCount > 0);
      if (running > 0) return "an agent does not stop";
      return leaking === undefined ? null : `node ${leaking[0]} still has a connection`;
    });
  }

  #inject(fault: ChaosFault, victim: SimNode, forMs: number): void {
    this.#note(`fault: ${fault}, node ${victim.id}, ${forMs} ms`);
    const parts = {
      ...{ cluster: this.#cluster, wires: this.#wires, frontEnds: this.#frontEnds },
      ...{ agents: this.#hosts.map(({ process }) => process), random: this.#random },
    };
    inject(parts, fault, victim, forMs);
  }

  /** Usually picks a node that an agent uses. */
  #pickVictim(): SimNode {
    const { nodes } = this.#cluster;
    const used = nodes[this.#random.pick(this.#hosts).node - 1];
    return used === undefined || this.#random.chance(1, 5) ? this.#random.pick(nodes) : used;
  }

  #unreadiness(): string | null {
    const late = this.#cluster.living.find(
      ({ id, core }) =>
        this.#frontEnds.get(id)?.isServing !== true || core?.clients.state !== "ready",
    );
    return late === undefined ? null : `node ${late.id} is not ready`;
  }

  #startAgent(index: number, known: KnownNodes | null = null): void {
    const random = this.#random.split(`agent ${index}`);
    const process = new SimProcess(this.events, { turnUs: random.pick([0, 100]) }, () => undefined);
    const clock = new NodeClock(this.events, {
      ...{ monotonicMs: random.below(1_000_000), wallMs: 0, ppm: this.#cluster.drawPpm(random) },
      onReading: () => undefined,
    });
    // The first agent creates the tenant.
    const login = index > 0 && random.chance(1, 3) ? TENANT : null;
    const report = (event: AgentEvent): void => {
      this.#note(`agent ${index}: ${JSON.stringify(event)}`);
      if (event.kind === "nodes-learnt") host.known = event.known;
      if (event.kind === "outage") this.disturbed(`agent ${index} has reported an outage`);
      if (event.kind === "cluster-changed") host.clusterChanges += 1;
      if (event.kind !== "switched") return;
      host.node = nodeAt(event.to);
      host.switches += 1;
      this.#pops.push();
      if (event.from !== null) this.tally.add("agent switches");
    };
    const place = drawPlace(random.split("place"), this.#theme, this.#cluster.cluster.founders);
    const isLeaving = this.#theme === "split" && index > 0;
    const agent = new Agent(
      [
        ...(isLeaving ? LEAVING_NODES : this.#cluster.cluster.founders).map(clientAddressOf),
        FOREIGN_ADDRESS,
      ],
      {
        ...{ clock, scheduler: process.scheduler(clock), login: () => login, report },
        random: () => random.next() / 2 ** 32,
        randomBytes: (count) =>
          String.fromCharCode(...Array.from({ length: count }, () => random.below(256))),
        dial: (address, events) => {
          if (address === FOREIGN_ADDRESS) return this.#foreign.dial(process, events);
          const server = this.#frontEnds.get(nodeAt(address));
          return this.#wires.dial(
            nodeAt(address),
            server?.isListening === true ? server : null,
            process,
            events,
            addedMs(place, nodeAt(address)),
          );
        },
      },
      {
        followsNodes: this.#theme === "turnover" || random.split("follows").chance(1, 2),
        identity: random.split("identity").chance(1, 2) ? this.#identity : "",
        known,
      },
    );
    const host: Host = {
      agent,
      process,
      login,
      place,
      node: 0,
      switches: 0,
      clusterChanges: 0,
      known,
    };
    this.#hosts.push(host);
  }

  #createTenant(): void {
    const { agent, process } = present(this.#hosts[0], "the run has an agent");
    const owner = { name: "admin", message: () => undefined, closed: () => undefined };
    const connection = new AppConnection(owner, agent, process, this.#random);
    const rules = ["on", `>${TENANT.password}`, "~*", "&*", "+@all", `tenant=${TENANT.user}`];
    for (const args of [
      ["TENANT", "SET", TENANT.user, ...(this.#theme === "delays" ? NX_WAIT : [])],
      ["ACL", "SETUSER", TENANT.user, ...rules],
    ]) {
      let results: readonly Result[] = [undefined];
      connection.send([args], (given) => (results = given));
      this.#until(() =>
        results.some(isFailure) ? `${args[0]} returned ${JSON.stringify(results)}` : null,
      );
    }
    connection.close();
  }

  #startApplications(): void {
    const random = this.#random;
    const teams = random
      .shuffle([...TEAMS])
      .slice(0, 4)
      .map((team) => ({ team, database: null }));
    const hasUnnamed =
      this.#theme === "delays" || (this.#theme === "chaos" && random.split("unnamed").chance(1, 3));
    const hasLogins = this.#theme === "chaos" && random.split("logins").chance(1, 2);
    // Many runs stay below the feature level, so each of the others that can lose replies must have this team.
    const hasGuards = this.ordersReleases && (this.#theme === "delays" || this.#theme === "chaos");
    const others = [
      ...(hasGuards ? [{ database: null, team: [guarding, guarding, guarding, guarding] }] : []),
      ...(hasUnnamed ? UNNAMED_TEAMS : []),
      ...(this.#theme === "delays" ? COMMAND_TEAMS : []),
      ...(hasLogins
        ? [{ database: LOGIN_DATABASES[0], team: [...LOGIN_WORKLOADS, producing] }]
        : []),
    ];
    for (const { team, database: own } of [...teams, ...others]) {
      const database = own ?? random.pick(["0", "0", "3", "tenant", "tenant"]);
      // In a split, the first agent stays with the old cluster, and the others follow the tenant.
      const hosts = this.#hosts.filter(({ login }, index) =>
        this.#theme === "split"
          ? index > 0 === (database === "tenant")
          : login === null || database === "tenant",
      );
      const ledger = new Ledger();
      for (const workload of team) {
        const { agent, process, login } = random.pick(hosts);
        const name = `${workload.name}${this.#applications.length}`;
        const setUp: Command[] = random.chance(1, 4) ? [["CLIENT", "SETNAME", name]] : [];
        if (Number(database) > 0) setUp.push(["SELECT", database]);
        if (database === "tenant" && login === null)
          setUp.push(["AUTH", TENANT.user, TENANT.password]);
        const parts = { name, agent, process, setUp, ledger, random: random.split(name) };
        this.#applications.push(new Application(this, parts, workload));
      }
    }
  }

  #note(text: string): void {
    this.log(() => text);
    this.#notes.push(`  ${this.events.nowMs.toFixed(0).padStart(6)} ${text}`);
  }

  #pass(ms: number): void {
    this.events.runUntil(this.events.nowUs + ms * 1000);
  }

  #until(unrest: () => string | null): void {
    const { quietMs } = this.swarm;
    const endMs = this.events.nowMs + quietMs;
    for (let why = unrest(); why !== null; why = unrest()) {
      if (this.events.nowMs >= endMs)
        throw new NotAlive(`${quietMs} ms without new faults: ${why}`);
      this.#pass(STEP_MS);
    }
  }
}
