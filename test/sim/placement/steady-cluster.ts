/**
 * A cluster without faults that grows from three nodes under even load. It must reach balance and then make no move.
 * The balancer has its default settings. No history is kept, so that the run can last for a simulated hour.
 */
import type { NodeId } from "../../../src/base/ids.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { IMBALANCE } from "../../../src/cluster/balance/slot-moves.ts";
import type { BalanceStatus } from "../../../src/admin/replies.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { hostsOf, placementVersion } from "../../../src/machine/placement.ts";
import { Lane } from "../../../src/router/lane.ts";
import { decodeGroupMeta } from "../../../src/wire/state-codec.ts";
import { Violation } from "../checkers/checker.ts";
import { operationOf } from "../clients/clients.ts";
import { SimDisk } from "../host/disk.ts";
import { EventQueue } from "../event-queue.ts";
import { Network } from "../host/network.ts";
import type { NodeWitness, World } from "../sim-node.ts";
import { addressOf, SimNode } from "../sim-node.ts";
import { drawSwarm } from "../swarm.ts";
import { Tally } from "../tally.ts";
import { Trace } from "../trace.ts";

export interface SteadyOptions {
  readonly seed: string;
  readonly nodes: number;
  /** For how long the balanced cluster is watched, in simulated minutes. */
  readonly minutes: number;
  readonly write: (line: string) => void;
}

const NAME = "even load causes no moves";

/** Five times the default, because heartbeats and summaries would otherwise be most of the cost. */
const LEASE_MS = 3_000;

/** 600 lock/unlock pairs per second. Below 1,000 requests per second, the balancer would ignore the load. */
const PAIRS_PER_BURST = 120;
const BURST_MS = 200;
const LOCK_MS = 60_000;

const BALANCE_MINUTES_MAX = 30;
const MINUTE_US = 60_000_000;
const POLL_US = 1_000_000;

const ignore = (): void => undefined;

export class SteadyCluster implements World {
  readonly events = new EventQueue();
  readonly tally = new Tally();
  readonly network: Network;
  readonly cluster: World["cluster"];
  readonly #options: SteadyOptions;
  readonly #random: Prng;
  readonly #nodes: SimNode[] = [];
  /** The nodes that receive requests. */
  readonly #members: SimNode[] = [];
  /** By group: the locks that it has granted since the cluster reached balance. */
  readonly #grants = new Map<number, number>();
  #locks = 0;
  #released = 0;
  #actions = 0;

