/** Lists a cluster's namespaces, which are its numbered databases and its tenants, and opens a client for each. */
import { CONTENDED_LOCK, type ContendedLockStats } from "../../admin/contended-lock.ts";
import { Client } from "../../client/client.ts";
import { Dialer } from "../../client/connections/dialer.ts";
import { ClientClosedError, PaxlockError, RefusedError } from "../../client/errors.ts";
import { clientSettings, type ClientOptions } from "../../client/options.ts";
import { NODE_PLATFORM, type Platform } from "../../client/platform.ts";
import { Requester } from "../../client/requests/requester.ts";
import { notForTenants } from "../../commands/error-replies.ts";
import { LEAST_FEATURE_LEVEL } from "../../machine/feature-level.ts";

/** The number of a database, or the name of a tenant. */
export type Namespace = number | string;

type Connect = Platform["connect"];

export function namespaceText(namespace: Namespace): string {
  return `${typeof namespace === "number" ? "database" : "tenant"} ${namespace}`;
}

export class Namespaces {
  /** The namespace that the command line names. */
  readonly selected: Namespace;
  readonly #options: ClientOptions;
  readonly #connect: Connect;
  readonly #clients = new Map<Namespace, Client>();
  readonly #dialer: Dialer;
  readonly #requester: Requester;

  /** The client sends all text as UTF-8. `binary` maps the texts that stand for other bytes to those bytes. */
  constructor(options: ClientOptions, selected: Namespace, binary: ReadonlyMap<string, Buffer>) {
    this.selected = selected;
    this.#options = options;
    // The link passes its arguments to ioredis, which also accepts buffers.
    const connect = rewriting(NODE_PLATFORM.connect, (args) =>
      args.map((arg) => (binary.get(arg) ?? arg) as string),
    );
    this.#connect = connect;
    const db = typeof selected === "number" ? selected : 0;
    this.#dialer = new Dialer(clientSettings({ ...options, db }), { ...NODE_PLATFORM, connect });
    this.#requester = new Requester(this.#dialer);
  }

  /** A tenant's client can only inspect, revoke and break locks. */
  client(namespace: Namespace): Client {
    // A search may still be running when `--watch` is interrupted.
    if (this.#dialer.closed.aborted) throw new ClientClosedError();
    const client =
      this.#clients.get(namespace) ??
      (typeof namespace === "number"
        ? new Client({ ...this.#options, db: namespace }, { connect: this.#connect })
        : new Client(this.#options, { connect: inTenant(this.#connect, namespace) }));
    this.#clients.set(namespace, client);
    return client;
  }

  /** Returns database 0 and the others that have keys. */
  async databases(): Promise<number[]> {
    return [...new Set([0, ...(await this.client(0).databases())])];
  }

  /** Returns null for a tenant's user, who has only one namespace. */
  async tenants(): Promise<string[] | null> {
    try {
      const { reply } = await this.#requester.send("listing", ["TENANT", "LIST"], {
        keys: ["tenants"],
      });
      return (reply as readonly (readonly ["name", string])[]).map(([, name]) => name);
    } catch (thrown) {
      if (
        thrown instanceof RefusedError &&
        thrown.message.includes(notForTenants("tenant|list").text)
      )
        return null;
      throw thrown;
    }
  }

  /** Returns the contention of a lock in the selected namespace, or null if the cluster cannot report it to this user. */
  async contention(key: string): Promise<ContendedLockStats | null> {
    const prefix = typeof this.selected === "string" ? ["TENANT", "CALL", this.selected] : [];
    try {
      const command = [...prefix, "LOCK.STATS", "KEY", key];
      const { reply } = await this.#requester.send("listing", command, { keys: [key] });
      return CONTENDED_LOCK.decode(reply) ?? null;
    } catch (thrown) {
      if (thrown instanceof PaxlockError) return null;
      throw thrown;
    }
  }

  /** Returns the cluster's feature level, or null if the user may not read it. */
  async featureLevel(): Promise<number | null> {
    try {
      const { reply } = await this.#requester.send("listing", ["INFO", "server"]);
      // A node of the previous release does not report it.
      return Number(/^feature_level:(\d+)/m.exec(String(reply))?.[1] ?? LEAST_FEATURE_LEVEL);
    } catch (thrown) {
      if (thrown instanceof RefusedError) return null;
      throw thrown;
    }
  }

  async close(): Promise<void> {
    this.#dialer.close();
    await Promise.all([...this.#clients.values()].map(async (client) => client.close()));
  }
}

function inTenant(connect: Connect, tenant: string): Connect {
  return rewriting(connect, (args) =>
    args[0]?.startsWith("LOCK.") === true ? ["TENANT", "CALL", tenant, ...args] : args,
  );
}

function rewriting(
  connect: Connect,
  rewrite: (args: readonly string[]) => readonly string[],
): Connect {
  return (...connection) => {
    const link = connect(...connection);
    return {
      ready: link.ready,
      call: async (args) => link.call(rewrite(args)),
      close: () => link.close(),
    };
  };
}
