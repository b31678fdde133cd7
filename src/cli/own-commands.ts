/** Defines the options of all subcommands except `serve`. */

export interface OwnOption {
  readonly name: string;
  /** The name of the value in the help text. Omit it for a flag that takes no value. */
  readonly placeholder?: string;
  readonly meaning: string;
  /** The default, as the help text describes it. */
  readonly default?: string;
  /** Another name for an option that takes a value. */
  readonly alias?: string;
  /** True if the option may be repeated. The values are joined with commas. */
  readonly repeats?: boolean;
}

export interface OwnCommand {
  /** The full name, such as `log dump`. Its first word is the topic for `paxlock help`. */
  readonly name: string;
  readonly options: readonly OwnOption[];
  /** Set for a command that does not accept the options of `serve`, because it contacts no node. */
  readonly rejectsServeOptions?: true;
  /** The names of the required positional arguments, such as `KEY`. */
  readonly operands?: readonly string[];
  /** True if the positional arguments may be omitted. */
  readonly hasOptionalOperands?: true;
  /** True if the last positional argument may be repeated. */
  readonly repeatsOperand?: true;
  /** True if a command line to run follows. It must come after `--` if it has options of its own. */
  readonly takesCommand?: boolean;
}

/** The number of nodes that `paxlock local` starts, and the number for which a new cluster has placement by default. */
export const LOCAL_NODES = { default: 3, max: 9, placed: 6 } as const;

export const LOCAL_AGENT_PORT = 6300;

export const LOCAL_COMMAND = {
  name: "local",
  options: [
    {
      name: "nodes",
      placeholder: "number",
      meaning: `Number of nodes, 1 to ${LOCAL_NODES.max}. With 1, the command is the same as paxlock serve --bootstrap yes, and the data is stored directly in --dir.`,
      default: String(LOCAL_NODES.default),
    },
    {
      name: "replicas",
      placeholder: "count",
      meaning:
        "Number of nodes that host each Paxos group: 3 or 5. With 0, every node hosts every group.",
      default: `3 for a new cluster of ${LOCAL_NODES.placed} nodes, otherwise 0`,
    },
    {
      name: "agent-port",
      placeholder: "port",
      meaning:
        "Port of an agent on 127.0.0.1, whose clients survive the failure of any node. With 0, or with one node, no agent starts.",
      default: `${LOCAL_AGENT_PORT} if --port is 6379, otherwise 0`,
    },
  ],
} as const satisfies OwnCommand;

const USER_OPTION = {
  name: "user",
  placeholder: "name",
  meaning: "User to log in as. The password comes from --requirepass-file.",
  default: "the default user",
} as const satisfies OwnOption;

/** The options that select the nodes to connect to and the user. */
const NODE_OPTIONS = [
  {
    name: "address",
    placeholder: "host:port",
    meaning:
      "Address of a node, or a URL such as redis://user:password@host:port. A rediss:// URL uses TLS, with --tls-ca-cert-file and, for a client certificate, --tls-cert-file and --tls-key-file. To give several addresses, repeat the option or separate them with commas. They are tried in order.",
    default: "--host and --port",
    repeats: true,
  },
  {
    name: "host",
    placeholder: "host",
    meaning:
      "Host name or IP address of a node that listens on --port. You can give several, as with --address.",
    default: "the address in --bind",
    repeats: true,
  },
  USER_OPTION,
] as const satisfies readonly OwnOption[];

/** How long `paxlock agent --ready` waits. */
export const AGENT_READY_WAIT_MS = { default: 3_000, max: 3_600_000 } as const;

/** How long a stopping agent waits for outstanding replies. It covers a failover. */
export const AGENT_STOP_MS = 10_000;

