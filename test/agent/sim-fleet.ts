/** Real agents and three real nodes in virtual time, without a workload. */
import { Agent } from "../../src/agent/agent.ts";
import type { Login } from "../../src/agent/frames.ts";
import { present } from "../../src/base/assert.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import type { NodeCore } from "../../src/core/node-core.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { parseReply } from "../../src/resp/reply-parser.ts";
import { AppConnection, type Result } from "../sim/agents/connection.ts";
import { inject } from "../sim/agents/node-faults.ts";
import { drawShape, type ChaosFault } from "../sim/agents/scenario.ts";
import { Wires } from "../sim/agents/wires.ts";
import { SimCluster } from "../sim/disaster/sim-cluster.ts";
import { EventQueue } from "../sim/event-queue.ts";
import { NodeClock } from "../sim/host/node-clock.ts";
import { SimProcess } from "../sim/host/process.ts";
import { FrontEnd } from "../sim/real-clients/front-end.ts";
import { drawSwarm, type Swarm } from "../sim/swarm.ts";
import { Tally } from "../sim/tally.ts";
import { Trace } from "../sim/trace.ts";

const ignore = (): void => undefined;

export const NODES: readonly NodeId[] = [1, 2, 3];

export interface SimAgent {
  login: Login | null;
  /** The node in use. */
  node: NodeId;
  /** The changes of node after the first choice. */
  readonly switches: { readonly atMs: number; readonly from: NodeId; readonly reason: string }[];
  readonly process: SimProcess;
  /** The number of writes to its links. */
  writes: number;
  readonly messages: string[];
  connect(): AppConnection;
  stop(): void;
  freeze(ms: number): void;
}

export interface FleetOptions {
  readonly shape?: Partial<Swarm>;
  /** True if no node may run the older release. */
  readonly isUpgraded?: boolean;
  /** Called at each start of a node. */
  readonly onServe?: (core: NodeCore) => void;
  /** Called at each start of a node, before it serves. */
  readonly onBoot?: (frontEnd: FrontEnd) => void;
}

export class SimFleet {
  readonly events = new EventQueue();
  readonly #random: Prng;
  readonly cluster: SimCluster;
  readonly wires: Wires;
  readonly #frontEnds = new Map<NodeId, FrontEnd>();

  constructor(seed = "fleet", options: FleetOptions = {}) {
    const { events } = this;
    const random = (this.#random = new Prng(seed));
    const shape = drawShape(random, "single");
    const swarm = drawSwarm(random, {
      ...shape,
      nodes: 3,
      groups: 1,
      placement: "off",
      ...options.shape,
    });
    const parts = { events, tally: new Tally(), trace: new Trace("off", ignore) };
    this.wires = new Wires(events, random);
    this.cluster = new SimCluster(parts, swarm, random, {
      timings: DEFAULT_TIMINGS,
      isUpgraded: options.isUpgraded ?? false,
    });
    this.cluster.frontEnd = (node) => {
      const frontEnd = new FrontEnd(node, swarm);
      frontEnd.onServe = options.onServe ?? ignore;
      options.onBoot?.(frontEnd);
      this.#frontEnds.set(node.id, frontEnd);
      return frontEnd;
    };
    this.cluster.start();
    this.pass(4_000);
  }

  pass(ms: number): void {
    this.events.runUntil(this.events.nowUs + ms * 1000);
  }

  core(node: NodeId): NodeCore {
    return present(this.cluster.nodes[node - 1]?.core ?? null, "the node is running");
  }

  frontEnd(node: NodeId): FrontEnd {
    return present(this.#frontEnds.get(node), "the node has started");
  }

  inject(fault: ChaosFault, node: NodeId, forMs: number): void {
    const [cluster, wires, frontEnds] = [this.cluster, this.wires, this.#frontEnds];
    const parts = { cluster, wires, frontEnds, agents: [], random: this.#random };
    inject(parts, fault, present(cluster.nodes[node - 1], "the node exists"), forMs);
  }

  /** Sends commands, whose words are separated by spaces, and waits for their replies. */
  call(connection: AppConnection, ...commands: readonly string[]): readonly Result[] {
    const results: Result[] = [];
    connection.send(
      commands.map((command) => command.split(" ")),
      (replies) => results.push(...replies),
    );
    for (let ms = 0; results.length === 0 && ms < 10_000; ms += 1) this.pass(1);
    return results;
  }

  /** Connects to a node without an agent. */
  connect(node: NodeId, closed: () => void = ignore): AppConnection {
    const process = new SimProcess(this.events, { turnUs: 0 }, ignore);
    const server = this.#frontEnds.get(node);
    const accept: Agent["accept"] = (client) => {
      const close = (): void => {
        client.close();
        wire.close();
      };
      let unread = "";
      // An `AppConnection` expects whole replies, as an agent writes them.
      const data = (bytes: Uint8Array): void => {
        unread += Buffer.from(bytes).toString("latin1");
        for (let one = parseReply(unread); one !== null; one = parseReply(unread)) {
          const end = one === "malformed" ? unread.length : one.end;
          client.write(Buffer.from(unread.slice(0, end), "latin1"));
          unread = unread.slice(end);
        }
      };
      const events = { data, drained: ignore };
      const listening = server?.isListening === true ? server : null;
      const wire = this.wires.dial(node, listening, process, {
        ...events,
        ended: close,
        failed: close,
      });
      const end = (): void => wire.close();
      return { data: (bytes) => void wire.write(bytes), drained: ignore, ended: end, failed: end };
    };
    const owner = { name: `a client of node ${node}`, message: ignore, closed };
    return new AppConnection(owner, { accept }, process, this.#random);
  }

  /** An agent that `isOrdered` prefers the nodes in their order, and returns to one after the least delay. */
  startAgent(name: string, nodes = NODES, login: Login | null = null, isOrdered = false): SimAgent {
    const random = this.#random.split(name);
    const process = new SimProcess(this.events, { turnUs: 0 }, ignore);
    const clock = new NodeClock(this.events, {
      monotonicMs: 0,
      wallMs: 0,
      ppm: 0,
      onReading: ignore,
    });
    const message = (_: string, text: string): void => void agent.messages.push(text);
    const agent: SimAgent = {
      ...{ login, process, node: 0, switches: [], writes: 0, messages: [] },
      connect: () => new AppConnection({ name, message, closed: ignore }, core, process, random),
      stop: () => core.destroy(),
      freeze: (ms) => process.pause(ms * 1000),
    };
    const core: Agent = new Agent(nodes.map(String), {
      ...{ clock, scheduler: process.scheduler(clock), login: () => agent.login },
      identity: { host: name, version: "1.2.3" },
      saysGoodbye: true,
      random: () => (isOrdered ? 0 : random.next() / 2 ** 32),
      randomBytes: (count) => String(random.next()).padEnd(count, ".").slice(0, count),
      report: (event) => {
        if (event.kind !== "switched") return;
        const { reason } = event;
        if (agent.node !== 0)
          agent.switches.push({ atMs: this.events.nowMs, from: agent.node, reason });
        agent.node = Number(event.to);
      },
      dial: (address, events) => {
        const server = this.#frontEnds.get(Number(address));
        const listening = server?.isListening === true ? server : null;
        const pipe = this.wires.dial(Number(address), listening, process, events);
        return { ...pipe, write: (bytes) => ((agent.writes += 1), pipe.write(bytes)) };
      },
    });
    this.pass(500);
    return agent;
  }
}
