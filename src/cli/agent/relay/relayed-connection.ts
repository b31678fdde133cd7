/** One connection of the application. It runs each command on the side that has the tenant's locks, or waits. */
import type { Pipe, PipeEvents } from "../../../agent/ports.ts";
import type { Millis } from "../../../base/ids.ts";
import { RequestDecoder } from "../../../resp/decoder.ts";
import { Servers, type ServerPorts } from "./servers.ts";
import type { Scripts } from "./scripts.ts";
import { Session } from "./session.ts";
import {
  isPaused,
  isSameStep,
  readSide,
  type Follower,
  type Side,
  type SideWatch,
} from "./side-watch.ts";
import type { Surroundings } from "./surroundings.ts";
import { RelayFailure, type Command, type Upstream } from "./upstream.ts";

/** How long an open transaction may continue into a pause. */
const TRANSACTION_MS: Millis = 300;

/** A blocking command waits in slices, because it cannot be withdrawn without the risk of losing its element. */
const SLICE_MS: Readonly<Record<"usual" | "beforePause", Millis>> = {
  usual: 1_000,
  beforePause: 50,
};

/** Redis before 7.0.8 rounds a timeout of 1 ms down to 0, which means none. */
const SLICE_MS_MIN: Millis = 10;

/** A client that ends its input and waits for longer than this has probably timed out. */
const PATIENCE_MS: Millis = 300;

const BUFFERED_BYTES_MAX = 1024 * 1024;

const LOGINS = /^(?:auth|hello)$/;
/** These need no tenant. Paxlock answers them until the connection sends another command. */
const OPENINGS = /^(?:auth|hello|ping|quit|paxos\..*)$/;
const SUBSCRIPTIONS = /^([ps]?)(un)?subscribe$/;
const BLOCKING = /^b(?:[lr]pop|lmove|rpoplpush|zpopm(?:in|ax)|([lz]mpop))$/;
/** The commands that the relay does not simply pass. */
const SPECIAL = new RegExp(
  ["^(?:reset|select|client|monitor)$", LOGINS.source, SUBSCRIPTIONS.source, BLOCKING.source].join(
    "|",
  ),
);
const NO_ELEMENT = /^(?:[*$]-1|_)\r\n/;
const INVALIDATE_ALL = ">2\r\n$10\r\ninvalidate\r\n_\r\n";

export interface RelayPorts extends ServerPorts {
  readonly scripts: Scripts;
  readonly surroundings: Surroundings;
  closed(connection: RelayedConnection): void;
  watchOf(side: Side): SideWatch;
}

export class RelayedConnection implements PipeEvents, Follower {
  readonly #relay: RelayPorts;
  readonly #client: Pipe;
  readonly #decoder = new RequestDecoder(undefined, { authenticated: true });
  readonly #servers: Servers;
  #session = new Session();
  /** Null until the cluster has named the connection's tenant. */
  #watch: SideWatch | null = null;
  /** The server that the last command went to. */
  #current: Upstream | null = null;
  /** The side for which {@link #current} was chosen. */
  #chosenFor: Side | null = null;
  #state: "serving" | "blocked" | "paused" | "closed" = "serving";
  #transactionEndsAt: { readonly step: number; readonly ms: Millis } | null = null;
  #hasInputEnded = false;
  #inputAtMs: Millis = 0;
  #isStopping = false;
  #wake = (): void => undefined;