export const AGENT_COMMAND = {
  name: "agent",
  options: [
    {
      name: "address",
      placeholder: "host:port",
      meaning:
        "Client ports of the nodes, separated by commas. A rediss:// URL uses TLS, with --tls-ca-cert-file and, for a client certificate, --tls-cert-file and --tls-key-file.",
      default: "address in the --config file",
      repeats: true,
    },
    {
      name: "cluster-identity",
      placeholder: "digits",
      meaning:
        "Uses only the cluster with this identity, which PAXOS.IDENTITY returns, and its successors after a restore or split.",
      default:
        "cluster-identity in the --config file, or else the cluster of the earlier run, or else that of most addresses",
    },
    {
      name: "follow-nodes",
      meaning:
        "Also uses the nodes that the cluster announces. Needs TLS. Leave it off behind NAT or a tunnel. In the --config file, write: follow-nodes yes",
    },
    {
      name: "nodes-file",
      placeholder: "path",
      meaning:
        "Where the agent keeps its cluster's identity, and the followed nodes, across a restart.",
      default:
        "known-nodes.json in $STATE_DIRECTORY, or else beside the --config file; unless that is agent.conf, its name is prepended",
    },
    { ...USER_OPTION, default: "none, or the default user if a password is given" },
    {
      name: "unixsocket",
      placeholder: "path",
      meaning: "Listens on this Unix socket instead of a port. The umask sets its permissions.",
      default: "unixsocket in the --config file",
    },
    {
      name: "allow-remote",
      meaning:
        "Allows a --bind address other than loopback. Anyone who can reach it uses the agent's login, without TLS. In the --config file, write allow-remote yes.",
    },
    {
      name: "metrics-address",
      placeholder: "host:port",
      meaning:
        "Serves /metrics, /livez and /readyz over HTTP, without a login. An empty host means all interfaces.",
      default: "metrics-address in the --config file, or off",
    },
    {
      name: "ready",
      meaning:
        "Starts no agent. Waits until the agent with the same port or socket serves requests as the configured user in the configured cluster, and exits with 1 if it does not.",
    },
    {
      name: "check-install",
      placeholder: "directory",
      meaning:
        "Starts no agent. For install.sh: checks the --config file, and that neither a program nor an agent installed next to this directory has its port. Prints the addresses for the socket unit.",
    },
    {
      name: "wait",
      placeholder: "time",
      meaning: "How long --ready waits.",
      default: `${AGENT_READY_WAIT_MS.default / 1000}s`,
    },
  ],
} as const satisfies OwnCommand;

/** How long `paxlock status` waits for an answer. */
export const STATUS_WAIT_MS = { default: 3_000, max: 600_000 } as const;

export const STATUS_COMMAND = {
  name: "status",
  options: [
    ...NODE_OPTIONS,
    { name: "json", meaning: "Prints one line of JSON." },
    {
      name: "watch",
      meaning:
        "Prints the status every second until interrupted, for example to watch a new node catch up.",
    },
    {
      name: "quick",
      meaning:
        "Runs a health check: exits with 0 and prints nothing if this node can serve requests. Needs no valid login.",
    },
    {
      name: "before-stop",
      meaning:
        "Waits until this node can stop without costing a group its majority, and its peers have finished starting, and then exits with 0. For the next two minutes, or until it restarts, the same check on other nodes counts this node as stopped.",
    },
    {
      name: "wait",
      placeholder: "milliseconds",
      meaning: "How long to wait for each reply.",
      default: String(STATUS_WAIT_MS.default),
    },
  ],
} as const satisfies OwnCommand;

export const RESTART_DEFAULTS = {
  unit: "paxlock",
  config: "/etc/paxlock/node.conf",
  timeoutMs: 600_000,
} as const;

export const RESTART_COMMAND = {
  name: "restart",
  options: [
    {
      name: "unit",
      placeholder: "name",
      meaning: "The node's systemd unit.",
      default: RESTART_DEFAULTS.unit,
    },
    {
      name: "config",
      placeholder: "file",
      meaning: "The node's configuration file. PAXLOCK_CONFIG is not used.",
      default: RESTART_DEFAULTS.config,
    },
    {
      name: "timeout",
      placeholder: "time",
      meaning: "How long to wait for the restarted node to catch up.",
      default: `${RESTART_DEFAULTS.timeoutMs / 60_000}m`,
    },
  ],
} as const satisfies OwnCommand;

export const LOG_DUMP_COMMAND = {
  name: "log dump",
  rejectsServeOptions: true,
  options: [
    {
      name: "dir",
      placeholder: "directory",
      meaning: "Data directory of the node.",
      default: "./paxlock-data",
    },
    {
      name: "group",
      placeholder: "number",
      meaning: "Prints only this group.",
      default: "all groups",
    },
    {
      name: "from",
      placeholder: "index",
      meaning: "First log index to print.",
      default: "1",
    },
    { name: "json", meaning: "Prints one JSON object per line." },
  ],
} as const satisfies OwnCommand;

// --- commands about locks ---------------------------------------------------------------------------

