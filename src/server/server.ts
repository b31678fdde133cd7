/** The RESP server: listens for clients, enforces connection limits and shuts down gracefully. */
import { createServer } from "node:net";
import type { AddressInfo, Server as NetServer, Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { formatEndpoint, isLoopback } from "../base/address.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import {
  CLIENTS_HELD_INPUT_BYTES_MAX,
  DATABASES,
  HELD_INPUT_PARTS,
  REDLOCK_DATABASES,
  TENANT_REQUEST_BYTES,
} from "../base/limits.ts";
import type { Clock, Scheduler } from "../base/ports.ts";
import type { ErrorReply } from "../base/reply.ts";
import { defaultUser, findUser, needsLogin } from "../commands/acl-user.ts";
import type { ListenerKind } from "../commands/session.ts";
import type { Settings } from "../config/settings.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { UserRecord } from "../machine/users.ts";
import { defaultDecoderLimits, RequestDecoder } from "../resp/decoder.ts";
import type { RequestTrace } from "../group/request-trace.ts";
import { ClientQuota } from "./client-quota.ts";
import type { ConnectionHost, OutputLimits } from "./connection.ts";
import { Connection } from "./connection.ts";
import * as errors from "./error-replies.ts";
import { listenOn } from "./listen.ts";
import { MasterNames } from "./master-names.ts";
import { Monitors } from "./monitors.ts";
import { PubSub } from "./pubsub.ts";
import { listenerOptions, secureListener, type ClientTls } from "../transport/tls.ts";
import { ClientSession } from "./session.ts";
import { SlowLog } from "./slow-log.ts";
import { StaleInput } from "./stale-input.ts";
import { Counters } from "./statistics.ts";
import { TenantPacer } from "./tenant-pacer.ts";
import { Tracking } from "./tracking.ts";
import type { UserWatch } from "./user-watch.ts";

const IDLE_SWEEP_MS = 1_000;

/** Clients that got no answer for so many ticks may have gone on at another node. */
const PATIENCE_TICKS = 4;

const NO_LIMITS: OutputLimits = { outputBytesMax: 0, outputSoftBytesMax: 0, outputSoftSeconds: 0 };

/** As in Redis, clients do not fill the log. */
const WARNING_INTERVAL_MS = 60_000;

/** The user that a client inside this process speaks for. */
export interface LocalUser {
  readonly user: string;
  readonly address: string;
  /** The database of a tenant, for a user who may administer and belongs to none. @default the user's own */
  readonly visits?: number;
}

/** Executes one command of a connection. */
export type Dispatch = (args: readonly string[], connection: Connection) => void;

