/**
 * Random commands: each data command with its options, mostly as it should be, at times with an
 * argument too many, too few or of the wrong kind. Keys and values are few, so that they collide.
 */
import fc from "fast-check";
import type { Command } from "./program.ts";

/** The keys from which commands choose. */
export interface Keys {
  /** Keys for single-key commands. */
  readonly single: readonly string[];
  /** Keys for multi-key commands. With several groups, they must all be in the same group. */
  readonly together: readonly string[];
}

/** For a server with one group. */
export const ANY_KEYS: Keys = (() => {
  const keys = ["a", "b", "k", "key:1", "", "with space", "\xff\0\r\n", "{t}k", "*", "-1"];
  return { single: keys, together: keys };
})();

/** For a server with several groups: keys with one hash tag, and a few without. */
export const TAGGED_KEYS: Keys = (() => {
  const together = ["{t}", "{t}a", "{t}b", "x{t}", "{t}\r\n"];
  return { single: [...together, "a", "b", "c", "", "foo", "{}"], together };
})();

const SMALL = "0 1 2 3 10 -1 -10 9999 10000";
const BORDERS =
  "9223372036854775807 -9223372036854775808 9223372036854775806 -9223372036854775807 " +
  "9007199254740991 9007199254740992 9007199254740993 -9007199254740993 2147483648 4294967296";
const NO_INTEGERS = ["9223372036854775808", "-9223372036854775809", "abc", "", " 1", "1 ", "+1"];
const MORE_NO_INTEGERS = ["01", "-0", "1.0", "1e3", "0x10", "1\0", "18446744073709551616", "- 1"];

const words = (text: string): string[] => text.split(" ");

export const integer: fc.Arbitrary<string> = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom(...words(SMALL)) },
  { weight: 3, arbitrary: fc.constantFrom(...words(BORDERS)) },
  { weight: 1, arbitrary: fc.constantFrom(...NO_INTEGERS, ...MORE_NO_INTEGERS) },
);

const fraction = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom("0.1", "-0.25", "3.0", "1e3", ".5", "1e-17", "1e21") },
  { weight: 3, arbitrary: integer },
  { weight: 2, arbitrary: fc.double().map(String) },
  { weight: 1, arbitrary: fc.constantFrom("inf", "nan", "1e", "0x1p4", "1e4932", "1e-4950", ".") },
);

const bytes = fc
  .array(fc.integer({ min: 0, max: 255 }), { maxLength: 12 })
  .map((codes) => String.fromCharCode(...codes));

export const value: fc.Arbitrary<string> = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom("", "x", "y", "owner-1", "owner-2", "OK", "nil") },
  { weight: 5, arbitrary: integer },
  {
    weight: 1,
    arbitrary: fc.constantFrom(
      "x".repeat(44),
      "x".repeat(45),
      "\r\n",
      "$-1\r\n",
      "y".repeat(3_000),
    ),
  },
  { weight: 1, arbitrary: bytes },
);

/**
 * TTLs that mostly outlast the test, and some invalid ones. The range is wide to avoid equal TTLs, for which
 * the results of GT and LT would depend on timing.
 */
const seconds = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 100, max: 4_000_000_000 }).map(String) },
  { weight: 2, arbitrary: fc.constantFrom("0", "-1", "-9223372036854775808", ...NO_INTEGERS) },
  { weight: 1, arbitrary: fc.constantFrom("9223372036854775807", "9223372036854775") },
);
const milliseconds = fc.oneof(
  { weight: 8, arbitrary: fc.integer({ min: 100_000, max: 4_000_000_000 }).map(String) },
  { weight: 2, arbitrary: fc.constantFrom("0", "-1", "-9223372036854775808", ...NO_INTEGERS) },
  { weight: 1, arbitrary: fc.constantFrom("9223372036854775807") },
);
/** Timestamps in the past, and in the years 2100 and 2128. */
const unixSeconds = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom("4102444800", "5000000000") },
  { weight: 2, arbitrary: fc.constantFrom("1", "1000000000", "0", "-1", ...NO_INTEGERS) },
  { weight: 1, arbitrary: fc.constantFrom("9223372036854775807", "-9223372036854775808") },
);
const unixMilliseconds = fc.oneof(
  { weight: 6, arbitrary: fc.constantFrom("4102444800000", "4102444800250", "5000000000000") },
  { weight: 2, arbitrary: fc.constantFrom("1", "1000000000000", "0", "-1", ...NO_INTEGERS) },
  { weight: 1, arbitrary: fc.constantFrom("-9223372036854775808", "-9223372036854775807") },
);