/** The connection options of the lock commands, which also select a database. */
const ADDRESS_OPTIONS = [
  ...NODE_OPTIONS,
  {
    name: "db",
    placeholder: "number",
    meaning: "Database that contains the locks, 0 to 15.",
    default: "the database in the --address URL, otherwise 0",
  },
] as const satisfies readonly OwnOption[];

/** The defaults and limits of the time options of `paxlock exec`. */
export const EXEC_MS = {
  ttl: { default: 30_000, min: 300, max: 86_400_000 },
  wait: { max: 2 ** 31 - 1 },
  hold: { min: 100, max: 366 * 86_400_000 },
  killAfter: { default: 5_000, min: 0, max: 3_600_000 },
} as const;

export const EXEC_COMMAND = {
  name: "exec",
  operands: ["KEY"],
  takesCommand: true,
  options: [
    ...ADDRESS_OPTIONS,
    {
      name: "shared",
      meaning: "Acquires the lock in shared mode, which excludes only exclusive holders.",
    },
    {
      name: "permits",
      placeholder: "n/m",
      meaning:
        "Acquires n of m permits. For example, 1/3 lets three commands run at once. All users of the key must give the same m.",
    },
    {
      name: "wait",
      placeholder: "time",
      meaning:
        "How long to wait in the lock's queue, such as 30s, 5m or a number of milliseconds. With 0, the command does not wait.",
      default: "no limit, or 0 with --min-hold",
    },
    {
      name: "skip-if-held",
      meaning:
        "If the lock is taken, exits at once with code 0 and prints nothing. Other failures are still reported.",
    },
    {
      name: "min-hold",
      placeholder: "time",
      meaning:
        "Keeps the lock for at least this long after the grant, so that a cron job runs on only one host. paxlock still exits with the command, and the lock expires later.",
      default: "none",
    },
    {
      name: "max-hold",
      placeholder: "time",
      meaning:
        "Stops renewing the lock this long after the grant. The command is stopped as if the lock could not be renewed, and the exit code is 75.",
      default: "no limit",
    },
    {
      name: "ttl",
      placeholder: "time",
      meaning:
        "Length of the lease, at least 300ms. It is renewed while the command runs. If this machine fails, other clients wait up to this long.",
      default: "30s",
    },
    {
      name: "kill-after",
      placeholder: "time",
      meaning:
        "Time between SIGTERM and SIGKILL when the lock is lost or paxlock receives SIGTERM. A lock that cannot be renewed counts as lost this long before its lease ends, so that the command has stopped by then. In that case, the time is capped at less than a third of --ttl.",
      default: "5s",
    },
    {
      name: "priority",
      placeholder: "number",
      meaning:
        "Priority from 0 to 9. If the lock's policy is PRIORITY, higher values are served first.",
      default: "0",
    },
    {
      name: "owner",
      placeholder: "text",
      meaning:
        "Owner of the lock. Processes with the same owner do not exclude each other, so share it only with a nested command, as described above.",
      default: "128 random bits",
    },
    {
      name: "data",
      placeholder: "text",
      meaning: "Description of the holder, shown by paxlock locks and paxlock info.",
      default: "host, process id and program name",
    },
  ],
} as const satisfies OwnCommand;

/** The number of locks that `paxlock locks` shows. */
export const LOCKS_SHOWN = { default: 100, max: 100_000 } as const;

const TENANT_OPTION = {
  name: "tenant",
  placeholder: "name",
  meaning: "Uses the locks of this tenant. For administrators.",
  default: "the user's own tenant, if any",
} as const satisfies OwnOption;

export const TOP_SHOWN = 20;

export const TOP_SORTS = ["grants", "refused", "wait", "hold", "expired", "late"] as const;

export const TOP_COMMAND = {
  name: "top",
  options: [
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Shows only the locks of this database, 0 to 15.",
      default: "the database in the --address URL, otherwise all databases and tenants",
    },
    TENANT_OPTION,
    { name: "hour", meaning: "Covers the last hour instead of the last five minutes." },
    {
      name: "sort",
      placeholder: "column",
      meaning: `Sorts by one of ${TOP_SORTS.join(", ")}.`,
      default: "patterns in trouble first, then the busiest",
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: "Maximum number of patterns to show.",
      default: `${TOP_SHOWN}, or all with --json`,
    },
    { name: "once", meaning: "Prints the table once, even on a terminal." },
    { name: "json", meaning: "Prints one line of JSON per pattern, once." },
  ],
} as const satisfies OwnCommand;

