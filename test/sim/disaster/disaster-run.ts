/**
 * A run with a disaster and its recovery: `--recovery`. Acknowledged writes may be lost in it, so it has
 * its own clients and checkers instead of those of `simulation.ts`. The ordinary faults go on during the recovery.
 */
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { RestoredLocks } from "../checkers/restored-locks.ts";
import { EventQueue } from "../event-queue.ts";
import type { Fault } from "../faults.ts";
import { LASTING, planFaults } from "../faults.ts";
import { ResendRun } from "../resends/resend-run.ts";
import type { SimNode } from "../sim-node.ts";
import type { RunOptions } from "../simulation.ts";
import { NotAlive } from "../simulation.ts";
import type { Swarm } from "../swarm.ts";
import { drawSwarm } from "../swarm.ts";
import { Tally } from "../tally.ts";
import { Trace } from "../trace.ts";
import { Abandonment } from "./abandonment.ts";
import type { Disaster } from "./disaster.ts";
import { LeaseClient, DISASTER_KEYS } from "./lease-clients.ts";
import { Mishaps } from "./mishaps.ts";
import { Restoration } from "./restoration.ts";
import { SimCluster } from "./sim-cluster.ts";

const POLL_MS = 50;

export class DisasterRun {
  readonly swarm: Swarm;
  readonly events = new EventQueue();
  readonly tally = new Tally();
  readonly trace: Trace;
  readonly faults: readonly Fault[];
  readonly locks = new RestoredLocks();
  isEnding = false;
  readonly #root: Prng;
  readonly #disaster: Disaster;

  constructor(options: RunOptions) {
    const root = new Prng(options.seed);
    this.#root = root;
    const kind = root.split("kind").pick(["abandon", "restore", "mishaps"] as const);
    const given = { ...options.given, ...(options.given.recovery === "any" && { recovery: kind }) };
    this.swarm = drawSwarm(root.split("swarm"), drawShape(root.split("shape"), given));
    this.trace = new Trace(options.trace, options.write);
    // The disaster decides which disks are lost.
    this.faults = planFaults(root.split("faults"), this.swarm).filter(
      ({ id, name }) => !options.without.has(id) && !LASTING.has(name),
    );
    const cluster = new SimCluster(this, this.swarm, root.split("cluster"));
    const random = root.split("disaster");
    const { recovery } = this.swarm;
    if (recovery === "abandon") this.#disaster = new Abandonment(cluster, random, this.locks);
    else if (recovery === "mishaps") this.#disaster = new Mishaps(cluster, random);
    else this.#disaster = new Restoration(this, cluster, random, this.locks);
  }

  get servers(): readonly SimNode[] {
    return this.#disaster.servers;
  }

  get stoppedUntilMs(): number {
    return this.#disaster.stoppedUntilMs ?? 0;
  }

  run(): Tally {
    const { swarm, events } = this;
    const disaster = this.#disaster;
    disaster.cluster.start();
    if (swarm.moves) disaster.cluster.operator.start();
    disaster.start();
    for (let id = 1; id <= swarm.clients; id += 1) {
      new LeaseClient(this, this.#root.split(`client ${id}`), id).start();
    }
    // A restored cluster has another ID, so the streams never use it.
    const resends = new ResendRun(disaster.cluster, this.#root.split("resends"));
    resends.start();
    for (const fault of this.faults) {
      events.in(fault.atMs * 1000, () => disaster.cluster.injector.inject(fault));
    }
    events.runUntil(swarm.ticks * 1000);
    this.#await(() => disaster.unrest());
    this.isEnding = true;
    this.#await(() => {
      const key = DISASTER_KEYS.find((one) => !this.locks.wasGranted(one, disaster.struckMs));
      return key === undefined ? null : `${key} has not been granted since the disaster`;
    });
    for (const node of disaster.servers) this.#awaitKeyCount(node);
    resends.checkRepeats();
    this.tally.add("events", events.ran);
    return this.tally;
  }

  describe(): readonly string[] {
    const { nodes, map } = this.#disaster.cluster;
    const lines = nodes.flatMap(({ id, up, retired, core }) => [
      `  node ${id}  ${up ? "up" : "down"}${retired ? ", destroyed" : ""}`,
      ...(core?.replica.groups ?? []).map((one) => `    group ${one.id}  ${one.paxos.describe()}`),
    ]);
    return [...lines, `  map ${JSON.stringify({ ...map, moves: map.moves.length })}`];
  }

  /** Waits until DBSIZE succeeds, which requires that every group replies and every slot has exactly one owner. */
  #awaitKeyCount(node: SimNode): void {
    let last: Reply | undefined = null;
    const operation = { kind: "dbsize", db: 0, pick: 0 } as const;
    const merge = (replies: readonly Reply[]): Reply => replies.find(isError) ?? 0;
    this.#await(() => {
      if (last === 0) return null;
      const why = `DBSIZE on node ${node.id} returns ${JSON.stringify(last)}`;
      const sink = { resolve: (reply: Reply) => void (last = reply) };
      node.request([{ ask: { kind: "every-group", operation, merge }, sink }]);
      return why;
    }, 5);
  }

  /** Ends the faults of whichever cluster is running, until `unrest` returns null. */
  #await(unrest: () => string | null, pollMs = POLL_MS): void {
    const { events, swarm } = this;
    const endUs = events.nowUs + swarm.quietMs * 1000;
    for (let why = unrest(); why !== null; why = unrest()) {
      const { network, injector, operator } = this.#disaster.cluster;
      network.heal();
      injector.heal();
      operator.stop();
      if (events.nowUs >= endUs) throw new NotAlive(`${swarm.quietMs} ms after healing: ${why}`);
      events.runUntil(events.nowUs + pollMs * 1000);
    }
  }
}

function drawShape(random: Prng, given: Partial<Swarm>): Partial<Swarm> {
  const isPlaced = given.recovery === "abandon" || random.chance(1, 4);
  const nodes = given.recovery === "abandon" ? random.pick([5, 6, 6, 7]) : isPlaced ? 5 : 3;
  return {
    ...{ nodes, placement: isPlaced ? "bootstrap" : "off", replicas: 3, zones: 0 },
    ...{ groups: random.pick(isPlaced ? [2, 2, 3, 4] : [1, 2, 3]), moves: random.chance(2, 3) },
    ...{ ticks: 1_600, faultEveryMs: random.pick([200, 400]), clients: 6, quietMs: 30_000 },
    ...{ leaseMs: 120, requestTimeoutMs: 500, sessionTimeoutMs: 400, linkPatienceMs: 300 },
    ...{ moveEveryMs: random.pick([30, 100]), errandRetryMs: 150, balanceLeases: 2 },
    ...{ diskUsMost: random.pick([200, 2_000]), delayUsMost: random.pick([300, 2_000]) },
    ...{ checkpointBytes: random.pick([500, 2_000]), nodeBytesMax: 0, nodeCapacity: 0 },
    ...(random.chance(1, 4) ? { faults: [] } : {}),
    ...(given.recovery === "mishaps" && { nodes: isPlaced ? 5 : random.pick([3, 3, 3, 5]) }),
    ...(given.short === true && { ticks: 1_000, clients: 4, moveEveryMs: 200 }),
    ...{ emptyDisks: false, redlock: false, split: false },
    ...given,
  };
}