const database = fc.oneof(
  { weight: 8, arbitrary: fc.constantFrom("0", "1", "15") },
  { weight: 2, arbitrary: fc.constantFrom("16", "-1", "2147483648", ...NO_INTEGERS) },
);

const pattern = fc.oneof(
  {
    weight: 3,
    arbitrary: fc.constantFrom("*", "?", "a*", "[a-k]", "[^a]", "*k*", "\\*", "k[e-]y*"),
  },
  { weight: 1, arbitrary: fc.constantFrom("[", "[a", "\\", "a\\", "[]", "[^]", "{t}*", "", "**?") },
);

/** These arguments may be used as a TTL, so none is small enough to expire during the program. */
const odd = fc.oneof(
  fc.constantFrom(
    ...words("nx xx gt lt get ex px exat pxat keepttl persist db replace async sync"),
  ),
  fc.constantFrom("0", "-1", "-10", "100000", "-9223372036854775808", ...NO_INTEGERS),
  bytes,
);

type Arguments = fc.Arbitrary<string[]>;

const one = (arbitrary: fc.Arbitrary<string>): Arguments => arbitrary.map((text) => [text]);
const some = (arbitrary: fc.Arbitrary<string>, maxLength = 4): Arguments =>
  fc.array(arbitrary, { minLength: 1, maxLength });
const join = (...parts: Arguments[]): Arguments => fc.tuple(...parts).map((lists) => lists.flat());
const word = (text: string): Arguments => fc.constant(words(text));
/** Some of the options, each at most a few times, in any order. */
const options = (maxLength: number, ...choices: Arguments[]): Arguments =>
  fc.array(fc.oneof(...choices), { maxLength }).map((lists) => lists.flat());

const LEASE_OPTIONS: readonly Arguments[] = [
  join(word("ex"), one(seconds)),
  join(word("px"), one(milliseconds)),
  join(word("exat"), one(unixSeconds)),
  join(word("pxat"), one(unixMilliseconds)),
];

/** Counts for HRANDFIELD and similar commands. For a negative count, Redis returns that many elements without a limit. */
const drawn = fc.oneof(
  { weight: 4, arbitrary: fc.constantFrom("0", "1", "2", "3", "10", "-1", "-3", "-10") },
  {
    weight: 1,
    arbitrary: fc.constantFrom("9223372036854775807", "-9223372036854775808", ...NO_INTEGERS),
  },
);

