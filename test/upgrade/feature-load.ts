/** A load that uses the additions of feature levels 2 to 5, 13 and 18, and the queries that show what it has left. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { Words } from "../support/moves.ts";
import { beginMove, followMove, openGroups, taken, textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError } from "../support/resp3-reader.ts";
import { until } from "../support/until.ts";
import { CHURN_PREFIX } from "./lock-report.ts";

/** Longer than any test. Leases do not run while all nodes are down. */
const LEASE_MS = 3_600_000;
const PASSWORD = "secret";

export interface Ports {
  readonly client: number;
  readonly redlock: number;
}

/** Returns a node's client port, and the Redlock port of node 1, where the load takes its Redlock lock. */
export function portsOf(cluster: PaxlockCluster, id: number): Ports {
  return { client: cluster.clientPort(id), redlock: cluster.doorPort(1, "redlock") };
}

/** A read whose reply does not depend on the time. */
export interface Query {
  readonly words: Words;
  readonly user?: string;
  readonly port?: keyof Ports;
}

export class FeatureLoad {
  readonly queries: Query[] = [];
  readonly #ports: Ports;
  readonly #clients: RespClient[] = [];

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  async connect(port: keyof Ports = "client"): Promise<RespClient> {
    const client = await RespClient.connect({ port: this.#ports[port], timeoutMs: LEASE_MS });
    this.#clients.push(client);
    return client;
  }

  close(): void {
    for (const client of this.#clients) client.close();
  }

  /** Uses each feature up to `level` once, under names that start with `name`. Some clients stay blocked. */
  async run(name: string, level: number): Promise<void> {
    const client = await this.connect();
    await this.#usersAndTenants(client, name);
    await this.#locks(client, name);
    await this.#elementWaits(client, name);
    await taken(
      await this.connect("redlock"),
      "SET",
      `${name}:vote`,
      "voter",
      "NX",
      "PX",
      LEASE_MS,
    );
    this.queries.push({ words: ["GET", `${name}:vote`], port: "redlock" });
    if (level >= 3) await this.#moves(client, name);
    await this.#sharedWhileAway(client, name);
    if (level >= 5) await this.#level5(client, name);
    if (level >= 13) await this.#fieldExpiry(client, name);
    if (level >= 13) await this.#meteredScripts(client, name);
    if (level >= 18) await this.#renewalData(client, name);
  }

  async #usersAndTenants(client: RespClient, name: string): Promise<void> {
    const [user, tenant] = [`${name}-user`, `${name}-team`];
    // The feature level of a new cluster rises shortly after its start.
    await until(
      "there can be tenants",
      async () => (await client.call("TENANT", "SET", tenant, "LOCKS", 50, "WAITERS", 9)) === "OK",
    );
    await taken(
      client,
      "ACL",
      "SETUSER",
      user,
      "on",
      `>${PASSWORD}`,
      "~*",
      "+@all",
      `tenant=${tenant}`,
    );
    await taken(
      client,
      "ACL",
      "SETUSER",
      `${name}-reader`,
      "on",
      `>${PASSWORD}`,
      `%R~${name}:*`,
      "+get",
    );
    await taken(client, "TENANT", "SET", `${name}-gone`);
    await taken(client, "TENANT", "DEL", `${name}-gone`);
    const own = await this.#logIn(user);
    await taken(own, "LOCK.ACQUIRE", `${name}:lock`, "tenant", LEASE_MS);
    const script =
      "return redis.call('set', KEYS[1], #cmsgpack.pack({1, 2}) .. #struct.pack('>I2', 7))";
    await taken(own, "EVAL", script, 1, `${name}:packed`);
    this.queries.push(
      { words: ["GET", `${name}:lock`], user },
      { words: ["LOCK.TOKEN", `${name}:lock`], user },
      { words: ["GET", `${name}:packed`], user },
      { words: ["GET", `${name}:lock`], user: `${name}-reader` },
      { words: ["DEL", `${name}:lock`], user: `${name}-reader` },
      { words: ["ACL", "USERS"] },
      { words: ["TENANT", "GET", `${name}-gone`] },
    );
  }

  async #locks(client: RespClient, name: string): Promise<void> {
    const acquire = (key: string, owner: string, ...options: Words): Words => [
      ...["LOCK.ACQUIRE", `${name}:${key}`, owner, LEASE_MS, ...options],
    ];
    await taken(client, "SET", `${name}:plain`, "owner", "NX", "PX", LEASE_MS);
    await taken(client, ...acquire("lock", "holder"));
    await taken(client, ...acquire("bound", "holder", "BIND"));
    await taken(client, ...acquire("shared", "reader", "SHARED"));
    await taken(client, ...acquire("lock", "ticket", "WAIT", LEASE_MS, "ASYNC"));
    const cancelled = await taken(client, ...acquire("lock", "gone", "WAIT", LEASE_MS, "ASYNC"));
    await taken(client, "LOCK.CANCEL", textOf(cancelled));
    await this.#block(client, acquire("lock", "waiter", "WAIT", LEASE_MS));
    const impatient = await this.#block(client, acquire("lock", "impatient", "WAIT", LEASE_MS));
    await taken(client, "CLIENT", "UNBLOCK", impatient);
    for (const key of ["plain", "lock", "shared"]) {
      this.queries.push({ words: ["LOCK.TOKEN", `${name}:${key}`] });
    }
    this.queries.push({ words: ["GET", `${name}:plain`] });
  }

  async #elementWaits(client: RespClient, name: string): Promise<void> {
    const [list, target, zset] = [`{${name}}:list`, `{${name}}:target`, `${name}:zset`];
    await this.#block(client, ["BLPOP", list, 0]);
    await this.#block(client, ["BLMOVE", list, target, "LEFT", "RIGHT", 0]);
    await this.#block(client, ["BZPOPMIN", zset, 0]);
    await this.#block(client, ["BRPOP", `${name}:empty`, 0]);
    await taken(client, "RPUSH", list, "a", "b", "c");
    await taken(client, "ZADD", zset, 1, "a", 2, "b");
    this.queries.push(
      { words: ["LRANGE", list, 0, -1] },
      { words: ["LRANGE", target, 0, -1] },
      { words: ["ZRANGE", zset, 0, -1] },
    );
  }

