/** The production RESP server of one simulated process: the counterpart of `node/serve-clients.ts`. */
import type { Socket } from "node:net";
import type { Scheduler } from "../../../src/base/ports.ts";
import type { ServerPort } from "../../../src/commands/server-port.ts";
import { subscriptionsReply } from "../../../src/commands/redis/pubsub.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { Settings } from "../../../src/config/settings.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import { openHistoryQueries } from "../../../src/node/history-queries.ts";
import { ClientNodes } from "../../../src/server/discovery/client-nodes.ts";
import { ClientRoutes } from "../../../src/server/discovery/client-routes.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { Dispatcher } from "../../../src/server/dispatcher.ts";
import { EventMessages } from "../../../src/server/messages/event-messages.ts";
import { registerFrontEnd } from "../../../src/server/discovery/front-end.ts";
import { LockChannels } from "../../../src/server/messages/lock-channels.ts";
import type { LockPlans } from "../../../src/server/locks/lock-plans.ts";
import { NxWaits } from "../../../src/server/locks/nx-waits.ts";
import { createServerPort } from "../../../src/server/server-port.ts";
import { Server } from "../../../src/server/server.ts";
import { Stream } from "../../../src/server/streams/stream.ts";
import { UserWatch } from "../../../src/server/connections/user-watch.ts";
import { assert, present } from "../../../src/base/assert.ts";
import type { SimProcess } from "../host/process.ts";
import { BATCH, BATCH_SHA } from "../script-engine.ts";
import type { NodeFrontEnd, SimNode } from "../sim-node.ts";
import type { Swarm } from "../swarm.ts";
import { ELECTION_TICKS, tickMsOf } from "../swarm.ts";
import type { SimSocket } from "./sim-link.ts";

/** How long a stopping node waits for its clients, and until it is killed. Undoing the wait of an agent can take 5 s. */
const STOP_MS = { clients: 20, all: 1_000, withUndo: 6_000 } as const;

/** How long a stopping node must wait for a client that reads slowly, according to `docs/operations.md`. */
const SLOW_READER_MS = 1_000;

/** True if output waits for the agent's credit. Other simulated sockets accept all output at once. */
function isSlowReader({ stream }: Connection): boolean {
  return stream instanceof Stream && stream.socket.writableLength > 0;
}

const ignore = (): void => undefined;

const loaded = loadConfiguration({
  ...{ argv: [], env: {}, workingDirectory: "/" },
  readFile: () => new Uint8Array(),
});

export class FrontEnd implements NodeFrontEnd {
  readonly coreOptions: NodeFrontEnd["coreOptions"];
  readonly process: SimProcess;
  onServe: (core: NodeCore) => void = ignore;
  onCommand: (args: readonly string[]) => void = ignore;
  /** Receives the warnings about bugs that have only closed a connection. By default, they fail the simulation. */
  onInternalError = (warning: string): void => assert(false, warning);
  readonly #node: SimNode;
  readonly #scheduler: Scheduler;
  readonly settings: Settings;
  /** The time that the node has spent working. Simulated code takes none, so a scene or a slow CPU adds to it. */
  busyMs = 0;
  readonly #server: Server;
  readonly #sockets = new Set<SimSocket>();
  #port: ServerPort | null = null;
  #isStopping = false;
  #hasClosedPorts = false;

