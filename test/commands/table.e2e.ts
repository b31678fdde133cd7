/**
 * Compares COMMAND INFO and COMMAND DOCS with Redis 7.0, for every command that both servers have. The lists
 * below give each difference and its reason.
 */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { hashExpirySpecs } from "../../src/commands/data/hash-expiry.ts";
import { ALL } from "../../src/commands/table.ts";
import { withRedisServer } from "../support/redis-server.ts";
import type { RespValue } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { OWN_GROUPS } from "../tidy/command-notes.ts";
import { MISSING_COMMANDS } from "../tidy/missing-commands.ts";
import { replyOf } from "./fakes.ts";

/** Commands and subcommands of ours that Redis 7.0 does not have. */
const ONLY_OURS = new Map([
  ["delex", "Redis 8.4"],
  ...hashExpirySpecs.map(({ name, since }): [string, string] => [name, `Redis ${since}`]),
  ["delifeq", "Valkey 9"],
  ...ALL.filter(({ group }) => OWN_GROUPS.has(group))
    .flatMap((spec) => [spec, ...(spec.subcommands ?? [])])
    .map(({ name }): [string, string] => [name, "Paxlock's own"]),
  ["waitaof", "Redis 7.2"],
  ["client|no-touch", "Redis 7.2"],
  ["client|setinfo", "Redis 7.2"],
  ["sentinel", "what a Redis Sentinel has"],
]);

/** Commands and subcommands of Redis 7.0 that Paxlock does not have. */
const ONLY_THEIRS = MISSING_COMMANDS.flatMap(({ names }) => names);

/** `name field` → why it differs. */
const DIFFERENT = new Map([
  ["quit deprecatedSince", "deprecated since Redis 7.2"],
  ["quit replacedBy", "deprecated since Redis 7.2"],
  ["zrank arity", "takes WITHSCORE as in Redis 7.2"],
  ["zrevrank arity", "takes WITHSCORE as in Redis 7.2"],
  ["getset replacedBy", "in our words"],
  ["sinterstore keySpecs", "Redis 7.0 says RW of it, and OW of SUNIONSTORE and SDIFFSTORE"],
]);

interface Facts {
  readonly [field: string]: unknown;
}

/** The row of COMMAND INFO, in a form that does not depend on the order of its sets. */
function factsOf(row: unknown): Facts {
  const [, arity, flags, first, last, step, categories, tips, keySpecs] = row as readonly unknown[];
  return {
    arity,
    flags: sorted(flags),
    keys: [first, last, step],
    categories: sorted(categories),
    tips: sorted(tips),
    keySpecs: items(keySpecs).map((spec) => {
      const { notes: _, flags: uses, ...search } = spec as Facts;
      return { ...search, flags: sorted(uses) };
    }),
  };
}

function docsOf(docs: unknown): Facts {
  const fields = docs as Facts;
  return {
    since: fields["since"],
    group: fields["group"],
    deprecatedSince: fields["deprecated_since"],
    replacedBy: fields["replaced_by"],
  };
}

function items(value: unknown): readonly unknown[] {
  return value as readonly unknown[];
}

function sorted(value: unknown): readonly unknown[] {
  return [...items(value)].map(String).sort();
}

/** Normalises the replies of both servers: maps become objects, sets arrays, and status replies strings. */
function plain(value: RespValue | Reply): unknown {
  if (value instanceof Map) {
    return Object.fromEntries([...value].map(([key, field]) => [String(key), plain(field)]));
  }
  if (value instanceof Set) return [...value].map((item) => plain(item as RespValue));
  if (Array.isArray(value)) return value.map((item) => plain(item as RespValue));
  if (typeof value !== "object" || value === null || !("kind" in value)) return value;
  if (value.kind === "map") {
    return Object.fromEntries(value.entries.map(([key, field]) => [String(key), plain(field)]));
  }
  if (value.kind === "set") return value.items.map(plain);
  return value.kind === "status" ? value.text : value;
}

suite(
  "commands/table (e2e)",
  (test) => {
    const names = ALL.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]).map(
      ({ name }) => name,
    );

    test("COMMAND INFO says of each command what Redis 7.0 says", async () => {
      await withRedisServer({}, async (redis) => {
        const client = await redis.client();
        await client.hello3();
        const theirs = plain(await client.call("COMMAND", "INFO", ...names)) as unknown[];
        const ours = plain(replyOf(["command", "info", ...names])) as unknown[];
        const found: string[] = [];

        for (const [index, name] of names.entries()) {
          const row = theirs[index] ?? null;
          if (row === null || ONLY_OURS.has(name)) {
            assert.ok(row === null && ONLY_OURS.has(name), `${name} is only ours, and said to be`);
            continue;
          }
          found.push(...differences(name, factsOf(row), factsOf(ours[index])));
        }
        assert.equal(found, []);
      });
    });

    test("each command has the subcommands of Redis 7.0, apart from the listed exceptions", async () => {
      await withRedisServer({}, async (redis) => {
        const client = await redis.client();
        for (const { name } of ALL) {
          const pattern = `${name}|*`;
          const list = ["COMMAND", "LIST", "FILTERBY", "PATTERN", pattern];
          const theirs = (await client.call(...list)) as string[];
          const ours = replyOf(list) as readonly string[];
          const missing = theirs.filter((sub) => !ours.includes(sub));
          // All CLUSTER subcommands return the same error.
          const known = name === "cluster" ? theirs : ONLY_THEIRS;
          assert.equal(
            missing.filter((sub) => !known.includes(sub)),
            [],
            name,
          );
        }
      });
    });

    test("every command of Redis 7.0 is either supported or documented as missing", async () => {
      await withRedisServer({}, async (redis) => {
        const client = await redis.client();
        const theirs = (await client.call("COMMAND", "LIST")) as string[];
        const ours = replyOf(["COMMAND", "LIST"]) as readonly string[];
        const missing = theirs.filter((name) => {
          const parent = name.split("|", 1)[0] ?? "";
          return !ours.includes(name) && (parent === name || ours.includes(parent));
        });
        assert.equal(
          missing.filter((name) => !name.startsWith("cluster|")).sort(),
          [...ONLY_THEIRS].sort(),
        );
      });
    });

    test("COMMAND DOCS gives each command the same version and group as Redis", async () => {
      await withRedisServer({}, async (redis) => {
        const client = await redis.client();
        await client.hello3();
        const theirs = plain(await client.call("COMMAND", "DOCS", ...names)) as Facts;
        const ours = plain(replyOf(["command", "docs", ...names])) as Facts;
        const found: string[] = [];

        for (const name of names) {
          if (ONLY_OURS.has(name)) continue;
          found.push(...differences(name, docsOf(theirs[name]), docsOf(ours[name])));
        }
        assert.equal(found, []);
      });
    });
  },
  { needs: "redis-server", timeoutMs: 20_000 },
);

function differences(name: string, theirs: Facts, ours: Facts): readonly string[] {
  const found: string[] = [];
  for (const field of Object.keys(theirs)) {
    const [left, right] = [JSON.stringify(theirs[field]), JSON.stringify(ours[field])];
    if (left === right || DIFFERENT.has(`${name} ${field}`)) continue;
    found.push(`${name} ${field}: Redis ${left}, here ${right}`);
  }
  return found;
}
