/**
 * Notes for `docs/reference/commands.md` on how individual commands differ from Redis 7.2. The differences that the
 * differential tests allow are listed in `test/differential/meant-differences.ts`.
 */

export interface CommandNote {
  readonly commands: readonly string[];
  /** Markdown. */
  readonly note: string;
}

export const COMMAND_NOTES: readonly CommandNote[] = [
  { commands: ["set"], note: "Accepts `IFEQ value` and `IFNE value` from Redis 8.4." },
  {
    commands: ["delex"],
    note: "`DELEX key IFEQ value` deletes a key if its value matches, as in Redis 8.4. `IFNE` is supported, but `IFDEQ` and `IFDNE` are not.",
  },
  {
    commands: ["delifeq"],
    note: "`DELIFEQ key value` deletes a key if its value matches, as in Valkey 9.",
  },
  {
    commands: ["mget", "del", "unlink", "exists", "touch"],
    note: "Not atomic across groups. `TOUCH` only counts keys.",
  },
  {
    commands: ["keys", "randomkey", "dbsize", "flushall", "flushdb"],
    note: "Run in one group after another, so they are not atomic across groups. `ASYNC` and `SYNC` behave the same.",
  },
  { commands: ["scan"], note: "Cursors have a different format." },
  { commands: ["hscan", "sscan", "zscan"], note: "Return the whole collection in one call." },
  { commands: ["object"], note: "`IDLETIME` counts from the last write." },
  {
    commands: ["hrandfield", "srandmember", "zrandmember"],
    note: "A negative count can request at most 100,000 elements.",
  },
  {
    commands: ["wait", "waitaof"],
    note: "Return immediately, because acknowledged writes are already on disk. `WAIT` returns 0, and `WAITAOF` returns 1 and 0.",
  },
  {
    commands: ["eval", "evalsha", "eval_ro", "evalsha_ro"],
    note: "Scripts are [deterministic and limited](redis-differences.md#scripts-and-transactions).",
  },
  {
    commands: ["script"],
    note: "There is no debugger, and `KILL` always returns `NOTBUSY`. In a transaction, `EXISTS` reads this node's state, which can lag briefly.",
  },
  {
    commands: ["exec"],
    note: "A transaction is [rolled back at a limit](redis-differences.md#scripts-and-transactions). Blocking commands in it return immediately, and `PUBLISH` returns 0. A command that cannot run in it, such as `SUBSCRIBE`, returns an error as its result.",
  },
  {
    commands: ["subscribe", "psubscribe"],
    note: "The channel `__lock@<db>__:<key>` carries [lock events](../locks.md#events).",
  },
  {
    commands: ["publish", "spublish"],
    note: "Deliver to subscribers on all nodes, but count only those on this node, as in Redis Cluster.",
  },
  { commands: ["pubsub"], note: "Covers all nodes, and fails if one does not reply." },
  {
    commands: ["acl"],
    note: "[Users](../security.md#users) are replicated. Rules for Redis commands that Paxlock lacks are accepted and have no effect.",
  },
  { commands: ["config"], note: "Covers only Paxlock's parameters. `REWRITE` returns an error." },
  { commands: ["info"], note: "Omits fields that do not apply, and adds a `Paxlock` section." },
  { commands: ["lastsave"], note: "Returns the time of the last checkpoint." },
  {
    commands: ["role"],
    note: "Reports a master while the node can serve, and a replica while it knows no leader.",
  },
  {
    commands: ["monitor"],
    note: "Shows only this node's clients, without the monitor's own commands or the commands inside scripts. Commands are truncated at 1 MB.",
  },
  { commands: ["slowlog"], note: "Durations include the wait for the disk." },
  {
    commands: ["shutdown"],
    note: "Options have no effect, because all data is already on disk. The connection may close before the process exits.",
  },
  {
    commands: ["cluster", "asking", "readonly", "readwrite"],
    note: "Work only on `--cluster-port`. `CLUSTER` supports `INFO`, `KEYSLOT`, `MYID`, `NODES`, `SHARDS` and `SLOTS`.",
  },
  {
    commands: ["sentinel"],
    note: "Works only on `--sentinel-port`. It supports `CKQUORUM`, `GET-MASTER-ADDR-BY-NAME`, `MASTER`, `MASTERS`, `REPLICAS` and `SENTINELS`.",
  },
];

/** Groups whose commands Redis does not have. */
export const OWN_GROUPS: ReadonlySet<string> = new Set(["lock", "paxos"]);

/** The title of each `group` of the command specs, in order. */
export const COMMAND_GROUPS: ReadonlyMap<string, string> = new Map([
  ["string", "Strings"],
  ["generic", "Keys"],
  ["hash", "Hashes"],
  ["list", "Lists"],
  ["set", "Sets"],
  ["sorted-set", "Sorted sets"],
  ["lock", "Lock commands"],
  ["scripting", "Scripts"],
  ["pubsub", "Pub/Sub"],
  ["connection", "Connections"],
  ["transactions", "Transactions"],
  ["server", "Server"],
  ["paxos", "Cluster and tenant commands"],
  ["cluster", "Redis Cluster"],
  ["sentinel", "Redis Sentinel"],
]);
