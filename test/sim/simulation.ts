/**
 * One simulation run: a cluster with its clients, faults and checkers, in virtual time.
 *
 * In the first phase, faults are injected and only safety is checked. In the second, all faults are healed
 * and the cluster must come to rest within a time limit: every group has a leader, every call has a reply,
 * and all replicas have the same log index and state. Finally, every key is read through every node and the
 * history is checked.
 */
import { present } from "../../src/base/assert.ts";
import type { GroupId, NodeId, LogIndex } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { WINDOW_ENTRIES } from "../../src/base/limits.ts";
import { encodeMembers } from "../../src/paxos/members.ts";
import type { RecoveredGroup } from "../../src/replica/options.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { groupOfKey } from "../../src/base/slots/hash-slot.ts";
import { decodeMap, foundedGroups, foundersOf } from "../../src/machine/cluster/cluster-map.ts";
import type { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { decodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeGroupMeta } from "../../src/wire/state-codec.ts";
import { isFormerMember } from "../../src/router/former-member.ts";
import { Acknowledged } from "./checkers/acknowledged.ts";
import { Agreement } from "./checkers/agreement.ts";
import { AtomicPuts } from "./checkers/atomic-puts.ts";
import { Bounds } from "./checkers/bounds.ts";
import type { Checker, Step, WorldView } from "./checkers/checker.ts";
import { examines, Violation } from "./checkers/checker.ts";
import { Elements } from "./checkers/elements.ts";
import { HolderClients } from "./checkers/holder-clients.ts";
import { Exclusion } from "./checkers/exclusion.ts";
import { GroupTimeIsSlow } from "./checkers/group-time.ts";
import { Linearizable } from "./checkers/linearizable.ts";
import { Memory } from "./checkers/memory.ts";
import { LockAnswers } from "./checkers/lock-answers.ts";
import { LockBound } from "./checkers/lock-bound.ts";
import { LockClosed } from "./checkers/lock-closed.ts";
import { LockDeadlocks } from "./checkers/lock-deadlocks.ts";
import { LockDelivered } from "./checkers/lock-delivered.ts";
import type { DeadlockTerms } from "./checkers/lock-deadlocks.ts";
import { LockList } from "./checkers/lock-list.ts";
import { LockOrder } from "./checkers/lock-order.ts";
import { LockQueue } from "./checkers/lock-queue.ts";
import { LockRefused } from "./checkers/lock-refused.ts";
import { LockTimeouts } from "./checkers/lock-timeouts.ts";
import { LockTold } from "./checkers/lock-told.ts";
import { LockWatch } from "./checkers/lock-watch.ts";
import { MovedLeases } from "./checkers/moved-leases.ts";
import { MovesStick } from "./checkers/moves-stick.ts";
import { OneLease } from "./checkers/one-lease.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { newMachine } from "../../src/node/recovery.ts";
import { ResendRun } from "./resends/resend-run.ts";
import { nativeScripts } from "./script-engine.ts";
import { WholeEntries } from "./whole-entries.ts";
import { countEarlyAnswers } from "./early-answers.ts";
import { PacedWaits } from "./checkers/paced-waits.ts";
import { SameEvents } from "./checkers/same-events.ts";
import { SameState } from "./checkers/same-state.ts";
import { moveStepOf, SlotOwners } from "./checkers/slot-owners.ts";
import { TokensRise } from "./checkers/tokens.ts";
import { Clients, isLock, wasGranted } from "./clients/clients.ts";
import type { DiskWitness } from "./host/disk.ts";
import { DiskFault, SimDisk } from "./host/disk.ts";
import { EmptyDisks } from "./empty-disks.ts";
import { EventQueue } from "./event-queue.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import { FaultInjector } from "./fault-injector.ts";
import type { Fault } from "./faults.ts";
import { aimedFault, planFaults } from "./faults.ts";
import { ElementClients, elementKeysOf } from "./clients/element-clients.ts";
import { AddressChanges } from "./address-changes.ts";
import { HistoryRun } from "./history-run.ts";
import { LOCK_KEYS, LockClients } from "./clients/lock-clients.ts";
import { claimOf } from "./lock-history.ts";
import { Network } from "./host/network.ts";
import { Operator } from "./operator.ts";
import { PlacementRun } from "./placement/placement-run.ts";
import { holdQuietly } from "./placement/quiet-clients.ts";
import { CollectionClients, collectionLocksOf } from "./clients/collection-clients.ts";
import { CROWD_TAG, CrowdClients } from "./clients/crowd-clients.ts";
import { Places } from "./checkers/places.ts";
import { PlaceClients } from "./clients/place-clients.ts";
import { PollingClients } from "./clients/polling-clients.ts";
import { REDLOCK_KEYS, RedlockClients } from "./clients/redlock-clients.ts";
import type { NodeWitness, World } from "./sim-node.ts";
import { SimNode } from "./sim-node.ts";
import { SOLE_KEYS, SoleClient } from "./clients/sole-client.ts";
import { PreferenceRun } from "./preference-run.ts";
import { isNewLog, relabelled } from "./split/new-first-group.ts";
import { SplitRun } from "./split/split-run.ts";
import { TenantClient } from "./clients/tenant-client.ts";
import type { Swarm } from "./swarm.ts";
import { drawSwarm, groupsMaxOf, tickMsOf } from "./swarm.ts";
import type { Count } from "./tally.ts";
import { Tally } from "./tally.ts";
import type { TraceLevel } from "./trace.ts";
import { NONE, Trace } from "./trace.ts";
import { Turnover } from "./turnover.ts";
import { UpgradeRun } from "./upgrade-run.ts";
import { startFileDamage } from "./file-damage.ts";
import { startStateScans } from "./state-scans.ts";
import { MigrationRun } from "./migration-run.ts";

export interface RunOptions {
  readonly seed: string;
  readonly given: Partial<Swarm>;
  /** Numbers of planned faults to leave out. */
  readonly without: ReadonlySet<number>;
  readonly trace: TraceLevel;
  readonly write: (line: string) => void;
}

/** The intervals of the cheap and the expensive state checks, in virtual milliseconds. */
const LOOK_EVERY_MS = 1;
const COMPARE_EVERY_MS = 400;
/** How often to check whether the healed cluster has come to rest. */
const REST_EVERY_MS = 50;
/** How often to check the healed cluster for overdue replies and deadlines. */
const FORGOTTEN_EVERY_MS = 100;
/** The time allowed for an expiry to be applied on every node: ticks, disks and the network. */
const SLACK_MS = 500;
/** One in HOLE_ODDS proposals that follow an undecided entry causes a log gap, up to HOLES_MAX per run. */
const HOLE_ODDS = 20;
const HOLES_MAX = 2;
/** Paced waits are far more frequent than move steps, so only one in this many may attract a fault. */
const PACED_AIM_ODDS = 2;
const EARLY_AIM_ODDS = 2;
/** Without faults, every group has a leader by this time. */
const CALM_FROM_MS = 1_500;
/** Without faults, a deadlock must be detected within a second. */
const CALM_TERMS: DeadlockTerms = { patienceMs: 1_000, skewMs: 50 };
/** After faults, detection is slower and group time may have paused. */
const ROUGH_TERMS: DeadlockTerms = { patienceMs: 3_000, skewMs: 3_000 };

const MAP_OPERATIONS: readonly Operation["kind"][] = [
  "map-change",
  "placement-change",
  "split-change",
];

/** The cluster did not come to rest in time after everything was healed. */
export class NotAlive extends Error {
  override readonly name = "NotAlive";
}

export class Simulation implements World, FaultyWorld {
  readonly swarm: Swarm;
  readonly tally = new Tally();
  readonly trace: Trace;
  readonly events = new EventQueue();
  readonly network: Network;
  readonly cluster: World["cluster"];
  readonly faults: readonly Fault[];
  readonly olderOdds: number;
  readonly #root: Prng;
  readonly #nodes: SimNode[] = [];
  readonly clients: Clients;
  readonly lockClients: LockClients;
  readonly elementClients: ElementClients;
  readonly #soleClient: SoleClient;
  readonly #tenantClient: TenantClient;
  readonly #migration: MigrationRun;
  readonly #redlock: RedlockClients;
  readonly #resends: ResendRun;
  readonly historyRun: HistoryRun | null;
  readonly upgrades: UpgradeRun | null;
  readonly #operator: Operator;
  /** Null in a run without placement. */
  readonly #placement: PlacementRun | null;
  /** Null in a run without a split. */
  readonly #split: SplitRun | null;
  readonly #aim: Prng;
  readonly #aimHoles: Prng;
  #holes = 0;
  /** The number of groups that the cluster map has created. */
  #groups: number;
  #mapText = "";
  readonly #lockQueue: LockQueue;
  readonly #lockDeadlocks: LockDeadlocks;
  readonly #lockClosed: LockClosed;
  readonly #lockAnswers: LockAnswers;
  readonly #injector: FaultInjector;
  readonly #emptyDisks: EmptyDisks;
  readonly #addresses: AddressChanges | null;
  readonly #checkers: Checker[];
  readonly #handlers = new Map<Step["kind"], readonly ((step: Step) => void)[]>();
  readonly #acknowledged: Acknowledged;
  readonly #agreement: Agreement;
  readonly #owners: SlotOwners;
  readonly #movesStick: MovesStick;
  readonly #sameState: SameState;
  readonly #sameEvents = new SameEvents();
  readonly #linearizable: Linearizable;
  readonly #oneLease = new OneLease();
  readonly #bounds: Bounds;
  readonly #pacedWaits = new PacedWaits(this.tally, (group) => {
    if (this.#aim.chance(1, PACED_AIM_ODDS)) this.#aimAt(group, "faults aimed at a paced wait");
  });
  readonly #whole = new WholeEntries((group) =>
    newMachine(
      {
        featureLevel: Infinity,
        groups: this.swarm.groups,
        limits: { receiptKeptMs: this.swarm.receiptKeptMs },
        scripts: nativeScripts,
        commands: machineCommands,
      },
      group,
    ),
  );
  #running: SimNode | null = null;
  #healed = false;
  /** The start of the fault-free period. */
  #calmMs = Infinity;
  #connections = 0;
  /** Per group: the leader's ballot at the last check (0 without a leader), and when it was first seen. */
  readonly #led: { readonly ballot: number; readonly sinceMs: number }[];

  constructor(options: RunOptions) {
    this.#root = new Prng(options.seed);
    this.swarm = drawSwarm(this.#root.split("swarm"), options.given);
    const { swarm, events, tally } = this;
    // A migration waits until the last node is upgraded.
    this.olderOdds = swarm.migration === true ? 16 : 4;
    this.trace = new Trace(options.trace, options.write);
    this.network = new Network(events, this.#root.split("network"), {
      options: {
        mode: swarm.mode,
        leastUs: 50,
        mostUs: swarm.delayUsMost,
        lateOdds: swarm.lateOdds,
        lateUs: 400_000,
        lossOdds: swarm.lossOdds,
        doubleOdds: swarm.doubleOdds,
        patienceUs: swarm.linkPatienceMs * 1000,
        redialUs: 30_000,
        checksMembers: swarm.turnover || (swarm.placement !== "off" && !swarm.split),
      },
      tally,
      trace: this.trace,
    });
    const groupsMax = groupsMaxOf(swarm);
    this.#groups = swarm.groups;
    this.#led = Array.from({ length: groupsMax }, () => ({ ballot: 0, sinceMs: 0 }));
    const founders = Array.from({ length: swarm.nodes }, (_, index) => index + 1);
    this.cluster = { swarm, founders };
    this.#agreement = new Agreement(groupsMax, founders);
    const committed = (group: GroupId, index: LogIndex): number | null =>
      this.#agreement.committed(group, index);
    this.#owners = new SlotOwners({ groups: swarm.groups, groupsMax }, tally);
    this.#movesStick = new MovesStick(tally, (group) => this.#owners.ownedBy(group));
    this.#sameState = new SameState(groupsMax);
    this.#acknowledged = new Acknowledged(groupsMax);
    this.#bounds = new Bounds(WINDOW_ENTRIES);
    this.#linearizable = new Linearizable(
      { driftPpm: 2 * swarm.driftPpm },
      (call) => this.#acknowledged.appliedMs(call) !== null,
      (call) => this.#acknowledged.appliedMs(call),
    );
    const twins = (): LockQueue["twins"] => this.#lockQueue.twins;
    this.#lockDeadlocks = new LockDeadlocks(twins, this.#isCalm ? CALM_TERMS : ROUGH_TERMS);
    this.#lockClosed = new LockClosed(twins);
    this.#lockQueue = new LockQueue(groupsMax, tally, (refused, nowMs) => {
      this.#lockDeadlocks.refused(refused, nowMs);
    });
    this.#lockAnswers = new LockAnswers(swarm);
    const lockCheckers: readonly Checker[] = [
      ...(swarm.polling ? [new Places(tally)] : []),
      // The checkers after this one use the state of its reference model.
      this.#lockQueue,
      this.#lockDeadlocks,
      this.#lockClosed,
      new LockList(twins),
      new LockDelivered(twins),
      new LockTold(swarm.driftPpm, swarm.sessionGraceMs),
      new LockRefused(twins),
      new LockOrder(tally),
      new LockWatch(twins, swarm.driftPpm),
      new LockTimeouts(swarm.driftPpm),
      // The leader counts the timeout in whole ticks.
      new LockBound(twins, swarm.driftPpm, {
        silenceMs: swarm.sessionTimeoutMs - tickMsOf(swarm),
        graceMs: swarm.sessionGraceMs,
      }),
      this.#lockAnswers,
    ];
    const elementKeys = elementKeysOf(swarm);
    const elements = new Elements(elementKeys, (key) => groupOfKey(key, swarm.groups));
    this.#checkers = [
      this.#agreement,
      new Memory(this.#agreement),
      this.#sameState,
      this.#sameEvents,
      new GroupTimeIsSlow({
        groups: groupsMax,
        driftPpm: swarm.driftPpm,
        committed,
        turnBeganMs: () => (this.#running?.process?.enteredUs ?? 0) / 1000,
      }),
      new TokensRise(groupsMax),
      new MovedLeases(),
      this.#movesStick,
      this.#acknowledged,
      new Exclusion(swarm.driftPpm, isLock),
      new AtomicPuts(),
      ...(swarm.identities ? [new HolderClients()] : []),
      this.#linearizable,
      ...(swarm.lockClients === 0 ? [] : lockCheckers),
      ...(swarm.elementClients === 0 ? [] : [elements]),
    ];
    for (const id of founders) this.addNode(id);
    this.clients = new Clients(events, this.#root.split("clients"), {
      swarm,
      servers: this.#servers(),
      witness: this.#clientsWitness(),
    });
    this.lockClients = new LockClients(events, this.#root.split("lock clients"), {
      swarm,
      servers: this.#lockServers(),
      witness: this.#lockClientsWitness(),
    });
    this.elementClients = new ElementClients(events, this.#root.split("element clients"), {
      count: swarm.elementClients,
      keys: elementKeys,
      servers: this.#lockServers(),
      witness: {
        put: (element) => {
          elements.put(element);
        },
        taken: (element) => {
          elements.taken(element);
        },
        did: (what) => {
          tally.add(what);
        },
      },
    });
    this.faults = planFaults(this.#root.split("faults"), swarm).filter(
      ({ id }) => !options.without.has(id),
    );
    this.#injector = new FaultInjector(this, this.#root.split("injector"));
    this.#emptyDisks = new EmptyDisks(this, this.#root.split("empty disks"));
    this.#soleClient = new SoleClient(this, this.#root.split("sole client"));
    this.#tenantClient = new TenantClient(this, this.#root.split("tenant client"));
    this.#migration = new MigrationRun(this, this.#root.split("migration"));
    this.#redlock = new RedlockClients(this, this.#root.split("redlock"), this.#injector);
    this.#resends = new ResendRun(this, this.#root.split("resends"));
    const inUse = [
      ...Array.from({ length: 4 }, () => this.#resends.keys).flat(),
      ...Array.from({ length: 8 }, () => collectionLocksOf(swarm).map(({ key }) => key)).flat(),
      ...(swarm.paced ? Array.from({ length: 40 }, () => CROWD_TAG) : []),
      ...(swarm.redlock ? Array.from({ length: 8 }, () => REDLOCK_KEYS).flat() : []),
      ...[...Object.values({ ...this.clients.keys }).flat(2), ...SOLE_KEYS],
      ...(swarm.lockClients === 0 ? [] : [...LOCK_KEYS, ...LOCK_KEYS]),
      ...(swarm.elementClients === 0 ? [] : Array.from({ length: 8 }, () => elementKeys).flat()),
    ];
    this.#operator = new Operator(this, this.#root.split("operator"), () => {
      const waitedFor = twins().flatMap(({ state }) => state.waiters.flatMap(({ keys }) => keys));
      return [...inUse, ...Array.from({ length: 30 }, () => waitedFor).flat()];
    });
    this.#placement =
      swarm.placement === "off"
        ? null
        : new PlacementRun(this, this.#root.split("placement"), this.#injector, inUse);
    this.#checkers.push(...(this.#placement?.checkers ?? []));
    if (swarm.redlock) this.#checkers.push(this.#redlock.tokens);
    this.#split = swarm.split
      ? new SplitRun(this, this.#root.split("split"), {
          ownedBy: (group) => this.#owners.ownedBy(group),
          starting: () => this.#placement?.heal(),
        })
      : null;
    if (this.#split !== null) this.#checkers.push(this.#split.sides);
    this.upgrades = swarm.upgrades ? new UpgradeRun(this, this.#root.split("upgrades")) : null;
    this.historyRun = swarm.history ? new HistoryRun(events, this.#root.split("history")) : null;
    if (this.historyRun !== null) this.#checkers.push(this.historyRun.checker);
    // The cached handlers would miss a checker that is added later.
    Object.freeze(this.#checkers);
    this.#handlers.clear();
    this.#addresses = swarm.addresses
      ? new AddressChanges(this, this.#root.split("addresses"))
      : null;
    this.#aim = this.#root.split("aim");
    this.#aimHoles = this.#root.split("holes");
  }

  get nodes(): readonly SimNode[] {
    return this.swarm.split ? this.#nodes.filter(({ hasSeceded }) => !hasSeceded) : this.#nodes;
  }

  get machines(): readonly SimNode[] {
    return this.#nodes;
  }

  /** True if this run has no faults or other disruptions. */
  get #isCalm(): boolean {
    const { faults, redlock, turnover, placement } = this.swarm;
    return faults.length === 0 && !redlock && !turnover && placement === "off";
  }

  /** Adds a machine with an empty disk. */
  addNode(id: NodeId): SimNode {
    const random = this.#root.split(`node ${id}`);
    const disk = this.newDisk(id, random.split("disk"));
    const node = new SimNode(this, {
      id,
      disk,
      random: random.split("machine"),
      ppm: this.drawPpm(random.split("rate")),
      witness: this.#nodeWitness(id),
    });
    this.#nodes.push(node);
    return node;
  }

  newDisk(id: NodeId, random: Prng): SimDisk {
    const { swarm } = this;
    const witness: DiskWitness = {
      durable: (commit) => {
        this.tally.add("commits on disk");
        this.line("durable", id, NONE, commit.log.length, commit.promises.length);
        this.step({ kind: "durable", node: id, commit });
      },
      checkpointed: (group, index) => {
        this.tally.add("checkpoints");
        this.line("checkpoint", id, group, index, NONE);
      },
      dropped: (mark) => {
        this.tally.add("replicas dropped");
        this.line("drop-replica", id, mark.group, mark.through, mark.promised);
        this.step({ kind: "dropped", node: id, mark });
      },
    };
    return new SimDisk({
      groups: groupsMaxOf(swarm),
      random,
      timing: {
        leastUs: 50,
        mostUs: swarm.diskUsMost,
        slowOdds: swarm.slowDiskOdds,
        slowUs: 150_000,
      },
      witness,
      checkMeta: (meta) => decodeGroupMeta(meta) !== null,
    });
  }

  /** Draws a clock drift within the nodes' tolerance, or beyond it if `driftFactor` is above 1. */
  drawPpm(random: Prng): number {
    const most = this.swarm.driftPpm * this.swarm.driftFactor;
    return most === 0 ? 0 : random.between(0, 2 * most) - most;
  }

  /** Runs both phases and judges the history; throws when something is wrong. */
  run(): Tally {
    for (const node of this.#nodes) this.boot(node);
    for (const fault of this.faults) {
      this.events.in(fault.atMs * 1000, () => {
        if (!this.#healed) this.#injector.inject(fault);
      });
    }
    for (let added = 0; added < this.swarm.addedNodes; added += 1) this.#injector.grow();
    if (this.swarm.emptyDisks) this.#emptyDisks.start();
    this.#addresses?.start();
    if (this.swarm.turnover)
      new Turnover(this, this.#root.split("turnover"), this.#injector).start();
    if (this.swarm.damage) startFileDamage(this, this.#root.split("damage"), () => this.#healed);
    if (this.swarm.verify) startStateScans(this, this.#root.split("scans"), () => this.#healed);
    this.#lookAgain();
    this.#compareAgain();
    if (this.#isCalm)
      this.events.in(CALM_FROM_MS * 1000, () => {
        this.#beginCalm();
      });
    this.clients.start();
    this.lockClients.start();
    this.elementClients.start();
    if (this.swarm.tenant) this.#tenantClient.start();
    if (this.swarm.migration === true) this.#migration.start();
    const collections = new CollectionClients(this, this.#root.split("collection clients"));
    collections.start();
    const crowd = new CrowdClients(this, this.#root.split("crowd"));
    if (this.swarm.paced) crowd.start();
    if (this.swarm.polling) {
      const { returned } = this.#clientsWitness();
      new PollingClients(this, this.#root.split("polling clients"), returned).start();
      new PlaceClients(this, this.#root.split("place clients")).start();
    }
    if (this.swarm.moves || this.swarm.scripts) this.#soleClient.start();
    if (this.swarm.redlock) this.#redlock.start();
    this.#resends.start();
    const preference = new PreferenceRun(this, this.#root.split("preference"));
    if (this.swarm.preference) preference.start();
    this.upgrades?.start();
    if (this.swarm.moves) this.#operator.start();
    this.#placement?.start();
    this.#split?.start();
    const endUs = this.swarm.ticks * 1000;
    while (this.#split?.isOver === false && this.events.nowUs < endUs) {
      this.events.runUntil(this.events.nowUs + REST_EVERY_MS * 1000);
    }
    if (this.#split === null) this.events.runUntil(endUs);
    this.upgrades?.stop();
    this.#heal();
    this.events.runUntil(this.events.nowUs + this.swarm.aftermathMs * 1000);
    this.clients.stop();
    this.lockClients.stop();
    this.elementClients.stopped = true;
    this.#soleClient.stopped = true;
    this.#tenantClient.stopped = true;
    this.#migration.stopped = true;
    collections.stopped = true;
    crowd.stopped = true;
    preference.isStopped = true;
    this.#redlock.stopped = true;
    this.#resends.stop();
    this.#operator.stop();
    this.#placement?.stop();
    this.#awaitRest();
    this.clients.readEverything();
    this.#awaitRest();
    this.#resends.check();
    this.#split?.inspect();
    if (this.swarm.preference) preference.finish();
    this.upgrades?.finish();
    this.#endSessions();
    if (this.#placement !== null && this.swarm.endsQuietly) holdQuietly(this);
    this.#addresses?.check();
    this.historyRun?.finish(this.tally);
    this.#judge();
    return this.tally;
  }

  /** Starts a node. After a disk fault, the start is retried or the node is retired. */
  boot(node: SimNode): void {
    if (!node.mayBoot) return;
    try {
      node.boot();
      this.tally.add("restarts");
      this.line("start", node.id, NONE, node.disk.boot, NONE);
      if (node.disk.rotten > 0) {
        throw new Violation("checksums", `node ${node.id} starts on a disk with rotten bits`);
      }
    } catch (thrown) {
      if (!(thrown instanceof DiskFault)) throw thrown;
      this.line("refused-start", node.id, NONE, NONE, NONE);
      if (thrown.transient) {
        this.tally.add("read errors");
        this.events.in(20_000, () => {
          this.boot(node);
        });
      } else if (node.disk.rotten === 0) {
        // The node itself wrote inconsistent or unreadable rows.
        const what = `node ${node.id} refuses what it wrote itself: ${thrown.message}`;
        throw new Violation("a sound disk is read", what);
      } else {
        this.tally.add("rotten bits found", node.disk.rotten);
        node.disk.rotten = 0;
        this.#injector.replace(node, "unreadable");
      }
    }
  }

  step(whole: Step): void {
    const step = this.#split === null ? whole : this.#split.divert(whole);
    if (step === null) return;
    let handlers = this.#handlers.get(step.kind);
    if (handlers === undefined) {
      handlers = this.#checkers
        .filter((checker) => examines(checker, step.kind))
        .flatMap((checker) => checker.onStep?.bind(checker) ?? []);
      this.#handlers.set(step.kind, handlers);
    }
    for (const handler of handlers) handler(step);
  }

  line(
    kind: Parameters<Trace["line"]>[0],
    node: number,
    group: number,
    a: number,
    b: number,
  ): void {
    this.trace.line(kind, this.events.nowUs, node, group, a, b);
  }

  /** All nodes and groups, one per line, for the report of a failure. */
  describe(): readonly string[] {
    const lines: string[] = [];
    for (const node of this.#nodes) {
      const { id, life, core, up, retired } = node;
      const state = retired ? "retired" : up ? "up" : "down";
      lines.push(`  node ${id}  ${state}  life ${life}  clock ${node.clock.peekMs().toFixed(3)}`);
      for (const group of (up ? core?.replica.groups : undefined) ?? []) {
        lines.push(`    group ${group.id}  ${group.paxos.describe()}`);
      }
    }
    const maps = this.#nodes.flatMap(({ core }) => core?.routes.map.placement ?? []);
    const [newest] = maps.sort((one, other) => other.version - one.version);
    return newest === undefined ? lines : [...lines, `  placement ${JSON.stringify(newest)}`];
  }

  // ── witnesses ───────────────────────────────────────────────────────────────────────────────

  #nodeWitness(id: NodeId): NodeWitness {
    const node = (): SimNode => this.node(id);
    return {
      created: (core) => {
        this.#placement?.observe(node(), core);
        this.#split?.observe(node(), core);
        if (!this.swarm.early) return;
        countEarlyAnswers(core, this.tally, (group) => {
          if (this.#aim.chance(1, EARLY_AIM_ODDS))
            this.#aimAt(group, "faults aimed at an early answer");
        });
      },
      whole: this.swarm.sliced ? this.#whole : undefined,
      sliced: (group) => {
        this.tally.add("unfinished slices");
        if (this.#placement !== null) this.#placement.feeds.isSliced = true;
        this.#aimAt(group, "faults aimed at a slice");
      },
      needsAllEvents: (group, index) =>
        this.historyRun?.checker.isNew(group, index) === true ||
        this.#placement?.feeds.isNew(group, index) === true ||
        (this.swarm.redlock && this.#redlock.tokens.isNew(group, index)),
      proposed: (group, index, value) => {
        this.line("propose", id, group, index, value.length);
        this.#running = node();
        this.step({ kind: "proposed", node: id, group, index, value, nowMs: this.events.nowMs });
        if (this.swarm.moves) this.#proposed(group, value);
        this.#aimAtOpenEntry(node(), value);
      },
      effect: (group, effect) => {
        if (effect.kind === "commit") {
          const { index, members } = effect;
          const value = members === null ? effect.value : encodeMembers(members);
          this.line("commit", id, group, index, value.length);
          const voters = members?.filter(({ voter }) => voter).map((member) => member.id) ?? null;
          if (voters !== null) {
            this.tally.add("member changes");
            this.line("member", id, group, index, voters.length);
          }
          const { life } = node();
          const ids = members?.map((member) => member.id) ?? null;
          this.step({
            kind: "committed",
            node: id,
            life,
            group,
            index,
            value,
            voters,
            members: ids,
          });
        } else if (effect.kind === "role") {
          this.line("role", id, group, effect.leader ?? NONE, effect.ballot);
          if (effect.role === "leader") this.tally.add("leader changes");
        }
      },
      applied: (group, index, applied) => {
        const { operations } = applied.entry;
        this.line("apply", id, group, index, operations.length);
        this.tally.add("operations applied", operations.length);
        if (applied.isVoid) this.tally.add("void entries");
        else this.upgrades?.applied(applied.entry.level);
        if (applied.entry.level > FEATURE_LEVEL) this.tally.add("entries of a newer release");
        const nowMs = this.events.nowMs;
        this.#split?.applied(node(), group, index, applied);
        if (isNewLog(group, index)) {
          this.step({ kind: "applied", node: id, group, index, ...applied, nowMs });
          return;
        }
        const transfers = this.#owners.follow(group, index, applied);
        const { entry, isVoid, replies, outcomes, events, machine } = applied;
        this.step({
          kind: "applied",
          node: id,
          group,
          index,
          entry,
          isVoid,
          replies,
          outcomes,
          events,
          machine,
          transfers,
          nowMs,
        });
        if (!this.swarm.moves && this.#placement === null) return;
        for (const { way, packet } of transfers.values()) {
          if (way === "out") this.#soleClient.packetLeft(packet);
          this.#aimAt(group);
        }
        if (group === 0 && operations.some(({ kind }) => MAP_OPERATIONS.includes(kind))) {
          this.#noteFoundings(applied.machine);
        }
      },
      restored: (group) => {
        this.#restored(node(), group);
      },
      killed: ({ kept, lost }) => {
        this.tally.add("crashes");
        this.tally.add("writes kept by a crash", kept);
        this.tally.add("writes lost by a crash", lost);
        this.line("crash", id, NONE, lost, kept);
        this.#injector.crashed(node());
      },
      powerLost: (lost) => {
        this.tally.add("power cuts");
        this.tally.add("writes lost with the power", lost);
        this.line("power-loss", id, NONE, lost, NONE);
      },
      event: (event) => {
        if (event.kind === "balance" && event.reason.includes("the mean requests"))
          this.tally.add("moves for the load");
        if (event.kind !== "snapshot" || event.state !== "installed") return;
        this.tally.add("snapshots installed");
        const group = node().core?.replica.find(event.group);
        // A node that joins the group may create its replica later, and reports it then.
        if (group === undefined) return;
        this.line("install", id, group.id, group.machine.appliedIndex, NONE);
        this.#restored(node(), group);
      },
    };
  }

  #proposed(group: GroupId, value: Uint8Array): void {
    for (const step of decodeEntry(value)?.operations.map(moveStepOf) ?? []) {
      if (step === null || step.step === "pause") continue;
      if (step.step === "leave") this.#operator.leaves(step.move);
      this.#aimAt(group);
    }
  }

  /** Random loss rarely drops an undecided entry and delivers the next, so force it. Streams cannot do this. */
  #aimAtOpenEntry(leader: SimNode, value: Uint8Array): void {
    if (this.swarm.mode === "stream" || this.#healed || this.#holes === HOLES_MAX) return;
    const after = decodeEntry(value)?.proposal?.after ?? 0;
    if (after === 0 || !this.#aimHoles.chance(1, HOLE_ODDS)) return;
    this.#holes += 1;
    this.#injector.makeHole(leader);
  }

  #aimAt(group: GroupId, count: Count = "faults aimed at a move"): void {
    const fault = aimedFault(this.#aim, this.swarm, group);
    if (fault === null) return;
    this.events.in(this.#aim.pick([0, this.#aim.below(2 * this.swarm.delayUsMost)]), () => {
      if (this.#healed) return;
      this.tally.add(count);
      this.#injector.inject(fault);
    });
  }

  #noteFoundings(first: Machine): void {
    const text = first.inspect.document("cluster-map");
    if (text === this.#mapText) return;
    this.#mapText = text;
    const map = decodeMap(text, this.swarm.groups);
    this.#movesStick.noteMap(map);
    for (; this.#groups < foundedGroups(map); this.#groups += 1) {
      const members = foundersOf(map, this.#groups);
      const voters = members.filter(({ voter }) => voter).map(({ id }) => id);
      this.#agreement.founded(this.#groups, voters);
      this.#placement?.hosting.founded(
        this.#groups,
        members.map(({ id }) => id),
      );
      this.tally.add("groups founded");
      this.#aimAt(0);
    }
  }

  #restored(node: SimNode, { id, machine, paxos }: RecoveredGroup): void {
    const { appliedIndex } = machine;
    const { promised } = paxos;
    const { life } = node;
    this.step({
      kind: "restored",
      node: node.id,
      life,
      group: id,
      appliedIndex,
      promised,
      loggedIndex: paxos.nextIndex - 1,
      members: paxos.members.map((member) => member.id),
      machine,
      isEmptied: node.isEmptied,
    });
  }

  #serverIds(): readonly NodeId[] {
    return this.nodes.filter(({ retired }) => !retired).map(({ id }) => id);
  }

  #lockServers(): ConstructorParameters<typeof LockClients>[2]["servers"] {
    const serverIds = (): readonly NodeId[] => this.#serverIds();
    return {
      get ids() {
        return serverIds();
      },
      connect: (id, user) => {
        this.#connections += 1;
        return this.node(id).connect(this.#connections, user);
      },
    };
  }

  #lockClientsWitness(): ConstructorParameters<typeof LockClients>[2]["witness"] {
    const returned = this.#clientsWitness().returned;
    return {
      asked: (call) => {
        this.line("ask", call.node, NONE, call.client, call.id);
        this.tally.add("lock commands");
        this.tally.add("operations");
        this.step({ kind: "asked", call, nowMs: this.events.nowMs });
      },
      told: (call) => {
        this.line(
          call.outcome === "unknown" ? "cut-off" : "tell",
          call.node,
          NONE,
          call.client,
          call.id,
        );
        const claim = claimOf(call);
        if (
          claim !== null &&
          claim.waitMs > 0 &&
          call.outcome === "answered" &&
          call.reply === null
        )
          this.tally.add("waits that timed out");
        this.step({ kind: "told", call, nowMs: this.events.nowMs });
      },
      shared: (action, node, group) => {
        // The call was already counted as a lock call.
        this.tally.add("operations", -1);
        return this.clients.record(0, { node, group, action });
      },
      returned,
      disconnected: (connection, by) => {
        this.line("disconnect", NONE, NONE, connection, NONE);
        if (by === "client") this.step({ kind: "closed", connection, nowMs: this.events.nowMs });
        else this.step({ kind: "reset", connection, nowMs: this.events.nowMs });
      },
      walked: ({ fromMs, keys }) => {
        this.tally.add("walks through all locks");
        this.step({ kind: "walked", fromMs, keys, nowMs: this.events.nowMs });
      },
      did: (what) => {
        this.tally.add(what);
      },
    };
  }

  #clientsWitness(): ConstructorParameters<typeof Clients>[2]["witness"] {
    return {
      invoked: (call) => {
        this.line("invoke", call.node, call.group, call.client, call.id);
        this.tally.add("operations");
        this.step({ kind: "invoked", call, nowMs: this.events.nowMs });
      },
      returned: (call) => {
        const { outcome, action, reply } = call;
        const kind = outcome === "unknown" ? "give-up" : "return";
        this.line(kind, call.node, call.group, call.client, call.id);
        if (outcome === "refused") this.tally.add("refused");
        if (outcome === "unknown") this.tally.add(reply === null ? "timed out" : "unknown");
        if (wasGranted(call)) this.tally.add("grants");
        if (action.kind === "release" && reply === 1) this.tally.add("releases");
        if (action.kind === "extend" && reply === 1) this.tally.add("extensions");
        this.step({ kind: "returned", call, nowMs: this.events.nowMs });
      },
      died: () => {
        this.tally.add("clients that died");
      },
    };
  }

  #servers(): ConstructorParameters<typeof Clients>[2]["servers"] {
    // Until the faults end, some clients have not heard that a node was removed.
    const serverIds = (): readonly NodeId[] => [
      ...this.#serverIds(),
      ...this.#nodes.filter(({ isRevived }) => isRevived && !this.#healed).map(({ id }) => id),
    ];
    return {
      get ids() {
        return serverIds();
      },
      request: (id, operation, sink) =>
        this.node(id).request([{ ask: { kind: "operation", operation }, sink }]),
    };
  }

  node(id: NodeId): SimNode {
    return present(
      this.#nodes.find((node) => node.id === id),
      "the node exists",
    );
  }

  // ── periodic checks ─────────────────────────────────────────────────────────────────────────

  #view(): WorldView {
    const nodes = this.#nodes.map((node) =>
      node.hasSeceded ? relabelled(node.view(), groupsMaxOf(this.swarm)) : node.view(),
    );
    return { nowMs: this.events.nowMs, nodes };
  }

  #lookAgain(): void {
    this.events.in(LOOK_EVERY_MS * 1000, () => {
      const view = this.#view();
      this.#oneLease.onState(view);
      this.#bounds.onState(view);
      if (this.swarm.paced) this.#pacedWaits.check(this.#nodes, LOOK_EVERY_MS);
      this.#lookAgain();
    });
  }

  #compareAgain(): void {
    this.events.in(COMPARE_EVERY_MS * 1000, () => {
      this.#sameState.onState(this.#view());
      this.#compareAgain();
    });
  }

  // ── the end ─────────────────────────────────────────────────────────────────────────────────

  #heal(): void {
    this.#healed = true;
    this.#beginCalm();
    this.line("heal", NONE, NONE, NONE, NONE);
    this.network.heal();
    this.#redlock.healed = true;
    this.historyRun?.heal();
    this.#emptyDisks.heal();
    this.#addresses?.heal();
    this.#placement?.heal();
    if (this.#split !== null) this.#split.isHealed = true;
    this.#injector.heal();
  }

  #beginCalm(): void {
    if (this.#calmMs !== Infinity) return;
    this.#calmMs = this.events.nowMs;
    if (this.swarm.lockClients > 0) this.#lookForForgotten();
  }

  #awaitRest(): void {
    const endUs = this.events.nowUs + this.swarm.quietMs * 1000;
    let why = this.#unrest();
    while (why !== null) {
      if (this.events.nowUs >= endUs)
        throw new NotAlive(`${this.swarm.quietMs} ms after healing: ${why}`);
      this.events.runUntil(this.events.nowUs + REST_EVERY_MS * 1000);
      why = this.#unrest();
    }
    this.#sameState.onState(this.#view());
  }

  /** Why the cluster is not at rest, or null. */
  #unrest(): string | null {
    if (this.clients.pending > 0) return `${this.clients.pending} calls have no answer`;
    const { pending } = this.lockClients;
    if (pending > 0) return `${pending} calls of clients of locks have no answer`;
    if (this.elementClients.pending > 0) return "clients of elements have no answer";
    if (this.#soleClient.pending) return "the client with a database of its own has no answer";
    if (this.#resends.isBusy) return "streams have commands without an answer";
    const busy = this.#injector.unrest() ?? this.#split?.unrest() ?? this.#migration.unrest();
    if (busy !== null) return busy;
    for (let group = 0; group < this.#groups; group += 1) {
      const indexes = new Set<LogIndex>();
      let leaders = 0;
      const hasLeft = this.#split?.leaving?.groups.includes(group) === true;
      for (const node of this.#nodes) {
        if (node.retired || node.hasSeceded !== hasLeft) continue;
        const replica = node.core?.replica.find(group);
        const summary = node.core?.groups.find(({ id }) => id === group)?.summary;
        if (summary === undefined) return `node ${node.id} is down, or lacks group ${group}`;
        indexes.add(summary.appliedIndex);
        const { clock } = node;
        if (replica?.paxos.isConfirmed(clock.peekMs(), clock.peekAwakeSinceMs) === true)
          leaders += 1;
      }
      if (leaders !== 1) return `group ${group} has ${leaders} confirmed leaders`;
      if (indexes.size > 1) return `group ${group} is applied up to ${[...indexes].join(", ")}`;
    }
    const living = this.nodes.filter(({ retired }) => !retired);
    const moving = living.map((node) => Operator.unrest(node)).find((why) => why !== null);
    return moving ?? this.#placement?.unrest() ?? null;
  }

  #lookForForgotten(): void {
    this.events.in(FORGOTTEN_EVERY_MS * 1000, () => {
      const { nowMs } = this.events;
      const overdueMs = this.#lockQueue.overdueMs(nowMs, this.#ledForMs());
      this.#lockAnswers.look(nowMs, this.#calmMs, overdueMs);
      this.#lockDeadlocks.look(nowMs, this.#calmMs);
      // After faults, requests to a leader may need to be resent, so this check would be too strict.
      if (this.#isCalm) this.#lockClosed.look(nowMs, this.#calmMs);
      this.#lookForForgotten();
    });
  }

  /**
   * Returns how long each group has had its current leader, as sampled by the liveness checks. Under a new
   * leader, group time resumes from the last entry, however old that entry is.
   */
  #ledForMs(): readonly number[] {
    const { nowMs } = this.events;
    return this.#led.slice(0, this.#groups).map((before, group) => {
      const leader = (group === 0 ? this.nodes : this.#nodes).find(
        ({ core, clock }) =>
          core?.replica.find(group)?.paxos.isConfirmed(clock.peekMs(), clock.peekAwakeSinceMs) ===
          true,
      );
      const ballot = leader?.core?.replica.find(group)?.paxos.ballot ?? 0;
      const led = ballot === before.ballot ? before : { ballot, sinceMs: nowMs };
      this.#led[group] = led;
      return ballot === 0 ? 0 : nowMs - led.sinceMs;
    });
  }

  /**
   * Closes all connections and checks that they leave nothing behind. A new leader gives a silent node the
   * full session timeout. The timeout of a removed node starts when its removal is recorded.
   */
  #endSessions(): void {
    const { lockClients, sessionGraceMs, sessionTimeoutMs, quietMs } = this.swarm;
    if (lockClients === 0) return;
    this.lockClients.closeAll();
    const closedMs = this.events.nowMs;
    const enoughMs = sessionGraceMs + sessionTimeoutMs + SLACK_MS;
    const startedMs = new Map<string, number>();
    for (;;) {
      const sessions = this.#lockQueue.twins.flatMap(({ state }) => state.sessions);
      if (sessions.length === 0) return;
      const { nowMs } = this.events;
      for (const { id, homes } of sessions) {
        if (homes.some(({ node }) => this.#awaitsVerdict(node))) startedMs.set(id, nowMs);
      }
      const ledMs = this.#ledForMs();
      const left = sessions.find(
        ({ id }) =>
          Math.min(nowMs - (startedMs.get(id) ?? closedMs), ...ledMs) >= enoughMs ||
          nowMs - closedMs >= quietMs,
      );
      if (left !== undefined) {
        const what = `session ${left.id} still waits or holds`;
        throw new Violation(this.#lockQueue.name, `all connections are closed, and ${what}`);
      }
      this.events.runUntil(this.events.nowUs + REST_EVERY_MS * 1000);
    }
  }

  #awaitsVerdict(node: number): boolean {
    return this.#nodes.some(
      ({ core, retired }) =>
        !retired &&
        core?.catalog.roster.directories.get(node)?.isRemoved === false &&
        isFormerMember(core, node),
    );
  }

  #judge(): void {
    const { history } = this.clients;
    for (const checker of this.#checkers) checker.onHistory?.(history);
    this.tally.add("events", this.events.ran);
    this.tally.add("entries decided", this.#agreement.decided);
    this.tally.add("events compared", this.#sameEvents.compared);
    this.tally.add("digests compared", this.#sameState.compared);
    this.tally.add("keys judged", this.#linearizable.judged);
    this.tally.add("keys left unjudged", this.#linearizable.undecided);
    for (const node of this.#nodes) {
      this.tally.add("stalls", node.stalls);
      for (const { machine } of node.core?.replica.groups ?? []) {
        this.tally.add("expiries", machine.inspect.expiredKeys);
      }
    }
  }
}
