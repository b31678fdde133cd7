/**
 * One simulated machine: a persistent disk, and successive processes that run the production replica on fake
 * ports. The counterpart of `node/node.ts`.
 */
import type { NodeId } from "../../src/base/ids.ts";
import type { Recovery, Scheduler } from "../../src/base/ports.ts";
import type { Prng } from "../../src/base/prng.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { REMOVE_SEVERAL } from "../../src/commands/paxos/paxos-members.ts";
import type { Reply } from "../../src/base/reply.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import type { MachineParts, RecoveryOptions } from "../../src/node/recovery.ts";
import { newGroup, newMachine, recoverGroups } from "../../src/node/recovery.ts";
import type { ReplySink } from "../../src/group/request.ts";
import type { NodeEvent } from "../../src/group/node-event.ts";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import type { Timings } from "../../src/group/timings.ts";
import type { GroupSeed, RecoveredGroup } from "../../src/replica/options.ts";
import { NodeCore } from "../../src/core/node-core.ts";
import type { RoutedSink } from "../../src/router/lane.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { LockPlans } from "../../src/server/locks/lock-plans.ts";
import { BootstrapCheck, isEmptyDirectory } from "../../src/transport/bootstrap-check.ts";
import type { Verdict } from "../../src/transport/verdict.ts";
import type { NodeView } from "./checkers/checker.ts";
import { Violation } from "./checkers/checker.ts";
import type { SimDisk } from "./host/disk.ts";
import type { Ask } from "./dispatch.ts";
import { dispatch } from "./dispatch.ts";
import type { EventQueue } from "./event-queue.ts";
import type { HandshakeOptions } from "./handshake.ts";
import type { HistoryRun } from "./history-run.ts";
import type { ConnectionUser } from "./clients/lock-connection.ts";
import { SimConnection } from "./clients/lock-connection.ts";
import type { Network } from "./host/network.ts";
import { NodeClock } from "./host/node-clock.ts";
import { OLDER_LEVEL, rejectNewerMessages } from "./older-release.ts";
import type { GroupWitness } from "./observe.ts";
import { observeMachine, observePaxos } from "./observe.ts";
import { SimProcess } from "./host/process.ts";
import { nativeScripts } from "./script-engine.ts";
import type { Swarm } from "./swarm.ts";
import { ELECTION_TICKS, tickMsOf, zoneOfNode } from "./swarm.ts";
import type { Tally } from "./tally.ts";

/** The configuration that all nodes of the cluster share. */
export interface ClusterOptions {
  readonly swarm: Swarm;
  /** The ids of the initial voters. */
  readonly founders: readonly NodeId[];
  /** @default "sim" */
  readonly id?: string;
  /** Replaces the short timings that are derived from the swarm. */
  readonly timings?: Timings;
  /** Replaces the engine that runs only the simulator's own scripts. */
  readonly scripts?: ScriptEngine | undefined;
}

export interface NodeWitness extends GroupWitness {
  /** Called before any group is added to the core. */
  created(core: NodeCore): void;
  restored(group: RecoveredGroup): void;
  killed(inFlight: { readonly kept: number; readonly lost: number }): void;
  /** Called after a power cut that discarded `lost` writes. */
  powerLost(lost: number): void;
  event(event: NodeEvent): void;
}

/** The options of a node that runs on a wrong disk, and the observer of its {@link BootstrapCheck}. */
export interface WrongDisk {
  readonly kind: "emptied" | "rolled-back" | "replaced";
  /** The options `--peers` and `--bootstrap-wait`, which matter only on an empty disk. */
  readonly peers: readonly NodeId[];
  readonly waitMs: number;
  started(): void;
  /** Called when the node has stored a peer's permanent rejection. */
  stopped(): void;
  /** Returns whether a node on an empty disk goes on to take part. */
  passed(): boolean;
  /** Called when the handshake has accepted a link. False prevents it. */
  mayLink?(peer: NodeId): boolean;
}

