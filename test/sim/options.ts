/** The flags of `npm run sim`. */
import { parseArgs } from "node:util";
import type { FaultKind, Swarm } from "./swarm.ts";
import {
  AGENT_THEMES,
  DRIFT_BEYOND,
  FAULT_KINDS,
  LASTING_KINDS,
  READ_MODES,
  SMALL_NODE_BYTES,
  SMALL_NODE_CAPACITY,
} from "./swarm.ts";
import type { TraceLevel } from "./trace.ts";

export interface Flags {
  /** Null to use a random seed. */
  readonly seed: string | null;
  readonly runs: number;
  /** The time limit of the series, or null. The run in progress is completed. */
  readonly minutes: number | null;
  /** This process runs every `count`-th run of the series, starting with run `index`. */
  readonly shard: { readonly index: number; readonly count: number };
  /** The node count of `placement/steady-cluster.ts`, or null for runs with faults. */
  readonly steady: number | null;
  /** Whether a series continues after a run has failed. */
  readonly keepGoing: boolean;
  readonly given: Partial<Swarm>;
  readonly without: ReadonlySet<number>;
  readonly trace: TraceLevel;
  /** Run everything twice and compare the digests. */
  readonly twice: boolean;
  /** Whether to minimise the fault list of a failed run. */
  readonly minimise: boolean;
  /** The flags that change what a run does, as they were given. */
  readonly overrides: readonly string[];
}

export const USAGE = `npm run sim -- [flags]

  --seed=TEXT        decides everything; a git hash will do. Default: drawn, and printed first
  --runs=N           runs, each with a seed of its own made from --seed. Default 1
  --minutes=N        stop beginning runs after so many minutes
  --shard=I/N        run only the I-th of N equal parts of the series
  --keep-going       continue after a failed run, and list all failures at the end
  --nodes=N          3 or 5, or any number from 1 to 9
  --groups=N         groups, 1 to 32
  --ticks=N          virtual milliseconds under faults
  --clients=N        clients, 1 to 1000
  --lock-clients=N   clients that wait for locks, 0 to 1000
  --element-clients=N
                     clients that wait for elements of lists, 0 to 1000
  --cycles           those do nothing but wait for one another in cycles
  --moves            an operator moves slots and founds groups, as in a third of all runs
  --no-moves         none does
  --identities       writes name their clients, and lock events are checked against them
  --empty-disks      nodes restart with an empty disk, as in a sixth of all runs
  --no-empty-disks   none does
  --redlock          Redlock clients vote while members change, as in a sixth of all runs
  --no-redlock       none does
  --placement=WHEN   bootstrap, later, any or off: groups have 3 or 5 replicas, which move between
                     up to nine nodes, as in an eighth of all runs
  --split            three of six or seven nodes split off, as in a few runs with placement
  --recovery=KIND    abandon: a group loses its majority and is abandoned; restore: the cluster is
                     destroyed, and restored from a backup or from one survivor; mishaps: nodes are
                     rolled back, emptied or removed, and restarted; any: the seed picks one
  --lasting=KIND     one fault stays, and the cluster must make progress: disk, cpu, link, flapping,
                     election, uniform, burst, catch-up or snapshot; any: the seed picks one
  --real-clients     programs use paxlock/client against the RESP server; --trace=short shows their
                     requests
  --agents=THEME     applications use agents: single, rolling, overload, delays, outage, chaos, split, restore or
                     turnover, nearest, full; any: the seed picks one; --trace=short shows
                     their requests
  --memory-limit     with --placement: a client fills the nodes up to their memory limit
  --busy             with --placement: the balancer moves slots by measured load
  --steady=N         instead of runs with faults: a cluster grows to N nodes under even load, and
                     must then make no move for --minutes of simulated time. Default 60 minutes
  --scripts          pipelines have scripts that use undeclared keys
  --tenant           a tenant runs into its limits, as in an eighth of all runs
  --migration        operators move a tenant between Redis and Paxlock
  --collections      clients keep locks in hashes and sorted sets
  --fields           clients keep locks in hash fields with their own TTLs
  --numbered         lock clients number their requests, and some arrive late
  --resends          streams send the same commands through several nodes, as in an eighth of all
                     runs without flags
  --upgrades         an operator holds the feature level, upgrades nodes, rolls back and confirms
  --preference       an operator changes the leader preference, and handovers last
  --history          nodes export their history to two sinks that fail
  --damage           running nodes find their files damaged, and rewrite them
  --verify           an operator makes the replicas compare their whole state
  --addresses        an operator changes the addresses of members
  --turnover         an operator replaces every node; not with --split
  --polling          SET NX clients use --nx-wait; combine it with --lock-clients
  --sliced           replicas apply entries in the smallest possible slices; not with --split
  --early            followers answer early, however near their leader is
  --paced            a crowd of fast clients makes leaders pace their entries
  --reads=MODE       quorum, lease or mixed: whether leaders take leases. Default: drawn
  --short            a second under faults, with few clients
  --faults=A,B       of network, disk, clock, crash, pause, handover, members; or none
  --without=N,N      leave out planned faults by number
  --drift=beyond     clocks drift further than leases tolerate: runs with leases must fail
  --trace=LEVEL      full, short or off. Default off
  --twice            run each seed twice and compare
  --no-minimise      do not make a failing run smaller

Exit codes: 0 ok, 10 correctness, 11 liveness, 12 crash, 13 nondeterminism, 2 usage.`;

