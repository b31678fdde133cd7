/** Transport-only nodes on loopback, which record their events and log lines. */
import type { NodeId } from "../../src/base/ids.ts";
import type { PeerAddress } from "../../src/base/ports.ts";
import { formatPeers } from "../../src/base/address.ts";
import { LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Identity } from "../../src/transport/handshake.ts";
import type { PeerListener } from "../../src/transport/listener.ts";
import { listenForPeers } from "../../src/transport/listener.ts";
import type { Lookup } from "../../src/transport/lookup.ts";
import type { FolderStart } from "../../src/transport/admission.ts";
import { PeerTransport } from "../../src/transport/peer-transport.ts";
import type { TransportTiming } from "../../src/transport/timing.ts";
import type { TlsIdentity } from "../../src/transport/tls.ts";
import { freePort } from "../support/ports.ts";
import { untilWith } from "../support/until.ts";

/**
 * Short timeouts, with every problem logged immediately. The link timeout is still long enough that a pause of
 * the machine does not close a healthy link.
 */
export const FAST: TransportTiming = {
  handshakeMs: 400,
  probeMs: 400,
  tickMs: 40,
  silentTicks: 40,
  saveTicks: 5,
  firstRetryMs: 5,
  retryMs: 20,
  retryMsMax: 80,
  dialBackMs: 60_000,
  quietMs: 0,
  repeatLogMs: 60_000,
  closeMs: 200,
};

export interface NodeOptions {
  readonly identity?: Partial<Identity>;
  readonly timing?: Partial<TransportTiming>;
  readonly tls?: TlsIdentity | null;
  readonly queueBytesMax?: number;
  readonly acquaintances?: Map<NodeId, FolderStart>;
  readonly refusesToRemember?: boolean;
  readonly levelInUse?: number;
  readonly port?: number;
  /** The node's `--peers`, apart from its own entry. */
  readonly configured?: readonly PeerAddress[];
  /** If true, the node announces its address and site, as a real node does. */
  readonly announces?: boolean;
  readonly isServing?: boolean;
  readonly lookup?: Lookup;
}

export class TestNode {
  readonly id: NodeId;
  readonly listener: PeerListener;
  readonly transport: PeerTransport;
  /** `connected 2`, `received 2 hello`, `disconnected 2`. */
  readonly events: string[] = [];
  readonly bodies: Uint8Array[] = [];
  readonly lines: string[] = [];
  /** Results of handshakes: `2 accepted`, `2 unknown`, or the node and the code of its refusal. */
  readonly answers: string[] = [];
  onBody: (from: NodeId, body: Uint8Array) => void = () => undefined;
  onDisconnected: (id: NodeId) => void = () => undefined;

  private constructor(id: NodeId, listener: PeerListener, options: NodeOptions) {
    this.id = id;
    this.listener = listener;
    const { acquaintances = new Map<NodeId, FolderStart>() } = options;
    const { address } = this.address;
    this.transport = new PeerTransport({
      listener,
      identity: {
        node: id,
        clusterId: "blue",
        incarnation: `folder ${id}`,
        boot: 1,
        initialMembers: "founded",
        groups: 8,
        leaseMs: 600,
        release: "1.2.3",
        featureLevel: LEAST_FEATURE_LEVEL,
        logEnd: 0,
        ...(options.announces === true ? { address, site: address } : { address: "", site: "" }),
        ...options.identity,
      },
      configured: options.configured ?? [],
      isServing: () => options.isServing ?? false,
      levelInUse: () => options.levelInUse ?? 0,
      acquaintances: {
        get: (node) => acquaintances.get(node),
        remember: (node, start, done) => {
          // As in the real storage, the value is visible immediately and becomes durable later.
          acquaintances.set(node, start);
          setImmediate(() => {
            done(options.refusesToRemember === true ? new Error("disk full") : null);
          });
        },
      },
      tls: options.tls ?? null,
      queueBytesMax: options.queueBytesMax ?? 64 * 1024 * 1024,
      log: {
        info: (line) => void this.lines.push(line),
        warn: (line) => void this.lines.push(line),
      },
      ...(options.lookup && { lookup: options.lookup }),
      timing: { ...FAST, ...options.timing },
      onAnswer: (peer, answer) => {
        this.answers.push(`${peer} ${answer.kind === "refused" ? answer.code : answer.kind}`);
      },
    });
  }

  static async create(id: NodeId, options: NodeOptions = {}): Promise<TestNode> {
    const endpoint = { host: "127.0.0.1", port: options.port ?? (await freePort()) };
    const listener = await listenForPeers(endpoint, () => undefined);
    return new TestNode(id, listener, options);
  }

  get address(): PeerAddress {
    return { id: this.id, address: `127.0.0.1:${this.listener.endpoint.port}` };
  }

  start(peers: readonly PeerAddress[]): this {
    this.transport.setPeers(peers);
    this.transport.start({
      received: (from, body) => {
        this.bodies.push(body);
        if (body.length < 64) this.events.push(`received ${from} ${textOf(body)}`);
        this.onBody(from, body);
      },
      connected: (to) => {
        this.events.push(`connected ${to}`);
      },
      disconnected: (to) => {
        this.events.push(`disconnected ${to}`);
        this.onDisconnected(to);
      },
    });
    return this;
  }

  /** Sends text, and throws if the transport drops it. */
  say(to: NodeId, text: string): void {
    if (!this.transport.send(to, bytesOf(text))) throw new Error(`${text} to ${to} was dropped`);
  }

  /** The events with one other node. */
  with(id: NodeId): string[] {
    return this.events.filter((event) => event.split(" ")[1] === String(id));
  }

  logged(pattern: RegExp): string[] {
    return this.lines.filter((line) => pattern.test(line));
  }

  close(): Promise<void> {
    return this.transport.close();
  }
}

/** Runs `body` with nodes that are created and not started, and closes them whatever happens. */
export async function withNodes(
  options: readonly (NodeOptions & { readonly id: NodeId })[],
  body: (nodes: TestNode[]) => Promise<void>,
): Promise<void> {
  const nodes: TestNode[] = [];
  try {
    for (const each of options) nodes.push(await TestNode.create(each.id, each));
    await body(nodes);
  } finally {
    await Promise.all(nodes.map((node) => node.close()));
  }
}

/** Starts nodes with one another as peers and waits until all are linked. */
export async function linkAll(nodes: readonly TestNode[]): Promise<void> {
  const peers = nodes.map((node) => node.address);
  for (const node of nodes) node.start(peers);
  await until(`all linked: ${formatPeers(peers)}`, () => allLinked(nodes));
}

export function allLinked(nodes: readonly TestNode[]): boolean {
  return nodes.every((one) =>
    nodes.every((other) => one === other || one.transport.isConnected(other.id)),
  );
}

export const until = untilWith({ limitMs: 20_000, everyMs: 2 });

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms);
  });
}

export function bytesOf(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function textOf(bytes: Uint8Array): string {
  return new TextDecoder("latin1").decode(bytes);
}
