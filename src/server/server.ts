/** The RESP server, which owns the client connections from their admission until they close. */
import type { AddressInfo, Socket } from "node:net";
import { formatEndpoint, isLoopback } from "../base/address.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import {
  ANONYMOUS_BYTES_MAX,
  ANONYMOUS_CLIENT_HEAP_BYTES,
  ANONYMOUS_HEAP_PARTS,
  DATABASES,
  REDLOCK_DATABASES,
} from "../base/limits.ts";
import type { Clock, Scheduler } from "../base/ports.ts";
import type { Protection } from "../base/protection.ts";
import type { ErrorReply } from "../base/reply.ts";
import { StaleInput } from "../base/scheduling/stale-input.ts";
import { WarningThrottle } from "../base/scheduling/warning-throttle.ts";
import { defaultUser, findUser, needsLogin } from "../commands/access/acl-user.ts";
import { LACKS_PASSWORD, lacksPassword } from "../commands/access/protection.ts";
import type { ListenerKind } from "../commands/session.ts";
import type { Settings } from "../config/settings.ts";
import type { NodeCore } from "../core/node-core.ts";
import { isTenantDatabase, tenantOf } from "../machine/namespace.ts";
import type { UsersState } from "../commands/access/unconfirmed-users.ts";
import type { UserRecord } from "../machine/access/users.ts";
import { defaultDecoderLimits, RequestDecoder } from "../resp/decoder.ts";
import type { RequestTrace } from "../group/request-trace.ts";
import { AnonymousMemory } from "./admission/anonymous-memory.ts";
import { clientMemory } from "./admission/client-memory.ts";
import { ClientPause } from "./admission/client-pause.ts";
import { ClientQuota } from "./tenants/client-quota.ts";
import type { OutputLimits } from "./connections/connection-output.ts";
import { sweepConnection } from "./connections/connection-sweep.ts";
import type { ConnectionHost } from "./connections/connection.ts";
import { Connection } from "./connections/connection.ts";
import * as errors from "./error-replies.ts";
import { Evacuation } from "./connections/evacuation.ts";
import { Intake } from "./admission/intake.ts";
import { LookAhead } from "./admission/look-ahead.ts";
import { Listeners } from "./listeners.ts";
import { MasterNames } from "./discovery/master-names.ts";
import { Monitors } from "./messages/monitors.ts";
import { DepartedHolders } from "./messages/presence-locks.ts";
import { PubSub } from "./messages/pubsub.ts";
import { failureWarning } from "./connections/request-failure.ts";
import type { ClientTls } from "../transport/tls.ts";
import { ClientSession } from "./connections/session.ts";
import { ClientAddresses } from "./diagnostics/client-addresses.ts";
import { SlowLog } from "./diagnostics/slow-log.ts";
import { Counters } from "./diagnostics/statistics.ts";
import type { LinkServer } from "./streams/links.ts";
import { isLinkRequest, Links } from "./streams/links.ts";
import { TenantTraffic } from "./admission/tenant-traffic.ts";
import { Tracking } from "./messages/tracking.ts";
import { applyUser } from "./connections/user-changes.ts";
import type { UserWatch } from "./connections/user-watch.ts";

const IDLE_SWEEP_MS = 1_000;

/** After this many ticks without a reply, a client may have given up and moved to another node. */
const PATIENCE_TICKS = 4;

const ANONYMOUS_WARNING =
  "closed a connection that had not logged in, because such connections have reached their memory limit";

const NO_LIMITS: OutputLimits = { outputBytesMax: 0, outputSoftBytesMax: 0, outputSoftSeconds: 0 };

/** The user on whose behalf an in-process client, such as the HTTP API, runs commands. */
export interface LocalUser {
  readonly user: string;
  readonly address: string;
  /** The tenant database that an administrator without a tenant wants to access. @default the user's own database */
  readonly visits?: number;
}

/** Executes one command of a connection. */
export type Dispatch = (args: readonly string[], connection: Connection) => void;

