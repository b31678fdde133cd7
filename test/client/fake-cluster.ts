/**
 * A fake cluster: several loopback listeners that share one lock state. It injects faults that real nodes
 * cannot produce on demand: lost, late or missing replies, an unresponsive node with open connections, and
 * clock offsets.
 *
 * It supports only locks with one holder.
 */
import type { AddressInfo, Server, Socket } from "node:net";
import { createServer } from "node:net";
import RedisParser from "redis-parser";
import { freePort } from "../support/ports.ts";

/** How the fake cluster handles one request. */
export type Fate =
  | "answered"
  /** The request is executed, and the connection is closed before the reply. */
  | "reply-lost"
  /** The connection is closed before the request is executed. */
  | "request-lost"
  /** The request is not executed. The connection stays open but sends no further replies. */
  | "silent"
  /** The request is executed immediately, and the reply is delayed by this time. */
  | { readonly answeredAfterMs: number }
  /** Both the execution and the reply are delayed by this time. */
  | { readonly doneAfterMs: number }
  /** The request is not executed, and gets this error as its reply. */
  | { readonly error: string };

/** A request that a node has received. */
export interface Seen {
  readonly node: number;
  readonly args: readonly string[];
  readonly atMs: number;
}

type Reply = null | number | string | Error | readonly Reply[];

interface Grant {
  readonly owner: string;
  token: number;
  /** The token of the shared hold that an upgrade has suspended. */
  sharedToken?: string | undefined;
  isShared: boolean;
  holds: number;
  /** The only ID that has received the grant, or null. */
  sequence: Sequence | null;
  endsMs: number;
  session: string;
}

/** The state of the numbered requests with one key, owner and ID. */
interface Sequence {
  number: number;
  /** The tokens that the ID was granted and has not released. An upgrade adds a second one. */
  tokens: string[];
}

interface Waiter {
  readonly sequence: Sequence;
  readonly owner: string;
  readonly isShared: boolean;
  readonly ttlMs: number;
  readonly endsMs: number;
  readonly link: Link;
  readonly answer: (reply: Reply) => void;
  timer: NodeJS.Timeout | undefined;
}

interface Link {
  readonly id: number;
  readonly node: number;
  readonly socket: Socket;
  readonly channels: Set<string>;
  /** Resolves when all earlier requests have been answered. This keeps the replies in order. */
  answered: Promise<unknown>;
  session: string;
}

/** Runs `body` with a fake cluster of `nodes` nodes. */
export async function withFakeCluster(
  nodes: number,
  body: (cluster: FakeCluster) => Promise<void>,
): Promise<void> {
  const cluster = new FakeCluster();
  try {
    for (let node = 0; node < nodes; node += 1) await cluster.listen();
    await body(cluster);
  } finally {
    cluster.destroy();
  }
}

export class FakeCluster {
  readonly seen: Seen[] = [];
  /** Decides how each request is handled. By default, every request is answered. */
  fate: (seen: Seen) => Fate = () => "answered";
  /** The limit that LOCK.GETOPTIONS reports. To enforce it, a test must set {@link fate}. */
  maxTtlMs = 0;
  /** The reply of a node to LOCK.ROUTES. */
  routes = (node: number): Reply => ["cluster", "fake", "node", node + 1, "routes", []];
  readonly #servers: Server[] = [];
  readonly #links = new Set<Link>();
  readonly #held = new Map<string, Grant>();
  readonly #queues = new Map<string, Waiter[]>();
  /** For each frozen node, the actions to run in order when it resumes. */
  readonly #frozen = new Map<number, (() => void)[]>();
  /** The last break of a key, as LOCK.INFO shows it. */
  readonly #breaks = new Map<string, { readonly reason: string; readonly atMs: number }>();
  readonly #sequences = new Map<string, Sequence>();
  #tokens = 0;
  #sessions = 0;
  #ids = 0;