  constructor(relay: RelayPorts, client: Pipe, port: number) {
    this.#relay = relay;
    this.#client = client;
    this.#servers = new Servers(relay, port, {
      output: (text) => this.#write(text),
      lost: (problem) => this.#lost(problem),
    });
    this.#serve().catch(async (thrown: unknown) => this.#fail(thrown));
  }

  data({ buffer, byteOffset, length }: Uint8Array): void {
    this.#inputAtMs = performance.now();
    this.#decoder.feed(Buffer.from(buffer, byteOffset, length));
    if (this.#decoder.bufferedBytes > BUFFERED_BYTES_MAX) this.#client.pause();
    this.#wake();
  }

  drained(): void {
    this.#servers.resume();
  }

  /** A client that leaves while its command waits must not take a lock or an element afterwards. */
  ended(): void {
    this.#hasInputEnded = true;
    if (this.#state === "serving") this.#wake();
    else this.#close();
  }

  failed(): void {
    this.#close();
  }

  sideChanged(): void {
    this.#wake();
  }

  stop(): void {
    this.#isStopping = true;
    this.#wake();
  }

  get #isOnItsSide(): boolean {
    return isSameStep(this.#watch?.side, this.#chosenFor);
  }

  async #serve(): Promise<void> {
    while (this.#state !== "closed" && !this.#isStopping) {
      const command = this.#decoder.next();
      if (command !== null) {
        const rest = this.#run((command[0] ?? "").toLowerCase(), command);
        if (rest !== null) await rest;
      } else if (this.#decoder.error !== null) throw new RelayFailure(this.#decoder.error);
      else if (this.#hasInputEnded && this.#current !== null) return this.#current.end();
      else if (this.#hasInputEnded) break;
      else if (this.#isOnItsSide) await this.#event();
      else await this.#follow(false);
    }
    await this.#current?.idle();
    this.#close();
  }

  /** Resolves after new input, a change of the side, or `ms`. */
  async #event(ms?: Millis): Promise<void> {
    if (this.#state !== "paused") this.#client.resume();
    const timer = ms === undefined ? ms : setTimeout(() => this.#wake(), ms);
    await new Promise<void>((resolve) => (this.#wake = resolve));
    clearTimeout(timer);
    if (this.#state === "closed") throw new RelayFailure("the client has left");
  }

  /** Returns null if the command has been sent, and needs nothing else. */
  #run(name: string, command: Command): Promise<void> | null {
    const server = this.#current;
    if (SPECIAL.test(name) || this.#watch === null || !this.#isOnItsSide || server === null)
      return this.#runSlowly(name, command);
    this.#pass(server, name, command);
    return server.isFull ? server.idle() : null;
  }

  #pass(server: Upstream, name: string, command: Command): void {
    if (name.startsWith("lock.") && this.#watch?.side.phase === "paxlock")
      this.#watch.usesLockCommands = true;
    this.#session.sent(name, command);
    server.pass(this.#relay.scripts.forServer(name, command, server));
  }

  async #runSlowly(name: string, command: Command): Promise<void> {
    const session = this.#session;
    const problem = refusal(name, command, session);
    if (problem !== null) throw new RelayFailure(problem);
    if (name === "reset") return this.#reset();
    if (LOGINS.test(name) || (this.#watch === null && OPENINGS.test(name)))
      return this.#runOnPaxlock(name, command);
    this.#watch ??= await this.#identify();
    const server = await this.#follow(true);
    if (this.#hasInputEnded && performance.now() - this.#inputAtMs > PATIENCE_MS)
      throw new RelayFailure(
        "its client left while it waited for a server, so its requests were dropped",
        true,
      );
    if (BLOCKING.test(name) && !session.isInMulti) await this.#block(name, command);
    else if (name === "select") server.pass(["SELECT", String(this.#servers.databaseOf(server))]);
    else if (SUBSCRIPTIONS.test(name)) await this.#subscribe(server, name, command);
    else if (name !== "client" || session.isInMulti) this.#pass(server, name, command);
    else {
      session.sent(name, command);
      if (!(await server.ask(command, true)).startsWith("-")) session.succeeded(name, command);
    }
  }

  /** Paxlock checks every login, also while the locks are in Redis. */
  async #runOnPaxlock(name: string, command: Command): Promise<void> {
    await this.#current?.idle();
    this.#leaveTenant();
    const paxlock = await this.#usePaxlock();
    const isRefused = (await paxlock.ask(command, true)).startsWith("-");
    if (LOGINS.test(name) && !isRefused) this.#session.succeeded(name, command);
  }

  async #usePaxlock(): Promise<Upstream> {
    this.#current = await this.#servers.paxlock(this.#session);
    this.#servers.keepOnly(this.#current);
    return this.#current;
  }

  async #identify(): Promise<SideWatch> {
    const side = await readSide(await this.#usePaxlock());
    if (this.#state === "closed") throw new RelayFailure("the client has left");
    const watch = this.#relay.watchOf(side);
    watch.useLogin(side.user, this.#session.login);
    watch.add(this);
    this.#servers.user = side.user;
    this.#watch = watch;
    if (!isSameStep(side, watch.side)) await watch.refresh();
    return watch;
  }

  #leaveTenant(): void {
    this.#watch?.remove(this);
    this.#watch = this.#chosenFor = null;
  }

  async #reset(): Promise<void> {
    await this.#current?.idle();
    this.#leaveTenant();
    this.#servers.keepOnly((this.#current = null));
    this.#session = new Session();
    this.#write("+RESET\r\n");
  }

  /** Waits for the end of any pause. Returns the server for the next command, which an idle connection may lack. */
  async #follow(isNeeded: true): Promise<Upstream>;
  async #follow(isNeeded: false): Promise<Upstream | null>;
  async #follow(isNeeded: boolean): Promise<Upstream | null> {
    const [watch, session] = [this.#watch as SideWatch, this.#session];
    const listens = session.isSubscribed || session.tracking !== null;
    while (!this.#isOnItsSide || (isNeeded && this.#current === null)) {
      const { side } = watch;
      if (side.phase === "restored")
        throw new RelayFailure(
          "the cluster was restored during a migration; run paxlock migrate back",
        );
      if (isPaused(side) && session.isBound) return this.#finishTransaction(watch, isNeeded);
      if (isPaused(side)) {
        await this.#pause(watch, side);
        continue;
      }
      const before = this.#current;
      if (before === null || before !== this.#servers.existing(side)) {
        await before?.idle();
        if (!isSameStep(side, watch.side)) continue;
        if (session.isBound) throw new RelayFailure("the locks have moved during a transaction");
        this.#current = null;
        const next = isNeeded || listens ? await this.#servers.of(watch, session) : null;
        if (!isSameStep(side, watch.side)) continue;
        this.#current = next;
        if (session.tracking !== null) this.#invalidate(session.tracking);
      }
      this.#servers.keepOnly(this.#current);
      this.#chosenFor = side;
    }
    return this.#current;
  }

  /** Lets a transaction go on for a moment. A client treats the closed connection like a failed WATCH. */
  async #finishTransaction(watch: SideWatch, isNeeded: boolean): Promise<Upstream | null> {
    const { step } = watch.side;
    if (this.#transactionEndsAt?.step !== step)
      this.#transactionEndsAt = { step, ms: performance.now() + TRANSACTION_MS };
    const leftMs = this.#transactionEndsAt.ms - performance.now();
    if (leftMs <= 0) throw new RelayFailure("a transaction was still open when the locks moved");
    if (!isNeeded) await this.#event(leftMs);
    return this.#current;
  }

  async #pause(watch: SideWatch, side: Side): Promise<void> {
    await this.#current?.idle();
    if (this.#hasInputEnded) this.#close();
    if (this.#state === "closed") throw new RelayFailure("the client has left");
    this.#state = "paused";
    const lasts = (): boolean => isSameStep(watch.side, side);
    // Every relay subscribes on both sides first, so that no message after the pause is missed.
    const ready = this.#session.isSubscribed ? this.#servers.standBy(watch, this.#session) : null;
    void Promise.resolve(ready).then(() => lasts() && watch.paused(this));
    while (lasts()) await this.#event();
    this.#state = "serving";
  }

  /** The new server does not know which keys the client has cached. */
  #invalidate(tracking: Command): void {
    if (!this.#session.isResp3 || tracking.some((word) => /^redirect$/i.test(word)))
      throw new RelayFailure("client-side caching with REDIRECT cannot follow the locks");
    this.#write(INVALIDATE_ALL);
  }

  /** Sends one command per channel, so that each has one reply. */
  async #subscribe(server: Upstream, name: string, [, ...given]: Command): Promise<void> {
    const [, kind = "", un] = SUBSCRIPTIONS.exec(name) ?? [];
    const session = this.#session;
    const channels = session.channels(`${kind}subscribe`);
    const names = given.length === 0 && un !== undefined ? [...channels] : given;
    await server.idle();
    server.isSubscribed = !session.isResp3;
    if (names.length === 0) await server.ask([name], true);
    for (const channel of names) {
      if ((await server.ask([name, channel], true)).startsWith("-")) break;
      if (un === undefined) channels.add(channel);
      else channels.delete(channel);
    }
    server.isSubscribed &&= session.isSubscribed;
  }

  async #block(name: string, command: Command): Promise<void> {
    const at = BLOCKING.exec(name)?.[1] === undefined ? command.length - 1 : 1;
    const text = command[at] ?? "";
    const totalMs = 1_000 * (/^\d*\.?\d+$/.test(text) ? Number(text) || Infinity : Number.NaN);
    const endMs = performance.now() + totalMs;
    for (;;) {
      const server = await this.#follow(true);
      const { phase, owner } = (this.#watch as SideWatch).side;
      if (Number.isNaN(totalMs) || phase === "done") return this.#pass(server, name, command);
      const sliceMs = owner === "" ? SLICE_MS.usual : SLICE_MS.beforePause;
      const leftMs = Math.max(SLICE_MS_MIN, Math.ceil(endMs - performance.now()));
      const answered = server.ask(command.with(at, String(Math.min(leftMs, sliceMs) / 1_000)));
      this.#state = "blocked";
      if (this.#hasInputEnded) server.end();
      const reply = await answered;
      this.#state = "serving";
      if (!NO_ELEMENT.test(reply) || leftMs <= sliceMs) return this.#write(reply);
      if (this.#isStopping) return this.#close();
    }
  }

  #write(text: string): void {
    if (this.#state === "closed") return;
    if (!this.#client.write(Buffer.from(text, "latin1"))) this.#servers.pause();
  }

  /** During a pause, `paxlock migrate` closes the connections to Redis, which have no command in flight. */
  #lost(problem: string): void {
    if (this.#current?.isOpen !== false) return;
    const isIdle = this.#current.unanswered === 0;
    if (isIdle && !this.#isOnItsSide && !this.#session.isBound && !this.#hasInputEnded) {
      this.#current = null;
      return;
    }
    if (!isIdle && !this.#hasInputEnded)
      this.#relay.surroundings.closed(`its server has failed: ${problem}`);
    this.#close();
  }

  async #fail(thrown: unknown): Promise<void> {
    if (!(thrown instanceof RelayFailure)) throw thrown;
    await this.#current?.idle();
    if (this.#state === "closed") return;
    this.#relay.surroundings.closed(thrown.message);
    // After a lost connection, the client could take an error as the reply to a command that has run.
    if (!thrown.isLoss)
      this.#write(`-${/^[A-Z]{3,} /.test(thrown.message) ? "" : "ERR "}${thrown.message}\r\n`);
    this.#close();
  }

  #close(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#watch?.remove(this);
    this.#servers.close();
    this.#client.close();
    this.#relay.closed(this);
    this.#wake();
  }
}

/** Returns why the relay cannot pass a command, or null. */
function refusal(name: string, [, first = ""]: Command, session: Session): string | null {
  if (name === "select" && first !== "0") return "a tenant has only database 0";
  if (name === "monitor" || (name === "client" && first.toLowerCase() === "reply"))
    return "the relay supports neither MONITOR nor CLIENT REPLY";
  if (SUBSCRIPTIONS.test(name) && session.isInMulti)
    return "the relay supports no subscription inside MULTI";
  if (LOGINS.test(name) && (session.isBound || session.isSubscribed || session.tracking !== null))
    return "the relay supports no login during a transaction, a subscription or client-side caching";
  return null;
}
