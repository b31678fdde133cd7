/**
 * The intended differences from Redis 7.0.15, the oracle of these tests. The comparison uses this list, and the table in
 * `docs/reference/redis-differences.md` is generated from it. Titles and reasons are Markdown.
 */
import { EXPIRE_MS_MAX, VALUE_BYTES_MAX } from "../../src/base/limits.ts";
import type { Pair } from "./compare.ts";

export interface MeantDifference {
  readonly title: string;
  readonly reason: string;
  /** Whether this difference explains the two replies. */
  readonly applies: (pair: Pair) => boolean;
  /** Set if the difference exists only with several groups. */
  readonly severalGroups?: true;
  /** Commands for one connection, of which the last gets different replies. Empty if no such example exists. */
  readonly example: readonly (readonly string[])[];
}

/** `run-program.ts` checks this difference itself, because there is no reply to compare. */
export const CLOSED_FOR_STRANGERS: MeantDifference = {
  title: "An unauthenticated client with many unread replies is not disconnected.",
  reason: "Paxlock stops reading its requests, whereas Redis disconnects it at 1 KB.",
  applies: () => false,
  example: [],
};

const NEVER = (): boolean => false;

/** Returns whether the command has this name and, if any are given, one of these subcommands. */
function isCalled({ args }: Pair, name: string, ...subcommands: readonly string[]): boolean {
  if (args[0]?.toLowerCase() !== name) return false;
  return subcommands.length === 0 || subcommands.includes(args[1]?.toLowerCase() ?? "");
}

const INVALID_LEASE = "-ERR invalid expire time in ";

const ADDRESS = /(table|function|thread|userdata): 0x[0-9a-f]+/;

/** Returns whether the arguments contain a TTL, in seconds or milliseconds, that only Redis accepts. */
function hasLongLease(args: readonly string[]): boolean {
  const numbers = args.join(" ").match(/\d+/g) ?? [];
  return numbers.some((digits) => Number(digits) * 1000 > EXPIRE_MS_MAX);
}

/** Returns whether both replies are the same number in different notations. */
function isSameNumber({ theirs, ours }: Pair): boolean {
  const numbers = [theirs, ours].map((frame) => /^\$\d+\r\n(-?\d[\d.e+-]*)\r\n$/.exec(frame)?.[1]);
  const [left, right] = numbers;
  return left !== undefined && right !== undefined && Number(left) === Number(right);
}

/** Behaviour of Redis versions newer than 7.0.15. */
const NEWER: readonly MeantDifference[] = [
  {
    title: "`CLIENT SETINFO`, `CLIENT NO-TOUCH` and `WAITAOF` exist.",
    reason: "As in Redis 7.2.",
    applies: (pair) => isCalled(pair, "waitaof") || isCalled(pair, "client", "setinfo", "no-touch"),
    example: [["CLIENT", "SETINFO", "LIB-NAME", "redlock"]],
  },
  {
    title: "`ZRANK` and `ZREVRANK` accept `WITHSCORE`.",
    reason: "As in Redis 7.2.",
    applies: (pair) =>
      (isCalled(pair, "zrank") || isCalled(pair, "zrevrank")) &&
      /^-ERR wrong number/.test(pair.theirs),
    example: [["ZRANK", "z", "a", "WITHSCORE"]],
  },
  {
    title: "`SET` accepts `IFEQ` and `IFNE`, and `DELEX` and `DELIFEQ` exist.",
    reason:
      "These Redis 8.4 and Valkey 9 features let clients renew or release a lock without a script.",
    applies: ({ args, theirs }) =>
      theirs === "-ERR syntax error\r\n" && args.some((arg) => /^if(eq|ne)$/i.test(arg)),
    example: [["SET", "k", "v", "IFNE", "w"]],
  },
  {
    title: "`HELLO` and `INFO` report version 8.4.0.",
    reason:
      "Libraries that detect Redis 8.4 use `IFEQ` and `DELEX` instead of slower transactions.",
    applies: NEVER,
    example: [],
  },
  {
    title:
      "`redis.call` converts floating-point arguments to their shortest exact string, such as `0.1`.",
    reason: "Paxlock follows Redis 7.2, whereas Redis 7.0 prints 17 significant digits.",
    applies: (pair) =>
      pair.args[0]?.toLowerCase().startsWith("eval") === true && isSameNumber(pair),
    example: [["EVAL", "return redis.call('echo', 0.1)", "0"]],
  },
  {
    title: "`HELLO` checks all its options before it authenticates.",
    reason: "As in Redis 7.2.",
    applies: (pair) => isCalled(pair, "hello") && pair.theirs.startsWith("-WRONGPASS "),
    example: [["HELLO", "2", "AUTH", "nobody", "x", "nosuch"]],
  },
  {
    title:
      "`ACL LIST` and `ACL GETUSER` show command rules as entered, without normalising them. `ACL LOG` has IDs and timestamps.",
    reason: "As in Redis 7.2.",
    applies: (pair) => isCalled(pair, "acl", "getuser", "list", "log"),
    example: [
      ["ACL", "SETUSER", "ann", "+@all", "+get"],
      ["ACL", "GETUSER", "ann"],
    ],
  },
  {
    title: "The `NOAUTH` error from `HELLO` has slightly different wording.",
    reason: "As in Redis 7.2.",
    applies: (pair) => isCalled(pair, "hello") && /^-NOAUTH .*<proto>/.test(pair.ours),
    example: [],
  },
];

