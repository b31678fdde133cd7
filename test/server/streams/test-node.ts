/** A simulated node, and links on which a test sends the frames of an agent. */
import type { AgentFrame, NodeFrame, OpenFrame, OutFrame } from "../../../src/agent/frames.ts";
import {
  decodeNodeFrame,
  FrameSplitter,
  LATEST_REVISION,
  LINK_ACCEPTED,
  LINK_REQUEST,
  NODE_FRAME_BYTES_MAX,
  writeFrame,
} from "../../../src/agent/frames.ts";
import { present } from "../../../src/base/assert.ts";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import type { ScriptEngine } from "../../../src/machine/script/port.ts";
import { drawShape } from "../../sim/agents/scenario.ts";
import { SimCluster } from "../../sim/disaster/sim-cluster.ts";
import { EventQueue } from "../../sim/event-queue.ts";
import { FrontEnd } from "../../sim/real-clients/front-end.ts";
import { SimSocket } from "../../sim/real-clients/sim-link.ts";
import { drawSwarm } from "../../sim/swarm.ts";
import { Tally } from "../../sim/tally.ts";
import { Trace } from "../../sim/trace.ts";

const NOTHING = new Uint8Array();

export const OPEN: OpenFrame = {
  ...{ kind: "open", handle: 1, id: "0123456789abcdef", port: 0, login: null },
  ...{ state: NOTHING, cursor: NOTHING, restart: 0, answered: 0, resentThrough: 0 },
  history: { tiedThrough: 0, waitedMs: 0, attempt: 0 },
};

interface TestNodeOptions {
  readonly heapBytes?: number;
  readonly checkpointBytes?: number;
  /** A real engine. No node then runs an older release, whose scripts would differ. */
  readonly scripts?: ScriptEngine;
}

export class TestNode {
  readonly events = new EventQueue();
  /** The front ends of all nodes. */
  readonly frontEnds: FrontEnd[] = [];
  readonly #cluster: SimCluster;
  #frontEnd: FrontEnd | null = null;

