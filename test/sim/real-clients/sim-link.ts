/** A TCP connection between a real client and a simulated node. It delivers in order, but may stall or break. */
import { EventEmitter } from "node:events";
import type { Prng } from "../../../src/base/prng.ts";
import type { Link, LinkEvents, RawReply } from "../../../src/client/connections/link.ts";
import { isErrorReply, parseReply } from "../../../src/resp/reply-parser.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../host/process.ts";

/** The faults injected into one request: a delayed request, a delayed reply or a broken connection. */
export interface Fate {
  readonly requestMs?: number;
  readonly replyMs?: number;
  readonly losesReply?: boolean;
}

export interface LinkWorld {
  readonly events: EventQueue;
  readonly random: Prng;
  fateOf(args: readonly string[]): Fate;
  /** Called whenever a client may have run, and so may have queued microtasks. */
  touched(): void;
  log(text: () => string): void;
}

/** The NAT gateway or load balancer that all connections of one client machine pass through. */
export class Gateway {
  readonly links = new Set<SimLink>();
  /** Delays the replies to all handshakes or writes. */
  readonly delayMs = { handshake: 0, write: 0 };

  /** Forgets connections without notifying either end. TCP keepalive closes the node's end after `keepaliveMs`. */
  drop(which: "all" | "blocked", keepaliveMs: number): void {
    for (const link of this.links) if (which === "all" || link.isBlocked) link.drop(keepaliveMs);
  }

  delayOf([command = "", option]: readonly string[]): number {
    if (command === "CLIENT") return this.delayMs.handshake;
    const isWrite = /^LOCK\.(ACQUIRE|RENEW|RELEASE)/.test(command) || option === "RESUME";
    return isWrite ? this.delayMs.write : 0;
  }
}

/** One direction of a connection. */
class Pipe {
  readonly #world: LinkWorld;
  readonly #receiver: SimProcess;
  #lastUs = 0;

  constructor(world: LinkWorld, receiver: SimProcess) {
    this.#world = world;
    this.#receiver = receiver;
  }

  send(deliver: () => void, delayMs = 0): void {
    const { events, random } = this.#world;
    const dueUs = events.nowUs + delayMs * 1000 + random.between(50, 600);
    this.#lastUs = Math.max(this.#lastUs, dueUs);
    this.#receiver.post(this.#lastUs - events.nowUs, deliver);
  }
}

/** The node's end of a link: the parts of `net.Socket` that the server uses. */
export class SimSocket extends EventEmitter {
  readonly writableLength = 0;
  destroyed = false;
  readonly #process: SimProcess;
  readonly #client: { received(text: string): void; ended(): void };

  constructor(process: SimProcess, client: { received(text: string): void; ended(): void }) {
    super();
    this.#process = process;
    this.#client = client;
  }

  write(bytes: Uint8Array): void {
    if (!this.destroyed) this.#client.received(Buffer.from(bytes).toString("latin1"));
  }

  end(): void {
    this.destroy();
  }

  destroySoon(): void {
    this.destroy();
  }

  destroy(): void {
    if (this.destroyed) return;
    this.reset();
    this.#process.post(0, () => this.emit("close"));
  }

  /** Closes the client's end without running any code of the server. */
  reset(): void {
    this.destroyed = true;
    this.#client.ended();
  }

  /** These clients never send enough to need backpressure. */
  pause(): void {}
  resume(): void {}
  setTimeout(): void {}
}

interface Call {
  readonly args: readonly string[];
  readonly fate: Fate;
  readonly resolve: (reply: RawReply) => void;
  readonly reject: (error: Error) => void;
}

interface Listener {
  readonly process: SimProcess;
  track(socket: SimSocket): void;
  accept(socket: SimSocket, user: string, address: string): void;
}

interface Ends {
  readonly name: string;
  readonly user: string;
  readonly client: SimProcess;
  readonly gateway: Gateway;
  /** Null if nothing listens at the address. */
  readonly server: Listener | null;
}