/** Reads the flags, or says what is wrong with them. */
export function readFlags(args: readonly string[]): Flags | string {
  let values: Record<string, string | boolean | undefined>;
  try {
    values = parseArgs({
      args: [...args],
      strict: true,
      options: {
        seed: { type: "string" },
        runs: { type: "string" },
        minutes: { type: "string" },
        "memory-limit": { type: "boolean" },
        "real-clients": { type: "boolean" },
        busy: { type: "boolean" },
        steady: { type: "string" },
        shard: { type: "string" },
        "keep-going": { type: "boolean" },
        nodes: { type: "string" },
        placement: { type: "string" },
        recovery: { type: "string" },
        lasting: { type: "string" },
        agents: { type: "string" },
        reads: { type: "string" },
        groups: { type: "string" },
        ticks: { type: "string" },
        clients: { type: "string" },
        "lock-clients": { type: "string" },
        "element-clients": { type: "string" },
        cycles: { type: "boolean" },
        moves: { type: "boolean" },
        "no-moves": { type: "boolean" },
        "empty-disks": { type: "boolean" },
        "no-empty-disks": { type: "boolean" },
        redlock: { type: "boolean" },
        "no-redlock": { type: "boolean" },
        identities: { type: "boolean" },
        split: { type: "boolean" },
        scripts: { type: "boolean" },
        tenant: { type: "boolean" },
        migration: { type: "boolean" },
        collections: { type: "boolean" },
        fields: { type: "boolean" },
        numbered: { type: "boolean" },
        resends: { type: "boolean" },
        preference: { type: "boolean" },
        upgrades: { type: "boolean" },
        history: { type: "boolean" },
        damage: { type: "boolean" },
        verify: { type: "boolean" },
        addresses: { type: "boolean" },
        turnover: { type: "boolean" },
        polling: { type: "boolean" },
        sliced: { type: "boolean" },
        early: { type: "boolean" },
        paced: { type: "boolean" },
        short: { type: "boolean" },
        faults: { type: "string" },
        without: { type: "string" },
        drift: { type: "string" },
        trace: { type: "string" },
        twice: { type: "boolean" },
        "no-minimise": { type: "boolean" },
        help: { type: "boolean" },
      },
    }).values;
  } catch (thrown) {
    return thrown instanceof Error ? thrown.message : String(thrown);
  }
  if (values["help"] === true) return "";
  return new Reader(values).read();
}

type Given = { -readonly [Name in keyof Swarm]?: Swarm[Name] };

class Reader {
  readonly #values: Readonly<Record<string, string | boolean | undefined>>;
  #problem: string | null = null;
  readonly #overrides: string[] = [];

  constructor(values: Readonly<Record<string, string | boolean | undefined>>) {
    this.#values = values;
  }