export class Server {
  readonly counters = new Counters();
  readonly addresses = new ClientAddresses();
  readonly slowLog: SlowLog;
  readonly pause: ClientPause;
  readonly intake: Intake;
  readonly traffic: TenantTraffic;
  readonly pubsub = new PubSub();
  readonly masterNames = new MasterNames();
  readonly tracking = new Tracking((id) => this.#connections.get(id));
  readonly monitors = new Monitors((id) => this.#connections.get(id));
  readonly #departedHolders = new DepartedHolders(this.pubsub);
  readonly #clock: Clock;
  readonly #busyMs: () => Millis;
  readonly #scheduler: Scheduler;
  readonly #settings: Settings;
  readonly #connections = new Map<number, Connection>();
  /** Counts network connections only. The HTTP port has its own limits for clients inside this process. */
  readonly #quota = new ClientQuota();
  readonly #listeners: Listeners;
  readonly #dirty: Connection[] = [];
  readonly #host: ConnectionHost;
  readonly #staleInput: StaleInput<Connection["input"]>;
  /** Shared by all decoders, so that CONFIG SET also affects open connections. */
  readonly #decoderLimits = defaultDecoderLimits();
  #dispatch: Dispatch | null = null;
  /** Clients that connected before the node was ready to serve. */
  readonly #early = new Map<Socket, ListenerKind>();
  #earlyRefusal: ErrorReply | null = null;
  #nodeId: NodeId = 1;
  /** Users and the node's password, as commands look them up. */
  readonly #directory = {
    user: (name: string): UserRecord | null => this.user(name),
    password: (): string => this.#settings.values.password,
  };
  #isAlone = (): boolean => true;
  /** Adapts the addresses in an error to a client that uses TLS. */
  tlsError = (error: ErrorReply): ErrorReply => error;
  /** True while this node is too degraded to deliver the messages of log entries in time. */
  isUnready = (): boolean => false;
  /** See `NodeCore.isLogLong`. */
  isLogLong = (): boolean => false;
  /** True while the other nodes may remove this node without its knowledge, or have removed it. */
  mayBeRemoved = (): boolean => false;
  /** True if the replica that stores the users is quarantined. */
  areUsersQuarantined = (): boolean => false;
  peerProtection = (): Protection => "none";
  /** Null until the node serves. */
  #lookAhead: LookAhead | null = null;
  #lacksPassword = false;
  /** Null until the node serves. Until then, only the default user is known. */
  #users: UserWatch | null = null;
  /** Null until the node serves. */
  #links: Links | null = null;
  #nextId = 1;
  #flushScheduled = false;
  #stopping = false;
  #wasQuarantined = false;
  #evacuation: Evacuation | null = null;
  #caller: Connection | null = null;
  #subscriberLimits: OutputLimits = NO_LIMITS;
  readonly #overLimitWarning = new WarningThrottle();
  readonly #anonymousClientsMax: number;
  readonly #anonymousWarning = new WarningThrottle();
  readonly #failureWarning = new WarningThrottle();
  readonly #warn: (text: string, address: string) => void;
  #stopSweep: () => void = () => undefined;

  constructor(options: {
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    readonly settings: Settings;
    /** Logs a warning about the client at `address`. */
    readonly warn: (text: string, address: string) => void;
    /** The longest interval between calls of {@link flush}. */
    readonly tickMs: Millis;
    /** The memory of the container or machine. @default unlimited */
    readonly memoryBytes?: number;
    /** The heap limit. @default unlimited */
    readonly heapBytes?: number;
    /** Returns the total time in which the event loop has not been idle. @default always idle */
    readonly busyMs?: () => Millis;
  }) {
    const { memoryBytes = Infinity } = options;
    const heapBytes = Math.min(options.heapBytes ?? Infinity, memoryBytes);
    this.#anonymousClientsMax = Math.floor(heapBytes / ANONYMOUS_CLIENT_HEAP_BYTES);
    const anonymousBytesMax = Math.min(ANONYMOUS_BYTES_MAX, heapBytes / ANONYMOUS_HEAP_PARTS);
    this.#warn = options.warn;
    this.#clock = options.clock;
    this.#busyMs = options.busyMs ?? (() => 0);
    this.#scheduler = options.scheduler;
    this.#settings = options.settings;
    this.intake = new Intake(options);
    const detectPause = (): void => this.#staleInput.look();
    this.traffic = new TenantTraffic({
      ...options,
      detectPause,
      budget: this.intake.budget,
      overload: this.intake.overload,
      isLogLong: () => this.isLogLong(),
    });
    this.intake.detectPause = detectPause;
    this.pubsub.meter = this.traffic;
    this.intake.isShared = () => this.traffic.flows.isShared;
    this.pause = new ClientPause(options.clock, options.scheduler);
    this.#listeners = new Listeners({
      handshakesMax: this.#anonymousClientsMax,
      accepted: this.intake.backlog.accepted,
      failed: () => {
        this.counters.connectionsRejected += 1;
      },
    });
    const { slowlogMicroseconds, slowlogEntriesMax } = options.settings.values;
    this.slowLog = new SlowLog(slowlogMicroseconds, slowlogEntriesMax);
    this.#settingsChanged();
    options.settings.onChange(() => {
      this.#settingsChanged();
    });
    const patienceMs = PATIENCE_TICKS * options.tickMs;
    const paused = (ms: number): void => this.traffic.rates.paused(ms, this.#clock.monotonicMs());
    this.#staleInput = new StaleInput(options, {
      paused,
      patienceMs,
      released: () => {
        this.traffic.resume();
        this.intake.serve();
      },
      // The clients of a single node cannot have moved to another node.
      connections: () =>
        this.#isAlone() ? [] : Array.from(this.#connections.values(), ({ input }) => input),
    });
    const { input, replies } = clientMemory(memoryBytes, () => this.#connections.values());
    this.#host = {
      counters: this.counters,
      slowLog: this.slowLog,
      anonymous: new AnonymousMemory(anonymousBytesMax, ({ address }) => {
        this.counters.connectionsRejected += 1;
        if (this.#anonymousWarning.allows(this.#clock.monotonicMs()))
          this.#warn(ANONYMOUS_WARNING, address);
      }),
      intake: this.intake,
      heavy: { inFlight: 0 },
      paused,
      patienceMs,
      nowMs: () => this.#clock.monotonicMs(),
      wallSeconds: () => Math.floor(this.#clock.wallMs() / 1000),
      outputLimits: (subscribed) => (subscribed ? this.#subscriberLimits : this.#settings.values),
      tlsError: (error) => this.tlsError(error),
      needsPassword: () => needsLogin({ authenticated: false }, this.#directory),
      dispatch: (args, connection) => {
        this.#links?.commandStarts(connection.input.chunkAtMs);
        if (connection.stream !== null) connection.stream.dispatch(args);
        else if (connection.session.commandsProcessed > 0 || !this.#opensLink(args, connection))
          this.#run(args, connection);
      },
      inputHeld: (bytes) => input.add(bytes),
      repliesHeld: (bytes) => replies.add(bytes),
      overLimit: (connection, bytes) => {
        if (!this.#overLimitWarning.allows(this.#clock.monotonicMs())) return;
        const text =
          `disconnected a client that kept sending without reading its replies, with ${bytes} ` +
          "bytes buffered for it";
        this.#warn(`${text}; see --output-buffer-limit`, connection.session.address);
      },
      failed: ({ session }, place, thrown) => this.#failed(session.address, place, thrown),
      detectPause,
      inputWaits: (connection) => this.#lookAhead?.watch(connection),
      inputEnded: (connection) => {
        this.#evacuation?.clientLeft(connection);
        // A client that has given up may have continued on another node, so its delayed commands must not run.
        const waitedMs = connection.input.delayedMs;
        if (waitedMs !== null && (waitedMs > patienceMs || connection.hasLeft)) connection.end();
        this.pause.clientLeft(connection);
        this.#staleInput.ended(connection.input);
      },
      wantsFlush: (connection) => {
        this.#wantsFlush(connection);
      },
      closed: (connection) => {
        this.#evacuation?.clientLeft(connection);
        this.pause.clientLeft(connection);
        this.#staleInput.ended(connection.input);
        this.#departedHolders.closed(connection, this.#clock.monotonicMs());
        this.tracking.turnOff(connection);
        this.monitors.stop(connection.session);
        this.#quota.closed(connection.session.id);
        this.#connections.delete(connection.session.id);
        const { session, stream } = connection;
        const hasLeft = session.usesData && stream?.departure !== "switching";
        this.addresses.closed(session.address, hasLeft ? this.#clock.monotonicMs() : null);
      },
    };
  }

  /** Returns this node's copy of a user, or null for an unknown user or an unmodified default user. */
  user(name: string): UserRecord | null {
    return this.#users?.user(name) ?? null;
  }

  get lacksPassword(): boolean {
    return this.#lacksPassword;
  }

  /** Turns all clients away while only the peers have a password. Call it before a new link carries a message. */
  reviewProtection(): void {
    // The users are unknown until the node serves.
    if (this.#dispatch === null || this.#settings.values.rescueDefaultUser) return;
    const before = this.#lacksPassword;
    this.#lacksPassword = lacksPassword(this.#directory, this.peerProtection());
    if (before || !this.#lacksPassword) return;
    this.#warn(`this node ${LACKS_PASSWORD}`, "");
    this.#links?.closeAll();
    for (const connection of this.#connections.values()) connection.destroy();
  }

  usersState(user: string): UsersState {
    if (this.#lacksPassword) return "no-password";
    if (this.areUsersQuarantined()) return "quarantined";
    return this.#users?.stateFor(user) ?? "confirmed";
  }

  /**
   * Starts executing commands, including those of clients that connected during startup. `isAlone` returns true while
   * the node is the cluster's only member.
   */
  serve(
    nodeId: NodeId,
    dispatch: Dispatch,
    isAlone = () => true,
    users: UserWatch | null = null,
  ): void {
    this.#users = users;
    // No connection is open yet, so earlier changes to users can be discarded.
    users?.takeChanged();
    this.#nodeId = nodeId;
    this.#dispatch = dispatch;
    this.#isAlone = isAlone;
    this.reviewProtection();
    // Clients that connected during startup may have disconnected since.
    this.#staleInput.hold();
    for (const [socket, kind] of this.#takeEarly()) {
      if (!socket.destroyed && !this.#rejectIfProtected(socket)) this.#openConnection(socket, kind);
    }
    this.#scheduleSweep();
  }

  /** Protects the leases of holders whose commands wait, for the log or in a backlog. */
  protectHolders(core: NodeCore): void {
    this.isLogLong = () => core.isLogLong;
    this.#lookAhead = new LookAhead(core, {
      isShared: () => this.traffic.flows.isShared,
      mayWrite: ({ isLoggedIn, session }) => {
        const usesKeys = isLoggedIn && session.listener !== "sentinel" && !session.isSelectRefused;
        return usesKeys && !this.pause.isOn && this.usersState(session.user) === "confirmed";
      },
    });
  }

  /** Makes clients receive an error instead of waiting for {@link serve}. With null, they wait again. */
  refuseEarlyClients(error: ErrorReply | null): void {
    this.#earlyRefusal = error;
    if (error !== null) for (const [socket] of this.#takeEarly()) refuse(socket, error);
  }

  /** See {@link Listeners.open}. Clients wait until {@link serve} is called. */
  async listen(
    port: number,
    addresses: readonly string[],
    kind: ListenerKind = "plain",
    tls: ClientTls | null = null,
  ): Promise<AddressInfo[]> {
    return this.#listeners.open(port, addresses, tls, (socket) => this.accept(socket, kind));
  }

  /**
   * Serves an in-process client that is already authenticated. Its commands count as one request against a tenant's
   * rate limit, and `trace` records their progress. Call it only after {@link serve}.
   */
  attach(
    socket: Socket,
    { user: name, address, visits }: LocalUser,
    trace: RequestTrace | null = null,
  ): void {
    const user = findUser(name, this.#directory);
    // The user was deleted after it authenticated.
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

  /** From now on, accepts the links of agents. */
  serveAgents(core: NodeCore): void {
    const server: LinkServer = {
      pubsub: this.pubsub,
      counters: this.counters,
      users: this.#directory,
      anonymous: this.#host.anonymous,
      needsPassword: () => this.#host.needsPassword(),
      hasGivenUp: (sinceMs) => {
        this.#staleInput.look();
        if (this.#staleInput.isLooking && !this.#isAlone()) return true;
        return this.#clock.monotonicMs() - sinceMs > this.#host.patienceMs;
      },
      failed: (address, place, thrown) => this.#failed(address, place, thrown),
      warn: this.#warn,
      busyMs: this.#busyMs,
      intake: this.intake,
      isLeaving: () => this.#stopping || this.#evacuation !== null,
      run: (args, connection) => this.#run(args, connection),
      connect: (socket, address, localAddress) => {
        this.counters.connectionsReceived += 1;
        if (this.#makeRoom()) return this.#connectClient(socket, "plain", address, localAddress);
        this.counters.connectionsRejected += 1;
        return errors.TOO_MANY_CLIENTS;
      },
      admit: (id, { session }) => this.admit(id, tenantOf(session.db)),
      wantsFlush: () => this.#scheduleFlush(),
    };
    this.#links = new Links(core, server);
  }

  /** Null until the node serves. */
  get agents(): Pick<Links, "counts" | "list" | "summary"> | null {
    return this.#links;
  }

  connections(): Iterable<Connection> {
    return this.#connections.values();
  }

  /** Returns the connections of tenants, and the others that have used keys or channels. */
  dataConnections(): Connection[] {
    const all = [...this.#connections.values()];
    return all.filter(({ session }) => session.usesData || isTenantDatabase(session.db));
  }

  connection(id: number): Connection | undefined {
    return this.#connections.get(id);
  }

  /** Writes the pending replies. Called after each batch of applied entries and on every tick. */
  flush(): void {
    this.applyUserChanges();
    this.#staleInput.look();
    this.#flushScheduled = false;
    const dirty = this.#dirty;
    // A connection that cannot write everything now adds itself to the list again, for a later event loop iteration.
    const count = dirty.length;
    for (let index = 0; index < count; index += 1) {
      const connection = dirty[index];
      if (connection !== undefined) this.traffic.flush(connection);
    }
    if (dirty.length === count) dirty.length = 0;
    else dirty.splice(0, count);
    this.#links?.flush();
  }

  /** Begins an {@link Evacuation}, or extends it to all connections when the node stops during its removal. */
  evacuate(isStopping: boolean): void {
    this.#evacuation ??= new Evacuation(this.#clock, this.#settings.configuration.requestTimeoutMs);
    this.#links?.announce();
    for (const connection of this.#connections.values()) {
      if (connection !== this.#caller) this.#evacuation.close(connection, isStopping);
    }
  }

  finishEvacuation(): boolean {
    return this.#evacuation?.finish() ?? true;
  }

  cancelEvacuation(): void {
    const evacuation = this.#evacuation;
    this.#evacuation = null;
    evacuation?.cancel();
  }

  /** Stops accepting connections and reading commands. Requests in flight are still answered. */
  async stopAccepting(): Promise<void> {
    this.#stopping = true;
    this.#stopSweep();
    this.pause.cancel();
    await this.#listeners.close();
    for (const connection of this.#connections.values()) {
      if (connection !== this.#caller) connection.dismiss();
    }
  }

  /**
   * Keeps the connection that sent SHUTDOWN open until the end, because closing it signals that the node has stopped.
   */
  closeLast(caller: Connection): void {
    this.#caller = caller;
    caller.input.hold();
  }

  /**
   * Resolves when all clients have disconnected or are overdue. Call it after the groups have stopped. A command that
   * is still unanswered after `graceMs` is given up.
   */
  async drained(graceMs: number): Promise<void> {
    const endsAtMs = this.#clock.monotonicMs() + graceMs;
    const isAwaited = (connection: Connection): boolean => {
      const { lifecycle, isIdle } = connection;
      if (connection === this.#caller || lifecycle.closeIfOverdue()) return false;
      return (lifecycle.isEnding && isIdle) || this.#clock.monotonicMs() < endsAtMs;
    };
    while ([...this.#connections.values()].filter(isAwaited).length > 0) {
      await new Promise<void>((resolve) => {
        this.#scheduler.after(10, resolve);
      });
    }
  }

  /** Closes all remaining connections immediately. */
  destroyConnections(): void {
    for (const [socket] of this.#takeEarly()) socket.destroy();
    this.#links?.closeAll();
    for (const connection of this.#connections.values()) connection.destroy();
  }

  #failed(address: string, place: string, thrown: unknown): void {
    this.counters.internalErrors += 1;
    if (this.#failureWarning.allows(this.#clock.monotonicMs()))
      this.#warn(failureWarning(place, thrown), address);
  }

  #run(args: readonly string[], connection: Connection): void {
    this.applyUserChanges();
    if (this.#dispatch === null || connection.lifecycle.isEnding) return;
    if (this.#evacuation?.delays(args, connection, this.#host) !== true)
      this.#dispatch(args, connection);
    // An HTTP client hears no announcement that would move it, so closing gives it a 503 response. An agent switches at once.
    else if (this.#stopping || connection.session.rated !== "each" || connection.stream !== null)
      connection.dismiss();
  }

  /** Handles the first command of a connection if it is an agent's request for a link. Returns false otherwise. */
  #opensLink(args: readonly string[], connection: Connection): boolean {
    const links = this.#links;
    if (links === null || !isLinkRequest(args) || !this.#quota.has(connection.session.id))
      return false;
    const refusal = links.refusal(args, connection);
    if (refusal !== null) {
      connection.reply(refusal, args);
      connection.end();
      return true;
    }
    // The link keeps the connection's place among `maxclients` until its socket closes.
    const { id } = connection.session;
    this.#connections.delete(id);
    links.open(id, connection.surrender());
    return true;
  }

  #takeEarly(): [Socket, ListenerKind][] {
    const sockets = [...this.#early];
    this.#early.clear();
    return sockets;
  }

  #wantsFlush(connection: Connection): void {
    this.#dirty.push(connection);
    this.#scheduleFlush();
  }

  #scheduleFlush(): void {
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    this.#scheduler.defer(() => {
      if (this.#flushScheduled) this.flush();
    });
  }

  /** Serves a client that has connected to a listener. */
  accept(socket: Socket, kind: ListenerKind): void {
    this.counters.connectionsReceived += 1;
    // A TLS handshake can finish after the listeners have closed.
    if (this.#stopping) {
      socket.destroy();
      return;
    }
    if (!this.#makeRoom()) {
      this.counters.connectionsRejected += 1;
      refuse(socket, errors.TOO_MANY_CLIENTS);
      return;
    }
    if (this.#rejectIfProtected(socket)) return;
    if (this.#earlyRefusal !== null) {
      refuse(socket, this.#earlyRefusal);
    } else if (this.#dispatch === null) {
      socket.on("error", () => undefined);
      socket.once("close", () => this.#early.delete(socket));
      this.#early.set(socket, kind);
    } else {
      this.#openConnection(socket, kind);
    }
  }

  /** The number of connections above `maxclients`. Negative while there is room. */
  get excessClients(): number {
    return this.#quota.size + this.#early.size - this.#settings.values.maxClients;
  }

  /** True if there is room for another client. A node closes a connection that has not logged in if it is full, or has too many of them. */
  #makeRoom(): boolean {
    const excess = this.excessClients;
    if (excess < 0 && this.#quota.anonymous < this.#anonymousClientsMax) return true;
    // Once the password is removed, connections that never logged in are ordinary clients.
    const evicted = this.#host.needsPassword() ? this.#quota.evictAnonymous() : null;
    if (evicted === null) return excess < 0;
    this.counters.connectionsRejected += 1;
    this.#connections.get(evicted)?.destroy();
    this.#links?.close(evicted);
    return excess <= 0;
  }

  /** Enforces protected mode and the peers' password. Returns true if the client was rejected. */
  #rejectIfProtected(socket: Socket): boolean {
    if (this.#lacksPassword) {
      this.counters.connectionsRejected += 1;
      refuse(socket, errors.NO_PASSWORD);
      return true;
    }
    // A rescue ignores the password that the cluster has stored, which may be its only protection.
    const { protectedMode, rescueDefaultUser } = this.#settings.values;
    if (!(protectedMode || rescueDefaultUser) || isLoopback(socket.remoteAddress ?? ""))
      return false;
    if (defaultUser(this.#directory).needsPassword(this.#directory)) return false;
    this.counters.connectionsRejected += 1;
    refuse(socket, errors.PROTECTED_MODE);
    return true;
  }

  /** Applies ACL changes to open connections. */
  applyUserChanges(): void {
    const changed = this.#users?.takeChanged() ?? [];
    if (changed.length === 0) return;
    this.reviewProtection();
    const names = new Set(changed);
    for (const connection of [...this.#connections.values()]) {
      const { user } = connection.session;
      if (names.has(user))
        applyUser(connection, findUser(user, this.#directory), this.usersState(user), this.pubsub);
    }
  }

  #openConnection(socket: Socket, kind: ListenerKind): void {
    const settings = this.#settings.values;
    if (settings.tcpKeepaliveSeconds > 0) {
      socket.setKeepAlive(true, settings.tcpKeepaliveSeconds * 1000);
    }
    const address = printAddress(socket.remoteAddress, socket.remotePort);
    this.#connectClient(socket, kind, address, printAddress(socket.localAddress, socket.localPort));
  }

  #connectClient(
    socket: Socket,
    listener: ListenerKind,
    address: string,
    localAddress: string,
  ): Connection {
    const connection = this.#connect(socket, {
      address,
      localAddress,
      listener,
      db: listener === "redlock" ? redlockDatabase(this.#nodeId) : 0,
      authenticated: !needsLogin({ authenticated: false }, this.#directory),
    });
    this.#quota.opened(connection.session.id, connection.session.authenticated);
    return connection;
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
    this.addresses.opened(session.address);
    if (!this.#isAlone()) this.#staleInput.accepted(connection.input);
    return connection;
  }

  #scheduleSweep(): void {
    this.#stopSweep = this.#scheduler.after(IDLE_SWEEP_MS, () => {
      // After a pause, timers fire before the node reads the requests that arrived in the meantime.
      const now = this.#clock.monotonicMs();
      this.#scheduler.defer(() => {
        if (this.#stopping) return;
        this.#sweep(now);
        this.#scheduleSweep();
      });
    });
  }

  #sweep(now: number): void {
    this.reviewProtection();
    this.traffic.sweep(now);
    this.intake.overload.checkLeaders(now);
    this.#links?.sweep(now);
    this.#departedHolders.sweep(now);
    const limitMs = this.#settings.values.idleTimeoutSeconds * 1000;
    const isUnready = this.isUnready();
    const mayBeRemoved = this.mayBeRemoved();
    // Agents get the time between two sweeps to leave, because they cannot resume a subscriber here.
    const isQuarantined = this.#wasQuarantined;
    this.#wasQuarantined = this.areUsersQuarantined();
    const state = { nowMs: now, idleMsMax: limitMs, isUnready, isQuarantined, mayBeRemoved };
    for (const connection of this.#connections.values()) sweepConnection(connection, this, state);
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
}

function refuse(socket: Socket, { text }: ErrorReply): void {
  socket.on("error", () => undefined);
  socket.end(`-${text}\r\n`, () => socket.destroy());
}

function printAddress(address: string | undefined, port: number | undefined): string {
  if (address === undefined || port === undefined) return "?:0";
  return formatEndpoint({ host: address, port });
}

/** Returns the database that a node's Redlock port exposes. */
export function redlockDatabase(node: NodeId): number {
  return DATABASES + ((node - 1) % REDLOCK_DATABASES);
}
