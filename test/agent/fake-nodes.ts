/** A real agent in virtual time, with scripted nodes that echo their input. */
import type { Following } from "../../src/agent/address-list.ts";
import { Agent } from "../../src/agent/agent.ts";
import type {
  AgentFrame,
  Login,
  NodeFrame,
  OpenFrame,
  StatusFrame,
} from "../../src/agent/frames.ts";
import {
  AGENT_FRAME_BYTES_MAX,
  decodeAgentFrame,
  FrameSplitter,
  HEARTBEAT_MS,
  LATEST_REVISION,
  LINK_ACCEPTED,
  LINK_REQUEST,
  writeFrame,
} from "../../src/agent/frames.ts";
import type { AgentEvent, Pipe, PipeEvents } from "../../src/agent/ports.ts";
import { present } from "../../src/base/assert.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import type { ClusterIdentity } from "../../src/base/identity/cluster-identity.ts";
import { Prng } from "../../src/base/prng.ts";
import { EventQueue } from "../sim/event-queue.ts";
import { NodeClock } from "../sim/host/node-clock.ts";
import { SimProcess } from "../sim/host/process.ts";

/** The address at which {@link FakeCluster.balance} picks the node. */
export const BALANCER = "balancer";

const ignore = (): void => undefined;

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

export const identityOfName = (name: string): string =>
  Buffer.from(name).toString("hex").padEnd(32, "0");

export class FakeNode {
  readonly id: number;
  readonly address: string;
  readonly process: SimProcess;
  status: Pick<StatusFrame, "cluster" | "state" | "stalledMs"> = {
    ...{ cluster: "one", state: "ready", stalledMs: 0 },
  };
  /** By default, each name has its own identity, and the cluster has no predecessors. */
  identity: Partial<Omit<ClusterIdentity, "name">> = {};
  roundTripMs = 0.4;
  isUp = true;
  /** 0 for a server without links, and 1 for a node that names no revision. */
  revision = LATEST_REVISION;
  /** True while the frames of agents are lost. */
  isDeaf = false;
  readonly frames: AgentFrame[] = [];
  readonly opened: OpenFrame[] = [];
  dials = 0;
  /** Set while DNS leads to a dead machine, and only this IP address leads to the node. */
  newIp: string | null = null;
  /** The number of further streams that it accepts. */
  room = Infinity;
  #list: NodeFrame | null = null;
  readonly #followers: ((frame: NodeFrame) => void)[] = [];
  readonly #senders: ((frame: NodeFrame) => void)[] = [];
  readonly #resets = new Set<() => void>();
  readonly #reporters: ((isReply: boolean) => void)[] = [];
  /** The connections that their agent has not closed. */
  readonly #open = new Set<PipeEvents>();

  constructor(id: number, address: string, events: EventQueue) {
    this.id = id;
    this.address = address;
    this.process = new SimProcess(events, { turnUs: 0 }, ignore);
  }

  get connections(): number {
    return this.#open.size;
  }

  get isConnected(): boolean {
    return this.#open.size > 0;
  }

  get cluster(): ClusterIdentity {
    const name = this.status.cluster;
    const identity = identityOfName(name);
    return { name, identity, replaces: [], ancestors: [], founders: [], ...this.identity };
  }

  become(status: Partial<FakeNode["status"]>): void {
    this.status = { ...this.status, ...status };
  }

  announce(
    addresses: readonly string[],
    splitClusters: readonly string[] = [],
    ips?: string[],
  ): void {
    this.#list = {
      kind: "nodes",
      cluster: this.status.cluster,
      addresses,
      splitClusters,
      ...(ips && { ips }),
    };
    for (const send of this.#followers) send(this.#list);
  }