/** Features that Paxlock omits or limits. */
const NARROWER: readonly MeantDifference[] = [
  {
    title:
      "`EXEC` can [abort needlessly](#watch) if a watched key was missing at the time of `WATCH`.",
    reason: "Paxlock remembers a limited number of deletions, as hashes of their keys.",
    applies: NEVER,
    example: [],
  },
  {
    title: "Stream commands return an unknown-command error, including in scripts.",
    reason: "Streams are not implemented.",
    applies: ({ args, ours }) =>
      /^xadd$/i.test(args[0] ?? "") && ours.startsWith("-ERR unknown command '"),
    example: [["XADD", "k", "*", "f", "v"]],
  },
  {
    title: "If a script calls an unknown command, the error names that command.",
    reason: "One line often calls several commands.",
    applies: ({ theirs, ours }) =>
      theirs === ours.replace(/(Unknown Redis command called from script): '[^']*'/, "$1"),
    example: [["EVAL", "return redis.call('nosuch')", "0"]],
  },
  {
    title: "`ACL SETUSER` rejects selectors and the names of module commands.",
    reason: "Paxlock has no modules. Instead of a selector, create a second user.",
    applies: (pair) =>
      isCalled(pair, "acl", "setuser") &&
      /^-ERR .*(selectors are not supported|Unknown command)/.test(pair.ours),
    example: [["ACL", "SETUSER", "ann", "(+get ~k)"]],
  },
  {
    title: "`PUBLISH` rejects channels that start with `__lock@`.",
    reason: "Only the server publishes lock events.",
    applies: (pair) =>
      isCalled(pair, "publish") && pair.ours.startsWith("-ERR channels that begin with __lock@"),
    example: [["PUBLISH", "__lock@0__:k", "released"]],
  },
  {
    title: "`PUBLISH` and `SPUBLISH` return 0 in a script.",
    reason: "A script's messages are delivered only after it ends.",
    applies: ({ args, theirs, ours }) =>
      /^eval/i.test(args[0] ?? "") &&
      /publish/i.test(args[1] ?? "") &&
      ours === ":0\r\n" &&
      /^:\d+\r\n$/.test(theirs),
    // No single-connection example exists, because the subscribed connection would also receive the message.
    example: [],
  },
  {
    title: "Scripts cannot call `PUBSUB`.",
    reason: "Scripts must be deterministic, but each node has different subscribers.",
    applies: ({ args, ours }) =>
      /^eval/i.test(args[0] ?? "") &&
      /pubsub/i.test(args[1] ?? "") &&
      ours.includes("This Redis command is not allowed from script"),
    example: [["EVAL", "return redis.call('pubsub', 'numpat')", "0"]],
  },
  {
    title: "`PSUBSCRIBE *` also receives all lock events.",
    reason: "The pattern `*` matches the `__lock@` event channels.",
    applies: NEVER,
    example: [],
  },
  {
    title:
      "A write that changes neither a string's value nor its expiry does not invalidate client-side caches.",
    reason:
      "Otherwise rueidislock would loop forever, because it rewrites its lock after every invalidation.",
    applies: NEVER,
    example: [],
  },
  {
    title: "Except on the Cluster port, every `CLUSTER` subcommand returns the same error.",
    reason: "Only the Cluster port emulates Redis Cluster.",
    applies: (pair) =>
      isCalled(pair, "cluster") && /^-ERR (unknown subcommand|wrong number)/.test(pair.theirs),
    example: [["CLUSTER", "NOSUCH"]],
  },
  {
    title: "`CONFIG` covers only Paxlock's settings, some of which are read-only.",
    reason: "Other settings would have no effect. `appendonly` is always `yes`.",
    applies: (pair) => isCalled(pair, "config", "get", "set") && pair.args[2] === "appendonly",
    example: [["CONFIG", "GET", "appendonly"]],
  },
  {
    title: "Built-in help texts differ from Redis's.",
    reason: "Paxlock's help describes only supported commands.",
    applies: (pair) =>
      pair.args.length === 2 &&
      (isCalled(pair, "command", "count", "list", "docs", "info") ||
        pair.args[1]?.toLowerCase() === "help"),
    example: [["COMMAND", "COUNT"]],
  },
  {
    title: "Keys are limited to 64 KB, values and scripts to 1 MB, and requests to 2^20 arguments.",
    reason: "Replicating requests above these limits would delay lock commands.",
    applies: ({ ours }) => ours.startsWith("-LIMIT "),
    example: [["SET", "k", "x".repeat(VALUE_BYTES_MAX + 1)]],
  },
  {
    title: "Expiry times above 2^52 ms are rejected.",
    reason:
      "Paxlock stores times as JavaScript numbers, which cannot represent Redis's range (2^63 ms) exactly.",
    applies: ({ args, theirs, ours }) =>
      !theirs.includes(INVALID_LEASE) && ours.includes(INVALID_LEASE) && hasLongLease(args),
    example: [["SET", "k", "v", "PXAT", "9223372036854775807"]],
  },
  {
    title:
      "With several groups, scripts and transactions cannot run whole-database commands such as `DBSIZE`.",
    reason: "They run in one group, which has only some keys.",
    applies: ({ ours }) =>
      /CROSSSLOT (Script attempted to access all keys|a transaction runs)/.test(ours),
    severalGroups: true,
    example: [["EVAL", "return redis.call('dbsize')", "0"]],
  },
  CLOSED_FOR_STRANGERS,
  {
    title: "A zero byte in an inline command is ordinary data.",
    reason: "In Redis, a zero byte stalls the command until 64 KB of input have arrived.",
    applies: NEVER,
    example: [],
  },
];

