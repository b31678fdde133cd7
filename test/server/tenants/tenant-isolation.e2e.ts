/**
 * Tenant isolation on one node. No command, with any arguments, may read or change another tenant's data or
 * send it a message. The commands are generated from the command table, so new commands are covered
 * automatically.
 */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import type { ArgumentSpec } from "../../../src/commands/metadata.ts";
import type { CommandSpec } from "../../../src/commands/spec.ts";
import { ALL } from "../../../src/commands/table.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import type { Paxlock } from "../../support/paxlock-process.ts";
import { RespError } from "../../support/resp3-reader.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

/** Appears in every name and value that only the other tenants have. */
const SECRET = "secret";

/** Key and channel names that every tenant uses. */
const NAMES = ["string", "hash", "list", "set", "zset", "lock", "other"];

/** Excluded commands, which close the connection, change its user or suppress replies. */
const ELSEWHERE = new Set(["auth", "hello", "quit", "reset", "shutdown", "client|reply"]);

const SPECS: readonly CommandSpec[] = ALL.flatMap((spec) => [
  ...(spec.subcommands === undefined ? [spec] : spec.subcommands),
]).filter(({ name }) => !ELSEWHERE.has(name));

const ROUNDS = 12;

class Caller {
  readonly #random: Prng;

  constructor(seed: string) {
    this.#random = new Prng(seed);
  }