  constructor(options: SteadyOptions) {
    this.#options = options;
    this.#random = new Prng(options.seed);
    const swarm = drawSwarm(this.#random.split("swarm"), {
      ...({ placement: "bootstrap", replicas: 3, zones: 3, groups: 1, faults: [] } as const),
      ...{ leaseMs: LEASE_MS, pageEntries: 1_024, checkpointBytes: 4_000_000, keptEntries: 200 },
      ...{ nodeCapacity: 0, nodeBytesMax: 0, turnUs: 50 },
    });
    const timings = {
      ...DEFAULT_TIMINGS,
      tickMs: LEASE_MS / 12,
      sessionTimeoutMs: 5 * LEASE_MS,
      adminPatienceMs: 0,
    };
    this.cluster = { swarm, founders: [1, 2, 3], timings };
    this.network = new Network(this.events, this.#random.split("network"), {
      options: {
        ...({ mode: "stream", leastUs: 50, mostUs: 1_000, checksMembers: true } as const),
        ...{ lateOdds: 0, lateUs: 0, lossOdds: 0, doubleOdds: 0 },
        ...{ patienceUs: 1_500_000, redialUs: 200_000 },
      },
      tally: this.tally,
      trace: new Trace("off", ignore),
    });
  }

  /** Throws a {@link Violation} if the cluster does not reach balance or does not keep it. */
  run(): void {
    const { nodes, minutes } = this.#options;
    for (const id of this.cluster.founders) this.#members.push(this.#boot(id));
    this.#until("the first three nodes are balanced", () => this.#status()?.state === "balanced");
    this.#burst();
    for (let id = this.#nodes.length + 1; id <= nodes; id += 1) this.#add(id);
    this.#log(`${nodes} nodes are members`);
    this.#until(`${nodes} nodes are balanced`, () => this.#isBalanced());
    this.#log(`balanced after ${this.#actions} actions`);
    const [version, actions] = [this.#mapVersion(), this.#actions];
    this.#grants.clear();
    for (let minute = 1; minute <= minutes; minute += 1) {
      this.events.runUntil(this.events.nowUs + MINUTE_US);
      if (this.#mapVersion() !== version || this.#actions !== actions) {
        throw new Violation(NAME, `the cluster map has changed in minute ${minute} of balance`);
      }
      if (minute % 10 === 0 || minute === minutes) this.#log(`no move for ${minute} min`);
    }
    this.#checkShares();
  }

  #boot(id: NodeId): SimNode {
    const random = this.#random.split(`node ${id}`);
    const disk = new SimDisk({
      groups: this.#options.nodes + 1,
      random: random.split("disk"),
      timing: { leastUs: 50, mostUs: 1_000, slowOdds: 0, slowUs: 0 },
      witness: { durable: ignore, checkpointed: ignore, dropped: ignore },
      checkMeta: (meta) => decodeGroupMeta(meta) !== null,
    });
    const witness: NodeWitness = {
      ...{ created: ignore, restored: ignore, killed: ignore, powerLost: ignore },
      ...{ proposed: ignore, effect: ignore, applied: ignore, needsAllEvents: () => false },
      event: (event) => {
        if (event.kind !== "balance") return;
        this.#actions += 1;
        this.#log(`${event.action}: ${event.reason}`);
      },
    };
    const node = new SimNode(this, { id, disk, random, ppm: 0, witness });
    this.#nodes.push(node);
    node.boot();
    return node;
  }

  #add(id: NodeId): void {
    const node = this.#boot(id);
    let isAdded = false;
    this.#until(`node ${id} is added`, () => {
      if (isAdded) return node.core?.membership === "member";
      this.#random.pick(this.#members).admin(["PAXOS.ADDNODE", String(id), addressOf(id)], {
        resolve: (reply) => {
          isAdded ||= !isError(reply) || reply.text.includes("already");
        },
      });
      return false;
    });
    this.#members.push(node);
  }

  /** One client takes new locks through a random node, and releases each as soon as it has it. */
  #burst(): void {
    const node = this.#random.pick(this.#members);
    const send = (operation: Operation, expected: Reply, then: () => void): void => {
      const resolve = (reply: Reply): void => {
        if (reply === expected) this.events.in(0, then);
        else throw new Violation(NAME, `node ${node.id} replies ${JSON.stringify(reply)}`);
      };
      const sink = { context: { lane: new Lane() }, resolve };
      node.request([{ ask: { kind: "operation", operation }, sink }]);
    };
    for (let pair = 0; pair < PAIRS_PER_BURST; pair += 1) {
      this.#locks += 1;
      const [key, owner] = [`lock:${this.#random.next()}:${this.#locks}`, "client"];
      send(operationOf({ kind: "acquire", key, owner, ttlMs: LOCK_MS }), OK, () => {
        const group = node.core?.routes.groupOf(0, key) ?? 0;
        this.#grants.set(group, (this.#grants.get(group) ?? 0) + 1);
        send(operationOf({ kind: "release", key, owner }), 1, () => (this.#released += 1));
      });
    }
    this.events.in(BURST_MS * 1000, () => this.#burst());
  }

  #status(): BalanceStatus | null {
    return this.#nodes.flatMap(({ core }) => core?.balancer.status() ?? [])[0] ?? null;
  }

  #isBalanced(): boolean {
    const status = this.#status();
    return status?.state === "balanced" && status.nodes.length === this.#options.nodes;
  }

  #mapVersion(): string {
    const map = this.#nodes[0]?.core?.routes.map;
    return map === undefined ? "" : `${map.version} ${map.lastMove} ${placementVersion(map)}`;
  }

  /** Measures the balance by the grants that the client saw, independently of the balancer's samples. */
  #checkShares(): void {
    const grants = this.#nodes.map(({ id, core }) =>
      [...this.#grants]
        .filter(([group]) => core !== null && hostsOf(core.routes.map, group).includes(id))
        .reduce((sum, [, count]) => sum + count, 0),
    );
    const mean = grants.reduce((sum, count) => sum + count, 0) / grants.length;
    const [least, most] = [Math.min(...grants) / mean, Math.max(...grants) / mean];
    const shares = `nodes serve ${least.toFixed(2)} to ${most.toFixed(2)} times the mean load`;
    this.#log(`${this.#released} lock/unlock pairs in ${this.#grants.size} groups; ${shares}`);
    if (!(least > 0 && most <= IMBALANCE)) throw new Violation(NAME, shares);
    if (this.#locks - this.#released > 2 * PAIRS_PER_BURST) {
      throw new Violation(NAME, `${this.#locks - this.#released} requests have no reply`);
    }
  }

  #until(goal: string, isReached: () => boolean): void {
    const endUs = this.events.nowUs + BALANCE_MINUTES_MAX * MINUTE_US;
    while (!isReached()) {
      if (this.events.nowUs >= endUs) {
        throw new Violation(NAME, `timed out waiting until ${goal}: ${this.#status()?.detail}`);
      }
      this.events.runUntil(this.events.nowUs + POLL_US);
    }
  }

  #log(text: string): void {
    this.#options.write(`${(this.events.nowMs / 1000).toFixed(0).padStart(6)} s  ${text}`);
  }
}