export const LOCKS_COMMAND = {
  name: "locks",
  options: [
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Shows only the locks of this database, 0 to 15.",
      default: "the database in the --address URL, otherwise all",
    },
    TENANT_OPTION,
    {
      name: "watch",
      meaning:
        "Runs until interrupted. On a terminal, the table is updated in place. Otherwise, a new table is printed after each change.",
    },
    {
      name: "match",
      placeholder: "patterns",
      meaning: "Shows only keys that match one of these glob patterns, such as order:*,job:*.",
      default: "all",
      repeats: true,
    },
    {
      name: "owner",
      placeholder: "owner",
      meaning: "Shows only locks that this owner holds or waits for.",
      default: "all",
    },
    {
      name: "held",
      meaning: "Shows only held locks. With --owner, shows only locks that this owner holds.",
    },
    {
      name: "queued",
      meaning:
        "Shows only locks with waiters. With --owner, shows only locks that this owner waits for.",
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: `Maximum number of locks to show, up to ${LOCKS_SHOWN.max}. The output says if there are more.`,
      default: String(LOCKS_SHOWN.default),
    },
    {
      name: "json",
      meaning: "Prints one line of JSON per lock. With --watch, an empty line ends each update.",
    },
  ],
} as const satisfies OwnCommand;

export const INFO_COMMAND = {
  name: "info",
  operands: ["KEY"],
  options: [
    ...ADDRESS_OPTIONS,
    TENANT_OPTION,
    { name: "json", meaning: "Prints one line of JSON." },
  ],
} as const satisfies OwnCommand;

export const BREAK_COMMAND = {
  name: "break",
  operands: ["KEY"],
  options: [
    ...ADDRESS_OPTIONS,
    TENANT_OPTION,
    {
      name: "reason",
      placeholder: "text",
      meaning: "Reason for breaking the lock. paxlock info shows it for an hour.",
    },
    { name: "yes", meaning: "Skips the confirmation. Required without a terminal." },
  ],
} as const satisfies OwnCommand;

export const HISTORY_COMMAND = {
  name: "history",
  operands: ["KEY"],
  hasOptionalOperands: true,
  options: [
    { name: "owner", placeholder: "owner", meaning: "Shows only this owner.", default: "all" },
    {
      name: "from",
      alias: "since",
      placeholder: "time",
      meaning: "Start of the period. A duration such as 1h counts back from now. Also --since.",
      default: "no limit",
    },
    {
      name: "to",
      alias: "until",
      placeholder: "time",
      meaning:
        "End of the period. A time without a day is its first occurrence after --from. Also --until.",
      default: "no limit",
    },
    {
      name: "at",
      placeholder: "time",
      meaning: "Shows the holders and waiters of KEY at this time, instead of events.",
    },
    {
      name: "time-zone",
      placeholder: "name",
      meaning: "Time zone of the output and of times without an offset, such as Europe/Berlin.",
      default: "the zone of this machine",
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: `Maximum number of events, up to ${LOCKS_SHOWN.max}. The newest are shown.`,
      default: String(LOCKS_SHOWN.default),
    },
    { name: "json", meaning: "Prints one line of JSON, in the format of the HTTP API." },
    { name: "csv", meaning: "Prints CSV. Warnings go to standard error." },
    {
      name: "escaped",
      meaning:
        "Reads KEY and --owner as this command prints them, with \\xNN for a byte. Use it for names that are not UTF-8.",
    },
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Shows only this database, 0 to 15.",
      default: "the database in the --address URL, otherwise 0 with a KEY and all without",
    },
    {
      name: "tenant",
      placeholder: "name",
      meaning: "Shows the history of this tenant. For administrators.",
      default: "the user's tenant; without a KEY, administrators see all tenants",
    },
    {
      name: "cluster",
      placeholder: "id",
      meaning:
        "Shows the history of another cluster in the same database, such as the cluster from which this one was split. Give its cluster ID or history ID. For administrators.",
      default: "this cluster",
    },
  ],
} as const satisfies OwnCommand;

export const VERIFY_COMMAND = {
  name: "verify",
  options: NODE_OPTIONS,
} as const satisfies OwnCommand;

export const AGENTS_COMMAND = {
  name: "agents",
  options: [...NODE_OPTIONS, { name: "json", meaning: "Prints one line of JSON per agent." }],
} as const satisfies OwnCommand;