export class Server {
  readonly counters = new Counters();
  readonly slowLog: SlowLog;
  readonly pubsub = new PubSub();
  readonly masterNames = new MasterNames();
  readonly tracking = new Tracking((id) => this.#connections.get(id));
  readonly monitors = new Monitors((id) => this.#connections.get(id));
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly #settings: Settings;
  readonly #connections = new Map<number, Connection>();
  /** Counts network connections only. The HTTP port has its own limits for clients inside this process. */
  readonly #quota = new ClientQuota();
  readonly #listeners: NetServer[] = [];
  readonly #dirty: Connection[] = [];
  readonly #host: ConnectionHost;
  readonly #staleInput: StaleInput<Connection>;
  /** One object for all decoders: CONFIG SET changes it for connections that are open, too. */
  readonly #decoderLimits = defaultDecoderLimits();
  #dispatch: Dispatch | null = null;
  /** Sockets of clients that came before the node could serve. */
  readonly #early = new Map<Socket, ListenerKind>();
  #nodeId: NodeId = 1;
  /** Users and the node's password, as commands look them up. */
  readonly #directory = {
    user: (name: string): UserRecord | null => this.user(name),
    password: (): string => this.#settings.values.password,
  };
  #isAlone = (): boolean => true;
  /** Null until the node serves: before, it knows of no user but its own. */
  #users: UserWatch | null = null;
  #pacer: TenantPacer | null = null;
  #nextId = 1;
  #flushScheduled = false;
  #stopping = false;
  #asker: Connection | null = null;
  #subscriberLimits: OutputLimits = NO_LIMITS;
  /** Input of clients that do not read. */
  #heldBytes = 0;
  #warnedAtMs = -Infinity;
  readonly #warn: (text: string, address: string) => void;
  #stopSweep: () => void = () => undefined;

  constructor(options: {
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    readonly settings: Settings;
    /** For the log: what a client at an address has done. */
    readonly warn: (text: string, address: string) => void;
    /** How often {@link flush} is called at least. */
    readonly tickMs: Millis;
    /** Bytes of the container or machine. @default more than enough */
    readonly memoryBytes?: number;
  }) {
    const { memoryBytes = Infinity } = options;
    const heldBytesMax = Math.min(CLIENTS_HELD_INPUT_BYTES_MAX, memoryBytes / HELD_INPUT_PARTS);
    this.#warn = options.warn;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
    this.#settings = options.settings;
    const { slowlogMicroseconds, slowlogEntriesMax } = options.settings.values;
    this.slowLog = new SlowLog(slowlogMicroseconds, slowlogEntriesMax);
    this.#settingsChanged();
    options.settings.onChange(() => {
      this.#settingsChanged();
    });
    const patienceMs = PATIENCE_TICKS * options.tickMs;
    this.#staleInput = new StaleInput(options, {
      patienceMs,
      // Clients of a node on its own cannot have gone on elsewhere.
      connections: () => (this.#isAlone() ? [] : this.#connections.values()),
    });
    this.#host = {
      counters: this.counters,
      slowLog: this.slowLog,
      patienceMs,
      nowMs: () => this.#clock.monotonicMs(),
      wallSeconds: () => Math.floor(this.#clock.wallMs() / 1000),
      outputLimits: (subscribed) => (subscribed ? this.#subscriberLimits : this.#settings.values),
      needsPassword: () => needsLogin({ authenticated: false }, this.#directory),
      dispatch: (args, connection) => {
        this.#followUsers();
        this.#pace(connection, 1);
        if (this.#dispatch !== null && !connection.ending) this.#dispatch(args, connection);
      },
      inputHeld: (bytes) => {
        this.#heldBytes += bytes;
        if (bytes > 0 && this.#heldBytes > heldBytesMax) this.#cutOffLargest();
      },
      overLimit: (connection, bytes) => {
        const now = this.#clock.monotonicMs();
        if (now - this.#warnedAtMs < WARNING_INTERVAL_MS) return;
        this.#warnedAtMs = now;
        const text =
          `disconnected a client that kept sending without reading its replies, with ${bytes} ` +
          "bytes buffered for it";
        this.#warn(`${text}; see --output-buffer-limit`, connection.session.address);
      },
      inputCame: (connection, bytes) => {
        this.#pace(connection, bytes / TENANT_REQUEST_BYTES);
        this.#staleInput.look();
      },
      inputEnded: (connection) => {
        this.#staleInput.ended(connection);
      },
      wantsFlush: (connection) => {
        this.#wantsFlush(connection);
      },
      closed: (connection) => {
        this.#staleInput.ended(connection);
        this.pubsub.leaveAll(connection);
        this.tracking.turnOff(connection);
        this.monitors.stop(connection.session);
        this.#quota.closed(connection.session.id);
        this.#connections.delete(connection.session.id);
      },
    };
  }

  /** The user's record on this node; null where there is none, and for a default user that was never changed. */
  user(name: string): UserRecord | null {
    return this.#users?.user(name) ?? null;
  }

  /**
   * Serves from now on as this node, also those who connected while it was starting. `isAlone` tells whether it
   * is the only one of its cluster, `users` who else there is than the default user.
   */
  serve(
    nodeId: NodeId,
    dispatch: Dispatch,
    isAlone = () => true,
    users: UserWatch | null = null,
  ): void {
    this.#users = users;
    this.#nodeId = nodeId;
    this.#dispatch = dispatch;
    this.#isAlone = isAlone;
    // Clients that came while the node was starting may have gone again.
    this.#staleInput.hold();
    for (const [socket, kind] of this.#takeEarly()) {
      if (!socket.destroyed && !this.#refusesStranger(socket)) this.#welcome(socket, kind);
    }
    this.#scheduleSweep();
  }

  /**
   * Takes the port; clients that come wait until {@link serve}. Listens on every address. Port 0 takes a free one, the same for all addresses.
   * Rejects with the system's error (`EADDRINUSE`, `EADDRNOTAVAIL`, `EACCES`) and listens nowhere then.
   */
  async listen(
    port: number,
    addresses: readonly string[],
    kind: ListenerKind = "plain",
    tls: ClientTls | null = null,
  ): Promise<AddressInfo[]> {
    const bound: AddressInfo[] = [];
    const opened: NetServer[] = [];
    try {
      for (const address of addresses) {
        const accept = (socket: Socket): void => {
          this.#accept(socket, kind);
        };
        const listener = tls === null ? createServer(SOCKETS, accept) : tlsListener(tls, accept);
        const place = { port: bound[0]?.port ?? port, host: address };
        const info = await listenOn(listener, place, () => {
          this.counters.connectionsRejected += 1;
        });
        opened.push(listener);
        bound.push(info);
      }
    } catch (error) {
      for (const listener of opened) listener.close();
      throw error;
    }
    this.#listeners.push(...opened);
    return bound;
  }

  /**
   * Serves a client inside this process, which has shown already who it is; `address` is whom it speaks
   * for, and `trace` is told how far its commands come. They count as one request of a tenant. The node has to serve.
   */
  attach(
    socket: Socket,
    { user: name, address, visits }: LocalUser,
    trace: RequestTrace | null = null,
  ): void {
    const user = findUser(name, this.#directory);
    // It has gone since it was let in.
    if (user === null) {
      socket.destroy();
      return;
    }
    const about = {
      address,
      localAddress: address,
      listener: "plain",
      authenticated: true,
    } as const;
    const db = visits ?? user.tenant?.db ?? 0;
    const isVisitor = visits !== undefined;
    const { session } = this.#connect(socket, { ...about, db, isVisitor }, trace);
    session.rated = isVisitor ? "none" : "next";
    session.user = name;
    session.access = user.bounds;
  }

  /** Counts a connection for the tenant that it logs in to (`db` 0 for none). False if the tenant has used up its share. */
  admit(id: number, db: number): boolean {
    return this.#quota.logIn(id, db, this.#settings.values.maxClients);
  }

  /** Limits from now on how fast the connections of a tenant are read. `rateOf` returns its RATE, or Infinity. */
  paceTenants(rateOf: (db: number) => number): void {
    this.#pacer = new TenantPacer(this.#clock, this.#scheduler, rateOf);
  }

  connections(): Iterable<Connection> {
    return this.#connections.values();
  }

  connection(id: number): Connection | undefined {
    return this.#connections.get(id);
  }

  /** Writes the replies that the present turn has made; called after each round of applies, and with each tick. */
  flush(): void {
    this.#followUsers();
    this.#staleInput.look();
    this.#flushScheduled = false;
    const dirty = this.#dirty;
    // A connection that has more to write than fits at once comes back in a later turn.
    const count = dirty.length;
    for (let index = 0; index < count; index += 1) dirty[index]?.flush();
    if (dirty.length === count) dirty.length = 0;
    else dirty.splice(0, count);
  }

  /** Accepts and reads nothing more; what is in flight is still answered. */
  async stopAccepting(): Promise<void> {
    this.#stopping = true;
    this.#stopSweep();
    await this.#closeListeners();
    for (const connection of this.#connections.values()) {
      if (connection !== this.#asker) connection.end();
    }
  }

  /** The client that asked for the stop is closed last: that is its answer. */
  closeLast(asker: Connection): void {
    this.#asker = asker;
    asker.hold();
  }

  /** Resolves when every client has taken its last replies and is gone, or after `graceMs`. */
  async drained(graceMs: number): Promise<void> {
    const endsAtMs = this.#clock.monotonicMs() + graceMs;
    const last = this.#asker === null ? 0 : 1;
    while (this.#connections.size > last && this.#clock.monotonicMs() < endsAtMs) {
      await new Promise<void>((resolve) => {
        this.#scheduler.after(10, resolve);
      });
    }
  }

  /** Closes what is still open. */
  destroyConnections(): void {
    for (const [socket] of this.#takeEarly()) socket.destroy();
    for (const connection of this.#connections.values()) connection.destroy();
  }

  /** The connection that takes the most of the shared memory is the one to go. */
  #cutOffLargest(): void {
    let largest: Connection | null = null;
    for (const connection of this.#connections.values()) {
      if (connection.heldBytes > (largest?.heldBytes ?? 0)) largest = connection;
    }
    largest?.cutOff();
  }

  #pace(connection: Connection, requests: number): void {
    const { db, isVisitor } = connection.session;
    if (isTenantDatabase(db) && !isVisitor) this.#pacer?.spend(db, connection, requests);
  }

  #takeEarly(): [Socket, ListenerKind][] {
    const sockets = [...this.#early];
    this.#early.clear();
    return sockets;
  }

  #wantsFlush(connection: Connection): void {
    this.#dirty.push(connection);
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    this.#scheduler.defer(() => {
      if (this.#flushScheduled) this.flush();
    });
  }

  #accept(socket: Socket, kind: ListenerKind): void {
    this.counters.connectionsReceived += 1;
    if (this.#stopping || !this.#makeRoom()) {
      this.counters.connectionsRejected += 1;
      refuse(socket, errors.TOO_MANY_CLIENTS);
      return;
    }
    if (this.#refusesStranger(socket)) return;
    if (this.#dispatch === null) {
      socket.on("error", () => undefined);
      socket.once("close", () => this.#early.delete(socket));
      this.#early.set(socket, kind);
    } else {
      this.#welcome(socket, kind);
    }
  }

  /** True if there is room for another client. A full node closes a connection that has not logged in. */
  #makeRoom(): boolean {
    const excess = this.#quota.size + this.#early.size - this.#settings.values.maxClients;
    if (excess < 0) return true;
    // Once the password is removed, connections that never logged in are ordinary clients.
    const evicted = this.#host.needsPassword() ? this.#quota.evictAnonymous() : null;
    if (evicted === null) return false;
    this.counters.connectionsRejected += 1;
    this.#connections.get(evicted)?.destroy();
    return excess === 0;
  }

  /** Closes the connection of a client from elsewhere where nobody has to log in; whether it did. */
  #refusesStranger(socket: Socket): boolean {
    if (!this.#settings.values.protectedMode || isLoopback(socket.remoteAddress ?? ""))
      return false;
    if (defaultUser(this.#directory).needsPassword(this.#directory)) return false;
    this.counters.connectionsRejected += 1;
    refuse(socket, errors.PROTECTED_MODE);
    return true;
  }

  /** Sessions go by what their users may do now; those of users that are gone, or of another tenant, are closed. */
  #followUsers(): void {
    const changed = this.#users?.takeChanged() ?? [];
    if (changed.length === 0) return;
    const names = new Set(changed);
    for (const connection of [...this.#connections.values()]) {
      const { session } = connection;
      if (!names.has(session.user)) continue;
      const user = findUser(session.user, this.#directory);
      session.access = user?.bounds ?? null;
      const mayHear = (channel: string, isPattern: boolean): boolean =>
        user?.access.mayHear(channel, isPattern) === true;
      const isOfTenant = isTenantDatabase(session.db) && !session.isVisitor;
      const isMoved = (user?.tenant?.db ?? 0) !== (isOfTenant ? session.db : 0);
      const mayStay =
        user !== null && !isMoved && this.pubsub.everySubscription(connection, mayHear);
      if (mayStay) connection.onAccessChanged?.();
      else if (connection.accessChange?.done === false) connection.end();
      else connection.kill();
    }
  }

  #welcome(socket: Socket, kind: ListenerKind): void {
    const settings = this.#settings.values;
    if (settings.tcpKeepaliveSeconds > 0) {
      socket.setKeepAlive(true, settings.tcpKeepaliveSeconds * 1000);
    }
    const { session } = this.#connect(socket, {
      address: printAddress(socket.remoteAddress, socket.remotePort),
      localAddress: printAddress(socket.localAddress, socket.localPort),
      listener: kind,
      db: kind === "redlock" ? redlockDatabase(this.#nodeId) : 0,
      authenticated: !needsLogin({ authenticated: false }, this.#directory),
    });
    this.#quota.opened(session.id, session.authenticated);
  }

  #connect(
    socket: Socket,
    about: Omit<ConstructorParameters<typeof ClientSession>[0], "id" | "connectedAtMs">,
    trace: RequestTrace | null = null,
  ): Connection {
    const id = this.#nextId;
    this.#nextId += 1;
    const connectedAtMs = this.#clock.monotonicMs();
    const session = new ClientSession({ ...about, id, connectedAtMs });
    session.access = defaultUser(this.#directory).bounds;
    const { authenticated } = about;
    const decoder = new RequestDecoder(this.#decoderLimits, { authenticated });
    const connection = new Connection(socket, session, { host: this.#host, decoder, trace });
    this.#connections.set(id, connection);
    if (!this.#isAlone()) this.#staleInput.accepted(connection);
    return connection;
  }

  /** Idle clients are closed as Redis does with `timeout`: coarse, once a second. */
  #scheduleSweep(): void {
    this.#stopSweep = this.#scheduler.after(IDLE_SWEEP_MS, () => {
      const limitMs = this.#settings.values.idleTimeoutSeconds * 1000;
      const now = this.#clock.monotonicMs();
      for (const connection of this.#connections.values()) {
        if (connection.closeIfOverLimit() || connection.closeIfOverdue()) continue;
        const idleMs = now - connection.session.lastCommandAtMs;
        // A subscriber has nothing to say: as in Redis, that is no idle time.
        if (limitMs > 0 && idleMs > limitMs && connection.isIdle && !connection.isSubscribed) {
          connection.kill();
        }
      }
      if (!this.#stopping) this.#scheduleSweep();
    });
  }

  #settingsChanged(): void {
    const values = this.#settings.values;
    this.#decoderLimits.maxBulkBytes = values.bulkBytesMax;
    this.#decoderLimits.maxRequestBytes = values.queryBufferBytesMax;
    this.slowLog.thresholdMicroseconds = values.slowlogMicroseconds;
    this.slowLog.setLengthMax(values.slowlogEntriesMax);
    this.#subscriberLimits = {
      outputBytesMax: values.subscriberOutputBytesMax,
      outputSoftBytesMax: values.subscriberOutputSoftBytesMax,
      outputSoftSeconds: values.subscriberOutputSoftSeconds,
    };
  }

  async #closeListeners(): Promise<void> {
    const listeners = this.#listeners.splice(0);
    for (const listener of listeners) listener.close();
    await Promise.resolve();
  }
}

const SOCKETS = { allowHalfOpen: true, noDelay: true } as const;

function tlsListener(tls: ClientTls, accept: (socket: Socket) => void): NetServer {
  const options = { ...SOCKETS, ...listenerOptions(tls) };
  const listener = createTlsServer(options, (socket) => {
    if (!socket.destroyed) accept(socket);
  });
  secureListener(listener, tls);
  return listener;
}

function refuse(socket: Socket, { text }: ErrorReply): void {
  socket.on("error", () => undefined);
  socket.end(`-${text}\r\n`, () => socket.destroy());
}

function printAddress(address: string | undefined, port: number | undefined): string {
  if (address === undefined || port === undefined) return "?:0";
  return formatEndpoint({ host: address, port });
}

/** The database that clients of a node's Redlock port see. */
export function redlockDatabase(node: NodeId): number {
  return DATABASES + ((node - 1) % REDLOCK_DATABASES);
}
