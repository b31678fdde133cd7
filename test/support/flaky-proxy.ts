/**
 * A network between nodes in which each direction of each link can be cut, delayed, throttled or reset.
 *
 * Each node has its own proxy: `--peers` has the proxy's address, and `--peer-bind` the node's. The proxy
 * reads the caller's node id from the handshake (only without TLS), so a rule can apply to one direction
 * between two nodes:
 *
 *     1 ──▶ proxy of 2 ──▶ 2        cut(1, 2) blocks left to right, cut(2, 1) right to left
 *
 * A cut direction holds back both data and closes, like a network that drops all packets. The sender sees
 * only silence, and new connections appear to be accepted. After healing, the held data arrives if the
 * connection is still open.
 */
import type { AddressInfo, Server, Socket } from "node:net";
import { connect, createServer } from "node:net";

interface Endpoint {
  readonly host: string;
  readonly port: number;
}

/** The id used for a caller whose handshake cannot be read. */
export const UNKNOWN = 0;

/** The offset of the caller's id in the handshake, after eight magic bytes, the version and the kind. */
const CALLER_PLACE = 10;

interface Rule {
  cut: boolean;
  delayMs: number;
  bitsPerSecond: number;
  /** A connection with more chunks in flight is no longer read. */
  windowChunks: number;
  /** When the link will have sent the data that all its connections have queued. */
  freeMs: number;
}

type CallerOf = (firstBytes: Buffer) => number | undefined;

/** The proxies of a set of nodes, and the rule for each direction between them. */
export class FlakyNetwork {
  readonly #proxies = new Map<number, Proxy>();
  readonly #rules = new Map<string, Rule>();
  readonly #callerOf: CallerOf;

  /** Pass `callerOf` for a protocol other than Paxlock's. */
  constructor(callerOf: CallerOf = (firstBytes) => firstBytes[CALLER_PLACE]) {
    this.#callerOf = callerOf;
  }

  /** Makes the proxy of a node and returns its port. The node itself may start later. */
  async add(node: number, target: Endpoint, host = "127.0.0.1"): Promise<number> {
    const proxy = new Proxy(node, target, (from, to) => this.#rule(from, to), this.#callerOf);
    this.#proxies.set(node, proxy);
    return proxy.listen(host);
  }

  /** Changes the address to which a node's proxy forwards new connections. */
  retarget(node: number, target: Endpoint): void {
    const proxy = this.#proxies.get(node);
    if (proxy === undefined) throw new Error(`node ${node} has no proxy`);
    proxy.target = target;
  }

  /** Blocks all traffic from `from` to `to`. */
  cut(from: number, to: number): void {
    this.#change(from, to, (rule) => {
      rule.cut = true;
    });
  }

  /** Cuts both ways between two nodes. */
  part(one: number, other: number): void {
    this.cut(one, other);
    this.cut(other, one);
  }

  /** Cuts both ways between a node and all others. */
  isolate(node: number): void {
    for (const other of this.#proxies.keys()) if (other !== node) this.part(node, other);
  }

  /** Delays the traffic from `from` to `to`, preserving its order. */
  delay(from: number, to: number, delayMs: number): void {
    this.#change(from, to, (rule) => {
      rule.delayMs = delayMs;
    });
  }

  /** Limits the bandwidth from `from` to `to`. Healing does not remove the limit. */
  limit(from: number, to: number, bitsPerSecond: number): void {
    this.#rule(from, to).bitsPerSecond = bitsPerSecond;
  }

  /** Removes the backpressure of one direction, which adds to the delay of a sender of many small messages. */
  openWindow(from: number, to: number): void {
    this.#rule(from, to).windowChunks = Infinity;
  }

  /** Removes the cut and delay of one direction, and delivers the held data. */
  heal(from: number, to: number): void {
    this.#change(from, to, (rule) => {
      rule.cut = false;
      rule.delayMs = 0;
    });
  }

  /** Heals every direction of every link. */
  healAll(): void {
    for (const rule of this.#rules.values()) {
      rule.cut = false;
      rule.delayMs = 0;
    }
    for (const proxy of this.#proxies.values()) proxy.ruleChanged();
  }

  /** Resets the connections between two nodes, on both ends. */
  reset(one: number, other: number): void {
    this.#proxies.get(one)?.reset(other);
    this.#proxies.get(other)?.reset(one);
  }

  /** Connections open now between two nodes. */
  connections(one: number, other: number): number {
    const count = (node: number, caller: number): number =>
      this.#proxies.get(node)?.connections(caller) ?? 0;
    return count(one, other) + count(other, one);
  }

  /** Closes all connections and releases the ports. */
  async close(): Promise<void> {
    await Promise.all([...this.#proxies.values()].map((proxy) => proxy.close()));
  }

  #rule(from: number, to: number): Rule {
    const key = `${from}>${to}`;
    let rule = this.#rules.get(key);
    if (rule === undefined) {
      rule = { cut: false, delayMs: 0, bitsPerSecond: Infinity, windowChunks: 16, freeMs: 0 };
      this.#rules.set(key, rule);
    }
    return rule;
  }

  #change(from: number, to: number, change: (rule: Rule) => void): void {
    change(this.#rule(from, to));
    for (const proxy of this.#proxies.values()) proxy.ruleChanged();
  }
}

/** The proxy in front of one node. */
class Proxy {
  readonly #node: number;
  target: Endpoint;
  readonly #ruleOf: (from: number, to: number) => Rule;
  readonly #callerOf: CallerOf;
  readonly #server: Server;
  readonly #tunnels = new Set<Tunnel>();

  constructor(
    node: number,
    target: Endpoint,
    ruleOf: (from: number, to: number) => Rule,
    callerOf: CallerOf,
  ) {
    this.#callerOf = callerOf;
    this.#node = node;
    this.target = target;
    this.#ruleOf = ruleOf;
    this.#server = createServer({ noDelay: true, allowHalfOpen: true }, (caller) => {
      this.#take(caller);
    });
  }

  listen(host: string): Promise<number> {
    return new Promise((resolve, reject) => {
      this.#server.once("error", reject);
      this.#server.listen({ host, port: 0 }, () => {
        resolve((this.#server.address() as AddressInfo).port);
      });
    });
  }

  ruleChanged(): void {
    for (const tunnel of this.#tunnels) tunnel.pump();
  }

  reset(caller: number): void {
    for (const tunnel of this.#tunnels) if (tunnel.caller === caller) tunnel.reset();
  }

  connections(caller: number): number {
    return [...this.#tunnels].filter((tunnel) => tunnel.caller === caller).length;
  }

  close(): Promise<void> {
    for (const tunnel of this.#tunnels) tunnel.reset();
    return new Promise((resolve) => {
      this.#server.close(() => {
        resolve();
      });
    });
  }

  #take(caller: Socket): void {
    const tunnel = new Tunnel(caller, this.target, this.#callerOf, {
      towards: (from) => this.#ruleOf(from, this.#node),
      back: (from) => this.#ruleOf(this.#node, from),
    });
    this.#tunnels.add(tunnel);
    tunnel.onGone = () => {
      this.#tunnels.delete(tunnel);
    };
  }
}