export class SimLink implements Link {
  readonly ready: Promise<void>;
  readonly #world: LinkWorld;
  readonly #name: string;
  readonly #events: LinkEvents;
  readonly #down: Pipe;
  readonly #server: { readonly up: Pipe; readonly socket: SimSocket } | null = null;
  /** The calls whose replies the node has not written, and those that the client has not received. */
  readonly #unwritten: Call[] = [];
  readonly #pending = new Set<Call>();
  readonly #gateway: Gateway;
  #isClosed = false;
  #isDropped = false;

  constructor(world: LinkWorld, { name, user, client, gateway, server }: Ends, events: LinkEvents) {
    this.#world = world;
    this.#name = name;
    this.#gateway = gateway;
    gateway.links.add(this);
    this.#events = events;
    this.#down = new Pipe(world, client);
    const ended = (): void => this.#toClient(() => this.close());
    if (server === null) ended();
    else {
      const received = (text: string): void => this.#received(text);
      const socket = new SimSocket(server.process, { received, ended });
      this.#server = { up: new Pipe(world, server.process), socket };
      server.track(socket);
      this.#server.up.send(() => server.accept(socket, user, name));
    }
    // Like ioredis, the handshake needs a reply but ignores an error.
    this.ready = this.call(["CLIENT", "SETINFO", "LIB-NAME", "simulator"]).then(
      () => undefined,
      (error: Error) => (error.name === "ReplyError" ? undefined : Promise.reject(error)),
    );
  }

  get isBlocked(): boolean {
    return this.#unwritten.some(({ args }) => args.includes("WAIT"));
  }

  drop(keepaliveMs: number): void {
    this.#world.log(() => `${this.#name} is dropped`);
    this.#toServer("end", undefined, keepaliveMs);
    this.#isDropped = true;
  }

  async call(args: readonly string[]): Promise<RawReply> {
    if (this.#isClosed) throw new Error("the connection is closed");
    const fate = this.#world.fateOf(args);
    this.#world.log(() => `${this.#name} sends ${args.join(" ")} ${JSON.stringify(fate)}`);
    const parts = args.map((text) => `$${text.length}\r\n${text}\r\n`);
    const bytes = Buffer.from(`*${args.length}\r\n${parts.join("")}`, "latin1");
    this.#toServer("data", bytes, fate.requestMs);
    return new Promise((resolve, reject) => {
      const call = { args, fate, resolve, reject };
      this.#unwritten.push(call);
      this.#pending.add(call);
    });
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#gateway.links.delete(this);
    this.#world.log(() => `${this.#name} is closed`);
    this.#toServer("end");
    for (const { reject } of this.#pending) reject(new Error("the connection is closed"));
    this.#events.closed();
  }

  #received(text: string): void {
    for (let start = 0; start < text.length;) {
      const parsed = parseReply(text, start);
      if (parsed === null || parsed === "malformed") throw new Error(`a partial reply: ${text}`);
      start = parsed.end;
      const { reply } = parsed;
      if (Array.isArray(reply) && reply[0] === "message") {
        this.#toClient(() => this.#events.message(String(reply[1]), String(reply[2])));
        continue;
      }
      const call = this.#unwritten.shift();
      if (call === undefined) throw new Error(`a reply without a request: ${text}`);
      const shown = (): string => `${call.args.join(" ")}: ${JSON.stringify(reply)}`;
      this.#world.log(() => `${this.#name} is answered ${shown()}`);
      this.#toClient(
        () => {
          if (call.fate.losesReply === true) this.close();
          else if (!isErrorReply(reply)) call.resolve(reply as RawReply);
          else call.reject(Object.assign(new Error(reply.text), { name: "ReplyError" }));
          this.#pending.delete(call);
        },
        call.fate.replyMs ?? this.#gateway.delayOf(call.args),
      );
    }
  }

  #toServer(event: "data" | "end", bytes?: Buffer, delayMs?: number): void {
    if (this.#server === null || this.#isDropped) return;
    const { up, socket } = this.#server;
    up.send(() => socket.destroyed || socket.emit(event, bytes), delayMs);
  }

  #toClient(deliver: () => void, delayMs?: number): void {
    this.#down.send(() => {
      if (this.#isClosed || this.#isDropped) return;
      this.#world.touched();
      deliver();
    }, delayMs);
  }
}
