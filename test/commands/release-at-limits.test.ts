/** Whatever can be acquired can be renewed and released: each way of locking, against each exhaustible resource. */
// runner: slow
import * as assert from "uvu/assert";
import { LOADED_SCRIPTS_MAX, TENANT_LOADED_SCRIPTS_MAX } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import { memoryCeiling, movedGroupBytesMax, tenantCeiling } from "../../src/machine/state-bytes.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { suite } from "../support/suite.ts";
import type { FakeSession } from "./fakes.ts";
import { fakeSession } from "./fakes.ts";
import { Cluster, engine } from "./tenant-fixture.ts";
import type { Request, WayOfLocking } from "./ways-of-locking.ts";
import { WAYS_OF_LOCKING, writes } from "./ways-of-locking.ts";

const LIMIT_ERROR = /^(EXECABORT .*)?(QUOTA|OOM|LIMIT) /;

interface Setting {
  readonly node?: ConstructorParameters<typeof Cluster>[0];
  /** The limits of the client's tenant. Absent for a client without one. */
  readonly tenant?: string;
}

class Client {
  readonly node: Cluster;
  readonly session: FakeSession;
  #fillers = 0;

  constructor({ node, tenant }: Setting) {
    this.node = new Cluster(node);
    this.session = tenant === undefined ? fakeSession() : this.node.tenant("app", tenant);
  }

  /** Loads a script only if it is not cached, as libraries do. */
  send(request: Request): Reply {
    const { node, session } = this;
    if (typeof request === "string") return node.run(request, session);
    if ("multi" in request) {
      for (const line of ["MULTI", ...request.multi]) this.send(line);
      return this.send("EXEC");
    }
    const sha = HASHES.sha1(request.body);
    const loaded = node.machine.inspect.hasScript(sha)
      ? sha
      : node.run(["SCRIPT", "LOAD", request.body], session);
    return isError(loaded) ? loaded : this.send(`EVALSHA ${sha} ${request.call}`);
  }

  /** Returns false if a limit rejects the request. */
  accepts(request: Request): boolean {
    const reply = this.send(request);
    if (isError(reply)) assert.match(reply.text, LIMIT_ERROR);
    return !isError(reply);
  }

  /** Takes locks until none fits, and then fills the remaining bytes. */
  fill(): void {
    while (this.accepts(`SET filler:${this.#fillers} other NX`)) this.#fillers += 1;
    for (let bytes = 256; bytes >= 1; bytes /= 2) this.send(`APPEND filler:0 ${"x".repeat(bytes)}`);
  }

  loadScripts(count: number): void {
    const tenant = this.session.db === 0 ? {} : { tenant: this.session.db };
    const names = Array.from({ length: count }, () => `filler ${(this.#fillers += 1)}`);
    this.node.apply(
      ...names.map((sha) => ({ kind: "script-load" as const, sha, body: "", ...tenant })),
    );
  }
}

interface Resource extends Setting {
  readonly exhaust: (client: Client) => void;
}

const fill = (client: Client): void => client.fill();

/** Does not compile the empty scripts that fill the cache. */
const scripts: typeof engine = {
  compile: (sha, body, ...rest) => (body === "" ? null : engine.compile(sha, body, ...rest)),
  run: (run, host) => engine.run(run, host),
};

/** RATE is enforced before the state machine, and has its own tests. */
const RESOURCES: Readonly<Record<string, Resource>> = {
  LOCKS: { tenant: "LOCKS 12", exhaust: fill },
  BYTES: { tenant: "BYTES 6000", exhaust: fill },
  "lowered limits": {
    tenant: "",
    exhaust: ({ node }) => node.run("TENANT SET app LOCKS 1 BYTES 1"),
  },
  "quota that other groups use": {
    tenant: "LOCKS 12 BYTES 6000",
    exhaust: ({ node, session }) =>
      node.apply({ kind: "tenant-usage", tenant: session.db, locks: 1e6, waiters: 0, bytes: 1e9 }),
  },
  WAITERS: {
    tenant: "WAITERS 1",
    exhaust: (client) => {
      client.send("SET busy other PX 30000");
      client.send("LOCK.ACQUIRE busy first 30000 WAIT 30000 ASYNC");
      assert.not(client.accepts("LOCK.ACQUIRE busy second 30000 WAIT 30000 ASYNC"));
    },
  },
  LEASE: { tenant: "", exhaust: ({ node }) => node.run("TENANT SET app LEASE 30000") },
  memory: { node: { stateBytesMax: 6_000 }, exhaust: fill },
  "memory, as a tenant": { node: { stateBytesMax: 10_000 }, tenant: "", exhaust: fill },
  "key count": { node: { limits: { databaseKeysMax: 12 } }, exhaust: fill },
  "script cache": {
    node: { scripts },
    exhaust: (client) => client.loadScripts(LOADED_SCRIPTS_MAX),
  },
  "a tenant's script cache": {
    node: { scripts },
    tenant: "",
    exhaust: (client) => client.loadScripts(TENANT_LOADED_SCRIPTS_MAX),
  },
};

