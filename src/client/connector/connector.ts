/** Runs the agent inside a Node.js application, as a connector of ioredis 5 or 6. */
import { hostname } from "node:os";
import type { Duplex } from "node:stream";
import type { ConnectionOptions } from "node:tls";
import type { Following, KnownNodes } from "../../agent/address-list.ts";
import { Agent } from "../../agent/agent.ts";
import { CancelQueues } from "../../agent/ended-streams.ts";
import type { AgentEvent } from "../../agent/ports.ts";
import { formatEndpoint, parseEndpoint } from "../../base/address.ts";
import { isIdentity } from "../../base/identity/cluster-identity.ts";
import type { Millis } from "../../base/ids.ts";
import type { Scheduler } from "../../base/ports.ts";
import { ClientStream } from "./client-stream.ts";
import { FlushableTls } from "./flushable-tls.ts";
import { dialNode, forwardEvents, pipeOf, SYSTEM_PORTS, withIp } from "./sockets.ts";
import { CONNECTOR_VERSION } from "./version.ts";

/** The value of ioredis's option `Connector`. Its instance type is `never`, to fit the class of every ioredis version. */
export type AgentConnector = new (options: unknown) => never;

export interface ConnectorOptions {
  /**
   * Also uses the nodes that the cluster announces, until the process exits. It needs `tls` with verified certificates.
   * Leave it off behind NAT or a tunnel.
   * @default false
   */
  readonly followNodes?: boolean;
  /**
   * Uses only the cluster with this identity, which `PAXOS.IDENTITY` returns, and its successors. Without it, the
   * connector keeps its first cluster until all clients have disconnected and all addresses lead to another.
   */
  readonly clusterIdentity?: string;
}

/** How long the commands of the last connection may still run after it has closed. */
const STOP_MS: Millis = 1_000;

/** Only the clients' streams keep the process alive, so that their `unref()` works. */
const BACKGROUND: Scheduler = {
  ...SYSTEM_PORTS.scheduler,
  after: (delayMs, task) => {
    const timer = setTimeout(task, delayMs).unref();
    return () => clearTimeout(timer);
  },
};

/** The options of ioredis that a connector applies. `tls` is true for a `rediss://` URL. */
interface RedisOptions {
  readonly tls?: ConnectionOptions | boolean | null;
  readonly disconnectTimeout?: Millis;
}

type OnError = (error: Error) => void;

/**
 * Returns a connector with which an ioredis client survives the failure of any node, and runs each request once:
 *
 *     const Connector = agentConnector(["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"]);
 *     const redis = new Redis({ Connector, tls, username, password });
 *
 * Clients with the same connector and the same `tls` object, such as duplicates, share their connections to the nodes.
 * Throws a `TypeError` unless each address is `host:port`.
 */