export const TENANTS_COMMAND = {
  name: "tenants",
  options: [...NODE_OPTIONS, { name: "json", meaning: "Prints one line of JSON per tenant." }],
} as const satisfies OwnCommand;

/** How long `paxlock member` waits for a change. */
export const MEMBER_TIMEOUT_MS = { default: 600_000, max: 86_400_000 } as const;

export const MEMBER_COMMAND = {
  name: "member",
  operands: ["ACTION", "ID", "NEW-ID", "HOST:PORT"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    {
      name: "timeout",
      placeholder: "time",
      meaning: "How long to wait for a change, such as 30s or 1h. With 0, there is no limit.",
      default: "10m",
    },
    {
      name: "dry-run",
      meaning: "Shows the plan of a removal and checks that it is possible. Changes nothing.",
    },
    { name: "yes", meaning: "Removes nodes without asking for confirmation on a terminal." },
    { name: "json", meaning: "Prints the list as one line of JSON." },
    ...NODE_OPTIONS,
  ],
} as const satisfies OwnCommand;

export const MOVE_COMMAND = {
  name: "move",
  options: [
    {
      name: "key",
      placeholder: "key",
      meaning: "Moves the hash slot of this key, including all other keys in that slot.",
    },
    {
      name: "slots",
      placeholder: "first-last",
      meaning:
        "Moves a range of hash slots between 0 and 16383, such as 0-8191. Separate several ranges with commas.",
      repeats: true,
    },
    {
      name: "tenant",
      placeholder: "name",
      meaning: "Moves this tenant's keys. Add --key or --slots to move only some of them.",
    },
    {
      name: "to",
      placeholder: "group",
      meaning: "Destination group.",
      default:
        "the open group with the fewest slots, among those that do not already own all of them; with placement, an empty group 0 comes last",
    },
    {
      name: "follow",
      placeholder: "move",
      meaning: "Shows the progress of the existing move with this number until it ends.",
    },
    {
      name: "cancel",
      placeholder: "move",
      meaning:
        "Cancels the move with this number. Slots that have already moved stay in their new group.",
    },
    ...NODE_OPTIONS,
    {
      name: "json",
      meaning: "Prints one JSON object per line. The last one contains the outcome.",
    },
  ],
} as const satisfies OwnCommand;

export const RESTORE_COMMAND = {
  name: "restore",
  operands: ["backup file or data directory"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    {
      name: "hold",
      placeholder: "time",
      meaning:
        "How long all keys stay unavailable after the restore. Give the longest lease that any client uses, such as 60s.",
      default: "the longest LEASE limit, if all clients belong to tenants that have one",
    },
    {
      name: "tokens-above",
      placeholder: "token",
      meaning:
        "New fencing tokens will be higher than this one. Needed only if the clock cannot give a safe value.",
    },
    {
      name: "drill",
      meaning:
        "Rehearses a restore. The old cluster is neither contacted nor recorded as replaced, so the new one can never stop it.",
    },
    {
      name: "force",
      meaning: "Restores although the old cluster may be running. It overrides no other check.",
    },
    {
      name: "old-cluster-stopped",
      meaning: "Confirms that the old nodes are stopped, if the command cannot check that.",
    },
    { name: "force-hold", meaning: "Accepts a hold that is shorter than a lease in the copy." },
    {
      name: "force-tokens",
      meaning: "Accepts a --tokens-above that is higher than the floor for today's date.",
    },
    { name: "cancel", meaning: "Discards an unfinished restore. It takes no copy." },
    { name: "dry-run", meaning: "Runs all checks and prints the plan, but changes nothing." },
    { name: "yes", meaning: "Does not ask for confirmation on a terminal." },
    ...NODE_OPTIONS,
  ],
} as const satisfies OwnCommand;

