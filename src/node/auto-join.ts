/**
 * Implements `--auto-join`, with which all nodes of a cluster share one configuration and none has a `--node-id`.
 *
 * | data directory | node ID |
 * |---|---|
 * | has data | the stored ID |
 * | empty, `--bootstrap yes`, and `--peers` lists this node's address | the ID in `--peers` |
 * | empty otherwise | a new ID from the running cluster; the node waits for it and never bootstraps |
 *
 * The node then makes sure that it is a member, with the commands that an operator would send.
 */
import { createHash, randomBytes } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeId } from "../base/ids.ts";
import type { PeerAddress } from "../base/ports.ts";
import type { NodeStatus } from "../admin/status.ts";
import { readStatus } from "../admin/status.ts";
import type { Configuration } from "../config/configuration.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { ClientReply } from "../resp/reply-parser.ts";
import { isErrorReply } from "../resp/reply-parser.ts";
import { DATA_FILE, JOIN_FILE, LMDB_FILE } from "../storage/format.ts";
import { syncFolder } from "../storage/rewrite.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import { hearsLeader } from "./confirm-users.ts";
import type { DataFolder } from "./data-folder.ts";
import type { Logger } from "./log.ts";
import { folderError } from "./start-error.ts";

const RETRY_MS = 500;

/** A restarted member normally hears its leader within this time, and then needs no client connection. */
const MEMBER_WAIT_MS = 3_000;

/** A client connection to the address in `--auto-join`. */
export interface ClusterConnection {
  /** Returns the reply, or a string that describes why there is none. */
  call(...words: readonly string[]): Promise<{ readonly reply: ClientReply } | string>;
  close(): void;
}

/** The reason why an attempt has failed. Every failure is retried. */
class Obstacle extends Error {}

export class AutoJoin {
  readonly #configuration: Configuration;
  readonly #connect: () => ClusterConnection;
  readonly #log: Logger;
  #lastObstacle = "";

  constructor(configuration: Configuration, connect: () => ClusterConnection, log: Logger) {
    this.#configuration = configuration;
    this.#connect = connect;
    this.#log = log;
  }