  constructor(node: SimNode, swarm: Swarm, heapBytes = Infinity) {
    assert(loaded.ok, "the default configuration is valid");
    const { clock } = node;
    this.process = present(node.process, "the node is starting");
    this.#node = node;
    this.#scheduler = this.process.scheduler(clock);
    this.settings = new Settings(loaded.configuration);
    const server = new Server({
      ...{ clock, scheduler: this.#scheduler, settings: this.settings, heapBytes },
      ...{ warn: this.#warn, tickMs: tickMsOf(swarm), busyMs: () => this.busyMs },
    });
    this.#server = server;
    node.countSubscriptions = (question) => subscriptionsReply(question, server.pubsub);
    server.traffic.peers = {
      reports: () => node.core?.demandsElsewhere() ?? [],
      tell: () => node.core?.reportDemand(),
    };
    this.coreOptions = {
      onAnswered: () => server.flush(),
      agents: () => server.agents,
      tenantMeter: server.traffic,
      tenantDemand: () => server.traffic.report(),
      onSplit: () => {
        for (const connection of server.dataConnections()) {
          if (node.core?.routes.databaseError(connection.session.db) !== null) connection.kill();
        }
      },
      onSessionsLost: () => {
        for (const connection of server.dataConnections()) {
          if ((connection.session.lockSession?.touched.size ?? 0) > 0) connection.kill();
        }
      },
    };
  }

  readonly #warn = (text: string): void => {
    if (text.includes("internal error")) this.onInternalError(text);
  };

  get server(): Server {
    return this.#server;
  }

  get port(): ServerPort {
    return present(this.#port, "the node serves");
  }

  get intake(): Server["intake"] {
    return this.#server.intake;
  }

  get isListening(): boolean {
    return this.#port !== null && this.process.alive && !this.#hasClosedPorts;
  }

  get isServing(): boolean {
    const groups = this.#node.core?.groups ?? [];
    return (
      this.isListening && !this.#isStopping && groups.every(({ summary }) => summary.leader !== 0)
    );
  }

  get connectionCount(): number {
    return this.process.alive ? [...this.#server.connections()].length : 0;
  }

  serve(core: NodeCore, locks: LockPlans): void {
    const [server, settings] = [this.#server, this.settings];
    this.onServe(core);
    server.tracking.connect(core.events);
    new LockChannels(server.pubsub, core.events);
    new EventMessages(core.events, server.pubsub, settings.values.keyEvents);
    const port = createServerPort({
      ...{ clock: this.#node.clock, settings, server, node: core, locks, port: 6379 },
      storage: {
        statistics: () => ({ commits: 0, totalCommitUs: 0 }),
        peerStarts: () => new Map(),
      },
      routes: new ClientRoutes(core, { redirects: false }),
      historyQueries: openHistoryQueries(settings.configuration, core),
    });
    const sha1 = port.sha1.bind(port);
    port.sha1 = (text) => (text === BATCH ? BATCH_SHA : sha1(text));
    this.#port = port;
    server.traffic.port = port;
    server.protectHolders(core);
    const dispatcher = new Dispatcher({
      ...{ node: core, nodes: new ClientNodes(core), port, locks, lockLog: null },
      ...{ pubsub: server.pubsub, tracking: server.tracking, counters: server.counters },
      traffic: server.traffic,
      nxWaits: new NxWaits({ locks: core.locks, settings, port, lockLog: null, warn: ignore }),
      ...{ shutdown: ignore, warn: this.#warn },
    });
    const users = new UserWatch(core.catalog, core.events);
    const dispatch = (args: readonly string[], connection: Connection): void => {
      this.onCommand(args);
      const isLockRequest = args[0]?.startsWith("LOCK.") === true;
      assert(!this.#isStopping || !isLockRequest, "a stopping node runs no new request");
      if (!server.pause.delays(args, connection, port, dispatch))
        dispatcher.dispatch(args, connection);
    };
    server.serve(core.self, dispatch, () => core.alone, users);
    registerFrontEnd(core, { server, port }, ELECTION_TICKS);
  }

  /** Serves a connection that is logged in as `user`. Call it inside the process. */
  accept(socket: SimSocket, user: string, address: string): void {
    if (!this.isListening) {
      socket.destroy();
      return;
    }
    this.#server.attach(socket as unknown as Socket, { user, address });
    for (const { session } of this.#server.connections()) session.rated = "each";
  }

  /** Serves a connection as the client port does. Call it inside the process. */
  acceptRemote(socket: SimSocket): void {
    const remote = Object.assign(socket, { remoteAddress: "127.0.0.1", setKeepAlive: ignore });
    this.#server.accept(remote as unknown as Socket, "plain");
  }

  /** Registers a socket, which is closed if the process dies. */
  track(socket: SimSocket): void {
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
  }

  /** Uses up a tenant's rate limit, as a burst of renewals would. */
  charge(tenant: string, requests: number): void {
    const db = this.#port?.tenants.database(tenant) ?? null;
    const limit = db === null ? null : this.#port?.tenants.rate(db);
    if (db === null || !limit) return;
    this.process.post(0, () => {
      const nowMs = this.#node.clock.monotonicMs();
      for (let left = limit.rate + requests; left > 0; left -= 1)
        this.#server.traffic.rates.request(db, limit.rate, "admit", nowMs);
    });
  }

  /** Stops the node as SIGTERM does. A patient operator does not kill it before it has answered its waiters. */
  stopGracefully({ isPatient } = { isPatient: false }): void {
    const { core } = this.#node;
    if (core === null || !this.isServing || !this.process.running) return;
    this.#isStopping = true;
    const exit = (): void => this.process.outside(0, () => this.#node.kill());
    this.#scheduler.after(STOP_MS.all, () => {
      if (!isPatient && !core.locks.cleanups.has("wait-undo")) exit();
      else this.#scheduler.after(STOP_MS.withUndo - STOP_MS.all, exit);
    });
    let stepsLeft = 2;
    const stopGroups = (): void => {
      stepsLeft -= 1;
      if (stepsLeft > 0) return;
      this.#scheduler.defer(() => {
        core.stop(() => {
          this.#server.flush();
          this.#scheduler.after(STOP_MS.clients, exit);
        });
      });
    };
    const startedAtMs = this.#node.clock.monotonicMs();
    core.clients.stop(() => {
      const hasWaited = this.#node.clock.monotonicMs() - startedAtMs >= SLOW_READER_MS;
      const isOwing = this.#server
        .dataConnections()
        .some((one) => one.pendingReplies > 0 && !(hasWaited && isSlowReader(one)));
      assert(core.alone || !isOwing, "a node announces its stop after its last reply");
      this.#hasClosedPorts = true;
      void this.#server.stopAccepting();
      stopGroups();
    });
    this.#scheduler.defer(() => core.locks.stop(stopGroups));
  }

  killed(): void {
    for (const socket of this.#sockets) socket.reset();
  }
}