/** Generators for the supported data commands that Redis 7.0 also has, with their weights. */
function dataCommands({ single, together }: Keys): readonly (readonly [number, Arguments])[] {
  const key = one(fc.constantFrom(...single));
  const near = one(fc.constantFrom(...together));
  const nears = some(fc.constantFrom(...together));
  const values = one(value);
  const pairs = fc
    .array(fc.tuple(fc.constantFrom(...together), value), { minLength: 1, maxLength: 3 })
    .map((list) => list.flat());
  const expireOptions = options(2, word("nx"), word("xx"), word("gt"), word("lt"));
  const expire = (name: string, when: fc.Arbitrary<string>): readonly [number, Arguments] => [
    3,
    join(word(name), key, one(when), expireOptions),
  ];
  return [
    [
      12,
      join(
        word("set"),
        key,
        values,
        options(3, word("nx"), word("xx"), word("get"), word("keepttl"), ...LEASE_OPTIONS),
      ),
    ],
    [6, join(word("set"), key, values, word("nx px"), one(milliseconds))],
    [3, join(word("setnx"), key, values)],
    [2, join(word("setex"), key, one(seconds), values)],
    [2, join(word("psetex"), key, one(milliseconds), values)],
    [6, join(word("get"), key)],
    [2, join(word("getset"), key, values)],
    [3, join(word("getdel"), key)],
    [4, join(word("getex"), key, options(2, word("persist"), ...LEASE_OPTIONS))],
    [3, join(word("mget"), nears)],
    [3, join(word("mset"), pairs)],
    [3, join(word("msetnx"), pairs)],
    [2, join(word("strlen"), key)],
    [2, join(fc.constantFrom(["getrange"], ["substr"]), key, one(integer), one(integer))],
    [3, join(word("append"), key, values)],
    [2, join(word("setrange"), key, one(integer), values)],
    [3, join(fc.constantFrom(["incr"], ["decr"]), key)],
    [3, join(fc.constantFrom(["incrby"], ["decrby"]), key, one(integer))],
    [3, join(word("incrbyfloat"), key, one(fraction))],
    ...hashCommands(key),
    ...listCommands(key, near),
    ...setCommands(key, near),
    ...sortedSetCommands(key, near),
    [5, join(fc.constantFrom(["del"], ["unlink"]), nears)],
    [3, join(fc.constantFrom(["exists"], ["touch"]), nears)],
    [2, join(word("type"), key)],
    [4, join(fc.constantFrom(["rename"], ["renamenx"]), near, near)],
    [
      4,
      join(word("copy"), near, near, options(2, word("replace"), join(word("db"), one(database)))),
    ],
    expire("expire", seconds),
    expire("pexpire", milliseconds),
    expire("expireat", unixSeconds),
    expire("pexpireat", unixMilliseconds),
    [8, join(fc.constantFrom(["ttl"], ["pttl"], ["expiretime"], ["pexpiretime"]), key)],
    [3, join(word("persist"), key)],
    [2, join(word("keys"), one(pattern))],
    [1, word("randomkey")],
    [2, word("dbsize")],
    [1, join(fc.constantFrom(["flushdb"], ["flushall"]), options(1, word("async"), word("sync")))],
    [4, join(word("select"), one(database))],
    [3, join(fc.constantFrom(["object", "encoding"], ["object", "refcount"]), key)],
    [1, join(fc.constantFrom(["object", "freq"], ["object", "idletime"]), key)],
  ];
}

/** A count, followed by an option such as WITHVALUES. */
function drawnWith(option: string): Arguments {
  return join(one(drawn), word(option));
}

function hashCommands(key: Arguments): readonly (readonly [number, Arguments])[] {
  // Above 64 bytes Redis switches to a hash table, whose order is unspecified.
  const names = fc.constantFrom("f", "g", "", "\xff\0", "x".repeat(64));
  const short = fc.oneof(fc.constantFrom("a", "", "1.5", "owner-1", "y".repeat(64)), integer);
  const field = one(names);
  const pairs = fc
    .array(fc.tuple(names, short), { minLength: 1, maxLength: 3 })
    .map((list) => list.flat());
  return [
    [6, join(fc.constantFrom(["hset"], ["hset"], ["hmset"]), key, pairs)],
    [2, join(word("hsetnx"), key, field, one(short))],
    [4, join(fc.constantFrom(["hget"], ["hexists"], ["hstrlen"]), key, field)],
    [4, join(fc.constantFrom(["hgetall"], ["hkeys"], ["hvals"], ["hlen"]), key)],
    [2, join(fc.constantFrom(["hmget"], ["hdel"], ["hdel"]), key, some(names))],
    [4, join(word("hincrby"), key, field, one(integer))],
    [2, join(word("hincrbyfloat"), key, field, one(fraction))],
    [1, join(word("hrandfield"), key, options(1, one(drawn), drawnWith("withvalues")))],
    [
      1,
      join(word("hscan"), key, one(fc.constantFrom("0", "0", "x")), options(1, word("match f*"))),
    ],
  ];
}

const popCount = options(1, join(word("count"), one(fc.constantFrom("1", "2", "0", "x"))));

