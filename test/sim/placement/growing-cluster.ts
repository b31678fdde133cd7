/** A cluster with placement and without faults, which starts with three nodes. No history is kept. */
import type { NodeId } from "../../../src/base/ids.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import type { BalanceStatus } from "../../../src/admin/replies.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import type { Operation } from "../../../src/machine/operation.ts";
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

interface GrowingOptions {
  readonly seed: string;
  /** The largest size. */
  readonly nodes: number;
  /** All intervals of Paxos are in proportion to it. */
  readonly leaseMs: number;
  /** The longest time of a message or an fsync. */
  readonly mostUs: number;
  readonly swarm?: Parameters<typeof drawSwarm>[1];
  readonly write: (line: string) => void;
}

const NAME = "a cluster without faults grows and serves";

const LOCK_MS = 60_000;

const BALANCE_MINUTES_MAX = 30;
export const MINUTE_US = 60_000_000;
const POLL_US = 1_000_000;

const ignore = (): void => undefined;

export class GrowingCluster implements World {
  readonly events = new EventQueue();
  readonly tally = new Tally();
  readonly network: Network;
  readonly cluster: World["cluster"];
  readonly #options: GrowingOptions;
  readonly random: Prng;
  readonly #nodes: SimNode[] = [];
  /** The nodes that receive requests. */
  readonly members: SimNode[] = [];
  /** The number of actions that the balancer has taken. */
  actions = 0;
  released = 0;

  constructor(options: GrowingOptions) {
    this.#options = options;
    this.random = new Prng(options.seed);
    const swarm = drawSwarm(this.random.split("swarm"), {
      ...({ placement: "bootstrap", replicas: 3, zones: 3, groups: 1, faults: [] } as const),
      ...{
        leaseMs: options.leaseMs,
        pageEntries: 1_024,
        checkpointBytes: 4_000_000,
        keptEntries: 200,
      },
      ...{ nodeCapacity: 0, nodeBytesMax: 0, turnUs: 50 },
      ...options.swarm,
    });
    const timings = {
      ...DEFAULT_TIMINGS,
      tickMs: options.leaseMs / 12,
      sessionTimeoutMs: Math.max(DEFAULT_TIMINGS.sessionTimeoutMs, 5 * options.leaseMs),
      adminPatienceMs: 0,
    };
    this.cluster = { swarm, founders: [1, 2, 3], timings };
    this.network = new Network(this.events, this.random.split("network"), {
      options: {
        ...({
          mode: "stream",
          leastUs: 50,
          mostUs: this.#options.mostUs,
          checksMembers: true,
        } as const),
        ...{ lateOdds: 0, lateUs: 0, lossOdds: 0, doubleOdds: 0 },
        ...{ patienceUs: 1_500_000, redialUs: 200_000 },
      },
      tally: this.tally,
      trace: new Trace("off", ignore),
    });
  }

  start(): void {
    for (const id of this.cluster.founders) this.members.push(this.#boot(id));
    this.#until("the first three nodes are balanced", () => this.#status()?.state === "balanced");
  }

  /** Adds nodes, and waits for balance. */
  growTo(nodes: number): void {
    for (let id = this.#nodes.length + 1; id <= nodes; id += 1) this.#add(id);
    this.log(`${nodes} nodes are members`);
    this.#until(`${nodes} nodes are balanced`, () => this.#isBalanced());
    this.log(`balanced after ${this.actions} actions`);
  }

  /** Takes a free lock through the node, and releases it at once. */
  lockAndUnlock(node: SimNode, key: string, granted = ignore): void {
    const send = (operation: Operation, expected: Reply, then: () => void): void => {
      const resolve = (reply: Reply): void => {
        if (reply === expected) this.events.in(0, then);
        else throw new Violation(NAME, `node ${node.id} replies ${JSON.stringify(reply)}`);
      };
      const sink = { context: { lane: new Lane() }, resolve };
      node.request([{ ask: { kind: "operation", operation }, sink }]);
    };
    const owner = "client";
    send(operationOf({ kind: "acquire", key, owner, ttlMs: LOCK_MS }), OK, () => {
      granted();
      send(operationOf({ kind: "release", key, owner }), 1, () => (this.released += 1));
    });
  }

  #boot(id: NodeId): SimNode {
    const random = this.random.split(`node ${id}`);
    const disk = new SimDisk({
      groups: this.#options.nodes + 1,
      random: random.split("disk"),
      timing: { leastUs: 50, mostUs: this.#options.mostUs, slowOdds: 0, slowUs: 0 },
      witness: { durable: ignore, checkpointed: ignore, dropped: ignore },
      checkMeta: (meta) => decodeGroupMeta(meta) !== null,
    });
    const witness: NodeWitness = {
      ...{ created: ignore, restored: ignore, killed: ignore, powerLost: ignore },
      ...{ proposed: ignore, effect: ignore, applied: ignore, needsAllEvents: () => false },
      event: (event) => {
        if (event.kind !== "balance") return;
        this.actions += 1;
        this.log(`${event.action}: ${event.reason}`);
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
      this.random.pick(this.members).admin(["PAXOS.ADDNODE", String(id), addressOf(id)], {
        resolve: (reply) => {
          isAdded ||= !isError(reply) || reply.text.includes("already");
        },
      });
      return false;
    });
    this.members.push(node);
  }

  #status(): BalanceStatus | null {
    return this.#nodes.flatMap(({ core }) => core?.balancer.status() ?? [])[0] ?? null;
  }

  #isBalanced(): boolean {
    const status = this.#status();
    return status?.state === "balanced" && status.nodes.length === this.#nodes.length;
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

  log(text: string): void {
    this.#options.write(`${(this.events.nowMs / 1000).toFixed(0).padStart(6)} s  ${text}`);
  }
}