  /** Only the links that are open now learn of it. */
  setLeaderless(isLeaderless: boolean): void {
    this.become({ state: isLeaderless ? "unready" : "ready" });
    for (const send of this.#senders) send({ kind: "leaderless", isLeaderless });
    this.reportBusy(1);
  }

  freeze(ms: number): void {
    this.process.pause(ms * 1000);
  }

  /** Reports a burst of input on all links. */
  reportBusy(times: number): void {
    for (const report of this.#reporters) for (let at = 0; at < times; at += 1) report(false);
  }

  kill(): void {
    this.isUp = false;
    for (const reset of this.#resets) reset();
  }

  accept(agent: SimProcess, events: PipeEvents, ip?: string): Pipe {
    const silent = { end: ignore, close: ignore, destroy: ignore, pause: ignore, resume: ignore };
    if (this.newIp !== null && ip !== this.newIp) return { ...silent, write: () => true };
    let isOpen = true;
    this.dials += 1;
    const delayUs = (): number => Math.round(500 * this.roundTripMs);
    const down = (task: () => void): void => void agent.post(delayUs(), () => isOpen && task());
    const up = (task: () => void): void =>
      void this.process.post(delayUs(), () => this.#resets.has(reset) && task());
    const reset = (): void => {
      this.#resets.delete(reset);
      down(() => events.failed("the connection was reset"));
    };
    const close = (): void => {
      isOpen = false;
      this.#open.delete(events);
    };
    const reply = (bytes: Uint8Array): void => down(() => events.data(bytes));
    let received = (bytes: Uint8Array): void => {
      if (textOf(bytes) === LINK_REQUEST && this.revision > 0)
        received = this.#link(reply, () => isOpen);
      else reply(Buffer.from("-ERR unknown subcommand 'LINK'\r\n"));
    };
    this.#resets.add(reset);
    this.#open.add(events);
    if (!this.isUp) reset();
    return {
      write: (bytes) => (up(() => received(bytes)), true),
      end: () => up(() => down(() => events.ended())),
      ...{ close, destroy: close, pause: ignore, resume: ignore },
    };
  }

  #link(reply: (bytes: Uint8Array) => void, isOpen: () => boolean): (bytes: Uint8Array) => void {
    const splitter = new FrameSplitter(AGENT_FRAME_BYTES_MAX);
    const offsets = new Map<number, number>();
    let [namesCluster, named] = [false, ""];
    const cluster = (): NodeFrame => ({ kind: "cluster", cluster: this.cluster });
    const send = (frame: NodeFrame): void => {
      const writer = new ByteWriter();
      const isStatus = namesCluster && ["status", "heartbeat"].includes(frame.kind);
      if (isStatus && named !== (named = JSON.stringify(cluster()))) writeFrame(writer, cluster());
      writeFrame(writer, frame);
      reply(writer.take());
    };
    const status = (isReply: boolean): StatusFrame => ({
      kind: "status",
      isReply,
      node: this.id,
      stamp: 0,
      hasIdentity: this.cluster.identity !== "",
      ...this.status,
    });
    const report = (isReply = true): void => send(status(isReply));
    this.#reporters.push(report);
    this.#senders.push(send);
    reply(Buffer.from(LINK_ACCEPTED));
    let isWatched = false;
    const beat = (atMs: number): void => {
      if (namesCluster && (isWatched || atMs % HEARTBEAT_MS.other === 0))
        send({ kind: "heartbeat", status: status(false) });
      if (isOpen())
        this.process.post(HEARTBEAT_MS.watched * 1000, () => beat(atMs + HEARTBEAT_MS.watched));
    };
    if (this.revision > 1) {
      send({ kind: "revision", latest: this.revision });
      beat(HEARTBEAT_MS.watched);
    }
    report();
    return (chunk) =>
      void splitter.push(chunk, (body) => {
        const frame = present(decodeAgentFrame(body), "the agent's frames are valid");
        if (this.isDeaf) return true;
        this.frames.push(frame);
        if (frame.kind === "probe") report();
        else if (frame.kind === "revision") {
          namesCluster = true;
          report();
        } else if (frame.kind === "watch") ({ isWatched } = frame);
        else if (frame.kind === "follow") {
          this.#followers.push(send);
          if (this.#list !== null) send(this.#list);
        } else if (frame.kind === "end")
          send({ kind: "close", handle: frame.handle, reason: "ended", error: "" });
        else if (frame.kind === "open") {
          const reason = frame.mayOverflow === true ? "full" : "refused";
          this.opened.push(frame);
          if (this.room === 0) send({ kind: "close", handle: frame.handle, reason, error: "full" });
          else {
            this.room -= 1;
            offsets.set(frame.handle, frame.restart);
          }
        } else if (frame.kind === "data" && offsets.has(frame.handle)) {
          const { handle, bytes } = frame;
          const answered = (offsets.get(handle) ?? 0) + bytes.length;
          offsets.set(handle, answered);
          send({
            ...{
              kind: "out",
              handle,
              answered,
              restart: answered,
              state: null,
              cursor: null,
              bytes,
            },
            ...{ isResumable: true, isListening: textOf(bytes) === "SUBSCRIBE" },
          });
        }
        return true;
      });
  }
}

export interface FakeClient {
  received: string;
  isClosed: boolean;
  send(text: string): void;
  end(): void;
}

export class FakeCluster {
  readonly events = new EventQueue();
  readonly nodes: readonly FakeNode[];
  balance = (): FakeNode => this.node("node0");

  /** Addresses need a `port` to be announced. */
  constructor(size = 3, port?: number) {
    this.nodes = Array.from(
      { length: size },
      (_, index) =>
        new FakeNode(index + 1, `node${index}${port === undefined ? "" : `:${port}`}`, this.events),
    );
  }

  node(address: string | undefined): FakeNode {
    return present(this.nodes.find((node) => node.address === address) ?? null, "the node exists");
  }

  pass(ms: number): void {
    this.events.runUntil(this.events.nowUs + ms * 1000);
  }
}

export class VirtualAgent {
  readonly core: Agent;
  readonly process: SimProcess;
  readonly log: AgentEvent[] = [];
  login: Login | null = null;
  readonly #cluster: FakeCluster;

  constructor(
    cluster: FakeCluster,
    seed = "agent",
    options: Following & { readonly addresses?: readonly string[] } = {},
  ) {
    const random = new Prng(seed);
    const clock = new NodeClock(cluster.events, {
      monotonicMs: 0,
      wallMs: 0,
      ppm: 0,
      onReading: ignore,
    });
    this.#cluster = cluster;
    this.process = new SimProcess(cluster.events, { turnUs: 0 }, ignore);
    this.core = new Agent(
      options.addresses ?? cluster.nodes.map(({ address }) => address),
      {
        ...{ clock, scheduler: this.process.scheduler(clock), login: () => this.login },
        application: () => "shop",
        dial: (address, events, ip) =>
          (address === BALANCER ? cluster.balance() : cluster.node(address)).accept(
            this.process,
            events,
            ip,
          ),
        random: () => random.next() / 2 ** 32,
        randomBytes: (count) => String(random.next()).padEnd(count, "."),
        report: (event) => void this.log.push(event),
      },
      options,
    );
  }

  get switches(): Extract<AgentEvent, { kind: "switched" }>[] {
    return this.log.filter((event) => event.kind === "switched");
  }

  /** The node for new connections. */
  get node(): FakeNode {
    return this.#cluster.node(this.switches.at(-1)?.to);
  }

  /** Opens a connection, and sends `text` on it. */
  connect(text: string): FakeClient {
    const client: FakeClient = {
      ...{ received: "", isClosed: false },
      send: (more) => void this.process.post(0, () => events.data(Buffer.from(more, "latin1"))),
      end: () => void this.process.post(0, () => events.ended()),
    };
    const close = (): void => void (client.isClosed = true);
    const pipe: Pipe = {
      write: (bytes) => ((client.received += textOf(bytes)), true),
      ...{ close, destroy: close, end: close, pause: ignore, resume: ignore },
    };
    const events = this.core.accept(pipe, 0);
    client.send(text);
    return client;
  }
}