function listCommands(key: Arguments, near: Arguments): readonly (readonly [number, Arguments])[] {
  const element = fc.constantFrom("a", "b", "", "1", "x".repeat(70));
  const end = one(fc.constantFrom("left", "RIGHT", "right", "up"));
  const positionOptions = options(
    2,
    join(one(fc.constantFrom("rank", "count", "maxlen")), one(integer)),
  );
  return [
    [6, join(one(fc.constantFrom("lpush", "rpush", "lpushx", "rpushx")), key, some(element))],
    [3, join(one(fc.constantFrom("lpop", "rpop")), key, options(1, one(integer)))],
    [3, join(word("lrange"), key, one(integer), one(integer))],
    [2, join(one(fc.constantFrom("llen", "lpop", "rpop")), key)],
    [1, join(word("lindex"), key, one(integer))],
    [1, join(word("lrem"), key, one(integer), one(element))],
    [1, join(word("lset"), key, one(integer), one(element))],
    [1, join(word("ltrim"), key, one(integer), one(integer))],
    [1, join(word("lpos"), key, one(element), positionOptions)],
    [1, join(word("linsert"), key, one(fc.constantFrom("before", "AFTER", "x")), some(element, 2))],
    [2, join(word("lmove"), near, near, end, end)],
    [1, join(word("rpoplpush"), near, near)],
    [1, join(word("lmpop"), word("2"), near, near, end, popCount)],
  ];
}

/** A count that exceeds the size of every set in these tests. */
const ALL_MEMBERS = "100";

function setCommands(key: Arguments, near: Arguments): readonly (readonly [number, Arguments])[] {
  const member = fc.constantFrom("a", "b", "c", "", "12");
  return [
    [6, join(one(fc.constantFrom("sadd", "sadd", "srem")), key, some(member))],
    [2, join(one(fc.constantFrom("sismember", "smismember")), key, some(member, 2))],
    [2, join(one(fc.constantFrom("scard", "smembers")), key)],
    [1, join(word("sscan"), key, word("0"), options(1, join(word("match"), one(member))))],
    [2, join(one(fc.constantFrom("sinter", "sunion", "sdiff")), near, options(2, near))],
    [1, join(word("srandmember"), key, options(1, one(drawn)))],
    // Pop all members or none. A random subset would make the states diverge.
    [1, join(word("spop"), key, one(fc.constantFrom(ALL_MEMBERS, "0", "-1", "x")))],
    [
      1,
      join(
        word("sintercard"),
        one(fc.constantFrom("2", "2", "1", "3")),
        near,
        near,
        options(1, join(word("limit"), one(fc.constantFrom("0", "1", "-1")))),
      ),
    ],
    [1, join(word("smove"), near, near, one(member))],
    [
      2,
      join(
        one(fc.constantFrom("sinterstore", "sunionstore", "sdiffstore")),
        near,
        near,
        options(2, near),
      ),
    ],
  ];
}

