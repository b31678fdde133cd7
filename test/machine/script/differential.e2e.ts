/**
 * Scripts must return the same bytes on a real Redis and on Paxlock, in RESP2 and RESP3.
 *
 * The reference is Redis 7.0, while Paxlock follows 7.2. This file lists all intended differences.
 */
import { setTimeout as sleep } from "node:timers/promises";
import fc from "fast-check";
import * as assert from "uvu/assert";
import { errorReply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { lookup } from "../../../src/commands/table.ts";
import type { MachineCommands } from "../../../src/machine/script/port.ts";
import type { Protocol } from "../../../src/resp/encoder.ts";
import { encodeReply } from "../../../src/resp/encoder.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import type { RespClient } from "../../support/resp-client.ts";
import "../../support/property-seed.ts";
import { suite } from "../../support/suite.ts";
import { clientScripts } from "./client-scripts.ts";
import type { Call } from "./script-fixture.ts";
import { newEngine, ScriptNode } from "./script-fixture.ts";
import * as vectors from "./vectors.ts";

/** The intended differences, by script, with their reasons. */
const meant = new Map([
  ["return redis.call('multi')", "a command that is not there is unknown to scripts, too"],
  ["return redis.call('blpop','a',0)", "as before"],
  ["return {big_number='123'}", "a reply has no kind for it: the digits come as a string in RESP3"],
]);

/** Omits the name from the error for an unknown command, as Redis does. */
const commands: MachineCommands = {
  execute: machineCommands.execute,
  parse: (args, db, level) =>
    lookup(args) === null
      ? { kind: "reply", reply: errorReply("ERR Unknown Redis command called from script") }
      : machineCommands.parse(args, db, level),
};

/** Returns both raw replies, Paxlock's first. */
async function answers(
  client: RespClient,
  node: ScriptNode,
  protocol: Protocol,
  call: Call,
): Promise<[string, string]> {
  const { body, keys = [], args = [] } = call;
  client.takeRaw();
  await client.call("EVAL", body, keys.length, ...keys, ...args);
  const theirs = client.takeRaw();
  const ours = encodeReply(node.eval(call), protocol).toString("latin1");
  return [ours, theirs];
}

async function compare(protocol: Protocol, calls: readonly Call[]): Promise<void> {
  const engine = await newEngine();
  await withRedisServer({}, async (redis) => {
    const client = await redis.client();
    if (protocol === 3) await client.hello3();
    const differences: string[] = [];
    for (const call of calls) {
      await client.call("FLUSHALL");
      const [ours, theirs] = await answers(
        client,
        new ScriptNode(engine, commands),
        protocol,
        call,
      );
      if (ours === theirs || meant.has(call.body)) continue;
      differences.push(`${call.body}\n  ours   ${show(ours)}\n  theirs ${show(theirs)}`);
    }
    assert.is(differences.join("\n"), "");
  });
}

function show(bytes: string): string {
  return JSON.stringify(bytes.slice(0, 300));
}

// --- random scripts -------------------------------------------------------------------------------

const key = fc.constantFrom("a", "b", "c\0\xff");
const value = fc.constantFrom("token", "other", "", "12", "1e2");
const keys = fc.array(key, { maxLength: 3 });
const args = fc.array(fc.oneof(value, fc.constantFrom("100000", "-1", "x", "0")), { maxLength: 3 });

/**
 * Lua expressions and statements over `KEYS`, `ARGV`, three variables and the string commands. Minus signs and
 * division are excluded. Redis 7.0 passes negative zero to commands as `-0` and fractions with 17 digits, while
 * 7.2 passes `0` and the shortest form that round-trips.
 */
const grammar = fc.letrec<{ expression: string; statement: string; block: string }>((tie) => {
  const e = tie("expression");
  const s = tie("statement");
  const leaf = fc.constantFrom(
    ..."nil true false 0 1 2.5 1e15 3.0 'x' '10' x y z KEYS[1] KEYS[2] ARGV[1] ARGV[2] #KEYS #ARGV {} {1,'a',{2}}".split(
      " ",
    ),
  );
  const command = fc.oneof(
    fc
      .tuple(
        fc.constantFrom("get", "exists", "del", "incr", "strlen", "type", "persist", "getdel"),
        e,
      )
      .map(([name, first]) => `'${name}', ${first}`),
    fc
      .tuple(
        fc.constantFrom("set", "setnx", "getset", "append", "incrby", "decrby", "pexpire"),
        e,
        e,
      )
      .map(([name, first, second]) => `'${name}', ${first}, ${second}`),
    fc
      .tuple(
        e,
        e,
        fc.constantFrom("'NX'", "'XX'", "'PX', 100000", "'GET'", "'KEEPTTL'", "'EX', ARGV[3]"),
      )
      .map(([first, second, option]) => `'SET', ${first}, ${second}, ${option}`),
    fc
      .tuple(fc.constantFrom("mget", "del", "nosuch", "mset", "msetnx"), e, e)
      .map(([name, first, second]) => `'${name}', ${first}, ${second}`),
  );
  return {
    expression: fc.oneof(
      { depthSize: "small", withCrossShrink: true },
      leaf,
      fc
        .tuple(e, fc.constantFrom(..."+ - * % .. == ~= < <= and or".split(" ")), e)
        .map(([left, operator, right]) => `(${left} ${operator} ${right})`),
      fc.tuple(fc.constantFrom("not ", "#"), e).map(([operator, one]) => `(${operator}${one})`),
      fc
        .tuple(fc.constantFrom("call", "pcall", "pcall"), command)
        .map(([name, text]) => `redis.${name}(${text})`),
      fc
        .tuple(
          fc.constantFrom(
            "tonumber",
            "tostring",
            "type",
            "unpack",
            "select",
            "redis.error_reply",
            "redis.status_reply",
            "string.upper",
            "string.len",
            "math.floor",
            "cjson.encode",
            "cjson.decode",
            "redis.sha1hex",
            "table.concat",
            "next",
            "ipairs",
            "string.rep",
          ),
          fc.array(e, { maxLength: 2 }),
        )
        .map(([name, given]) => `${name}(${given.join(", ")})`),
      fc.array(e, { maxLength: 3 }).map((items) => `{${items.join(", ")}}`),
      fc.tuple(fc.constantFrom("ok", "err", "n"), e).map(([name, one]) => `{${name} = ${one}}`),
      e.map((one) => `(${one})[1]`),
    ),
    statement: fc.oneof(
      { depthSize: "small", withCrossShrink: true },
      fc.tuple(fc.constantFrom("x", "y", "z"), e).map(([name, one]) => `${name} = ${one}`),
      command.map((text) => `redis.call(${text})`),
      fc
        .tuple(e, tie("block"), tie("block"))
        .map(([test, yes, no]) => `if ${test} then\n${yes}\nelse\n${no}\nend`),
      fc
        .tuple(e, tie("block"))
        .map(([last, body]) => `for i = 1, ${last} do if i > 5 then break end\n${body}\nend`),
      fc
        .tuple(e, tie("block"))
        .map(([list, body]) => `for k, v in ipairs(${list}) do x = v\n${body}\nend`),
      e.map((one) => `do return ${one} end`),
      e.map((one) => `error(${one})`),
    ),
    block: fc.array(s, { maxLength: 3 }).map((lines) => lines.join("\n")),
  };
});

const script = fc
  .tuple(grammar.block, grammar.block, grammar.expression)
  .map(([first, second, last]) => `local x, y, z = 1, 'y', {}\n${first}\n${second}\nreturn ${last}`)
  // Redis 7.0 crashes on an error table without a message, and on `pcall()`.
  .filter((body) => !/error\([^'"\d]|\bpcall\(\)/.test(body));
const call = fc.record({ body: script, keys, args });
const clientCall = fc.record({
  // Exclude scripts that return a PTTL, because Redis's clock keeps running.
  body: fc.constantFrom(
    ...clientScripts
      .map(({ body }) => body)
      .filter((body) => !/'pttl', KEYS\[1\]\) \}|and pttl or/.test(body)),
  ),
  keys,
  args: fc.oneof(
    fc.array(value, { maxLength: 1 }),
    fc.tuple(
      value,
      fc.constantFrom("100000", "200000", "0", "x"),
      fc.constantFrom("0", "300000", "yes"),
    ),
  ),
});

/** A lease of at most this many milliseconds could end in Redis between two calls. */
const SHORT_LEASE_MS = 10_000;

/** Waits until every short lease has ended on both sides. The clock of `node` moves only when it is set. */
async function outlastShortLeases(node: ScriptNode): Promise<void> {
  const longestMs = node.eval({
    body: `local longest = 0
      for _, key in ipairs(redis.call('keys', '*')) do
        local left = redis.call('pttl', key)
        if left <= ${SHORT_LEASE_MS} then longest = math.max(longest, left) end
      end
      return longest`,
  });
  assert.type(longestMs, "number");
  if (longestMs === 0) return;
  // Redis keeps a key during its last millisecond, and a timer may fire a millisecond early.
  const waitMs = Number(longestMs) + 3;
  node.nowMs += waitMs;
  await sleep(waitMs);
}

/** Sequences of calls on one state; the values of all keys are compared at the end, too. */
async function compareRandom(calls: fc.Arbitrary<Call>, numRuns: number): Promise<void> {
  const engine = await newEngine();
  await withRedisServer({}, async (redis) => {
    const client = await redis.client();
    const property = fc.asyncProperty(
      fc.array(calls, { minLength: 1, maxLength: 4 }),
      async (sequence) => {
        await client.call("FLUSHALL");
        const node = new ScriptNode(engine, commands);
        const look = {
          body: "local all = {} for i, k in ipairs(KEYS) do all[i] = {redis.call('get', k), redis.call('pttl', k) > 0} end return all",
          keys: ["a", "b", "c\0\xff", "x", "y", "10", "1", "true"],
        };
        for (const each of [...sequence, look]) {
          if (each.body.includes("'GT'")) {
            // Advance both clocks. Otherwise the same TTL might or might not give a later deadline in Redis.
            node.nowMs += 2;
            await sleep(2);
          }
          const [ours, theirs] = await answers(client, node, 2, each);
          if (known.some((pattern) => pattern.test(theirs))) return;
          assert.is(ours, theirs, each.body);
          await outlastShortLeases(node);
        }
      },
    );
    await fc.assert(property, { numRuns });
  });
}

// --- random bytes ---------------------------------------------------------------------------------

const literal = fc.letrec<{ value: string }>((tie) => ({
  value: fc.oneof(
    { depthSize: "small", withCrossShrink: true },
    fc.constantFrom("true", "false", "'k'", "''", "('x'):rep(300)", "0.1", "2^40", "-2^40"),
    fc.integer({ min: -(2 ** 31), max: 2 ** 31 }).map(String),
    fc.integer({ min: -200, max: 300 }).map(String),
    fc.float({ noNaN: true, noDefaultInfinity: true }).map(String),
    fc.array(tie("value"), { maxLength: 4 }).map((items) => `{${items.join(", ")}}`),
    fc
      .array(fc.tuple(fc.constantFrom("a", "bc", "def", "n"), tie("value")), { maxLength: 4 })
      .map((fields) => `{${fields.map(([name, one]) => `${name} = ${one}`).join(", ")}}`),
  ),
}));

/** Excludes the float type codes, because a NaN has a sign in Redis but not in Paxlock. */
const messagePack = fc
  .array(
    fc.oneof(
      fc.integer({ min: 0, max: 3 }),
      fc.integer({ min: 0x80, max: 0xc9 }),
      fc.integer({ min: 0xcc, max: 0xff }),
    ),
    { maxLength: 20 },
  )
  .map((bytes) => String.fromCharCode(...bytes));

const structOption = fc.constantFrom(
  ..."b B h H i I l L T f d s x c c0 c2 i3 I7 i9 i16 ! !2 !4 !16 < > i0 z".split(" "),
  " ",
);
const structFormat = fc.array(structOption, { maxLength: 8 }).map((options) => options.join(""));

const asTexts = "for i = 1, #r do r[i] = tostring(r[i]) end return r";
const packingCall: fc.Arbitrary<Call> = fc.oneof(
  fc.array(literal.value, { minLength: 1, maxLength: 3 }).map((values) => ({
    body: `return cmsgpack.pack(${values.join(", ")})`,
  })),
  messagePack.map((bytes) => ({
    body: "return {select('#', cmsgpack.unpack(ARGV[1])), select(2, pcall(cjson.encode, {cmsgpack.unpack(ARGV[1])}))}",
    args: [bytes],
  })),
  fc
    .tuple(structFormat, fc.array(fc.oneof(literal.value), { maxLength: 8 }))
    .map(([format, values]) => ({
      body: `return {pcall(struct.pack, ${["ARGV[1]", ...values].join(", ")})}`,
      args: [format],
    })),
  fc.tuple(structFormat, messagePack, fc.constantFrom("1", "2", "5")).map(([format, ...rest]) => ({
    body: `local r = {pcall(struct.unpack, ARGV[1], ARGV[2], ARGV[3])} ${asTexts}`,
    args: [format, ...rest],
  })),
  structFormat.map((format) => ({ body: "return {pcall(struct.size, ARGV[1])}", args: [format] })),
);

/** Answers of Redis that are not compared. */
const known = [
  // The sign of a NaN that is decoded from bytes.
  /nan/,
  // Memory addresses.
  /(table|function): 0x/,
];

suite(
  "script/differential",
  (test) => {
    for (const [name, calls] of Object.entries(vectors)) {
      for (const protocol of [2, 3] as const) {
        test(`the scripts of ${name} answer as in Redis (RESP${protocol})`, async () => {
          await compare(protocol, calls);
        });
      }
    }
    test("the scripts of lock clients give the same replies and leave the same keys as in Redis", async () => {
      await compareRandom(clientCall, 1000);
    });

    test("random values, bytes and formats are packed and unpacked as in Redis", async () => {
      await compareRandom(packingCall, 1500);
    });

    test("random scripts give the same replies and leave the same keys as in Redis", async () => {
      await compareRandom(call, 1500);
    });
  },
  { needs: "redis-server", timeoutMs: 120_000 },
);