/**
 * Takes as many holds as the resource allows after `prepare`, and then renews and releases them while it is exhausted.
 * Returns false if a hold was refused.
 */
function lockAndUnlock(
  [name, way]: readonly [string, WayOfLocking],
  resource: Resource,
  prepare?: (client: Client) => void,
): boolean {
  const client = new Client(resource);
  if (way.setUp !== undefined) assert.ok(client.accepts(way.setUp), name);
  prepare?.(client);
  const refused = way.holds.findIndex(({ take }) => !take.every((one) => client.accepts(one)));
  const held = refused === -1 ? way.holds : way.holds.slice(0, refused);
  const releases = held.toReversed().flatMap(({ release }) => release);
  for (const request of held.length === 0 ? [] : [...way.renew, ...releases]) {
    resource.exhaust(client);
    const reply = client.send(request);
    assert.ok(reply && !isError(reply), `${name}: ${JSON.stringify([request, reply])}`);
  }
  const [probe, free] = way.free ?? ["EXISTS job", 0];
  assert.is(client.send(probe), free, `${name} has left its lock`);
  return refused === -1;
}

/** Repeats a nested unlock whose markers stay, and returns the number that succeeded. */
function drainReserve(client: Client): number {
  const body =
    "redis.call('hincrby', 'job', 'me', -1) redis.call('rpush', ARGV[1], string.rep('x', 1500))";
  let count = 0;
  while (count < 5_000 && client.accepts({ body, call: `0 marker:${count}` })) count += 1;
  return count;
}

const FILLED = Object.values(RESOURCES).filter(({ exhaust }) => exhaust === fill);

