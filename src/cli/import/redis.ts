/**
 * A connection to the Redis server that is assessed or imported, or to one of its replicas.
 *
 * It never reconnects. All replies therefore come from one server process, and a restart, which could lose the write
 * block or locks, ends the import.
 */
import type { Duplex } from "node:stream";
import { formatEndpoint, type Endpoint } from "../../base/address.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { EXIT } from "../output/complain.ts";
import { NodeClient, NodeUnreachable, type NodeAddress } from "../connection/node-client.ts";
import { ImportStopped } from "./stopped.ts";

const REPLY_TIMEOUT_MS = 30_000;

/**
 * Redis's `timeout` closes idle connections after as little as one second, for example while the operator is being
 * asked to confirm.
 */
const KEEP_ALIVE_MS = 500;

/** INFO lists these modules although they are part of the server. */
const BUILT_IN_MODULES = ["vectorset", "lua"];

export const WITHOUT_IMPORT =
  'switch without a copy, as described under "Other methods" in the manual';

interface DatabaseSize {
  readonly keys: number;
  readonly withTtl: number;
}

export class Redis {
  readonly address: NodeAddress;
  /** `host:port` */
  readonly name: string;
  readonly #client: NodeClient;
  #keepAlive: NodeJS.Timeout | undefined;

  private constructor(address: NodeAddress, client: NodeClient) {
    this.address = address;
    this.name = formatEndpoint(address);
    this.#client = client;
  }

  static async open(address: NodeAddress): Promise<Redis> {
    try {
      return new Redis(address, await NodeClient.open(address, REPLY_TIMEOUT_MS));
    } catch (thrown) {
      throw failure(thrown, "cannot connect to Redis");
    }
  }

  /** Keeps the connection from becoming idle. The next command reports a failure. */
  keepAlive(): void {
    this.#keepAlive ??= setInterval(
      () => void this.#client.call("PING").catch(() => null),
      KEEP_ALIVE_MS,
    ).unref();
  }

  /** Sends a command. An error reply is returned as a value. */
  async call(...args: readonly string[]): Promise<ClientReply> {
    try {
      return await this.#client.call(...args);
    } catch (thrown) {
      throw failure(thrown, `lost the connection to Redis ${this.name}`);
    }
  }

  /** Like {@link call}, but an error reply ends the import. */
  async require(...args: readonly string[]): Promise<ClientReply> {
    const reply = await this.call(...args);
    if (!isErrorReply(reply)) return reply;
    throw new ImportStopped(`Redis ${this.name} rejected ${args[0] ?? ""}: ${reply.text}`);
  }

  /** Sends a command such as MONITOR, and returns the socket, whose next bytes are the reply. No call may follow. */
  stream(...args: readonly string[]): Duplex {
    return this.#client.stream(...args);
  }

  /** Returns the fields of INFO. */
  async info(): Promise<ReadonlyMap<string, string>> {
    const lines = textOf(await this.require("INFO")).matchAll(/^(\w+):(.*)$/gm);
    return new Map([...lines].map(([, name = "", value = ""]) => [name, value]));
  }

  /** Returns the number of keys in each database that has any. */
  async databases(): Promise<ReadonlyMap<number, DatabaseSize>> {
    const sizes = new Map<number, DatabaseSize>();
    for (const [name, value] of await this.info()) {
      const [, db, keys, withTtl = 0] =
        /^db(\d+):keys=(\d+)(?:,expires=(\d+))?/.exec(`${name}:${value}`) ?? [];
      if (db !== undefined) sizes.set(Number(db), { keys: Number(keys), withTtl: Number(withTtl) });
    }
    return sizes;
  }

  /** Returns the addresses of the replicas that are connected to this server. */
  async replicas(): Promise<readonly Endpoint[]> {
    return [...(await this.info())].flatMap(([name, value]) => {
      const [, host, port] = /^slave\d+:ip=([^,]+),port=(\d+)/.exec(`${name}:${value}`) ?? [];
      return host === undefined ? [] : [{ host, port: Number(port) }];
    });
  }

  /**
   * Returns the reason not to run CONFIG REWRITE, or null. Since Redis 7, it adds a `loadmodule` line for each module. If
   * the command line or an included file loads that module too, which no command reveals, the next start fails.
   */
  async rewriteProblem(): Promise<string | null> {
    const info = textOf(await this.require("INFO"));
    if (/^config_file:$/m.test(info)) return "it has no configuration file";
    const hasModules = [...info.matchAll(/^module:name=([^,]*)/gm)].some(
      ([, name = ""]) => !BUILT_IN_MODULES.includes(name),
    );
    if (!hasModules || /^redis_version:[1-6]\./m.test(info)) return null;
    return "it has modules, so CONFIG REWRITE could prevent it from starting";
  }

  /** Ends the import unless the server is a standalone Redis master. */
  async requireMaster(): Promise<void> {
    const problem = sourceProblem(await this.info());
    if (problem !== null) throw new ImportStopped(`${this.name} ${problem}`);
    // INFO does not show a tenant that the server is Paxlock.
    if (!isErrorReply(await this.call("LOCK.HELP"))) {
      throw new ImportStopped(`${this.name} ${IS_PAXLOCK}`);
    }
  }

  close(): void {
    clearInterval(this.#keepAlive);
    this.#client.close();
  }
}

const IS_PAXLOCK =
  "is a Paxlock node; the URL must name the Redis server, and --address the Paxlock cluster";

function sourceProblem(info: ReadonlyMap<string, string>): string | null {
  if (info.has("paxlock_version")) return IS_PAXLOCK;
  // Valkey calls the field server_mode.
  if ((info.get("redis_mode") ?? info.get("server_mode")) === "sentinel") {
    return "is a Sentinel; give the address of the master, which SENTINEL MASTERS shows";
  }
  if (info.get("cluster_enabled") === "1") {
    return `is part of a Redis Cluster, whose locks cannot be copied at one moment; ${WITHOUT_IMPORT}`;
  }
  if (info.get("role") === "master") return null;
  const master = `${info.get("master_host") ?? "?"}:${info.get("master_port") ?? "?"}`;
  return `is a replica, whose data may be out of date; use its master, ${master}`;
}

/** Returns the text of a string, integer or error reply, and an empty string for other replies. */
export function textOf(reply: ClientReply | undefined): string {
  if (typeof reply === "string" || typeof reply === "number") return String(reply);
  return reply !== undefined && isErrorReply(reply) ? reply.text : "";
}

/** Returns the items of an array reply, and none for other replies. */
export function itemsOf(reply: ClientReply | undefined): readonly ClientReply[] {
  return Array.isArray(reply) ? (reply as readonly ClientReply[]) : [];
}

/** Rewords an error of `NodeClient`, whose messages are about Paxlock nodes and their options. */
function failure(thrown: unknown, what: string): unknown {
  if (!(thrown instanceof NodeUnreachable)) return thrown;
  const reason = thrown.message
    .replace(/; check that it is running.*/, "")
    .replaceAll("--tls-", "--source-")
    .replaceAll("Paxlock node", "Redis server")
    .replace(/\b(the|no) node\b/g, "$1 server");
  return new ImportStopped(`${what}: ${reason}`, EXIT.unavailable);
}
