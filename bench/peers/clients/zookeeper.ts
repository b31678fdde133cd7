/**
 * Implements ZooKeeper's lock recipe. Each client creates an ephemeral sequential node under the lock's node. The
 * client with the first node holds the lock, and every other client watches the node before its own.
 */
import { once } from "node:events";
import zookeeper, { type Client, type Event } from "node-zookeeper-client";
import type { ConnectOptions, LockClient, LockConnection, Release } from "./contract.ts";

const { CreateMode, Exception } = zookeeper;

const SESSION_MS = 30_000;
/** The library's maximum delay before it tries the next server. */
const SPIN_MS = 100;
const CONNECT_WITHIN_MS = 30_000;
/** The number of nodes that one transaction creates. */
const CREATED_AT_ONCE = 500;

/** The client creates the locks' parent nodes on a separate connection. */
export async function openZookeeper(ports: readonly number[]): Promise<LockClient> {
  const control = await connectZookeeper(ports);
  return {
    connect: async ({ ports: own }: ConnectOptions) =>
      new ZookeeperConnection(await connectZookeeper(own)),
    prepare: async (keys) => {
      for (let begin = 0; begin < keys.length; begin += CREATED_AT_ONCE) {
        await createNodes(control, keys.slice(begin, begin + CREATED_AT_ONCE).map(nodeOf));
      }
    },
    close: () => closeZookeeper(control),
  };
}

function nodeOf(key: string): string {
  return `/${key}`;
}

async function connectZookeeper(ports: readonly number[]): Promise<Client> {
  const client = zookeeper.createClient(ports.map((port) => `127.0.0.1:${port}`).join(","), {
    sessionTimeout: SESSION_MS,
    spinDelay: SPIN_MS,
  });
  const connected = once(client, "connected", { signal: AbortSignal.timeout(CONNECT_WITHIN_MS) });
  client.connect();
  await connected;
  return client;
}

async function closeZookeeper(client: Client): Promise<void> {
  const ended = once(client, "disconnected", { signal: AbortSignal.timeout(CONNECT_WITHIN_MS) });
  client.close();
  await ended;
}

async function createNodes(client: Client, paths: readonly string[]): Promise<void> {
  const transaction = client.transaction();
  for (const path of paths) transaction.create(path, CreateMode.PERSISTENT);
  await new Promise<void>((resolve, reject) => {
    transaction.commit((error) => {
      if (error === null) resolve();
      else reject(new Error("nodes were not made", { cause: error }));
    });
  });
}

class ZookeeperConnection implements LockConnection {
  readonly #client: Client;

  constructor(client: Client) {
    this.#client = client;
  }

  async acquire(key: string): Promise<Release> {
    const lock = nodeOf(key);
    const own = await this.#create(`${lock}/holder-`);
    const name = own.slice(lock.length + 1);
    for (;;) {
      const before = predecessor(await this.#children(lock), name);
      if (before === null) return () => this.#remove(own);
      await this.#untilGone(`${lock}/${before}`);
    }
  }

  close(): Promise<void> {
    return closeZookeeper(this.#client);
  }

  #create(path: string): Promise<string> {
    return new Promise((resolve, reject) => {
      this.#client.create(path, CreateMode.EPHEMERAL_SEQUENTIAL, (error, created) => {
        if (error) reject(error as Error);
        else resolve(created);
      });
    });
  }

  #children(path: string): Promise<string[]> {
    return new Promise((resolve, reject) => {
      this.#client.getChildren(path, (error, children) => {
        if (error) reject(error as Error);
        else resolve(children);
      });
    });
  }

  /**
   * Waits until a node is deleted. It watches the node's data, which leaves no watch behind if the node is already
   * gone.
   */
  #untilGone(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const changed = (event: Event): void => {
        if (event.getType() === zookeeper.Event.NODE_DELETED) resolve();
        else reject(new Error(`${path}: ${event.toString()}`));
      };
      this.#client.getData(path, changed, (error) => {
        if (!error) return;
        if ("code" in error && error.code === Exception.NO_NODE) resolve();
        else reject(error as Error);
      });
    });
  }

  #remove(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#client.remove(path, (error) => {
        if (error) reject(error as Error);
        else resolve();
      });
    });
  }
}

/** Returns the child just before `name`, or null if `name` is the first. Names end in a sequence number. */
export function predecessor(children: readonly string[], name: string): string | null {
  let before: string | null = null;
  for (const child of children) {
    if (child < name && (before === null || child > before)) before = child;
  }
  return before;
}