/** One connection through a proxy. */
class Tunnel {
  caller = UNKNOWN;
  onGone = (): void => undefined;
  readonly #pipes: readonly [Pipe, Pipe];
  readonly #sockets: readonly [Socket, Socket];

  constructor(
    near: Socket,
    target: Endpoint,
    callerOf: CallerOf,
    rules: { readonly towards: (from: number) => Rule; readonly back: (from: number) => Rule },
  ) {
    const far = connect({ ...target, noDelay: true, allowHalfOpen: true });
    this.#sockets = [near, far];
    near.once("data", (chunk) => {
      this.caller = callerOf(chunk) ?? UNKNOWN;
    });
    const towards = new Pipe(near, far, () => rules.towards(this.caller));
    const back = new Pipe(far, near, () => rules.back(this.caller));
    this.#pipes = [towards, back];
    for (const socket of this.#sockets) {
      socket.on("close", () => {
        if (near.closed && far.closed) this.onGone();
      });
    }
  }

  pump(): void {
    for (const pipe of this.#pipes) pipe.pump();
  }

  reset(): void {
    for (const socket of this.#sockets) resetSocket(socket);
  }
}

/** One direction of a connection. */
class Pipe {
  readonly #source: Socket;
  readonly #sink: Socket;
  readonly #rule: () => Rule;
  /** The items received and not yet forwarded: data, an orderly close or a reset. */
  readonly #held: { readonly dueMs: number; readonly what: Buffer | "end" | "break" }[] = [];
  #timer: NodeJS.Timeout | null = null;

  constructor(source: Socket, sink: Socket, rule: () => Rule) {
    this.#source = source;
    this.#sink = sink;
    this.#rule = rule;
    source.on("data", (chunk) => {
      this.#hold(chunk);
    });
    source.on("end", () => {
      this.#hold("end");
    });
    source.on("error", () => {
      this.#hold("break");
    });
    source.on("close", () => {
      this.#hold("end");
    });
    sink.on("drain", () => {
      this.pump();
    });
  }

  /** Forwards the items that are due, unless the direction is cut. */
  pump(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    for (;;) {
      const next = this.#held[0];
      if (next === undefined || this.#rule().cut || this.#sink.writableNeedDrain) break;
      const waitMs = next.dueMs - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => {
          this.pump();
        }, waitMs);
        break;
      }
      this.#held.shift();
      if (next.what === "end") this.#sink.end();
      else if (next.what === "break") resetSocket(this.#sink);
      else this.#sink.write(next.what);
    }
    // Apply backpressure to the sender, as a real network would.
    if (this.#held.length > this.#rule().windowChunks) this.#source.pause();
    else this.#source.resume();
  }

  #hold(what: Buffer | "end" | "break"): void {
    const rule = this.#rule();
    const bits = typeof what === "string" ? 0 : 8 * what.length;
    rule.freeMs = Math.max(rule.freeMs, performance.now()) + (1_000 * bits) / rule.bitsPerSecond;
    this.#held.push({ dueMs: rule.freeMs + rule.delayMs, what });
    this.pump();
  }
}

/** Node cannot reset a socket while its shutdown is pending. It would leak the handle, and the process would never exit. */
function resetSocket(socket: Socket): void {
  if (socket.writableEnded && !socket.writableFinished) socket.destroy();
  else socket.resetAndDestroy();
}