  /** Generates a call whose arguments follow the command's spec. */
  call(spec: CommandSpec): readonly string[] {
    const words = [
      ...spec.name.split("|"),
      ...(spec.arguments ?? []).flatMap((one) => this.#make(one)),
    ];
    while (words.length < Math.abs(spec.arity)) words.push(this.#pick(NAMES));
    return words;
  }

  #make(spec: ArgumentSpec): readonly string[] {
    const isWait = /timeout|wait/.test(spec.name);
    if (spec.optional === true && !isWait && this.#random.below(2) === 0) return [];
    const token = spec.token === undefined ? [] : [spec.token];
    const one = (): readonly string[] => this.#value(spec);
    if (spec.type === "pure-token") return token;
    return spec.multiple === true && this.#random.below(3) === 0
      ? [...token, ...one(), ...one()]
      : [...token, ...one()];
  }

  #value(spec: ArgumentSpec): readonly string[] {
    const { name, type, arguments: parts = [] } = spec;
    // Keep blocking commands short.
    if (/timeout|wait/.test(name)) return [type === "double" ? "0.01" : "1"];
    // This usually matches the number of keys that follow.
    if (name === "numkeys") return [this.#pick(["1", "1", "2", "0"])];
    if (name === "script") return ["return redis.call(unpack(ARGV))"];
    if (type === "oneof") return this.#make({ ...this.#pick(parts), optional: false });
    if (type === "block") return parts.flatMap((part) => this.#make(part));
    if (type === "pattern") return [this.#pick(["*", "?*", "s*", "[^x]*", "__*"])];
    if (type === "key") return [this.#pick(NAMES)];
    if (type === "string") return [this.#pick([...NAMES, "1", "*", "34"])];
    return [this.#pick(["0", "1", "2", "10", "34", "35", "100000"])];
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }
}

/** Everything that a user can see of its database. */
async function seen(client: RespClient): Promise<unknown> {
  const shown: unknown[] = [await client.call("DBSIZE")];
  for (const name of NAMES) {
    shown.push(await client.call("TYPE", name), await client.call("LOCK.INFO", name));
    const reads = ["GET", "HGETALL", "SMEMBERS"].map((verb) => [verb, name]);
    reads.push(["LRANGE", name, "0", "-1"], ["ZRANGE", name, "0", "-1"]);
    for (const read of reads) {
      const reply = await client.call(...read).catch(() => "another type");
      shown.push(reply);
    }
  }
  return shown.map((reply) => JSON.stringify(reply).replace(/(-ms",)-?\d+/g, "$1"));
}

/** Fills a database, each value with `mark` in it. */
async function fill(client: RespClient, mark: string): Promise<void> {
  await client.call("SET", "string", mark);
  await client.call("HSET", "hash", mark, mark);
  await client.call("RPUSH", "list", mark, mark);
  await client.call("SADD", "set", mark);
  await client.call("ZADD", "zset", "1", mark);
  await client.call("LOCK.ACQUIRE", "lock", mark, "1000000");
  await client.call("SET", mark, mark);
}

/** Returns a connection that is subscribed to everything that its user may receive. */
async function listener(node: Paxlock, login: readonly string[]): Promise<RespClient> {
  const client = await node.client();
  await client.hello3(...login);
  await client.call("CLIENT", "TRACKING", "ON", "BCAST");
  await client.send(
    "*2\r\n$10\r\nPSUBSCRIBE\r\n$1\r\n*\r\n*2\r\n$10\r\nSSUBSCRIBE\r\n$4\r\nlock\r\n",
  );
  await client.push();
  await client.push();
  return client;
}

async function logIn(node: Paxlock, user: string): Promise<RespClient> {
  const client = await node.client();
  assert.is(await client.call("AUTH", user, "x"), "OK");
  return client;
}

suite(
  "tenants: nobody notices another one",
  (test) => {
    test("no command of a tenant reads, changes or reveals another tenant's data", async () => {
      await withPaxlock({ args: ["--notify-keyspace-events", "AKE"] }, async (node) => {
        const admin = await node.client();
        for (const tenant of ["own", SECRET]) {
          assert.is(await admin.call("TENANT", "SET", tenant), "OK");
          const rules = ["on", ">x", "~*", "&*", "+@all", `tenant=${tenant}`];
          assert.is(await admin.call("ACL", "SETUSER", `${tenant}-user`, ...rules), "OK");
        }
        const other = await logIn(node, `${SECRET}-user`);
        await other.call("CLIENT", "SETNAME", SECRET);
        for (const client of [admin, other]) await fill(client, SECRET);
        const before = [await seen(admin), await seen(other)];
        const listeners = [
          await listener(node, []),
          await listener(node, ["AUTH", `${SECRET}-user`, "x"]),
        ];

        const caller = new Caller("isolation");
        const tenant = await logIn(node, "own-user");
        let done = 0;
        for (let round = 0; round < ROUNDS; round += 1) {
          await fill(tenant, "mine");
          for (const spec of SPECS) {
            const call = caller.call(spec);
            const script = ["EVAL", "return redis.call(unpack(ARGV))", "0", ...call];
            // Use a separate connection, because in RESP2 a subscriber's messages would be mistaken for replies.
            const client = /subscribe/.test(spec.name) ? await logIn(node, "own-user") : tenant;
            for (const sent of [[call], [script], [["MULTI"], call, ["EXEC"]], [["DISCARD"]]]) {
              for (const reply of await client.pipeline(sent)) {
                const text = JSON.stringify(reply);
                // An error may echo the request, but requests never contain the secret.
                assert.not.match(text, SECRET, `${sent.join(" ")}: ${text}`);
                if (!(reply instanceof RespError) && text !== '"QUEUED"') done += 1;
              }
            }
            // After a refused SELECT, the other commands would be rejected without being tested.
            if (spec.name === "select" && (await client.call("DBSIZE")) instanceof RespError)
              await client.call("SELECT", 0);
            if (client !== tenant) client.close();
          }
        }
        assert.ok(done > ROUNDS * 50, `${done} calls were carried out`);

        await sleep(100);
        assert.equal([await seen(admin), await seen(other)], before);
        for (const client of listeners) {
          assert.equal(client.pendingPushes === 0 ? null : await client.push(), null);
        }
        // Check that the other listeners do receive their own events.
        await other.call("SET", "string", "changed");
        assert.ok((await listeners[1]?.push())?.length);
      });
    });
  },
  { timeoutMs: 120_000 },
);