  async listen(): Promise<void> {
    const node = this.#servers.length;
    const server = createServer((socket) => {
      this.#accept(node, socket);
    });
    this.#servers.push(server);
    const port = await freePort();
    await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
  }

  /** How many connections are open. */
  get connections(): number {
    return this.#links.size;
  }

  /** The number of open connections that have a session. */
  get sessions(): number {
    return [...this.#links].filter(({ session }) => session !== "").length;
  }

  get addresses(): string[] {
    return this.#servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  }

  /** Returns the received requests with this command name. */
  sent(command: string): Seen[] {
    return this.seen.filter(({ args }) => args[0] === command);
  }

  owner(key: string): string | null {
    return this.#grant(key)?.owner ?? null;
  }

  holds(key: string): number {
    return this.#grant(key)?.holds ?? 0;
  }

  /** When the lease of a key ends, by `performance.now()`. */
  endsMs(key: string): number {
    return this.#grant(key)?.endsMs ?? -Infinity;
  }

  waiters(key: string): number {
    return this.#queues.get(key)?.length ?? 0;
  }

  /** Grants the lock to another owner, with no expiry. */
  occupy(key: string, owner = "other"): void {
    this.#tokens += 1;
    const token = this.#tokens;
    const [isShared, endsMs] = [false, Infinity];
    this.#held.set(key, { owner, token, isShared, holds: 1, sequence: null, endsMs, session: "" });
  }

  /** Breaks the lock and publishes the event on its channel. */
  breakLock(key: string, reason: string): void {
    const token = this.#grant(key)?.token ?? 0;
    this.#breaks.set(key, { reason, atMs: performance.now() });
    this.free(key);
    this.tell(key, { event: "broken", owner: "", token: String(token), slot: 1, reason });
  }

  /** Publishes a message on the key's channel. */
  tell(key: string, message: object): void {
    const channel = `__lock@0__:${key}`;
    const text = encode(["message", channel, JSON.stringify(message)]);
    for (const { channels, socket } of this.#links) if (channels.has(channel)) socket.write(text);
  }

  /** How many connections are subscribed to the channel of a key. */
  listeners(key: string): number {
    return [...this.#links].filter(({ channels }) => channels.has(`__lock@0__:${key}`)).length;
  }

  /** Releases the lock and grants it to the next waiter. */
  free(key: string): void {
    this.#held.delete(key);
    this.#settle(key);
  }

  /** Closes the node's listener and all its connections. */
  kill(node: number): void {
    this.#servers[node]?.close();
    for (const link of this.#links) if (link.node === node) link.socket.destroy();
  }

  /** Pauses the node as SIGSTOP would: connections stay open and requests are buffered. */
  freeze(node: number): void {
    this.#frozen.set(node, []);
  }

  /** Resumes a frozen node, which then processes the buffered requests. */
  thaw(node: number): void {
    const kept = this.#frozen.get(node) ?? [];
    this.#frozen.delete(node);
    for (const work of kept) work();
  }

  destroy(): void {
    for (const node of this.#servers.keys()) this.kill(node);
    for (const queue of this.#queues.values()) for (const { timer } of queue) clearTimeout(timer);
  }

  #accept(node: number, socket: Socket): void {
    this.#ids += 1;
    const [id, channels, answered] = [this.#ids, new Set<string>(), Promise.resolve()];
    const link: Link = { id, node, socket, channels, answered, session: "" };
    this.#links.add(link);
    const parser = new RedisParser({
      returnReply: (reply: unknown) => {
        this.#receive(link, (reply as unknown[]).map(String));
      },
      returnError: () => undefined,
    });
    socket.on("data", (chunk) => {
      parser.execute(chunk);
    });
    socket.on("error", () => undefined);
    socket.on("close", () => {
      this.#unlessFrozen(node, () => {
        this.#links.delete(link);
        for (const queue of this.#queues.values()) {
          for (const waiter of queue.filter((each) => each.link === link)) leave(queue, waiter);
        }
      });
    });
  }

  #unlessFrozen(node: number, work: () => void): void {
    const kept = this.#frozen.get(node);
    if (kept === undefined) work();
    else kept.push(work);
  }

  #receive(link: Link, args: readonly string[]): void {
    const seen = { node: link.node, args, atMs: performance.now() };
    this.seen.push(seen);
    const fate = this.fate(seen);
    const before = link.answered;
    let answered = (): void => undefined;
    link.answered = new Promise<void>((resolve) => {
      answered = resolve;
    });
    const write = (bytes: string): void => {
      void before.then(() => {
        this.#unlessFrozen(link.node, () => {
          link.socket.write(bytes);
          answered();
        });
      });
    };
    if (fate === "silent") return;
    if (fate === "request-lost") {
      link.socket.destroy();
      return;
    }
    if (typeof fate === "object" && "error" in fate) {
      write(`-${fate.error}\r\n`);
      return;
    }
    const execute = (): void => {
      this.#execute(link, args, (reply) => {
        if (fate === "reply-lost") link.socket.destroy();
        else if (typeof fate === "object" && "answeredAfterMs" in fate) {
          setTimeout(() => {
            write(encode(reply));
          }, fate.answeredAfterMs);
        } else write(encode(reply));
      });
    };
    if (typeof fate === "object" && "doneAfterMs" in fate) setTimeout(execute, fate.doneAfterMs);
    else {
      // Like a real node, it discards the requests of a client that disconnected while it was frozen.
      this.#unlessFrozen(link.node, () => link.socket.destroyed || execute());
    }
  }

  #execute(link: Link, args: readonly string[], answer: (reply: Reply) => void): void {
    const [command = "", key = "", owner = "", number = "0"] = args;
    const sequence = this.#advance(args);
    if (sequence === null) return answer(new Error("STALE a newer request has been applied"));
    const token = valueOf(args, "TOKEN");
    switch (command) {
      case "LOCK.ACQUIRE":
        this.#acquire({ link, args, sequence, answer });
        return;
      case "LOCK.RENEW":
        answer(this.#renew(key, { owner, ttlMs: Number(number), token: token ?? "" }));
        return;
      case "LOCK.RELEASE":
        this.#endWait(key, sequence);
        if (args.includes("WITHDRAW")) answer(this.#withdraw(key, sequence, valueOf(args, "KEEP")));
        else answer(this.#release(key, sequence, token));
        return;
      case "LOCK.CHECK":
        answer(
          [String(this.#grant(key)?.token), this.#grant(key)?.sharedToken].includes(owner) ? 1 : 0,
        );
        return;
      case "LOCK.TOKEN":
        answer(this.#grant(key) === null ? null : String(this.#grant(key)?.token));
        return;
      case "LOCK.INFO":
        answer(this.#info(key));
        return;
      case "LOCK.GETOPTIONS":
        answer(["maxttl", this.maxTtlMs]);
        return;
      case "LOCK.ROUTES":
        answer(this.routes(link.node));
        return;
      case "LOCK.SESSION":
        if (key === "GRACE") {
          answer(1_000);
          return;
        }
        if (key === "RESUME") link.session = owner;
        else {
          this.#sessions += 1;
          link.session = this.#sessions.toString(16).padStart(32, "0");
        }
        answer(link.session);
        return;
      case "CLIENT":
        answer(key === "ID" ? link.id : key === "UNBLOCK" ? this.#unblock(Number(owner)) : "OK");
        return;
      case "TENANT":
        answer([]);
        return;
      case "PING":
        answer("PONG");
        return;
      case "ping":
        answer(link.channels.size > 0 ? ["pong", ""] : "PONG");
        return;
      case "subscribe":
        link.channels.add(key);
        answer([command, key, link.channels.size]);
        return;
      case "unsubscribe":
        link.channels.delete(key);
        answer([command, key, link.channels.size]);
        return;
      default:
        answer("OK");
    }
  }

  /** Returns null if the request is stale. */
  #advance(args: readonly string[]): Sequence | null {
    if (!args.includes("SEQ")) return { number: 0, tokens: [] };
    const name = JSON.stringify([args[1], args[2], args.at(-2)]);
    const sequence = this.#sequences.get(name) ?? { number: 0, tokens: [] };
    if (Number(args.at(-1)) <= sequence.number) return null;
    sequence.number = Number(args.at(-1));
    this.#sequences.set(name, sequence);
    return sequence;
  }

  #endWait(key: string, sequence: Sequence): void {
    const queue = this.#queues.get(key) ?? [];
    for (const waiter of queue.filter((each) => each.sequence === sequence)) {
      leave(queue, waiter);
      waiter.answer(null);
    }
  }

  #acquire({
    link,
    args,
    sequence,
    answer,
  }: {
    readonly link: Link;
    readonly args: readonly string[];
    readonly sequence: Sequence;
    readonly answer: (reply: Reply) => void;
  }): void {
    const [, key = "", owner = "", ttl = "0"] = args;
    const ttlMs = Number(ttl);
    const grant = this.#grant(key);
    const token = valueOf(args, "TOKEN");
    this.#endWait(key, sequence);
    if (token !== null && !tokensOf(grant).includes(token)) return answer(null);
    if (grant?.owner === owner) {
      if (grant.sequence !== sequence) grant.sequence = null;
      if (args.includes("REENTRANT")) {
        if (!tokensOf(grant).some((each) => sequence.tokens.includes(each))) grant.holds += 1;
        grant.endsMs = Math.max(grant.endsMs, performance.now() + ttlMs);
      }
      const isShared = args.includes("SHARED");
      if (grant.isShared !== isShared) grant.endsMs = performance.now() + ttlMs;
      if (isShared) grant.sharedToken = undefined;
      if (grant.isShared && !isShared) {
        grant.sharedToken = String(grant.token);
        this.#tokens += 1;
        grant.token = this.#tokens;
      }
      grant.isShared = isShared;
      sequence.tokens = tokensOf(grant);
      answer([String(grant.token), left(grant), grant.holds]);
      return;
    }
    const wait = args.indexOf("WAIT");
    const waitMs = wait < 0 ? 0 : Number(args[wait + 1]);
    const queue = this.#queues.get(key) ?? [];
    this.#queues.set(key, queue);
    if (grant !== null && waitMs === 0) {
      answer(null);
      return;
    }
    const older = queue.find((each) => each.owner === owner);
    if (older !== undefined) {
      leave(queue, older);
      older.answer(null);
    }
    const waiter: Waiter = {
      sequence,
      owner,
      isShared: args.includes("SHARED"),
      ttlMs,
      endsMs: performance.now() + waitMs,
      link,
      answer,
      timer: undefined,
    };
    waiter.timer = setTimeout(() => {
      // Look the queue up again, because closing a connection replaces it.
      const present = this.#queues.get(key) ?? [];
      const place = present.indexOf(waiter);
      if (place < 0) return;
      present.splice(place, 1);
      answer(null);
    }, waitMs);
    queue.push(waiter);
    this.#settle(key);
  }

  #unblock(id: number): number {
    for (const queue of this.#queues.values()) {
      const place = queue.findIndex(({ link }) => link.id === id);
      const [waiter] = place < 0 ? [] : queue.splice(place, 1);
      if (waiter === undefined) continue;
      clearTimeout(waiter.timer);
      waiter.answer(null);
      return 1;
    }
    return 0;
  }

  #settle(key: string): void {
    if (this.#grant(key) !== null) return;
    const next = this.#queues.get(key)?.shift();
    if (next === undefined) return;
    clearTimeout(next.timer);
    this.#tokens += 1;
    const grant: Grant = {
      owner: next.owner,
      token: this.#tokens,
      isShared: next.isShared,
      holds: 1,
      sequence: next.sequence,
      endsMs: performance.now() + next.ttlMs,
      session: next.link.session,
    };
    if (next.ttlMs === 0) grant.endsMs = Infinity;
    this.#held.set(key, grant);
    next.sequence.tokens = tokensOf(grant);
    next.answer([String(grant.token), left(grant), 1]);
  }

  #renew(
    key: string,
    { owner, ttlMs, token }: { readonly owner: string; readonly ttlMs: number; token: string },
  ): Reply {
    const grant = this.#grant(key);
    if (grant?.owner !== owner || (token !== "" && String(grant.token) !== token)) return null;
    grant.endsMs = performance.now() + ttlMs;
    return [String(grant.token), ttlMs];
  }

  #release(key: string, sequence: Sequence, token: string | null): number {
    const grant = this.#grant(key);
    const isHeld = [sequence.tokens, tokensOf(grant)].every((all) => all.includes(token ?? ""));
    if (grant === null || !isHeld) return 0;
    sequence.tokens = sequence.tokens.filter((each) => each !== token);
    if (grant.sharedToken === token) grant.sharedToken = undefined;
    else if ((grant.holds -= 1) === 0) this.free(key);
    return 1;
  }

  #withdraw(key: string, sequence: Sequence, kept: string | null): number {
    const grant = this.#grant(key);
    if (grant === null || String(grant.token) === kept) return 0;
    if (grant.sharedToken === kept) {
      Object.assign(grant, { token: Number(kept), sharedToken: undefined, isShared: true });
      sequence.tokens = tokensOf(grant);
      return 1;
    }
    // Another request of the owner relies on the same hold.
    if (grant.holds === 1 && grant.sequence !== sequence) return 0;
    return this.#release(key, sequence, String(grant.token));
  }

  #info(key: string): Reply {
    const grant = this.#grant(key);
    const broken = this.#breaks.get(key);
    if (grant === null) {
      if (broken === undefined) return null;
      const agoMs = Math.floor(performance.now() - broken.atMs);
      const notice = ["reason", broken.reason, "by", "", "ago-ms", agoMs];
      return ["mode", "free", "holders", [], "last-break", notice] as Reply;
    }
    const { owner, token, holds, session } = grant;
    const holder = ["owner", owner, "token", String(token), "holds", holds];
    return [
      ...["mode", "exclusive", "limit", 0],
      ...["holders", [[...holder, "remaining-ms", left(grant), "session", session]]],
      ...["waiters", this.waiters(key)],
    ] as Reply;
  }

  #grant(key: string): Grant | null {
    const grant = this.#held.get(key);
    if (grant === undefined) return null;
    if (performance.now() <= grant.endsMs) return grant;
    this.#held.delete(key);
    this.#settle(key);
    return this.#held.get(key) ?? null;
  }
}

function valueOf(args: readonly string[], option: string): string | null {
  return args.includes(option) ? (args[args.indexOf(option) + 1] ?? null) : null;
}

function tokensOf(grant: Grant | null): string[] {
  return grant === null ? [] : [String(grant.token), grant.sharedToken ?? []].flat();
}

function leave(queue: Waiter[], waiter: Waiter): void {
  queue.splice(queue.indexOf(waiter), 1);
  clearTimeout(waiter.timer);
}

function left({ endsMs }: Grant): number {
  return endsMs === Infinity ? -1 : Math.max(0, Math.floor(endsMs - performance.now()));
}

function encode(reply: Reply): string {
  if (reply === null) return "$-1\r\n";
  if (reply instanceof Error) return `-${reply.message}\r\n`;
  if (typeof reply === "number") return `:${reply}\r\n`;
  if (typeof reply === "string") return `$${Buffer.byteLength(reply)}\r\n${reply}\r\n`;
  return `*${reply.length}\r\n${reply.map(encode).join("")}`;
}
