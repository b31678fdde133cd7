/**
 * The parameters of a run. They are drawn from the seed, so that runs differ widely (swarm testing); some
 * runs disable whole kinds of faults. Flags override the drawn values, and the result is printed before the
 * first event.
 */
import type { Prng } from "../../src/base/prng.ts";

export const FAULT_KINDS = [
  "network",
  "disk",
  "clock",
  "crash",
  "pause",
  "handover",
  "members",
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export const READ_MODES = ["quorum", "lease", "mixed"] as const;

/** The faults of `lasting/scenes.ts`. */
export const LASTING_KINDS = [
  "disk",
  "cpu",
  "link",
  "flapping",
  "election",
  "uniform",
  "burst",
  "catch-up",
  "snapshot",
] as const;

export type LastingKind = (typeof LASTING_KINDS)[number];

/** The themes of `agents/scenario.ts`. */
export const AGENT_THEMES = [
  "single",
  "rolling",
  "overload",
  "delays",
  "outage",
  "chaos",
  "split",
  "restore",
  "turnover",
  "nearest",
  "full",
] as const;

export interface Swarm {
  /** The initial members. */
  readonly nodes: number;
  /** Nodes that are added right after the start. */
  readonly addedNodes: number;
  /** When placement is turned on: by `--replicas` on all nodes, or by PAXOS.REPLICAS during the run. */
  readonly placement: "off" | "bootstrap" | "later";
  /** Asks for placement, and leaves it to the seed when placement is turned on. */
  readonly isPlaced?: true;
  /** The requests per second that a node should serve; 0 is the default, at which a run's load is negligible. */
  readonly nodeCapacity: number;
  /** The memory limit of each node, which `placement/filler.ts` then reaches; 0 is the default. */
  readonly nodeBytesMax: number;
  /** Whether a run with placement ends with a quiet period: see `placement/quiet-clients.ts`. */
  readonly endsQuietly: boolean;
  /** The replica count with which placement starts. */
  readonly replicas: number;
  /** The number of zones; 0 if the nodes have none. */
  readonly zones: number;
  /** Milliseconds between two changes of the placement, on average: see `placement/placer.ts`. */
  readonly placeEveryMs: number;
  /** Three nodes split off with a tenant, see `split/split-run.ts`. */
  readonly split: boolean;
  /** Nodes are destroyed and their locks recovered, see `disaster/disaster-run.ts`. */
  readonly recovery: "off" | "abandon" | "restore" | "mishaps" | "any";
  /** One fault stays for the whole run, see `lasting/lasting-run.ts`. */
  readonly lasting?: LastingKind | "any";
  /** Programs use `paxlock/client`, see `real-clients/client-run.ts`. */
  readonly realClients?: true;
  /** Applications use agents, see `agents/agent-run.ts`. */
  readonly agents?: (typeof AGENT_THEMES)[number] | "any";
  /** Nodes restart with an empty disk, see `empty-disks.ts`. */
  readonly emptyDisks: boolean;
  /** Redlock clients vote while members change, see `redlock-clients.ts`. */
  readonly redlock: boolean;
  /** Clients have identities, see `checkers/holder-clients.ts`. The longer entries change the timing of a seed. */
  readonly identities: boolean;
  /** The initial number of groups. */
  readonly groups: number;
  /** An operator moves slots and creates groups, and clients use keys of several groups together. */
  readonly moves: boolean;
  /** A tenant with limits takes locks too, see `tenant-client.ts`. */
  readonly tenant: boolean;
  /** Operators move a tenant between Redis and Paxlock, see `migration-run.ts`. */
  readonly migration?: boolean;
  /** SET NX clients wait in the queues of the lock clients, see `polling-clients.ts`. */
  readonly polling: boolean;
  /** A crowd of clients makes leaders pace their entries, see `crowd-clients.ts`. */
  readonly paced: boolean;
  /** Replicas apply entries in the smallest possible slices. */
  readonly sliced: boolean;
  /** Leaders share their votes with all followers, see `early-answers.ts`. Otherwise they share none. */
  readonly early: boolean;
  /** Nodes export their history, see `history-run.ts`. */
  readonly history: boolean;
  /** An operator changes the addresses of members, see `address-changes.ts`. */
  readonly addresses: boolean;
  /** An operator replaces every node, see `turnover.ts`. */
  readonly turnover: boolean;
  /** An operator runs PAXOS.VERIFY, see `state-scans.ts`. */
  readonly verify: boolean;
  /** Running nodes find their files damaged, see `file-damage.ts`. */
  readonly damage: boolean;
  /** An operator changes the leader preference, see `preference-run.ts`. */
  readonly preference: boolean;
  /** An operator holds and confirms upgrades, see `upgrade-run.ts`. */
  readonly upgrades: boolean;
  /** Clients keep locks in hashes and sorted sets, see `collection-clients.ts`. */
  readonly collections: boolean;
  /** Clients keep locks in hash fields with their own TTLs, see `collection-clients.ts`. */
  readonly fields: boolean;
  /** Lock clients also send numbered requests, some of them late. */
  readonly numbered: boolean;
  /** The client with a database of its own also sends scripts that use keys which they do not declare. */
  readonly scripts: boolean;
  /** Streams of agents send their commands through several nodes, see `resends/resend-run.ts`. */
  readonly resends: boolean;
  /** How long groups keep a receipt. The real time is longer than a run. */
  readonly receiptKeptMs: number;
  /** Makes the run small, for long series; see {@link shortened}. */
  readonly short: boolean;
  /** The average time between two requests of the operator who moves slots, in milliseconds. */
  readonly moveEveryMs: number;
  /** Virtual milliseconds under faults. */
  readonly ticks: number;
  /** How long the clients keep working after healing, in virtual milliseconds. */
  readonly aftermathMs: number;
  /** Virtual milliseconds after healing in which the cluster must come to rest. */
  readonly quietMs: number;
  readonly faults: readonly FaultKind[];
  /** Milliseconds between two faults, on average. */
  readonly faultEveryMs: number;
  readonly clients: number;
  /** The number of lock engine clients, which keep connections and wait in queues. */
  readonly lockClients: number;
  /** Clients that use only LOCK.WATCH and tickets. */
  readonly watchers: number;
  /** The number of clients that wait for list elements, in runs without lock clients. */
  readonly elementClients: number;
  /** True if the lock clients only create deadlocks. */
  readonly cycles: boolean;
  readonly lockWaitMsMost: number;
  readonly sessionGraceMs: number;
  /** How long a node may be silent before its clients' sessions end. */
  readonly sessionTimeoutMs: number;
  readonly locks: number;
  /** Milliseconds a client waits between two calls, at most. */
  readonly thinkMs: number;
  readonly leaseMsLeast: number;
  readonly leaseMsMost: number;
  /** How long a client waits before it asks another node. */
  readonly clientTimeoutMs: number;
  readonly requestTimeoutMs: number;
  /** Whether leaders take leases. With `mixed`, each node decides again whenever it starts. */
  readonly reads: (typeof READ_MODES)[number];
  /** The leader lease. Tick, election and policy timings scale with it. */
  readonly leaseMs: number;
  /** Entries in one page of a promise or of catch-up. */
  readonly pageEntries: number;
  readonly mode: "stream" | "datagram";
  /** The time until a node notices that a link is dead. */
  readonly linkPatienceMs: number;
  /** The time until the operator repeats a membership change. */
  readonly errandRetryMs: number;
  /** The balancing interval, as a multiple of the leader lease. */
  readonly balanceLeases: number;
  readonly delayUsMost: number;
  /** One in this many messages is delayed, lost or duplicated, respectively. 0 means never. */
  readonly lateOdds: number;
  readonly lossOdds: number;
  readonly doubleOdds: number;
  readonly diskUsMost: number;
  readonly slowDiskOdds: number;
  /** Bytes of entries after which a group is checkpointed, and entries kept behind a checkpoint. */
  readonly checkpointBytes: number;
  readonly keptEntries: number;
  readonly turnUs: number;
  /** The maximum clock drift that the nodes assume. */
  readonly driftPpm: number;
  /** The ratio of actual to assumed drift. Above 1, the checkers are expected to find lease violations. */
  readonly driftFactor: number;
}

/** An unrealistically large drift factor, for the mode in which runs must fail. */
export const DRIFT_BEYOND = 40;

const LATE_ODDS_OF_CIRCLES = 10;

/** A cluster with placement does not grow beyond this, except to replace a node. */
export const PLACED_NODES_MAX = 9;

/** One in this many runs with placement has a split. It costs several times as much as the others. */
const SPLIT_ODDS = 32;

/** One in this many runs without flags has streams that resend. */
const RESEND_ODDS = 8;

/** Room for a few of the filler's values in each group. */
export const SMALL_NODE_BYTES = 1_500_000;

export const SMALL_NODE_CAPACITY = 100;

/** The balancer may create this many groups in addition to the operator's. */
const BALANCER_GROUPS_MAX = 14;

/** The approximate number of ticks in a leader lease. No node starts an election sooner. */
export const ELECTION_TICKS = 12;

export function tickMsOf({ leaseMs }: Pick<Swarm, "leaseMs">): number {
  return leaseMs / ELECTION_TICKS;
}

type Shape = Pick<Swarm, "groups" | "moves" | "placement">;

/** The operator creates at most two groups. */
export function operatorGroupsMaxOf({ groups, moves, placement }: Shape): number {
  return moves || placement !== "off" ? groups + 2 : groups;
}

export function groupsMaxOf(swarm: Shape): number {
  return operatorGroupsMaxOf(swarm) + (swarm.placement === "off" ? 0 : BALANCER_GROUPS_MAX);
}

export function zoneOfNode({ zones }: Pick<Swarm, "zones">, node: number): string {
  return zones === 0 ? "" : `zone-${node % zones}`;
}

export function drawSwarm(random: Prng, given: Partial<Swarm>): Swarm {
  const swarm = drawCluster(random, given);
  // Only the default mix draws this, so that a seed with flags keeps its run. Streams expect their writes to fit.
  const mayDraw = Object.keys(given).length === 0 && swarm.nodeBytesMax === 0;
  const isDrawn = mayDraw && random.split("resends").chance(1, RESEND_ODDS);
  return isDrawn ? { ...swarm, resends: true } : swarm;
}

function drawCluster(random: Prng, given: Partial<Swarm>): Swarm {
  const placing = random.split("remote");
  // Named seeds and planted bugs specify `moves`, so this draw does not change them.
  const isFree = [given.moves, given.nodes, given.groups, given.emptyDisks, given.redlock].every(
    (option) => option === undefined,
  );
  const isDrawn =
    (placing.chance(1, 8) && isFree && given.paced !== true) || given.isPlaced === true;
  const isPlaced = given.placement === undefined ? isDrawn : given.placement !== "off";
  const splitting = random.split("split");
  const maySplit =
    isPlaced &&
    isFree &&
    given.placement === undefined &&
    given.sliced !== true &&
    given.turnover !== true;
  if (given.split ?? (maySplit && splitting.chance(1, SPLIT_ODDS))) {
    return drawOptions(random, withPlacement(placing, withSplit(splitting, given)));
  }
  return drawOptions(random, isPlaced ? withPlacement(placing, given) : given);
}

/**
 * Draws the parameters of a run with a split. The period of faults ends when the split is done, so `ticks` is only a
 * limit.
 */
function withSplit(random: Prng, given: Partial<Swarm>): Partial<Swarm> {
  const nodes = random.pick([6, 6, 6, 7]);
  const sizes = {
    nodes,
    groups: random.pick([1, 2, 2, 3]),
    replicas: 3,
    ticks: 4_000,
    faultEveryMs: random.pick([300, 600]),
  };
  return { ...sizes, ...given, split: true, placement: "bootstrap", tenant: false, redlock: false };
}

/**
 * Draws the parameters of a run with placement. Many nodes and groups make a run expensive, so it is short and has few
 * clients, and its events are close together.
 */
function withPlacement(random: Prng, given: Partial<Swarm>): Partial<Swarm> {
  const drawn = {
    placement: random.pick(["bootstrap", "bootstrap", "later"] as const),
    nodes: random.pick([3, 4, 4, 4, 5, 5, 6, 6, 7, 9]),
    zones: random.pick([0, 2, 3, 3]),
    groups: random.pick([1, 2, 2, 2, 2, 3, 3]),
    placeEveryMs: random.pick([50, 100, 200]),
    moves: random.chance(1, 3),
    moveEveryMs: random.pick([80, 300]),
    scripts: random.chance(1, 3),
    tenant: random.chance(1, 8),
    redlock: random.chance(1, 8),
    cycles: random.chance(1, 4),
    lockClients: random.pick([0, 4, 4, 8]),
    clients: 2,
    thinkMs: random.pick([20, 60, 60]),
    ticks: 2_500,
    aftermathMs: 300,
    faultEveryMs: random.pick([200, 400, 600]),
    leaseMs: 120,
    diskUsMost: random.pick([200, 1_000, 4_000]),
    delayUsMost: random.pick([300, 1_000, 4_000]),
    sessionGraceMs: random.pick([20, 200]),
    sessionTimeoutMs: 400,
    requestTimeoutMs: 800,
  };
  const short = given.short === true ? shortenedWithPlacement(random.split("short")) : {};
  const theme = drawTheme(random.split("theme"), given);
  const { nodes, lockClients, ...options } = { ...drawn, ...short, ...theme, ...given };
  const replicas = random.chance(1, 6) && nodes >= 5 ? 5 : 3;
  const watchers = lockClients === 0 ? 0 : 3;
  return { watchers, replicas, addedNodes: 0, emptyDisks: false, ...options, nodes, lockClients };
}

/** Some runs have erased disks, a memory limit or load-based balancing. A seed that is run with `--moves` has none. */
function drawTheme(random: Prng, given: Partial<Swarm>): Partial<Swarm> {
  const drawn = given.moves === undefined && given.split !== true ? random.below(48) : Infinity;
  if (given.nodeBytesMax !== undefined || drawn === 0) {
    // The other clients have no model of a write that is logged and then rejected.
    const clients = { clients: 0, elementClients: 0, lockClients: 0, cycles: false };
    const others = { moves: false, scripts: false, tenant: false, redlock: false };
    return { ...clients, ...others, nodeBytesMax: SMALL_NODE_BYTES, checkpointBytes: 4_000_000 };
  }
  if (given.nodeCapacity !== undefined || drawn === 1 || drawn === 2) {
    // The balancer moves slots by load only after the hosts have been stable for several intervals.
    const load = { clients: 3, thinkMs: 20, lockClients: 0, moves: false, aftermathMs: 1_000 };
    return { ...load, nodeCapacity: SMALL_NODE_CAPACITY, nodes: random.pick([4, 5, 6, 6]) };
  }
  return drawn < 11 ? { emptyDisks: true } : {};
}

/** Heartbeats and summaries are most of the cost of a run, so these runs have short timeouts and dense faults. */
function shortenedWithPlacement(random: Prng): Partial<Swarm> {
  return {
    nodes: random.chance(1, 5) ? random.pick([3, 6, 6, 6, 7, 9]) : random.pick([4, 4, 4, 5]),
    groups: random.pick([1, 2, 2, 2, 2, 3]),
    ticks: 1_000,
    aftermathMs: 100,
    placeEveryMs: random.pick([25, 50, 100]),
    faultEveryMs: random.pick([120, 250, 400]),
    lockClients: random.pick([0, 3, 3, 5]),
    linkPatienceMs: 300,
    errandRetryMs: 150,
    balanceLeases: 0.5,
    requestTimeoutMs: 500,
    endsQuietly: random.chance(1, 5),
  };
}

/** The operator is quick, so that most replacements happen under faults. */
const WITH_TURNOVER: Partial<Swarm> = { ticks: 2_000, errandRetryMs: 100 };

function drawOptions(random: Prng, given: Partial<Swarm>): Swarm {
  // Each kind of fault is enabled in two thirds of the runs.
  const faults = FAULT_KINDS.filter(() => random.chance(2, 3));
  const mode = random.pick(["stream", "stream", "datagram"] as const);
  const noisy = given.faults ?? faults;
  const network = noisy.includes("network");
  const clock = noisy.includes("clock");
  const beyond = given.driftFactor !== undefined;
  const locks = random.split("locks");
  const lockClients = given.lockClients ?? locks.pick([0, 0, 0, 3, 8]);
  // Lock clients requested by a flag run the full workload by default, not only deadlocks.
  const cycles =
    given.cycles ?? (given.lockClients === undefined && random.split("cycles").chance(1, 3));
  // Lock clients and slot moves are expensive, so runs with them are smaller to take the same time.
  const moving = random.split("moves");
  const isMoving = moving.chance(1, 3);
  const moves = given.moves ?? isMoving;
  const most =
    lockClients === 0 && !moves ? { ticks: 10_000, clients: 48 } : { ticks: 4_000, clients: 6 };
  const drawn: Swarm = {
    nodes: random.pick([3, 3, 3, 5]),
    addedNodes: 0,
    placement: "off",
    nodeCapacity: 0,
    nodeBytesMax: 0,
    endsQuietly: true,
    replicas: 0,
    zones: 0,
    placeEveryMs: 0,
    recovery: "off",
    split: false,
    emptyDisks: false,
    identities: false,
    redlock: random.split("redlock").chance(1, 4) && noisy.includes("members"),
    groups: random.pick([1, 2, 4, 4]),
    moves,
    // Enabled only if the seed chose slot moves, so that runs with `--moves` or `--no-moves` stay unchanged.
    scripts: given.moves === undefined && moves && random.split("scripts").chance(1, 2),
    tenant: given.moves === undefined && random.split("tenant").chance(1, 8),
    polling: false,
    paced: false,
    sliced: false,
    early: false,
    history: false,
    addresses: false,
    turnover: false,
    verify: false,
    damage: false,
    preference: false,
    upgrades: false,
    collections: false,
    fields: false,
    numbered: false,
    resends: false,
    receiptKeptMs: random.split("receipts").pick([100, 500, 30_000]),
    short: false,
    moveEveryMs: moving.pick([30, 100, 300]),
    aftermathMs: 1_500,
    ticks: Math.min(random.pick([4_000, 6_000, 10_000]), most.ticks),
    quietMs: 12_000,
    faults,
    faultEveryMs: random.pick([100, 250, 600]),
    clients: Math.min(random.pick([4, 16, 48]), most.clients),
    lockClients,
    watchers: 0,
    elementClients: lockClients > 0 ? 0 : random.split("elements").pick([0, 0, 0, 5]),
    cycles,
    lockWaitMsMost: locks.pick([30, 300, 1_500]),
    sessionGraceMs: locks.pick([20, 200, 500]),
    sessionTimeoutMs: locks.pick([400, 800, 1_500]),
    locks: random.pick([2, 6, 20]),
    thinkMs: random.pick([0, 4, 30]),
    leaseMsLeast: 20,
    leaseMsMost: random.pick([200, 1_000, 4_000]),
    clientTimeoutMs: random.pick([300, 1_000, 2_500]),
    requestTimeoutMs: random.pick([800, 2_000]),
    reads: random.split("reads").pick(["quorum", "quorum", "mixed", "mixed", "lease"] as const),
    leaseMs: random.pick([120, 240, 600]),
    pageEntries: random.pick([4, 64, 1_024]),
    mode: network ? mode : "stream",
    linkPatienceMs: 1_500,
    errandRetryMs: 300,
    balanceLeases: given.split === true ? 0.5 : 2,
    delayUsMost: random.pick([300, 1_000, 8_000]),
    lateOdds: network ? random.pick([0, 15, 100]) : 0,
    lossOdds: network ? random.pick([0, 12, 100]) : 0,
    doubleOdds: network ? random.pick([0, 8, 50]) : 0,
    diskUsMost: random.pick([200, 1_000, 8_000]),
    slowDiskOdds: noisy.includes("disk") ? random.pick([0, 50]) : 0,
    checkpointBytes: random.pick([2_000, 20_000, 4_000_000]),
    keptEntries: random.pick([0, 8, 200, 8_192]),
    turnUs: random.pick([0, 50, 300]),
    // Far more than real clocks drift, so that a missing safety margin becomes visible.
    driftPpm: !clock ? 0 : beyond ? 20_000 : random.pick([20_000, 20_000, 150_000]),
    driftFactor: 1,
  };
  // Deadlock runs should cover a victim decision that arrives after the next search has begun.
  const late = cycles && network ? { lateOdds: LATE_ODDS_OF_CIRCLES } : {};
  const short = given.short === true ? shortened(random.split("short"), given) : {};
  const emptying = random.split("empty disks");
  const isEmptying = emptying.chance(1, 4) && noisy.includes("members");
  const emptied = (given.emptyDisks ?? isEmptying) ? withEmptyDisks(emptying) : {};
  const paced = given.paced === true ? withPacing(random.split("paced")) : {};
  const turnover = given.turnover === true ? WITH_TURNOVER : {};
  return { ...drawn, ...late, ...short, ...emptied, ...paced, ...turnover, ...given };
}

/** Draws the parameters of a run in which commits are fast enough for pacing. The load is costly, so it is short. */
function withPacing(random: Prng): Partial<Swarm> {
  return {
    groups: random.pick([1, 1, 2]),
    ticks: 1_500,
    aftermathMs: 200,
    faultEveryMs: random.pick([250, 600]),
    moveEveryMs: random.pick([100, 300]),
    leaseMs: random.pick([120, 240]),
    clients: 2,
    thinkMs: 30,
    clientTimeoutMs: 100,
    delayUsMost: 1_000,
    diskUsMost: random.pick([1_000, 3_000]),
    lateOdds: 0,
    slowDiskOdds: 0,
    checkpointBytes: random.pick([100_000, 4_000_000]),
  };
}

/**
 * Draws the parameters of a run with erased disks. Most such clusters grow, so that later members also know the erased
 * node.
 */
function withEmptyDisks(random: Prng): Partial<Swarm> {
  const shape = random.pick([
    { nodes: 1, addedNodes: 2 },
    { nodes: 3, addedNodes: 2 },
    { nodes: 3, addedNodes: 0 },
  ]);
  return { ...shape, emptyDisks: true };
}

/** A small cluster with few clients, fast elections, and frequent faults and moves. */
function shortened(random: Prng, given: Partial<Swarm>): Partial<Swarm> {
  const drawn = random.pick([0, 3, 4, 5]);
  const lockClients = given.lockClients ?? drawn;
  return {
    nodes: random.chance(1, 10) ? 5 : 3,
    groups: random.pick([1, 2, 2]),
    ticks: 1_000,
    aftermathMs: 150,
    faultEveryMs: random.pick([150, 300]),
    moveEveryMs: random.pick([30, 80]),
    clients: 2,
    lockClients,
    elementClients: lockClients > 0 ? 0 : random.pick([0, 5, 5]),
    lockWaitMsMost: random.pick([100, 300]),
    sessionGraceMs: random.pick([20, 200]),
    sessionTimeoutMs: 400,
    locks: 2,
    thinkMs: random.pick([10, 30]),
    leaseMsMost: random.pick([200, 1_000]),
    clientTimeoutMs: 300,
    requestTimeoutMs: 800,
    leaseMs: random.pick([120, 240]),
  };
}

/** All options, one per line. */
export function swarmLines(swarm: Swarm): readonly string[] {
  return Object.entries(swarm).map(
    ([name, value]) =>
      `  ${name.padEnd(18)} ${Array.isArray(value) ? value.join(",") : String(value)}`,
  );
}