  /**
   * Returns the configuration with which to open the data directory. Waits as long as the cluster cannot assign an ID,
   * and calls `onWait` after each failed attempt.
   */
  async beforeOpen(onWait: () => void): Promise<Configuration> {
    const configuration = this.#configuration;
    const { directory, bootstrap, peers, peerAddress } = configuration;
    if (hasData(directory)) return configuration;
    const listed = peers.find(({ address }) => address === peerAddress);
    if (bootstrap && listed !== undefined) return { ...configuration, nodeId: listed.id };
    const request = requestId(configuration);
    // Whoever has set the option, such as the Helm chart, has already decided whether this node may bootstrap.
    const hint = configuration.given.has("bootstrap")
      ? ""
      : " (for the first start of a new cluster, use --bootstrap yes)";
    this.#log.info(`the data directory is empty: asking the running cluster for a node ID${hint}`);
    for (;;) {
      const nodeId = await this.#attempt("waiting for a node ID", async (cluster) => {
        await this.#status(cluster);
        return Number(await call(cluster, "PAXOS.NEWID", request));
      });
      if (nodeId !== null) {
        this.#log.info({ node: nodeId }, "the cluster has assigned a node ID");
        return { ...configuration, nodeId, join: true };
      }
      onWait();
      await sleep(RETRY_MS);
    }
  }

  /** Returns the configuration with which to start the node. Call it before the node contacts a peer. */
  afterOpen({ nodeId, initialMembers }: DataFolder["meta"]): Configuration {
    const { directory, peers, peerAddress: address } = this.#configuration;
    // Delete the stored PAXOS.NEWID request. If it survived a loss of the data, it would obtain the same node ID again.
    if (existsSync(join(directory, JOIN_FILE))) {
      rmSync(join(directory, JOIN_FILE));
      syncFolder(directory);
    }
    const own = { id: nodeId, address };
    const others = peers.filter(({ id }) => id !== nodeId);
    if (initialMembers !== "") return { ...this.#configuration, nodeId, peers: [...others, own] };
    // The initial members in `--peers` may have been replaced long ago.
    return { ...this.#configuration, nodeId, join: true, peers: [own] };
  }

  /** Resolves when the node is the only member with its address, or stops. A later removal is not undone. */
  async becomeMember(core: NodeCore, transport: PeerTransport): Promise<void> {
    const isDone = (): boolean =>
      core.isStopping ||
      (isConnected(core) && this.#predecessor(core.self, core.status()) === undefined);
    let waitMs = core.membership === "member" ? MEMBER_WAIT_MS : 0;
    for (; !isDone(); waitMs -= RETRY_MS) {
      if (waitMs <= 0) {
        await this.#attempt("waiting to join the cluster", async (cluster) => {
          const status = await this.#status(cluster);
          if (isDone()) return;
          if (!isConnected(core)) transport.addSeeds(membersOf(status));
          await this.#changeMembers(cluster, core.self, status);
        });
      }
      await sleep(RETRY_MS, null, { ref: false });
    }
  }

  async #changeMembers(
    cluster: ClusterConnection,
    self: NodeId,
    status: NodeStatus,
  ): Promise<void> {
    const { peerAddress } = this.#configuration;
    const own = status.nodes.find(({ node }) => node === self);
    if (own !== undefined && own.address !== peerAddress) {
      throw new Obstacle(
        `the data directory belongs to node ${self} at ${own.address}, but --peer-address is ${peerAddress}`,
      );
    }
    const lost = this.#predecessor(self, status);
    if (lost?.connected === true) {
      throw new Obstacle(`node ${lost.node} is still running at ${peerAddress}`);
    }
    // Remove the lost node before adding this one, to keep the majority small. With placement, this node is added
    // first, because the lost node's replicas must move to it.
    if (lost !== undefined && (own !== undefined || status.replicas === undefined)) {
      await call(cluster, "PAXOS.REMOVENODE", String(lost.node));
      this.#log.warn(`removed node ${lost.node}, which this node replaces at ${peerAddress}`);
    }
    if (own === undefined) {
      await call(cluster, "PAXOS.ADDNODE", String(self), peerAddress);
      this.#log.info({ node: self }, "added this node to the cluster");
    }
  }

  /** Returns another member that has this node's address. */
  #predecessor(self: NodeId, { nodes }: NodeStatus): NodeStatus["nodes"][number] | undefined {
    const { peerAddress } = this.#configuration;
    return nodes.find(({ node, address }) => node !== self && address === peerAddress);
  }

  async #status(cluster: ClusterConnection): Promise<NodeStatus> {
    const status = readStatus(await call(cluster, "PAXOS.STATUS"));
    if (status === null) throw new Obstacle("cannot parse the reply to PAXOS.STATUS");
    const { clusterId } = this.#configuration;
    if (status.cluster === clusterId) return status;
    throw new Obstacle(
      `--auto-join leads to cluster "${status.cluster}", but --cluster-id is "${clusterId}"`,
    );
  }

  /** Returns null after a failure. Each attempt has its own connection, so a load balancer can choose another node. */
  async #attempt<Result>(
    goal: string,
    body: (cluster: ClusterConnection) => Promise<Result>,
  ): Promise<Result | null> {
    const cluster = this.#connect();
    try {
      return await body(cluster);
    } catch (thrown) {
      if (!(thrown instanceof Obstacle)) throw thrown;
      if (thrown.message !== this.#lastObstacle) this.#log.warn(`${goal}: ${thrown.message}`);
      this.#lastObstacle = thrown.message;
      return null;
    } finally {
      cluster.close();
    }
  }
}

async function call(cluster: ClusterConnection, ...words: readonly string[]): Promise<ClientReply> {
  const result = await cluster.call(...words);
  if (typeof result === "string") throw new Obstacle(result);
  if (isErrorReply(result.reply)) throw new Obstacle(`${words[0]}: ${result.reply.text}`);
  return result.reply;
}

export function hasData(directory: string): boolean {
  return [DATA_FILE, LMDB_FILE]
    .map((name) => join(directory, name))
    .some((path) => existsSync(path) && statSync(path).size > 0);
}

/**
 * Returns the argument of PAXOS.NEWID. It is stored first, so that a node that crashes repeatedly before it has created
 * its data does not use up the IDs. It depends on the address, in case the directory was cloned.
 */
function requestId({ directory, peerAddress }: Configuration): string {
  const path = join(directory, JOIN_FILE);
  try {
    if (!existsSync(directory)) mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (!existsSync(path) || statSync(path).size === 0) {
      writeFileSync(path, randomBytes(16).toString("hex"), { mode: 0o600, flush: true });
      syncFolder(directory);
    }
    return createHash("sha256").update(readFileSync(path)).update(peerAddress).digest("hex");
  } catch (thrown) {
    throw folderError(thrown, directory);
  }
}

/**
 * True if this node is a member and hears from a leader. A removed node may still list itself, but no leader contacts
 * it.
 */
function isConnected(core: NodeCore): boolean {
  return core.membership === "member" && hearsLeader(core.group(0));
}

/** Returns the current members. A node that was away for long may know none of them. */
function membersOf({ nodes }: NodeStatus): PeerAddress[] {
  return nodes.map(({ node, address }) => ({ id: node, address }));
}