function sortedSetCommands(
  key: Arguments,
  near: Arguments,
): readonly (readonly [number, Arguments])[] {
  const member = fc.constantFrom("a", "b", "c", "d", "");
  const score = fc.constantFrom(
    "1",
    "2",
    "-1.5",
    "2",
    "3",
    "1e3",
    "inf",
    "-inf",
    "0x10",
    "nan",
    "x",
  );
  const bound = fc.constantFrom("-inf", "+inf", "(1", "2", "0", "(2", "x", "3");
  const lex = fc.constantFrom("-", "+", "[a", "(b", "[c", "(", "x");
  const limit = join(word("limit"), one(fc.constantFrom("0", "1", "-1")), one(integer));
  const pairs = fc
    .array(fc.tuple(score, member), { minLength: 1, maxLength: 3 })
    .map((list) => list.flat());
  const addOptions = options(
    2,
    ...["nx", "xx", "gt", "lt", "ch", "incr"].map((name) => word(name)),
  );
  const rangeOptions = options(
    3,
    ...["withscores", "rev", "byscore", "bylex"].map((name) => word(name)),
    limit,
  );
  const counted = one(fc.constantFrom("2", "2", "1", "0"));
  const weights = options(
    2,
    join(word("weights"), one(score), one(score)),
    join(word("aggregate"), one(fc.constantFrom("min", "max", "sum", "x"))),
  );
  return [
    [6, join(word("zadd"), key, pairs)],
    [3, join(word("zadd"), key, addOptions, pairs)],
    [
      2,
      join(
        one(fc.constantFrom("zscore", "zrank", "zrevrank", "zmscore", "zrem")),
        key,
        one(member),
      ),
    ],
    [1, join(one(fc.constantFrom("zcard", "zpopmin", "zpopmax")), key)],
    [1, join(one(fc.constantFrom("zpopmin", "zpopmax")), key, one(integer))],
    [2, join(word("zincrby"), key, one(score), one(member))],
    [2, join(word("zrange"), key, one(integer), one(integer), rangeOptions)],
    [2, join(word("zrange"), key, one(bound), one(bound), word("byscore"), rangeOptions)],
    [1, join(word("zrevrange"), key, one(integer), one(integer), options(1, word("withscores")))],
    [
      2,
      join(
        one(fc.constantFrom("zrangebyscore", "zrevrangebyscore")),
        key,
        one(bound),
        one(bound),
        options(2, word("withscores"), limit),
      ),
    ],
    [1, join(one(fc.constantFrom("zcount", "zremrangebyscore")), key, one(bound), one(bound))],
    [
      1,
      join(
        one(fc.constantFrom("zrangebylex", "zrevrangebylex", "zlexcount", "zremrangebylex")),
        key,
        one(lex),
        one(lex),
      ),
    ],
    [1, join(word("zremrangebyrank"), key, one(integer), one(integer))],
    [1, join(word("zrandmember"), key, options(1, one(drawn), drawnWith("withscores")))],
    [1, join(word("zrangestore"), near, near, one(integer), one(integer), rangeOptions)],
    [1, join(word("zrangestore"), near, near, one(bound), one(bound), word("byscore"), limit)],
    [
      3,
      join(
        one(fc.constantFrom("zunion", "zinter", "zdiff", "zintercard")),
        counted,
        near,
        near,
        options(1, weights),
        options(1, word("withscores"), join(word("limit"), one(fc.constantFrom("0", "1")))),
      ),
    ],
    [1, join(word("zdiffstore"), near, counted, near, near)],
    [
      1,
      join(one(fc.constantFrom("zunionstore", "zinterstore")), near, counted, near, near, weights),
    ],
    [1, join(word("zscan"), key, word("0"))],
    [
      1,
      join(word("zmpop"), counted, near, near, one(fc.constantFrom("min", "MAX", "x")), popCount),
    ],
  ];
}

const NAMES = words(
  "set setnx setex psetex get getset getdel getex mget mset msetnx strlen getrange substr append incr decr " +
    "incrby decrby incrbyfloat del unlink exists type touch rename renamenx copy expire pexpire expireat pexpireat " +
    "ttl pttl expiretime pexpiretime persist hset hmset hsetnx hget hmget hdel hgetall hkeys hvals hlen hexists " +
    "hstrlen hincrby hincrbyfloat hscan lpush rpop lrange lset sadd srem sismember zadd zrange zscore " +
    "zrangebyscore hrandfield srandmember sintercard zunion zrangestore " +
    "setrange keys randomkey dbsize flushdb select object ping echo",
);

/** A command with the wrong number of arguments, or with meaningless arguments. */
const wrong: Arguments = join(
  one(fc.constantFrom(...NAMES, "object|encoding", "nosuch", "GETT", "", "client|id", "config|")),
  fc.array(odd, { maxLength: 5 }),
);

/** One argument dropped, repeated, or replaced. */
function damaged(command: Arguments): Arguments {
  return fc
    .tuple(command, fc.nat(), fc.constantFrom("drop", "repeat", "replace"), odd)
    .map(([args, place, what, other]) => {
      const at = args.length < 2 ? args.length : 1 + (place % (args.length - 1));
      if (what === "drop") return args.toSpliced(at, 1);
      return args.toSpliced(
        at,
        what === "repeat" ? 0 : 1,
        what === "repeat" ? (args[at] ?? "") : other,
      );
    });
}