export function agentConnector(
  addresses: readonly string[],
  { followNodes = false, clusterIdentity }: ConnectorOptions = {},
): AgentConnector {
  const nodes = checkedAddresses(addresses);
  if (clusterIdentity !== undefined && !isIdentity(clusterIdentity))
    throw new TypeError("clusterIdentity must be the identity that PAXOS.IDENTITY returns");
  const agents = new Map<ConnectionOptions | boolean, SharedAgent>();
  // An outage closes the last connection and so stops its agent. The next one must cancel that connection's waits.
  const cancellations = new CancelQueues();
  let known: KnownNodes | null = null;

  function open(tls: ConnectionOptions | boolean, onError: OnError): Duplex {
    const shared =
      agents.get(tls) ??
      new SharedAgent(nodes, tls, {
        followsNodes: followNodes,
        identity: clusterIdentity ?? "",
        known,
        // A developer may erase a trial cluster, and a test suite may start a new server for each test.
        isKnownTentative: true,
        cancellations,
        onLearnt: (learnt) => (known = learnt),
        onUnused: () => agents.delete(tls),
      });
    agents.set(tls, shared);
    return shared.open(onError);
  }

  class Connector {
    readonly #options: RedisOptions;
    #stream: Duplex | null = null;
    #attempt: object | null = null;

    constructor(options: RedisOptions) {
      const { tls } = options;
      if (followNodes && (!tls || (tls !== true && tls.rejectUnauthorized === false)))
        throw new TypeError(
          "followNodes needs the option tls of ioredis, with verified certificates",
        );
      this.#options = options;
    }

    check(): boolean {
      return true;
    }

    async connect(emit: (event: "error", error: Error) => void): Promise<Duplex> {
      const attempt = (this.#attempt = {});
      // ioredis expects a failure if it disconnects in the tick in which it connects.
      await new Promise((resolve) => process.nextTick(resolve));
      if (this.#attempt !== attempt) throw new Error("Connection is closed.");
      return (this.#stream = open(this.#options.tls ?? false, (error) => emit("error", error)));
    }

    disconnect(): void {
      this.#attempt = null;
      const stream = this.#stream;
      if (stream === null || stream.destroyed) return;
      const timer = setTimeout(() => stream.destroy(), this.#options.disconnectTimeout);
      stream.once("close", () => clearTimeout(timer)).end();
    }
  }
  return Connector as AgentConnector;
}

function checkedAddresses(addresses: readonly string[]): string[] {
  if (!(addresses instanceof Array) || addresses.length === 0)
    throw new TypeError('agentConnector needs a list of addresses, such as ["10.0.0.1:6379"]');
  const nodes = addresses.map((address, index) => {
    const parsed = /[/@]/.test(address) ? null : parseEndpoint(address);
    if (parsed?.ok === true) return formatEndpoint(parsed.endpoint);
    const problem =
      parsed?.problem ?? "is a URL; write host:port, and give ioredis the other parts";
    throw new TypeError(`address ${index + 1} of agentConnector ${problem}`);
  });
  return [...new Set(nodes)];
}

interface AgentOwner extends Following {
  readonly cancellations: CancelQueues;
  onLearnt(known: KnownNodes): void;
  onUnused(): void;
}

/** An agent that runs while it has connections. */
class SharedAgent {
  readonly #agent: Agent;
  readonly #owner: AgentOwner;
  readonly #tlsLinks = new Set<FlushableTls>();
  #connections = 0;
  /** The last problem of each address since the agent has found a node. */
  readonly #problems = new Map<string, string>();
  /** Belongs to the connection that the agent has closed last. The agent reports the reason directly afterwards. */
  #onClosed: OnError | null = null;

  constructor(nodes: readonly string[], tls: ConnectionOptions | boolean, owner: AgentOwner) {
    // NODE_TLS_REJECT_UNAUTHORIZED must not let a login go to an unverified address.
    const verified = owner.followsNodes === true && { rejectUnauthorized: true };
    this.#owner = owner;
    this.#agent = new Agent(
      nodes,
      {
        ...SYSTEM_PORTS,
        scheduler: BACKGROUND,
        dial: (address, events, ip) => {
          const socket =
            tls === false
              ? dialNode(address, undefined).unref()
              : this.#dialTls(address, withIp({ ...(tls !== true && tls), ...verified }, ip));
          forwardEvents(socket, events);
          return pipeOf(socket);
        },
        identity: { host: hostname(), version: CONNECTOR_VERSION },
        login: () => null,
        report: (event) => this.#note(event),
      },
      owner,
      owner.cancellations,
    );
  }

  open(onError: OnError): Duplex {
    const client = new ClientStream(this.#agent, {
      onClosing: () => (this.#onClosed = onError),
      flushTls: () => {
        for (const link of this.#tlsLinks) link.flush();
      },
    });
    this.#connections += 1;
    client.once("close", () => {
      this.#connections -= 1;
      if (this.#connections > 0) return;
      this.#owner.onUnused();
      const limit = setTimeout(() => this.#agent.destroy(), STOP_MS);
      this.#agent.stop(() => clearTimeout(limit));
    });
    return client;
  }

  #dialTls(address: string, tls: ConnectionOptions): Duplex {
    const link = new FlushableTls(address, tls);
    this.#tlsLinks.add(link);
    return link.socket.once("close", () => this.#tlsLinks.delete(link));
  }

  /** A node's problem is an error only if it closes a connection. */
  #note(event: AgentEvent): void {
    if (event.kind === "nodes-learnt") this.#owner.onLearnt(event.known);
    if (event.kind === "switched") this.#problems.clear();
    if (event.kind === "unusable") this.#problems.set(event.address, event.problem);
    if (event.kind !== "connection-closed") return;
    const problems = [...this.#problems].map(([address, text]) => `cannot use ${address}: ${text}`);
    if (this.#agent.conflict !== null)
      problems.push(
        "to use the other cluster, correct any clusterIdentity and restart the application",
      );
    const error = new Error([`the connection was closed: ${event.reason}`, ...problems].join("; "));
    const onClosed = this.#onClosed;
    process.nextTick(() => onClosed?.(error));
  }
}
