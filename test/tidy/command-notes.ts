/**
 * How the commands stand beside Redis 7.2: what differs on purpose, in a few words for the table of
 * `docs/reference/commands.md`. A command that is not named here does what it does there.
 *
 * What the differential test allows stands in `test/differential/meant-differences.ts`; here is
 * what a reader who looks up one command should know.
 */

const SPLIT = "with keys of several groups, not at one moment";
const GROUP_BY_GROUP = "several groups one after the other, not at one moment";
const ONE_PORT = "on the port of `--cluster-port`; elsewhere as with cluster mode off";
const AGAIN = "with a count below 0 no more than 100,000 at once";
const SCRIPT = "bounded, and past a bound all its effects are undone";

/** By the command's name. */
export const COMMAND_NOTES: ReadonlyMap<string, string> = new Map([
  ["set", "`IFEQ` and `IFNE` are those of Redis 8.4"],
  ["delex", "Redis 8.4, without `IFDEQ` and `IFDNE`"],
  ["delifeq", "Valkey 9"],
  ["mget", SPLIT],
  ["del", SPLIT],
  ["exists", SPLIT],
  ["touch", `${SPLIT}; reads leave no trace`],
  ["unlink", SPLIT],
  ["keys", GROUP_BY_GROUP],
  ["scan", "cursors are numbers of our own"],
  ["randomkey", GROUP_BY_GROUP],
  ["dbsize", `${GROUP_BY_GROUP}; counts due keys that are not taken away yet`],
  ["flushall", `${GROUP_BY_GROUP}; \`ASYNC\` and \`SYNC\` are the same`],
  ["flushdb", `${GROUP_BY_GROUP}; \`ASYNC\` and \`SYNC\` are the same`],
  ["object", "`IDLETIME` counts from the last write"],
  ["hrandfield", AGAIN],
  ["srandmember", AGAIN],
  ["zrandmember", AGAIN],
  ["wait", "0 at once: there are no Redis replicas"],
  ["waitaof", "1 and 0 at once: what is answered is on disk"],
  ["eval", SCRIPT],
  ["evalsha", SCRIPT],
  ["eval_ro", SCRIPT],
  ["evalsha_ro", SCRIPT],
  [
    "script",
    "no debugger; `KILL` never finds one, for a script ends at its bounds; in a transaction `EXISTS` " +
      "tells what the node has applied, which may be a moment behind what another node has answered",
  ],
  ["subscribe", "`__lock@<db>__:<key>` tells what happens to a lock"],
  ["psubscribe", "of 4,096 patterns a node at most"],
  [
    "publish",
    "reaches subscribers of all nodes and counts those of this one, as in a Redis cluster; a script is " +
      "answered 0; channels that begin with `__lock@` are the server's",
  ],
  [
    "spublish",
    "reaches subscribers of all nodes and counts those of this one; a script is answered 0",
  ],
  ["pubsub", "of all nodes: an error where one does not answer"],
  ["client", "no `PAUSE`, `UNPAUSE`"],
  [
    "exec",
    "4,096 commands, and answers of 8 MB; what waits is answered at once; what " +
      "cannot be part of it, `SUBSCRIBE` say, is an error in its place; `PUBLISH` answers 0",
  ],
  ["acl", "[users](../security.md#users) of the whole cluster; no `LOAD` and `SAVE`, no selectors"],
  [
    "tenant",
    "[tenants](../security.md#tenants) share the cluster, each with keys and limits of its own",
  ],
  ["config", "parameters that Paxlock has; `REWRITE` is refused"],
  ["info", "fields with something to tell, and a section `Paxlock`"],
  ["lastsave", "the time of the last checkpoint"],
  [
    "monitor",
    "a script is one line, without its commands; a monitor is not shown its own; of a long command the first megabyte is shown",
  ],
  ["slowlog", "times hold the wait for the disk"],
  [
    "shutdown",
    "its options make no difference: all is on disk already; the connection may close before the process has ended",
  ],
  ["asking", ONE_PORT],
  ["cluster", `${ONE_PORT}; what tells of the nodes, and \`KEYSLOT\``],
  ["readonly", ONE_PORT],
  ["readwrite", ONE_PORT],
  [
    "sentinel",
    "on the port of `--sentinel-port`, which knows little else; what asks for the master",
  ],
]);

/** Groups whose commands Redis does not have. */
export const OWN_GROUPS: ReadonlySet<string> = new Set(["lock", "paxos"]);

/** The groups of commands, in order, by what `group` in their spec says. */
export const COMMAND_GROUPS: ReadonlyMap<string, string> = new Map([
  ["string", "Strings, which are exclusive locks"],
  ["generic", "Keys"],
  ["hash", "Hashes"],
  ["list", "Lists"],
  ["set", "Sets"],
  ["sorted-set", "Sorted sets"],
  ["lock", "Locks"],
  ["scripting", "Scripts"],
  ["pubsub", "Publish and subscribe"],
  ["connection", "Connections"],
  ["transactions", "Transactions"],
  ["server", "Server"],
  ["paxos", "Cluster"],
  ["cluster", "Redis Cluster"],
  ["sentinel", "Redis Sentinel"],
]);