/** The RESP server of one process, see `real-clients/front-end.ts`. */
export interface NodeFrontEnd {
  readonly onInternalError?: (warning: string) => void;
  readonly coreOptions: Partial<ConstructorParameters<typeof NodeCore>[0]>;
  serve(core: NodeCore, plans: LockPlans): void;
  killed(): void;
}

/** The parts of the simulation that a node uses. */
export interface World {
  /** One in this many initial members starts with the older release. @default 4 */
  readonly olderOdds?: number;
  readonly events: EventQueue;
  readonly network: Network;
  readonly cluster: ClusterOptions;
  readonly tally: Tally;
  readonly historyRun?: HistoryRun | null;
  /** Chooses the releases, which are otherwise random. */
  readonly upgrades?: { releaseOf(id: NodeId): number } | null;
  readonly frontEnd?: ((node: SimNode) => NodeFrontEnd) | undefined;
}

export const addressOf = (id: NodeId): string => `node-${id}:7000`;

/** The feature level of a simulated next release. */
const NEWER_LEVEL = FEATURE_LEVEL + 1;

export const WALL_START_MS = 1_800_000_000_000;

export class SimNode {
  /** Set by a front end that has subscribers. */
  countSubscriptions: (question: readonly string[]) => Reply = () => null;
  readonly id: NodeId;
  disk: SimDisk;
  #wrongDisk: WrongDisk | null = null;
  /** Changes the disk as soon as the process is dead. */
  #remount: (() => void) | null = null;
  readonly #world: World;
  readonly #random: Prng;
  readonly #witness: NodeWitness;
  /** The clock drift. It belongs to the machine, so it survives restarts. */
  ppm: number;
  #wallMs: number;
  #clock: NodeClock;
  #process: SimProcess | null = null;
  #core: NodeCore | null = null;
  #plans: LockPlans | null = null;
  /** Connections to the process that runs. */
  readonly #connections = new Set<SimConnection>();
  #stalls = 0;
  /** True if the power is to be cut as soon as the process dies. */
  #losesPower = false;
  /** The number of processes started so far. */
  life = 0;
  /** The feature level of the node's release. Initial members are upgraded at a random restart. */
  #featureLevel: number;
  /** How long to stall in the middle of the next read that this node serves as leader, or 0. */
  stallReadMs = 0;
  /** True once its process has replayed its log. */
  isReady = false;
  /** True while a retired node runs again with its old disk. */
  isRevived = false;
  /** The `--peers` of a node that joins. Without them, it waits to be dialled. */
  seeds: readonly NodeId[] = [];
  /** True if the node has left permanently, because it was removed or its disk is lost or corrupt. */
  retired = false;
  /** True from the point of no return of a split that takes it to the new cluster. */
  hasSeceded = false;

  constructor(
    world: World,
    options: {
      readonly id: NodeId;
      readonly disk: SimDisk;
      readonly random: Prng;
      readonly ppm: number;
      readonly witness: NodeWitness;
    },
  ) {
    this.#world = world;
    this.id = options.id;
    this.disk = options.disk;
    this.#random = options.random;
    this.#witness = options.witness;
    this.ppm = options.ppm;
    this.#wallMs = WALL_START_MS + this.#random.below(100_000);
    this.#clock = this.#newClock();
    const initialLevel = this.#random.split("older release").chance(1, world.olderOdds ?? 4)
      ? OLDER_LEVEL
      : FEATURE_LEVEL;
    this.#featureLevel = world.cluster.founders.includes(this.id) ? initialLevel : NEWER_LEVEL;
  }

  get up(): boolean {
    return this.#process !== null;
  }

  /** True while an empty disk is mounted instead of its own. */
  get isEmptied(): boolean {
    return this.#wrongDisk?.kind === "emptied";
  }

  /** False if it runs already, is gone for good, or would refuse to start. */
  get mayBoot(): boolean {
    return !this.up && (!this.retired || this.isRevived) && this.disk.verdict === null;
  }

