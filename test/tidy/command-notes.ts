/**
 * Notes for `docs/reference/commands.md` on how individual commands differ from Redis 7.2. The differences that the
 * differential tests allow are listed in `test/differential/meant-differences.ts`.
 */

export interface CommandNote {
  readonly commands: readonly string[];
  /** The text of the note, in Markdown. */
  readonly note: string;
}

export const COMMAND_NOTES: readonly CommandNote[] = [
  {
    commands: ["delex"],
    note: "`DELEX key IFEQ value` deletes a key if its value matches, as in Redis 8.4. `IFNE` is supported, but `IFDEQ` and `IFDNE` are not.",
  },
  { commands: ["delifeq"], note: "`DELIFEQ key value` equals `DELEX key IFEQ value`." },
  {
    commands: ["mget", "del", "unlink", "exists", "touch", "keys", "randomkey", "dbsize"],
    note: "Not atomic across groups.",
  },
  {
    commands: ["flushall", "flushdb"],
    note: "Not atomic across groups. `ASYNC` and `SYNC` are ignored.",
  },
  { commands: ["scan"], note: "Cursors have a different format." },
  { commands: ["hscan", "sscan", "zscan"], note: "Return the whole collection in one call." },
  {
    commands: ["hrandfield", "srandmember", "zrandmember"],
    note: "A negative count can request at most 100,000 elements.",
  },
  {
    commands: ["waitaof"],
    note: "Immediately returns `[1, 0]`, because acknowledged writes are already on disk.",
  },
  {
    commands: ["script"],
    note: "There is no debugger, and `KILL` always returns `NOTBUSY`. Inside a transaction, `SCRIPT EXISTS` may miss a script that was just loaded through another node.",
  },
  {
    commands: ["exec"],
    note: "In a transaction, blocking commands return immediately, and `PUBLISH` returns 0. A command that cannot run in a transaction, such as `SUBSCRIBE`, yields an error in the `EXEC` reply.",
  },
  {
    commands: ["publish", "spublish"],
    note: "Messages reach subscribers on all nodes, but the reply counts only this node's subscribers, as in Redis Cluster.",
  },
  {
    commands: ["pubsub"],
    note: "Reports the subscriptions on all nodes, and fails if any node does not reply.",
  },
  {
    commands: ["acl"],
    note: "[Users](../security.md#users) are replicated. Rules that name unsupported Redis commands are accepted but ignored.",
  },
  { commands: ["config"], note: "`REWRITE` returns an error." },
  {
    commands: ["info"],
    note: "Omits fields that do not apply, and adds a `Paxlock` section. A tenant sees only constants and its own usage.",
  },
  {
    commands: ["lastsave"],
    note: "Returns the time of the node's last checkpoint.",
  },
  {
    commands: ["role"],
    note: "Reports a master while the node is [ready](../monitoring.md#health-checks), and otherwise a replica.",
  },
  {
    commands: ["monitor"],
    note: "Shows only the commands that other clients send to this node, not those run by scripts. Commands longer than 1 MB are truncated.",
  },
  { commands: ["slowlog"], note: "Logged durations include waiting for disk writes." },
  {
    commands: ["shutdown"],
    note: "Ignores its options, because all data is already on disk. The connection may close before the process exits.",
  },
  {
    commands: ["cluster", "asking", "readonly", "readwrite"],
    note: "Work only on `--cluster-port`. `CLUSTER` supports `INFO`, `KEYSLOT`, `LINKS`, `MYID`, `NODES`, `REPLICAS`, `SHARDS` and `SLOTS`.",
  },
  {
    commands: ["sentinel"],
    note: "Works only on `--sentinel-port`, and supports `CKQUORUM`, `GET-MASTER-ADDR-BY-NAME`, `MASTER`, `MASTERS`, `REPLICAS` and `SENTINELS`.",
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