suite("commands/release at limits", (test) => {
  for (const [title, resource] of Object.entries(RESOURCES)) {
    test(`${title}: every held lock can be renewed and released`, () => {
      for (const way of Object.entries(WAYS_OF_LOCKING))
        assert.ok(lockAndUnlock(way, resource), way[0]);
    });

    test(`${title}: whatever can still be acquired can be released, and a refusal leaves no lock`, () => {
      for (const way of Object.entries(WAYS_OF_LOCKING)) {
        let isTaken = lockAndUnlock(way, resource, resource.exhaust);
        for (let room = 1; !isTaken && resource.exhaust === fill; room += 1) {
          assert.ok(room < 10, `${way[0]} never fits`);
          isTaken = lockAndUnlock(way, resource, (client) => {
            client.fill();
            for (let key = 1; key <= room; key += 1) client.send(`DEL filler:${key}`);
          });
        }
      }
    });
  }

  test("acquisitions and data cannot use the reserve", () => {
    const take = `set new ${"x".repeat(300)} px 600000`;
    for (const resource of FILLED) {
      const client = new Client(resource);
      for (const line of ["HSET h me 1", "ZADD z 1 old 9 young", "RPUSH l a b"]) client.send(line);
      client.fill();
      for (const before of [
        ["hincrby h me 1"],
        ["hincrby h me -1", "hincrby h me 1"],
        ["zremrangebyscore z 0 5"],
        ["zrem z old", "zadd z 2 old"],
        ["lpop l"],
        ["set brief 1", "del brief"],
        ["del filler:1", "set filler:1 me px 1000"],
        ["del filler:1", "set second me px 600000"],
        ["del filler:1", `rpush data ${"x".repeat(5_000)}`],
      ]) {
        assert.not(client.accepts(writes(...before, take)), before.join());
      }
      assert.ok(client.accepts(writes(take, "del new")), "only the net effect counts");
    }
  });

  test("the reserve is limited, also across a restart, and a release that needs none still works", () => {
    for (const resource of FILLED) {
      const client = new Client(resource);
      client.send("HSET job me 100000");
      client.fill();
      const count = drainReserve(client);
      assert.ok(count >= 1_024 && count < 2_000, String(count));
      assert.is(client.node.restarted().machine.digest(), client.node.machine.digest());
      assert.ok(client.accepts(writes("set done 1 px 1000", "del job")));
    }
  });

  for (const limit of ["LOCKS 1", "BYTES 300"]) {
    test(`a script or transaction that only returns a permit passes at ${limit}, within the reserve`, () => {
      const cluster = new Cluster();
      const team = cluster.tenant("team", limit);
      cluster.run("SET job me", team);
      const push = "redis.call('lpush', KEYS[1], 1) redis.call('expire', KEYS[1], 60)";
      const script = (body: string, key: string): string =>
        cluster.text(["EVAL", `${body} return 1`, "1", key], team);

      assert.match(script(`${push} redis.call('set', 'lock', 1)`, "permits"), /^QUOTA/);
      assert.match(script(`${push} ${push}`, "permits"), /^QUOTA/);
      for (const line of ["MULTI", "RPUSH permits 1"]) cluster.run(line, team);
      assert.equal(cluster.run("EXEC", team), [1]);
      let lists = 0;
      while (lists < 1_000 && script(push, `permits:${lists}`) === "1") lists += 1;
      assert.ok(lists > 500 && lists < 1_000, String(lists));
    });
  }

  test("only a short element for a short list passes as a permit, and permits leave room for markers", () => {
    for (const resource of FILLED) {
      const client = new Client(resource);
      client.send("HSET job me 2");
      client.fill();
      for (const data of [
        "RPUSH new a b",
        `RPUSH new ${"x".repeat(65)}`,
        writes("rpush new a", "rpush new b"),
      ])
        assert.not(client.accepts(data));
      let lists = 0;
      while (lists < 2_000 && client.accepts(`RPUSH list:${lists} permit`)) lists += 1;
      assert.ok(lists >= 512 && lists < 2_000, String(lists));
      assert.ok(client.accepts(writes("hincrby job me -1", "set done 1 px 1000")));
    }
    const client = new Client({ tenant: "BYTES 1" });
    for (let job = 0; job < 300; job += 1) client.send("RPUSH queue job");
    assert.is(client.send("LLEN queue"), 256);
  });

  test("all locks of a full tenant can be released at once", () => {
    const locks = Array.from({ length: 2_500 }, (_, index) => `job:${index}`);
    for (const [take, ...release] of [
      ["SET # me NX", "LPUSH signal:# 1", "PEXPIRE signal:# 1000", "DEL #"],
      ["HSET # me 2", "HINCRBY # me -1", "SET latch:# 0 PX 18000"],
    ] as const) {
      const client = new Client({ tenant: `LOCKS ${locks.length}` });
      for (const lock of locks) assert.ok(client.accepts(take.replace("#", lock)));
      for (const lock of locks)
        assert.ok(client.accepts({ multi: release.map((line) => line.replace("#", lock)) }), lock);
    }
  });

  test("a field gets its TTL although other groups have exceeded BYTES since HSETNX", () => {
    const client = new Client({ tenant: "BYTES 4000000" });
    for (let key = 0; key < 6; key += 1) client.send(`SETRANGE data:${key} 500000 x`);
    assert.is(client.send("HSETNX job task 1"), 1);
    const tenant = client.session.db;
    client.node.apply({ kind: "tenant-usage", tenant, locks: 0, waiters: 0, bytes: 4e6 });
    assert.equal(client.send("HEXPIRE job 30 FIELDS 1 task"), [1]);
  });

  test("a limit that is lowered far below the usage leaves a full reserve", () => {
    const client = new Client({ tenant: "LOCKS 1" });
    client.send("HSET job me 100000");
    assert.ok(client.accepts(writes("hincrby job me -1", "set first 1 px 1000")));
    client.node.run("TENANT SET app LOCKS 2000");
    client.fill();
    client.node.run("TENANT SET app LOCKS 1");
    assert.is(2_000 + drainReserve(client), tenantCeiling(2_000, 0).keys);
  });

  test("the reserve does not grow with the usage after slots have moved", () => {
    const bytesMax = 100_000_000;
    let bytes = bytesMax;
    for (let entry = 0; entry < 20; entry += 1) {
      bytes = memoryCeiling(movedGroupBytesMax(bytes, { bytes, bytesMax, groups: 1 }));
    }
    assert.ok(bytes <= memoryCeiling(memoryCeiling(bytesMax)));
  });

  test("LEASE exempts a release's own collection and its lists, but no other lock", () => {
    const client = new Client({ tenant: "LEASE 500" });
    client.send(writes("hset job me 2", "pexpire job 500"));
    assert.not(client.accepts(writes("hincrby job me 1", "pexpire job 30000")));
    assert.not(client.accepts(writes("del job", "set next me px 501")));
    assert.not(client.accepts(writes("del job", "hset next me 1", "pexpire next 600000")));
    client.send(writes("zadd other 1 me", "pexpire other 500"));
    assert.not(client.accepts(writes("del job", "pexpire other 600000")));
    assert.ok(client.accepts(writes("hincrby job me -1", "pexpire job 30000")));
    assert.ok(client.accepts(writes("rpush wake 1", "pexpire wake 1000", "del job")));
  });
});