  get process(): SimProcess | null {
    return this.#process;
  }

  get core(): NodeCore | null {
    return this.#core;
  }

  get clock(): NodeClock {
    return this.#clock;
  }

  /** The number of stalls in all of this node's processes. */
  get stalls(): number {
    return this.#stalls + (this.#process?.stalls ?? 0);
  }

  /** Starts a process. Throws a {@link DiskFault} if the disk cannot be opened. */
  boot(): void {
    const { events, network, cluster } = this.#world;
    const { turnUs, nodeCapacity, nodeBytesMax } = cluster.swarm;
    // The wall clock continues, but the new process gets a new monotonic clock.
    this.#wallMs = this.#clock.wallMs();
    const process = new SimProcess(events, { turnUs }, () => {
      frontEnd?.killed();
      this.#killed();
    });
    const { storage, recovery } = this.disk.open(process, () => events.nowUs);
    this.life += 1;
    this.#process = process;
    this.#clock = this.#newClock();
    // A restore runs this release, which rejects the data of a newer one.
    const mayUpgrade = this.life > 1 && cluster.swarm.recovery !== "restore";
    if (mayUpgrade && this.#random.split(`release of life ${this.life}`).chance(1, 2)) {
      this.#featureLevel = NEWER_LEVEL;
    }
    this.#featureLevel = this.#world.upgrades?.releaseOf(this.id) ?? this.#featureLevel;
    const clock = this.#clock;
    const scheduler = process.scheduler(clock);
    const frontEnd = this.#world.frontEnd?.(this);
    let startReplica: (() => void) | null = null;
    const wrongDisk = this.#wrongDisk;
    const bootstrap = this.#bootstrap(recovery, scheduler, () => startReplica?.());
    const release: HandshakeOptions = {
      clusterId: cluster.id ?? "sim",
      session: `${this.id}/${this.life}`,
      founders: cluster.founders,
      isEmpty: () => bootstrap.isEmpty,
      isServing: () =>
        this.#core?.membership === "member" && !this.#core.group(0).summary.leaderless,
      onAnswer: (peer, answer) => bootstrap.check.heard(peer, answer),
      mayLink: (peer) => wrongDisk?.mayLink?.(peer) ?? true,
      id: this.id,
      disk: this.disk,
      featureLevel: this.#featureLevel,
      levelInUse: () =>
        Math.max(...(this.#core?.replica.groups ?? []).map(({ machine }) => machine.level), 0),
    };
    const transport = network.attach(release, process);
    const random = this.#random.split(`sessions of life ${this.life}`);
    process.enter(() => {
      const core: NodeCore = new NodeCore({
        self: this.id,
        boot: this.disk.boot,
        storage,
        transport,
        clock,
        scheduler,
        timings: cluster.timings ?? this.#timings(),
        ...(nodeCapacity === 0 ? {} : { nodeCapacity }),
        ...(nodeBytesMax === 0 ? {} : { stateBytesMax: nodeBytesMax }),
        checkpointBytes: cluster.swarm.checkpointBytes,
        keptEntries: cluster.swarm.keptEntries,
        // With --sliced, every heavy operation ends its slice.
        slice: { ms: Infinity, bytes: cluster.swarm.sliced ? 1 : Infinity },
        newMachine: (group) =>
          observeMachine(group, newMachine(this.#machineParts(), group), this.#witness),
        newGroup: (seed) => this.#newGroup(seed),
        zone: zoneOfNode(cluster.swarm, this.id),
        replicas: cluster.swarm.placement === "bootstrap" ? cluster.swarm.replicas : 0,
        cluster: release.clusterId,
        keepsHandovers: cluster.swarm.preference,
        onSplit: () => {
          // The simulated clients use database 0, so close their connections if this node no longer serves it.
          if (core.routes.databaseError(0) === null) return;
          for (const connection of this.#connections) connection.kill();
        },
        onSessionsLost: () => {
          for (const connection of this.#connections) {
            if ((connection.session.lockSession?.touched.size ?? 0) > 0) connection.kill();
          }
        },
        history: this.#world.historyRun?.optionsOf(this.id, scheduler, cluster.founders.length),
        hashes: HASHES,
        onSubscriptionsAsked: (question) => this.countSubscriptions(question),
        newSessionId: () => sessionId(random),
        onAnswered: () => undefined,
        onStorage: () => undefined,
        onEvent: (event) => {
          if (event.kind === "divergence") {
            throw new Violation(
              "no false mismatch [Q1]",
              `node ${this.id} reports ${JSON.stringify(event)}`,
            );
          }
          if (event.kind === "bad-reply") {
            if (frontEnd?.onInternalError === undefined) throw new Error(event.stack);
            frontEnd.onInternalError(event.stack);
          }
          if (event.kind === "statistics-failed") throw new Error(event.stack);
          this.#witness.event(event);
        },
        compiles: (sha, body) => this.#machineParts().scripts.compile(sha, body) === null,
        ...frontEnd?.coreOptions,
      });
      const plans = new LockPlans({ core });
      this.#witness.created(core);
      for (const group of recoverGroups({ ...this.#groupOptions(), recovery })) {
        core.addGroup("mark" in group ? group : this.#observed(group));
      }
      if (this.#featureLevel === OLDER_LEVEL) rejectNewerMessages(core);
      transport.listen(core);
      const start = (): void => {
        this.#core = core;
        this.#plans = plans;
        frontEnd?.serve(core, plans);
        core.start((failure) => {
          // A real process exits if it starts as the only member and its first write fails.
          if (failure === null) this.isReady = true;
          else this.#exitSoon(core);
        });
      };
      transport.addSeeds(this.seeds.map((id) => ({ id, address: addressOf(id) })));
      if (wrongDisk?.kind === "emptied") {
        transport.addSeeds(wrongDisk.peers.map((id) => ({ id, address: addressOf(id) })));
        bootstrap.check.start();
      }
      // As in `startPeers`: the only initial member needs no link to vote, so its replica waits.
      if (bootstrap.isEmpty && core.alone) startReplica = start;
      else start();
      if (!bootstrap.isEmpty && this.disk.boot > 1) transport.askForVerdict();
      wrongDisk?.started();
    });
  }

  #exitSoon(core: NodeCore): void {
    this.#world.events.in(0, () => {
      if (this.#core === core) this.kill();
    });
  }

  #newGroup(seed: GroupSeed): RecoveredGroup {
    const group = newGroup(this.#groupOptions(), seed);
    // The machine of a snapshot comes from `newMachine`, so it is observed already.
    if (seed.snapshot === undefined) return this.#observed(group);
    this.#world.tally.add("replicas joined");
    observePaxos(group.id, group.paxos, this.#witness);
    this.#witness.restored(group);
    return group;
  }

  /** Kills the process and changes the disk. `wrongDisk` is null for the node's own disk. */
  mount(disk: SimDisk, wrongDisk: WrongDisk | null): void {
    const remount = (): void => {
      this.#remount = null;
      this.disk = disk;
      this.#wrongDisk = wrongDisk;
    };
    this.#remount = remount;
    if (this.up) this.kill();
    else remount();
  }

  /** The node's own disk never counts as empty: a run begins with a cluster that has already bootstrapped. */
  #bootstrap(
    recovery: Recovery,
    scheduler: Scheduler,
    onPassed: () => void,
  ): { readonly check: BootstrapCheck; isEmpty: boolean } {
    const wrongDisk = this.#wrongDisk;
    const { peers = [], waitMs = 0 } = wrongDisk ?? {};
    const isEmpty = this.isEmptied && isEmptyDirectory(recovery, this.disk.peers.size);
    const check = new BootstrapCheck({
      ...{ isEmpty, peers, waitMs, scheduler },
      joins: !this.#world.cluster.founders.includes(this.id),
      onPassed: () => {
        if (wrongDisk?.passed() !== true) return;
        bootstrap.isEmpty = false;
        onPassed();
      },
      onVerdict: (verdict) => this.#stopForGood(verdict),
      onBlocked: () => undefined,
    });
    const bootstrap = { check, isEmpty };
    return bootstrap;
  }

  /**
   * Stores a peer's permanent rejection and stops the node, as `storeVerdict` and `startNode` do. Throws if the
   * rejection is unjustified.
   */
  #stopForGood({ kind, peer, reason }: Verdict): void {
    const { network, tally } = this.#world;
    const isDeserved =
      kind === this.#wrongDisk?.kind ||
      (kind === "removed" && network.dismissed.has(this.id)) ||
      (kind === "replaced" && network.successor !== null);
    if (!isDeserved) {
      const what = `node ${peer} stops node ${this.id} as ${kind}: ${reason}`;
      throw new Violation("no healthy node gets a verdict", what);
    }
    tally.add(`${kind} nodes stopped`);
    this.disk.verdict = kind;
    this.#wrongDisk?.stopped();
    this.#process?.exit();
  }

  /** Kills the process, if there is one. */
  kill(): void {
    this.#process?.kill();
  }

  /** Cuts the power. The process dies, and unsynced writes may be lost. */
  losePower(): void {
    this.#losesPower = true;
    if (this.up) this.kill();
    else this.#powerLost();
  }

  /** Sends a pipeline to the process. Returns false if no process is listening. */
  request(pipeline: readonly { readonly ask: Ask; readonly sink: RoutedSink }[]): boolean {
    const process = this.#process;
    const core = this.#core;
    if (process === null || core === null) return false;
    if (pipeline[0] !== undefined) this.#armStall(process, core, pipeline[0].ask);
    const receive = (): void => {
      for (const [at, { ask, sink }] of pipeline.entries()) dispatch(core, ask, sink, at === 0);
    };
    if (process.running) process.enter(receive);
    else process.post(0, receive);
    return true;
  }

  /** Connects a lock client. Returns null if no process is running. */
  connect(id: number, user: ConnectionUser): SimConnection | null {
    const process = this.#process;
    const core = this.#core;
    const plans = this.#plans;
    if (process === null || core === null || plans === null) return null;
    const forget = (connection: SimConnection): void => {
      this.#connections.delete(connection);
    };
    const { identities } = this.#world.cluster.swarm;
    const connection = new SimConnection(id, { process, core, plans, identities, forget }, user);
    this.#connections.add(connection);
    return connection;
  }

  /** Runs an admin command, as a client of this node would. */
  admin(args: readonly string[], sink: ReplySink): void {
    const core = this.#core;
    if (args[0] === "PAXOS.REMOVENODE" || args[0] === REMOVE_SEVERAL)
      for (const id of args.slice(1)) this.#world.network.dismissed.add(Number(id));
    this.#process?.post(0, () => core?.admin.request(args, sink));
  }

  view(): NodeView {
    return {
      id: this.id,
      clockMs: this.#clock.peekMs(),
      awakeSinceMs: this.#clock.peekAwakeSinceMs,
      groups: this.up ? (this.#core?.replica.groups ?? []) : [],
    };
  }

  /** Aims a stall at one of the clock readings between a read's two lease checks. */
  #armStall(process: SimProcess, core: NodeCore, ask: Ask): void {
    if (this.stallReadMs === 0 || !process.running) return;
    if (ask.kind !== "operation" || isWrite(ask.operation)) return;
    if (!core.replica.find(core.routes.groupOfOperation(ask.operation))?.leads) return;
    process.stallAfter(2, this.stallReadMs * 1000);
    this.stallReadMs = 0;
  }

  #groupOptions(): Omit<RecoveryOptions, "id" | "recovery"> {
    const { swarm, founders } = this.#world.cluster;
    const isFounder = founders.includes(this.id);
    return {
      self: this.id,
      machine: this.#machineParts(),
      initialMembers: isFounder
        ? founders.map((founder) => ({ id: founder, voter: true, address: addressOf(founder) }))
        : [],
      random: this.#random.split(`life ${this.life}`),
      paxos: {
        takesLeases:
          swarm.reads === "mixed"
            ? this.#random.split(`reads ${this.life}`).chance(1, 2)
            : swarm.reads === "lease",
        leaseMs: swarm.leaseMs,
        clockDriftPpm: swarm.driftPpm,
        distantMs: swarm.early ? 0 : Infinity,
        pageEntries: swarm.pageEntries,
        electionTicksMin: ELECTION_TICKS,
        electionTicksMax: 2 * ELECTION_TICKS,
      },
    };
  }

  #observed(group: RecoveredGroup): RecoveredGroup {
    observePaxos(group.id, group.paxos, this.#witness);
    observeMachine(group.id, group.machine, this.#witness);
    this.#witness.restored(group);
    return group;
  }

  #machineParts(): MachineParts {
    const { groups, receiptKeptMs } = this.#world.cluster.swarm;
    return {
      limits: { receiptKeptMs },
      featureLevel: this.#featureLevel,
      groups,
      scripts: this.#world.cluster.scripts ?? nativeScripts,
      commands: machineCommands,
    };
  }

  #timings(): Partial<Timings> {
    const { swarm } = this.#world.cluster;
    return {
      tickMs: tickMsOf(swarm),
      requestTimeoutMs: swarm.requestTimeoutMs,
      forwardRetryMs: swarm.requestTimeoutMs / 3,
      storageRetryMs: 50,
      storagePatienceMs: swarm.requestTimeoutMs,
      diskPatienceMs: 2 * swarm.leaseMs,
      // A follower answers early only after a report, which is sent with every fifth policy run.
      policyMs: swarm.leaseMs / (swarm.early ? 6 : 2),
      steadyMs: 3 * swarm.leaseMs,
      handbackIntervalMs: swarm.leaseMs,
      stopHandoverMs: 500,
      snapshotPatienceMs: 4 * swarm.leaseMs,
      adminTimeoutMs: swarm.requestTimeoutMs,
      // The known seeds were found without this wait, which only makes a command start later.
      adminPatienceMs: 0,
      drainTimeoutMs: swarm.requestTimeoutMs,
      balanceMs: swarm.balanceLeases * swarm.leaseMs,
      replaceAfterMs: 3 * swarm.leaseMs,
      counterMarkMs: swarm.recovery === "abandon" ? 5 * swarm.leaseMs : Infinity,
      sessionGraceMs: swarm.sessionGraceMs,
      sessionTimeoutMs: swarm.sessionTimeoutMs,
    };
  }

  #newClock(): NodeClock {
    return new NodeClock(this.#world.events, {
      monotonicMs: this.#random.below(1_000_000),
      wallMs: this.#wallMs,
      ppm: this.ppm,
      onReading: () => this.#process?.read(),
    });
  }

  #killed(): void {
    this.#stalls = this.stalls;
    this.#process = null;
    this.#core = null;
    this.#plans = null;
    this.isReady = false;
    const connections = [...this.#connections];
    this.#connections.clear();
    for (const connection of connections) connection.lost();
    // After a power cut, the peers see no connection close.
    this.#world.network.detach(this.id, this.#random.chance(1, 3) || this.#losesPower);
    this.#witness.killed(this.disk.crashed());
    if (this.#losesPower) this.#powerLost();
    this.#remount?.();
  }

  #powerLost(): void {
    this.#losesPower = false;
    this.#witness.powerLost(this.disk.losePower());
  }
}

/** 32 hexadecimal digits. */
function sessionId(random: Prng): string {
  let id = "";
  for (let digit = 0; digit < 32; digit += 1) id += random.below(16).toString(16);
  return id;
}