export const IMPORT_COMMAND = {
  name: "import",
  operands: ["URL"],
  options: [
    { name: "dry-run", meaning: "Reports what the import would do, and changes nothing." },
    {
      name: "match",
      placeholder: "patterns",
      meaning:
        "Copies only keys that match a glob pattern, such as lock:*. To give several patterns, repeat the option or separate them with commas. Write \\, to match a comma.",
      default: "all keys",
      repeats: true,
    },
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning:
        "Paxlock database that receives the keys, 0 to 15. The URL must then name one source database.",
      default: "the database in the --address URL, otherwise each key's database in Redis",
    },
    {
      name: "source-password-file",
      placeholder: "file",
      meaning: "File that contains the Redis password, which then stays out of the process list.",
      default: "the password in the URL",
    },
    {
      name: "source-ca-cert-file",
      placeholder: "file",
      meaning: "Certificate authorities that a rediss:// source is verified with.",
      default: "the public authorities that Node.js trusts",
    },
    {
      name: "source-cert-file",
      placeholder: "file",
      meaning: "Client certificate for a rediss:// source.",
    },
    {
      name: "source-key-file",
      placeholder: "file",
      meaning: "Unencrypted private key of that certificate.",
    },
    {
      name: "block-other-data",
      meaning:
        "Continues although Redis has keys that you did not select. They also become read-only.",
    },
    {
      name: "allow-unmatched",
      meaning:
        "Continues although a --match pattern selects no key. If the pattern is mistyped, Paxlock can grant a held lock to a second client.",
    },
    {
      name: "allow-partial",
      meaning:
        "Continues, and exits with 0, although some keys cannot be copied. If such a key is a held lock, Paxlock can grant it to a second client.",
    },
    {
      name: "skip-replicas",
      meaning:
        "Continues although some replicas cannot be blocked. Such a replica grants locks if it is promoted.",
    },
    {
      name: "allow-unsaved-block",
      meaning:
        "Continues although the write block cannot be saved in Redis's configuration file. A restarted Redis then grants locks again, unless you have added the block to its startup settings.",
    },
    {
      name: "already-blocked",
      meaning:
        "Copies the keys without blocking writes, because you have blocked them yourself. The import fails if it notices that a key changed during the copy.",
    },
    { name: "yes", meaning: "Skips the confirmation on a terminal." },
  ],
} as const satisfies OwnCommand;

export const ABANDON_COMMAND = {
  name: "abandon",
  operands: ["GROUP"],
  options: [
    {
      name: "hold",
      placeholder: "time",
      meaning:
        "How long the recovered hash slots stay closed: the longest lease that any client uses. Required unless every client belongs to a tenant with a LEASE limit.",
    },
    {
      name: "empty",
      meaning: "Gives up the keys of the group instead of loading a surviving replica.",
    },
    {
      name: "tokens-above",
      placeholder: "token",
      meaning:
        "Highest fencing token that any client has received. Needed only if the command asks for it.",
    },
    { name: "force-hold", meaning: "Accepts a hold that is shorter than a known lease." },
    {
      name: "force-tokens",
      meaning: "Accepts a --tokens-above that is higher than the floor for today.",
    },
    { name: "dry-run", meaning: "Shows the plan and changes nothing." },
    { name: "yes", meaning: "Skips the confirmation. Required without a terminal." },
    ...NODE_OPTIONS,
  ],
} as const satisfies OwnCommand;

export const BACKUP_COMMAND = {
  name: "backup",
  operands: ["FILE"],
  options: [
    {
      name: "verify",
      meaning: "Checks an existing backup and prints a summary of its contents.",
    },
    {
      name: "partial",
      meaning: "Leaves out groups that have lost their majority, instead of failing.",
    },
    ...NODE_OPTIONS,
  ],
} as const satisfies OwnCommand;

export const SPLIT_COMMAND = {
  name: "split",
  options: [
    {
      name: "nodes",
      placeholder: "id,...",
      meaning: "Nodes that form the new cluster, separated by commas.",
      repeats: true,
    },
    {
      name: "tenants",
      placeholder: "name,...",
      meaning: "Tenants that go with these nodes, separated by commas.",
      repeats: true,
    },
    {
      name: "dry-run",
      meaning:
        "Shows the plan, checks that the split is possible and lists the connections on the wrong side. Changes nothing.",
    },
    { name: "yes", meaning: "Does not ask for confirmation on a terminal." },
    {
      name: "force",
      meaning:
        "Does not wait for connections on the wrong side, or for unreachable nodes. These connections are closed, and their session-bound locks are released.",
    },
    {
      name: "cancel",
      meaning: "Cancels the split in progress, unless it has passed the point of no return.",
    },
    ...NODE_OPTIONS,
    {
      name: "json",
      meaning: "Prints one JSON object per line. The last one contains the outcome.",
    },
  ],
} as const satisfies OwnCommand;

export const CHECK_COMMAND = { name: "check", options: [] } as const satisfies OwnCommand;

export const CALL_TIMEOUT_MS = { default: 10_000, max: 86_400_000 } as const;