/** Time and expiry. */
const TIMES: readonly MeantDifference[] = [
  {
    title:
      "`KEYS` and `DBSIZE` still include an expired key for [about 10 ms](../guarantees.md#leases-and-time).",
    reason:
      "Paxlock first replicates the key's deletion, so that the key cannot reappear after a failover.",
    applies: NEVER,
    example: [],
  },
  {
    title: "`DBSIZE` does not count a key written with an expiry in the past.",
    reason: "Paxlock deletes it immediately, whereas Redis does so lazily.",
    applies: (pair) =>
      isCalled(pair, "dbsize") && Number(pair.ours.slice(1)) < Number(pair.theirs.slice(1)),
    example: [["SET", "k", "v", "PXAT", "1"], ["DBSIZE"]],
  },
  {
    title:
      "`OBJECT ENCODING` and `OBJECT REFCOUNT` depend only on the current value, and `OBJECT IDLETIME` counts from the last write.",
    reason: "Paxlock does not record when a key was read or how it was previously encoded.",
    applies: (pair) =>
      (isCalled(pair, "object", "encoding") && pair.theirs === "$3\r\nraw\r\n") ||
      (isCalled(pair, "object", "refcount") && pair.theirs === ":1\r\n"),
    example: [
      ["SET", "k", "1"],
      ["APPEND", "k", "1"],
      ["OBJECT", "ENCODING", "k"],
    ],
  },
  {
    title: "`WAIT` returns 0 immediately.",
    reason: "Acknowledged writes are already on a majority of nodes.",
    applies: NEVER,
    example: [],
  },
  {
    title: "`QUIT` closes the connection even after `CLIENT REPLY OFF`.",
    reason: "Redis leaves it open.",
    applies: NEVER,
    example: [],
  },
];

/** Scripts must be deterministic. */
const SCRIPTS: readonly MeantDifference[] = [
  {
    title: "Lua's `tostring` prints the address of any table or function as zero.",
    reason: "Real addresses differ between nodes.",
    applies: ({ theirs, ours }) => ADDRESS.test(theirs) && ours.includes(": 0x000000000000"),
    example: [["EVAL", "return tostring({})", "0"]],
  },
  {
    title:
      "Scripts cannot iterate over or serialise a Lua table whose keys are tables or functions.",
    reason: "The order would depend on each node's memory addresses.",
    applies: ({ ours }) => ours.includes("is not deterministic"),
    example: [["EVAL", "return cmsgpack.pack({[{}] = 1})", "0"]],
  },
  {
    title: "A script that exceeds a limit is rolled back.",
    reason: "In Redis, a long script blocks other requests until `SCRIPT KILL`.",
    applies: NEVER,
    example: [],
  },
  {
    title: "If both arguments of `math.pow` or `math.fmod` are invalid, the error names the first.",
    reason: "In Redis, this depends on the C compiler.",
    applies: ({ theirs, ours }) =>
      /bad argument #2 to '(pow|fmod)'/.test(theirs) &&
      /bad argument #1 to '(pow|fmod)'/.test(ours),
    example: [["EVAL", "return math.pow('x', 'y')", "0"]],
  },
  {
    title:
      "Lua's `select` and `math.ldexp` treat integer arguments beyond 32 bits differently than in Redis.",
    reason: "Paxlock's Lua is a 32-bit build, whereas Redis's is 64-bit.",
    applies: ({ args }) => /(select|ldexp)\([^)]*2\^32/.test(args[1] ?? ""),
    example: [["EVAL", "return select(2^32 + 1, 'a')", "0"]],
  },
];

export const MEANT_DIFFERENCES: readonly MeantDifference[] = [
  ...NEWER,
  ...NARROWER,
  ...TIMES,
  ...SCRIPTS,
];

/** The intended difference that explains the two replies, or null. */
export function meantDifference(pair: Pair, severalGroups: boolean): MeantDifference | null {
  const found = MEANT_DIFFERENCES.find(
    (difference) =>
      (severalGroups || difference.severalGroups !== true) && difference.applies(pair),
  );
  return found ?? null;
}