  read(): Flags | string {
    const given: Given = {};
    const numbers = {
      nodes: this.#number("nodes", 1, 9, true),
      groups: this.#number("groups", 1, 32, true),
      ticks: this.#number("ticks", 100, 100_000_000, true),
      clients: this.#number("clients", 1, 1_000, true),
      lockClients: this.#number("lock-clients", 0, 1_000, true),
      elementClients: this.#number("element-clients", 0, 1_000, true),
    };
    for (const name of [
      "nodes",
      "groups",
      "ticks",
      "clients",
      "lockClients",
      "elementClients",
    ] as const) {
      const value = numbers[name];
      if (value !== null) given[name] = value;
    }
    for (const flag of [
      "split",
      "cycles",
      "scripts",
      "polling",
      "paced",
      "early",
      "sliced",
      "history",
      "addresses",
      "turnover",
      "verify",
      "damage",
      "preference",
      "upgrades",
      "migration",
      "collections",
      "fields",
      "numbered",
      "resends",
      "short",
    ] as const) {
      if (this.#values[flag] !== true) continue;
      given[flag] = true;
      this.#overrides.push(`--${flag}`);
    }
    if (this.#values["tenant"] === true) {
      given.tenant = true;
      this.#overrides.push("--tenant");
    }
    const switches = { moves: "moves", emptyDisks: "empty-disks", redlock: "redlock" } as const;
    for (const name of ["moves", "emptyDisks", "redlock"] as const) {
      for (const flag of [switches[name], `no-${switches[name]}`]) {
        if (this.#values[flag] !== true) continue;
        given[name] = flag === switches[name];
        this.#overrides.push(`--${flag}`);
      }
    }
    if (this.#values["identities"] === true) {
      given.identities = true;
      this.#overrides.push("--identities");
    }
    if (this.#values["real-clients"] === true) {
      given.realClients = true;
      this.#overrides.push("--real-clients");
    }
    const recovery = this.#choice("recovery", ["abandon", "restore", "mishaps", "any"], true);
    if (recovery !== null) given.recovery = recovery as Swarm["recovery"];
    this.#readLasting(given);
    this.#readAgents(given);
    const reads = this.#choice("reads", READ_MODES, true);
    if (reads !== null) given.reads = reads as Swarm["reads"];
    this.#readPlacement(given);
    this.#readPlacementLimits(given);
    const faults = this.#faults();
    if (faults !== null) given.faults = faults;
    if (this.#choice("drift", ["beyond"], true) === "beyond") {
      given.reads ??= "lease";
      given.driftPpm = 20_000;
      given.driftFactor = DRIFT_BEYOND;
    }
    const flags: Flags = {
      seed: this.#text("seed"),
      runs: this.#number("runs", 1, 10_000_000, false) ?? 1,
      minutes: this.#number("minutes", 1, 100_000, false),
      shard: this.#shard(),
      steady: this.#number("steady", 4, 30, false),
      keepGoing: this.#values["keep-going"] === true,
      given,
      without: new Set(this.#list("without").map(Number)),
      trace: (this.#choice("trace", ["full", "short", "off"], false) ?? "off") as TraceLevel,
      twice: this.#values["twice"] === true,
      minimise: this.#values["no-minimise"] !== true,
      overrides: this.#overrides,
    };
    return this.#problem ?? flags;
  }

  #readLasting(given: Given): void {
    const lasting = this.#choice("lasting", [...LASTING_KINDS, "any"], true);
    if (lasting === null) return;
    const other = ["recovery", "real-clients", "placement", "faults", "moves"].find(
      (flag) => flag in this.#values,
    );
    if (other !== undefined) this.#problem ??= `--lasting cannot be combined with --${other}`;
    if ((given.nodes ?? 3) < 3) this.#problem ??= "--lasting needs at least 3 nodes";
    given.lasting = lasting as NonNullable<Swarm["lasting"]>;
  }

  #readAgents(given: Given): void {
    const agents = this.#choice("agents", [...AGENT_THEMES, "any"], true);
    if (agents === null) return;
    const other = ["recovery", "real-clients", "lasting", "placement", "split"].find(
      (flag) => flag in this.#values,
    );
    if (other !== undefined) this.#problem ??= `--agents cannot be combined with --${other}`;
    if ((given.nodes ?? 3) < 3) this.#problem ??= "--agents needs at least 3 nodes";
    given.agents = agents as NonNullable<Swarm["agents"]>;
  }

  #readPlacement(given: Given): void {
    const placement = this.#choice("placement", ["bootstrap", "later", "any", "off"], true);
    if (placement === null) return;
    if (placement === "any") given.isPlaced = true;
    else given.placement = placement as Swarm["placement"];
    if (placement === "off") return;
    if ((given.nodes ?? 3) < 3) this.#problem ??= "--placement needs at least 3 nodes";
  }

  #readPlacementLimits(given: Given): void {
    for (const flag of ["memory-limit", "busy"]) {
      if (this.#values[flag] !== true) continue;
      if (flag === "busy") given.nodeCapacity = SMALL_NODE_CAPACITY;
      else given.nodeBytesMax = SMALL_NODE_BYTES;
      if ((this.#values["placement"] ?? "off") === "off")
        this.#problem ??= `--${flag} needs --placement`;
      this.#overrides.push(`--${flag}`);
    }
  }

  #shard(): Flags["shard"] {
    const text = this.#text("shard") ?? "1/1";
    const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
    if (index < 1 || index > count)
      this.#problem ??= `--shard is I/N with I from 1 to N, not '${text}'`;
    return { index, count };
  }

  #text(name: string): string | null {
    const value = this.#values[name];
    if (value === "") this.#problem ??= `--${name} is empty`;
    return typeof value === "string" ? value : null;
  }

  #number(name: string, least: number, most: number, overrides: boolean): number | null {
    const text = this.#text(name);
    if (text === null) return null;
    const value = Number(text);
    if (!Number.isSafeInteger(value) || value < least || value > most) {
      this.#problem ??= `--${name} is a whole number from ${least} to ${most}, not '${text}'`;
    }
    if (overrides) this.#overrides.push(`--${name}=${text}`);
    return value;
  }

  #choice(name: string, choices: readonly string[], overrides: boolean): string | null {
    const text = this.#text(name);
    if (text === null) return null;
    if (!choices.includes(text)) {
      this.#problem ??= `--${name} is ${choices.join(" or ")}, not '${text}'`;
    }
    if (overrides) this.#overrides.push(`--${name}=${text}`);
    return text;
  }

  #list(name: string): readonly string[] {
    const text = this.#text(name);
    if (text === null) return [];
    this.#overrides.push(`--${name}=${text}`);
    return text.split(",");
  }

  #faults(): readonly FaultKind[] | null {
    if (this.#text("faults") === null) return null;
    const names = this.#list("faults");
    if (names.length === 1 && names[0] === "none") return [];
    for (const name of names) {
      if (FAULT_KINDS.some((kind) => kind === name)) continue;
      this.#problem ??= `--faults is none or some of ${FAULT_KINDS.join(",")}, not '${name}'`;
    }
    return FAULT_KINDS.filter((kind) => names.includes(kind));
  }
}