/** Converts letters of the command name and options to upper case, as selected by `bits`. */
function inSomeCase(args: readonly string[], bits: number): string[] {
  if (bits % 3 === 0) return [...args];
  return args.map((text, index) => {
    if (index !== 0 && !/^[a-z]{2,7}$/.test(text)) return text;
    if (bits % 3 === 1) return index === 0 ? text.toUpperCase() : text;
    return [...text].map((c, at) => (((bits >> at) & 1) === 1 ? c.toUpperCase() : c)).join("");
  });
}

/**
 * Generates commands that affect only keys and values.
 *
 * @param wrongToo also generate malformed commands, which may use any argument as a key
 */
export function dataCommand(keys: Keys, wrongToo = true): fc.Arbitrary<string[]> {
  const good = fc.oneof(
    ...dataCommands(keys).map(([weight, arbitrary]) => ({ weight, arbitrary })),
  );
  const any = fc.oneof(
    { weight: 20, arbitrary: good },
    { weight: 2, arbitrary: damaged(good) },
    { weight: 1, arbitrary: wrong },
  );
  return (wrongToo ? any : good).chain((args) =>
    fc.nat({ max: 255 }).map((bits) => inSomeCase(poppingAll(args), bits)),
  );
}

/** Popping one random member would make the states diverge. */
function poppingAll(args: readonly string[]): readonly string[] {
  return args[0] === "spop" && args.length === 2 ? [...args, ALL_MEMBERS] : args;
}

/**
 * Generates commands of Redis 8.4 and Valkey 9, each with an equivalent script for Redis 7.0. The arguments are
 * always valid, because an error inside a script has a different text.
 */
export function newCommand({ single }: Keys): fc.Arbitrary<Command> {
  const key = fc.constantFrom(...single);
  const lease = fc.oneof(
    fc.constant([]),
    fc.constant(["KEEPTTL"]),
    fc.integer({ min: 100, max: 1_000_000 }).map((ms) => ["EX", String(ms)]),
  );
  const condition = fc.constantFrom("IFEQ", "IFNE", "ifeq", "iFnE");
  const set = fc
    .tuple(key, value, condition, value, fc.boolean(), lease)
    .map(([name, text, when, compare, old, options]): Command => ({
      args: ["SET", name, text, when, compare, ...(old ? ["GET"] : []), ...options],
      forRedis: ["EVAL", setIf(holds(when), old), "1", name, text, compare, ...options],
    }));
  const delex = fc
    .tuple(key, fc.constantFrom("DELEX", "DelEx"), condition, value)
    .map(([name, command, when, compare]): Command => ({
      args: [command, name, when, compare],
      forRedis: ["EVAL", deleteIf(holds(when)), "1", name, compare],
    }));
  const delifeq = fc.tuple(key, value).map(([name, compare]): Command => ({
    args: ["DELIFEQ", name, compare],
    forRedis: ["EVAL", deleteIf("o == c"), "1", name, compare],
  }));
  const plain = key.map((name): Command => ({ args: ["DELEX", name], forRedis: ["DEL", name] }));
  return fc.oneof({ weight: 4, arbitrary: set }, delex, delifeq, plain);
}

/** Returns the condition in Lua. `o` is the old value, or false if there is none, and `c` is the comparison value. */
function holds(condition: string): string {
  return condition.toLowerCase() === "ifeq" ? "o == c" : "o ~= c";
}

function setIf(condition: string, old: boolean): string {
  return (
    "local o, c = redis.pcall('get', KEYS[1]), ARGV[2] if type(o) == 'table' then return o end " +
    `if not (${condition}) then return ${old ? "o" : "false"} end ` +
    "local r = redis.call('set', KEYS[1], ARGV[1], unpack(ARGV, 3)) " +
    `return ${old ? "o" : "r"}`
  );
}

function deleteIf(condition: string): string {
  return (
    "local o, c = redis.pcall('get', KEYS[1]), ARGV[1] if type(o) == 'table' then return o end " +
    `if o and (${condition}) then return redis.call('del', KEYS[1]) end return 0`
  );
}

/** Sends most commands as RESP arrays, and some as inline commands. */
export function asCommand(args: fc.Arbitrary<string[]>): fc.Arbitrary<Command> {
  return fc
    .tuple(args, fc.nat({ max: 9 }))
    .map(([list, kind]) => ({ args: list, inline: kind === 0 }));
}