  /** The links lead to the last of the `nodes`. */
  constructor(nodes = 1, options: TestNodeOptions = {}) {
    const { heapBytes = Infinity, scripts, checkpointBytes } = options;
    const random = new Prng("node");
    const shape = {
      ...drawShape(random, "single"),
      nodes,
      groups: 1,
      placement: "off" as const,
      ...(checkpointBytes !== undefined && { checkpointBytes }),
    };
    const swarm = drawSwarm(random, shape);
    const parts = {
      events: this.events,
      tally: new Tally(),
      trace: new Trace("off", () => undefined),
    };
    this.#cluster = new SimCluster(parts, swarm, random, {
      timings: DEFAULT_TIMINGS,
      scripts,
      isUpgraded: scripts !== undefined,
    });
    this.#cluster.frontEnd = (node) => {
      const frontEnd = new FrontEnd(node, swarm, heapBytes);
      this.frontEnds.push(frontEnd);
      if (node.id === nodes) this.#frontEnd = frontEnd;
      return frontEnd;
    };
    this.#cluster.start();
    this.pass(2_000);
  }

  get frontEnd(): FrontEnd {
    return present(this.#frontEnd, "the node has started");
  }

  pass(ms: number): void {
    this.events.runUntil(this.events.nowUs + ms * 1000);
  }

  /** Tells the simulated network that a client may remove any node. It sees only the removals of its own operator. */
  expectRemovals(): void {
    for (const { id } of this.#cluster.nodes) this.#cluster.network.dismissed.add(id);
  }

  freeze(ms: number): void {
    this.frontEnd.process.pause(ms * 1000);
  }

  freezePeers(ms: number): void {
    for (const node of this.#cluster.nodes.slice(0, -1)) node.process?.pause(ms * 1000);
  }

  /** From now on, each pipelined command takes `ms`. */
  slowDownCommands(ms: number): void {
    this.#addBusyTimeToClock();
    this.frontEnd.intake.isBacklogged = () => ((this.frontEnd.busyMs += ms), false);
  }

  /** From now on, each frame and each first command of a connection takes `ms`. */
  slowDownClientWork(ms: number): void {
    this.#addBusyTimeToClock();
    const { intake } = this.frontEnd;
    const yields = intake.yields.bind(intake);
    intake.yields = (client) => ((this.frontEnd.busyMs += ms), yields(client));
  }

  #addBusyTimeToClock(): void {
    const { clock } = present(this.#cluster.nodes.at(-1), "the cluster has a node");
    const read = clock.monotonicMs.bind(clock);
    clock.monotonicMs = () => read() + this.frontEnd.busyMs;
  }

  /** Runs commands on a new stream, and returns its link. */
  run(...commands: readonly string[]): TestLink {
    const link = new TestLink(this);
    link.send({ ...OPEN, id: String(this.events.nowUs).padEnd(16, ".") }, link.data(...commands));
    while (link.confirm());
    return link;
  }
}

function encodeFrames(frames: readonly AgentFrame[]): Buffer {
  const writer = new ByteWriter();
  for (const frame of frames) writeFrame(writer, frame);
  return Buffer.from(writer.take());
}

export class TestLink {
  readonly frames: NodeFrame[] = [];
  readonly socket: SimSocket;
  /** The node's writes to the link. */
  writes = 0;
  /** Returns the frames that follow a write of the node. */
  followUp = (): AgentFrame[] => [];
  #confirmedFrames = 0;
  readonly #node: TestNode;
  readonly #frontEnd: FrontEnd;

  /** With a `revision` of null, the link names none. */
  constructor(node: TestNode, frontEnd = node.frontEnd, revision: number | null = LATEST_REVISION) {
    const splitter = new FrameSplitter(NODE_FRAME_BYTES_MAX);
    const received = (text: string): void => {
      const bytes = Buffer.from(
        this.frames.length === 0 ? text.slice(LINK_ACCEPTED.length) : text,
        "latin1",
      );
      this.writes += 1;
      const more = encodeFrames(this.followUp());
      if (more.length > 0) frontEnd.process.post(0, () => this.socket.emit("data", more));
      splitter.push(
        bytes,
        (body) => this.frames.push(present(decodeNodeFrame(body), "a valid frame")) > 0,
      );
    };
    this.#node = node;
    this.#frontEnd = frontEnd;
    this.socket = new SimSocket(frontEnd.process, { received, ended: () => undefined });
    frontEnd.process.post(0, () => frontEnd.acceptRemote(this.socket));
    this.write(Buffer.from(LINK_REQUEST), 10);
    const writer = new ByteWriter();
    if (revision !== null) writeFrame(writer, { kind: "revision", latest: revision });
    this.write(Buffer.from(writer.take()), 10);
  }

  get outputs(): OutFrame[] {
    return this.frames.filter((frame) => frame.kind === "out");
  }

  get text(): string {
    return Buffer.concat(this.outputs.map(({ bytes }) => bytes)).toString("latin1");
  }

  get isStreamClosed(): boolean {
    return this.frames.some(({ kind }) => kind === "close");
  }

  /** The frame with which an agent would resume the stream on another link. */
  resumed(resentBytes = 0): OpenFrame {
    const { outputs } = this;
    const { restart = 0, answered = 0 } = outputs.at(-1) ?? {};
    const state = outputs.findLast((frame) => frame.state !== null)?.state ?? NOTHING;
    const cursor = outputs.findLast((frame) => frame.cursor !== null)?.cursor ?? NOTHING;
    return { ...OPEN, state, cursor, restart, answered, resentThrough: answered + resentBytes };
  }

  data(...commands: readonly string[]): Extract<AgentFrame, { kind: "data" }> {
    const stamp = this.frames.find((frame) => frame.kind === "status")?.stamp ?? 0;
    const bytes = Buffer.from(commands.map((command) => `${command}\r\n`).join(""), "latin1");
    return { kind: "data", handle: 1, stamp, answered: 0, bytes };
  }

  /** Lets the commands behind a barrier or a tie start, as an agent would. Returns false if there is none. */
  confirm(): boolean {
    const restamp = { kind: "restamp", handle: 1, stamp: this.data().stamp } as const;
    const fresh = this.frames.slice(this.#confirmedFrames);
    this.#confirmedFrames = this.frames.length;
    const endsWait = fresh.findLast((frame) => frame.kind === "out")?.endsWait === true;
    const replies = [
      ...(endsWait ? [restamp] : []),
      ...fresh.filter((frame) => frame.kind === "tie"),
    ];
    if (replies.length > 0) this.send(...replies);
    return replies.length > 0;
  }

  send(...frames: readonly AgentFrame[]): void {
    this.write(encodeFrames(frames));
  }

  /** The end arrives in the same event loop iteration as the frames. */
  sendAndEnd(...frames: readonly AgentFrame[]): void {
    this.socket.once("data", () => this.socket.emit("end"));
    this.send(...frames);
  }

  write(bytes: Buffer, thenMs = 20): void {
    this.#frontEnd.process.post(0, () => this.socket.destroyed || this.socket.emit("data", bytes));
    this.#node.pass(thenMs);
  }
}