  async #moves(client: RespClient, name: string): Promise<void> {
    const move = async (...words: Words): Promise<unknown> =>
      followMove(client, await beginMove(client, ...words));
    await openGroups(client, 3);
    await move("KEY", `${name}:lock`, "TO", 2);
    await move("KEY", `${name}:empty`, "TO", 2);
    await move("KEY", `${name}:tied`, "TO", 2);
    await move("TENANT", `${name}-team`, "TO", 2);
    await taken(client, "LOCK.ACQUIREALL", 2, `${name}:tied`, `${name}:other`, "both", LEASE_MS);
    const ticket = ["LOCK.ACQUIRE", `${name}:lock`, "late", LEASE_MS, "WAIT", LEASE_MS, "ASYNC"];
    await taken(client, "LOCK.CANCEL", textOf(await taken(client, ...ticket)));
    await taken(client, "TENANT", "SET", `${name}-team`, "LOCKS", 60);
    this.queries.push({ words: ["LOCK.TOKEN", `${name}:tied`] });
  }

  /**
   * An owner gets a shared lock while the session of its other request is away. From feature level 4, both are granted.
   */
  async #sharedWhileAway(client: RespClient, name: string): Promise<void> {
    const key = `${name}:away`;
    await taken(client, "LOCK.ACQUIRE", key, "writer", LEASE_MS);
    const shared = [key, "reader", LEASE_MS, "SHARED", "WAIT", LEASE_MS];
    await this.#block(client, ["LOCK.ACQUIRE", ...shared]);
    const away = await this.connect();
    const session = textOf(await taken(away, "LOCK.SESSION"));
    await this.#block(client, ["LOCK.ACQUIREALL", 1, ...shared], away);
    away.close();
    // The end of the connection must reach the log before the release.
    await sleep(100);
    await taken(client, "LOCK.RELEASE", key, "writer");
    await taken(await this.connect(), "LOCK.SESSION", "RESUME", session);
    this.queries.push({ words: ["LOCK.TOKEN", key] });
  }

  /** Uses LOCK.TOKEN with OWNER in a script, a pop that finds an element at once, and a tenant's script cache. */
  async #level5(client: RespClient, name: string): Promise<void> {
    const [lock, token, list] = [`{${name}}:owned`, `{${name}}:token`, `${name}:ready`];
    const script =
      "return redis.call('set', KEYS[2], redis.call('lock.token', KEYS[1], 'owner', 'me'))";
    await taken(client, "LOCK.ACQUIRE", lock, "me", LEASE_MS);
    await taken(client, "EVAL", script, 2, lock, token);
    await taken(client, "RPUSH", list, "a", "b");
    await taken(client, "BLPOP", list, 0);
    const [user, tenant] = [`${name}-user`, await this.connect()];
    await taken(tenant, "AUTH", user, PASSWORD);
    const sha = textOf(await taken(tenant, "SCRIPT", "LOAD", `return '${name}'`));
    this.queries.push(
      { words: ["GET", token] },
      { words: ["LRANGE", list, 0, -1] },
      { words: ["EVALSHA", sha, 0], user },
    );
  }

  /** Sets, renews and removes the TTLs of hash fields, lets one field expire, and moves the hash. */
  async #fieldExpiry(client: RespClient, name: string): Promise<void> {
    const key = `${name}:fields`;
    await taken(client, "HSETEX", key, "FNX", "PX", LEASE_MS, "FIELDS", 1, "held", "a");
    await taken(client, "HSETEX", key, "PX", LEASE_MS, "FIELDS", 2, "renewed", "b", "kept", "c");
    await taken(client, "HSETEX", key, "PX", 20, "FIELDS", 1, "expired", "d");
    await taken(client, "HPEXPIRE", key, 2 * LEASE_MS, "FIELDS", 1, "renewed");
    await taken(client, "HPERSIST", key, "FIELDS", 1, "kept");
    await until(
      "the field expires",
      async () => (await taken(client, "HEXISTS", key, "expired")) === 0,
    );
    await followMove(client, await beginMove(client, "KEY", key, "TO", 2));
    const fields = ["held", "renewed", "kept", "expired"];
    // Rounding to whole leases makes the reply independent of the time.
    const leases = `local ttls = redis.call('hpttl', KEYS[1], 'fields', #ARGV, unpack(ARGV))
      for i, ms in ipairs(ttls) do if ms > 0 then ttls[i] = math.floor(ms / ${LEASE_MS} + 0.5) end end
      return ttls`;
    this.queries.push(
      { words: ["HMGET", key, ...fields] },
      { words: ["EVAL_RO", leases, 1, key, ...fields] },
    );
  }

  /** The holder's data is part of the digest. The deletions and arrivals of level 18 need no load of their own. */
  async #renewalData(client: RespClient, name: string): Promise<void> {
    const key = `${name}:noted`;
    await taken(client, "LOCK.ACQUIRE", key, "holder", LEASE_MS, "DATA", "first");
    await taken(client, "LOCK.RENEW", key, "holder", LEASE_MS, "DATA", "second");
    this.queries.push({ words: ["LOCK.TOKEN", key] });
  }

  /** Runs a script that finishes and one that is rolled back. Their steps become debts, which are part of the digest. */
  async #meteredScripts(client: RespClient, name: string): Promise<void> {
    const [key, user] = [`${name}:metered`, `${name}-metered`];
    const sorting = `local words = {}
      for i = 1, 500 do words[i] = tostring(i * 7919 % 1009) end
      table.sort(words)
      return redis.call('set', KEYS[1], redis.sha1hex(table.concat(words)))`;
    await taken(await this.#rateLimitedTenant(client, user), "EVAL", sorting, 1, key);
    this.queries.push({ words: ["GET", key], user });

    const endless = "redis.call('set', KEYS[1], 'undone') while true do end";
    const runaway = await this.#rateLimitedTenant(client, `${name}-runaway`);
    assert.match(
      await taken(runaway, "EVAL", endless, 1, key).then(textOf, String),
      /steps|more work/,
    );
  }

  /** Creates a tenant and a user called `name`, and returns a connection of that user. */
  async #rateLimitedTenant(client: RespClient, name: string): Promise<RespClient> {
    await taken(client, "TENANT", "SET", name, "RATE", 1_000);
    await taken(
      client,
      "ACL",
      "SETUSER",
      name,
      "on",
      `>${PASSWORD}`,
      "~*",
      "+@all",
      `tenant=${name}`,
    );
    return this.#logIn(name);
  }

  async #logIn(user: string): Promise<RespClient> {
    const client = await this.connect();
    await until(
      "the user can log in",
      async () => (await client.call("AUTH", user, PASSWORD)) === "OK",
    );
    return client;
  }

  /** Sends a blocking command, by default on a new connection. Returns the id of the connection once it waits. */
  async #block(observer: RespClient, words: Words, given?: RespClient): Promise<number> {
    const client = given ?? (await this.connect());
    const id = Number(await client.call("CLIENT", "ID"));
    // The connection ends with the node, or with `close`.
    client.call(...words).catch(() => null);
    await until(`${words.join(" ")} blocks`, async () =>
      textOf(await observer.call("CLIENT", "LIST", "ID", id)).includes("flags=b"),
    );
    return id;
  }
}

/** Returns the replies as text. An error is reduced to its code. */
export async function answers(ports: Ports, queries: readonly Query[]): Promise<readonly string[]> {
  const found: string[] = [];
  for (const { words, user, port = "client" } of queries) {
    const client = await RespClient.connect({ port: ports[port] });
    try {
      if (user !== undefined) await taken(client, "AUTH", user, PASSWORD);
      const reply = await until(words.join(" "), async () => {
        const answer = await client.call(...words);
        const text =
          answer instanceof RespError ? (answer.message.split(" ")[0] ?? "") : textOf(answer);
        return text === "TRYAGAIN" || text === "CLUSTERDOWN" ? null : text;
      });
      found.push(`${words.join(" ")}: ${reply}`);
    } finally {
      client.close();
    }
  }
  return found;
}

/** Takes and releases locks until the connection breaks. */
export async function churn(client: RespClient, owner: string): Promise<void> {
  try {
    for (let round = 0; ; round += 1) {
      const key = `${CHURN_PREFIX}${round % 5}`;
      await client.call("LOCK.ACQUIRE", key, owner, LEASE_MS, "WAIT", 20);
      await sleep(15);
      await client.call("LOCK.RELEASE", key, owner);
    }
  } catch {
    // The node was killed.
  }
}