export const CALL_COMMAND = {
  name: "call",
  operands: ["COMMAND"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    {
      name: "timeout",
      placeholder: "time",
      meaning: "How long to wait for each reply. Raise it for a command that blocks.",
      default: "10s",
    },
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning: "Database in which the commands run, 0 to 15.",
      default: "the database in the --address URL, otherwise 0",
    },
  ],
} as const satisfies OwnCommand;

// --- commands that generate files -------------------------------------------------------------------

const GENERATED_DIR_OPTION = {
  name: "dir",
  placeholder: "directory",
  meaning: "Directory that contains the generated directories.",
  default: "the current directory",
} as const satisfies OwnOption;

/** The default ports of a generated cluster, by option. */
export const INIT_PORTS = {
  "tls-port": 6379,
  "peer-port": 16379,
  "sentinel-port": 26379,
  "cluster-port": 7379,
  "https-port": 8443,
} as const;

function initPort(name: keyof typeof INIT_PORTS, users: string): OwnOption {
  const meaning = `Port of every node for ${users}.`;
  return { name, placeholder: "port", meaning, default: String(INIT_PORTS[name]) };
}

export const INIT_COMMAND = {
  name: "init",
  rejectsServeOptions: true,
  operands: ["HOST"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    GENERATED_DIR_OPTION,
    { name: "add", meaning: "Writes the directory of a node that joins on HOST." },
    {
      name: "replace",
      placeholder: "id",
      meaning:
        "Writes the directory of a node that replaces this one, on the same host or on HOST.",
    },
    { name: "remove", placeholder: "id", meaning: "Removes this node from the files." },
    {
      name: "restore",
      meaning:
        "Writes the nodes of a new cluster that waits for paxlock restore, on the same hosts or the given ones. The CA and the passwords stay the same.",
    },
    { name: "renew", meaning: "Issues a new certificate to every node." },
    {
      name: "ca",
      placeholder: "add|switch|drop",
      meaning:
        "Replaces the CA in three steps: trusts a new CA, issues the certificates from it, and stops trusting the old one. Install the files after each step.",
    },
    {
      name: "extra-hosts",
      placeholder: "host,...",
      meaning:
        "Further addresses or names for every certificate, such as that of a load balancer. With --renew, it replaces the earlier list.",
      repeats: true,
    },
    {
      name: "cluster-id",
      placeholder: "name",
      meaning: "Name of the new cluster.",
      default: "paxlock and a random suffix",
    },
    initPort("tls-port", "clients and agents"),
    initPort("peer-port", "the other nodes"),
    initPort("sentinel-port", "Sentinel clients"),
    initPort("cluster-port", "Cluster clients"),
    initPort("https-port", "the dashboard, the metrics and the HTTP API"),
  ],
} as const satisfies OwnCommand;

export const APP_AGENT_PORT = 6379;

/** The first of the ports that are suggested for agents. Unlike the default, Redis does not use it. */
export const SUGGESTED_AGENT_PORT = 6300;

/**
 * The limits of a new application. They bound its memory. There is no `LEASE`, because several libraries need keys
 * without an expiry, and no `RATE`, because tenants get fair shares without one.
 */
export const APP_LIMITS = "LOCKS 100000 WAITERS 10000 BYTES 67108864";

export const APP_COMMAND = {
  name: "app",
  operands: ["ACTION", "NAME"],
  hasOptionalOperands: true,
  options: [
    GENERATED_DIR_OPTION,
    {
      name: "agent-port",
      placeholder: "port",
      meaning: "Port on which the agent listens. Give each application its own, from 6300 up.",
      default: String(APP_AGENT_PORT),
    },
    ...NODE_OPTIONS,
  ],
} as const satisfies OwnCommand;

export const KUBERNETES_COMMAND = {
  name: "kubernetes",
  operands: ["ACTION", "SETTINGS"],
  hasOptionalOperands: true,
  options: [],
} as const satisfies OwnCommand;

export const PASSWORD_COMMAND = {
  name: "password",
  operands: ["USER"],
  options: [
    GENERATED_DIR_OPTION,
    {
      name: "drop-old",
      meaning: "Removes all passwords of the user but the one in its directory.",
    },
    {
      name: "force",
      meaning: "With --drop-old: continues although a connected agent still has an old password.",
    },
    ...NODE_OPTIONS,
  ],
} as const satisfies OwnCommand;
