/** The commands of `paxlock`. The dispatcher and the help both read this table. */
import {
  ABANDON_COMMAND,
  AGENT_COMMAND,
  AGENT_STOP_MS,
  AGENTS_COMMAND,
  APP_COMMAND,
  APP_LIMITS,
  BACKUP_COMMAND,
  BREAK_COMMAND,
  CALL_COMMAND,
  CHECK_COMMAND,
  EXEC_COMMAND,
  HISTORY_COMMAND,
  IMPORT_COMMAND,
  INFO_COMMAND,
  INIT_COMMAND,
  KUBERNETES_COMMAND,
  LOCAL_COMMAND,
  LOCKS_COMMAND,
  LOG_DUMP_COMMAND,
  MEMBER_COMMAND,
  MOVE_COMMAND,
  PASSWORD_COMMAND,
  RESTART_COMMAND,
  RESTORE_COMMAND,
  SPLIT_COMMAND,
  STATUS_COMMAND,
  TENANTS_COMMAND,
  TOP_COMMAND,
  VERIFY_COMMAND,
  type OwnCommand,
} from "./own-commands.ts";

export interface Page {
  readonly command: OwnCommand;
  readonly does: string;
  readonly usage: string;
  readonly paragraphs: readonly string[];
}

interface Command {
  readonly name: string;
  /** The line in `paxlock --help`. */
  readonly summary: string;
  /** Commands are loaded on demand, so that help and version do not pay for the logger and the storage engine. */
  readonly load: () => Promise<(argv: readonly string[]) => Promise<void>>;
  readonly needsPosix?: true;
  /** Set for a command that most users never need. The help lists these last. */
  readonly isAdvanced?: true;
  /** The text of `paxlock help NAME`. That of `serve` is generated from the server's options. */
  readonly page: Page | "server options";
}

const WHERE =
  "To locate the node, use --address, or the same options that you pass to paxlock serve. Several addresses are tried in order.";

export const COMMANDS: readonly Command[] = [
  {
    name: "serve",
    summary: "Starts a node.",
    load: async () => (await import("./serve.ts")).serve,
    needsPosix: true,
    page: "server options",
  },
  {
    name: "agent",
    summary: "Keeps an application's connections open when a node fails.",
    load: async () => (await import("./agent/agent.ts")).agent,
    page: {
      command: AGENT_COMMAND,
      does: "keeps an application's connections open when a node fails.",
      usage:
        "paxlock agent --address host:port,... [--port port] [--config file]\n" +
        "       paxlock agent --ready [--wait time] [--port port] [--config file]",
      paragraphs: [
        "Run the agent on the application's machine or in its pod. The application connects to redis://localhost:6379, or to the --port that you choose. When a node fails, the agent switches to another node, and no request runs twice. The agent may start before the cluster.",
        "With --user or a password, the agent logs in for the application. Otherwise, the application logs in itself. The addresses, the password and the certificates are read again when their files change, and on SIGHUP.",
        `SIGTERM and SIGINT stop the agent after it has delivered the outstanding replies, or after ${AGENT_STOP_MS / 1000} seconds. A second signal stops it immediately.`,
        "Exit codes: 0 graceful stop, or the agent is ready; 1 the port cannot be opened, or the agent is not ready; 2 invalid option or file.",
      ],
    },
  },
  {
    name: "check",
    summary: "Checks a node's configuration without starting the node.",
    load: async () => (await import("./check.ts")).check,
    needsPosix: true,
    page: {
      command: CHECK_COMMAND,
      does: "checks a node's configuration without starting the node.",
      usage: "paxlock check [--config file] [--serve-option value]...",
      paragraphs: [
        "Checks the options, the password file and the TLS files, that the peer certificate names this node's host, and that the node may use its data directory. The command opens no port and contacts no peer, so it also works while the node runs.",
        "Exit codes: 0 the configuration is valid; 1 the node cannot use its data directory; 2 invalid option or file; 78 the node must not serve with its data directory.",
      ],
    },
  },
  {
    name: "local",
    summary: "Starts a three-node trial cluster on this machine, as npm start does.",
    load: async () => (await import("./local/local.ts")).local,
    needsPosix: true,
    page: {
      command: LOCAL_COMMAND,
      does: "starts a cluster on this machine, with one process per node.",
      usage: "paxlock local [--nodes number] [--serve-option value]...",
      paragraphs: [
        "Node 1 listens for clients on --port (6379), node 2 on the next port, and so on. Each node's peer port is 10000 higher. The data is stored under --dir (./paxlock-data) in node-1, node-2 and so on, next to each node's log file. The number of nodes and the first port cannot change once the directory exists. Options of paxlock serve are passed to every node, except those that must differ between nodes. With --history embedded, this process also runs a database for the lock history, in the subdirectory embedded-history.",
        "On a terminal, a live screen shows the nodes, their addresses and process ids, and the group leaders. Otherwise, each change is printed as a line. A node that exits is shown as down while the others keep running. To restart it, press Enter, or restart the whole cluster.",
        "SIGTERM, SIGINT (Ctrl-C) and closing the terminal stop all nodes gracefully. A second signal stops them immediately, without losing acknowledged writes. Under nohup, they keep running without the terminal. The nodes also stop if this process is killed.",
        "Exit codes: 0 graceful stop; 1 a node could not start, or all nodes exited; 2 invalid option.",
      ],
    },
  },
  {
    name: "init",
    summary: "Writes the files of a secure cluster: paxlock init HOST HOST HOST.",
    load: async () => (await import("./init/init.ts")).init,
    needsPosix: true,
    page: {
      command: INIT_COMMAND,
      does: "writes the files of a secure cluster, and keeps them up to date.",
      usage:
        "paxlock init HOST... [--option value]...\n" +
        "       paxlock init --add HOST | --replace ID [HOST] | --remove ID\n" +
        "       paxlock init --renew | --ca STEP | --restore [HOST]...",
      paragraphs: [
        "Writes one directory for each machine, with its configuration, certificate, systemd units and an install script, and the directories admin and prometheus. HOST is the IP address or name at which clients and other nodes reach a machine. The command contacts no machine, replaces no directory, and prints the next steps.",
        "The other forms work on the same directories. They rewrite only the certificates and the lists of members, and keep your other changes. The directories of former nodes move to retired.",
        "Exit codes: 0 success; 1 a directory exists, a file is missing or cannot be written, or a step of --ca is out of order; 2 invalid option.",
      ],
    },
  },
  {
    name: "app",
    summary: "Creates an application's tenant, user and agent: paxlock app create billing.",
    load: async () => (await import("./init/app.ts")).app,
    needsPosix: true,
    page: {
      command: APP_COMMAND,
      does: "creates an application's tenant and user, and the files of its agent.",
      usage: "paxlock app create NAME [--agent-port port] [--dir directory]",
      paragraphs: [
        `The tenant and the user are both called NAME. A new tenant gets the limits ${APP_LIMITS}, which TENANT SET changes. The user may not run FLUSHDB or FLUSHALL. The directory app-NAME has the password, the application's URL with that login, the agent's configuration and systemd units, and an install script. The agent uses the addresses and the CA that this command uses.`,
        "If the directory exists, it stays unchanged and a missing user gets its password, so you can repeat the command. Only a directory without a socket unit gets new units and a new install script. An existing user is never changed.",
        WHERE,
        "Exit codes: 0 success; 1 the user exists with another password, a file cannot be written, or the server returned an error; 2 invalid option; 69 no node replied or had a majority; 130 interrupted.",
      ],
    },
  },
  {
    name: "password",
    summary: "Changes the password of the administrator, of prometheus or of an application.",
    load: async () => (await import("./init/password.ts")).password,
    needsPosix: true,
    page: {
      command: PASSWORD_COMMAND,
      does: "changes a password that paxlock init or paxlock app has generated.",
      usage: "paxlock password USER [--drop-old [--force]] [--dir directory]",
      paragraphs: [
        "USER is default for the administrator, prometheus, or an application's name. The command adds a new password to the user, and writes it to the generated directories. Install those again, or give the application its new URL, and then repeat the command with --drop-old. Until then, both passwords work. --drop-old fails while a connected agent or its application still uses an old password.",
        WHERE,
        "Exit codes: 0 success; 1 the user or its directory does not exist, their passwords differ, an agent has an old password, or the server returned an error; 2 invalid option; 69 no node replied or had a majority; 130 interrupted.",
      ],
    },
  },
  {
    name: "restart",
    summary: "Restarts this machine's node under systemd, once the cluster can spare it.",
    load: async () => (await import("./admin/restart.ts")).restart,
    needsPosix: true,
    page: {
      command: RESTART_COMMAND,
      does: "restarts this machine's node, once the cluster can spare it.",
      usage: "paxlock restart [--unit name] [--config file] [--timeout time]",
      paragraphs: [
        "Checks the configuration, waits as paxlock status --before-stop does, restarts the systemd unit, and waits until the node has caught up in all of its groups. A node that is not running is started at once. Run the command as root. If the unit passes other options to paxlock serve, pass them to this command too.",
        "Exit codes: 0 the node has caught up; 1 systemctl failed, or the node exited; 2 invalid option, file or unit; 69 the running node cannot be reached; 78 the node must not serve with its data directory; 124 the node did not catch up in time.",
      ],
    },
  },
  {
    name: "status",
    summary: "Shows the nodes, leaders and lag of a cluster. Exits with 1 if unhealthy.",
    load: async () => (await import("./admin/status.ts")).status,
    page: {
      command: STATUS_COMMAND,
      does: "shows the status of a cluster.",
      usage: "paxlock status [--address host:port] [--json | --watch | --quick]",
      paragraphs: [
        "Lists each node with its addresses and whether it is up. For each group, it shows the leader, the ballot, the chosen and applied log indexes, the remaining leader lease, and the lag of each follower. It also shows how many more node failures the cluster tolerates, and the progress of membership changes and of new nodes that are catching up.",
        "If the user may run PAXOS.GROUPS and PAXOS.MOVES and group 0 has a leader, the output also includes each group's state and number of hash slots, and the progress of active moves. The command connects to one node, which queries the others.",
        WHERE,
        "Exit codes: 0 healthy; 1 a group has no leader, a node is down, degraded or rejected, a disk rejects writes, or the history is not being stored (the reason is printed); 2 invalid option.",
      ],
    },
  },
  {
    name: "call",
    summary: "Sends any command to the cluster: paxlock call PAXOS.PREFER NODE 1.",
    load: async () => (await import("./admin/call.ts")).call,
    page: {
      command: CALL_COMMAND,
      does: "sends any command, and prints its reply.",
      usage: "paxlock call [--option value]... [--] [COMMAND [ARGUMENT]...]",
      paragraphs: [
        "Put -- before a command if one of its arguments starts with a dash. Without a COMMAND, the commands are read from standard input, one per line and quoted as in a configuration file. A comment needs its own line. This keeps passwords out of the process list. The first error ends the run, and no command is sent twice.",
        WHERE,
        "Exit codes: 0 success; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority.",
      ],
    },
  },
  {
    name: "member",
    summary: "Lists, adds, removes, replaces or moves the nodes of a cluster.",
    load: async () => (await import("./admin/member.ts")).member,
    page: {
      command: MEMBER_COMMAND,
      does: "lists or changes the nodes of a cluster.",
      usage:
        "paxlock member list [--json]\n" +
        "       paxlock member add ID HOST:PORT\n" +
        "       paxlock member remove ID... [--dry-run] [--yes]\n" +
        "       paxlock member replace OLD-ID NEW-ID HOST:PORT\n" +
        "       paxlock member update ID HOST:PORT",
      paragraphs: [
        "HOST:PORT is a node's peer address. list shows each member as up, down or rejected, with the reason. add waits until the new node has caught up; start it with --join yes and an unused ID, before or after the command. remove waits until the nodes have left every group, which includes moving their replicas if placement is on. Name all leaving nodes in one command, so that no replica moves to one of them. It also accepts a peer address or host instead of an ID. replace runs add and then remove. update records a new address for a node that keeps its data, and waits until the node is up.",
        "remove and replace first print their plan on standard error, and on a terminal ask for confirmation. A change shows its progress, and waits for elections and earlier changes. You can interrupt the command and run it again, and repeating a completed change succeeds. A removal that would leave no working majority is refused, and an even number of voters causes a warning.",
        WHERE,
        "Exit codes: 0 success; 1 the change was refused or not confirmed, or the new node is rejected; 2 invalid option; 69 no member replied, or there was no leader for 30 seconds; 124 --timeout has passed; 130 interrupted. After 69, 124 and 130, a step that has started continues.",
      ],
    },
  },
  {
    name: "log",
    summary: "Prints the log of a stopped node: paxlock log dump --dir ./paxlock-data.",
    isAdvanced: true,
    load: async () => (await import("./log-dump.ts")).log,
    page: {
      command: LOG_DUMP_COMMAND,
      does: "prints the log of a stopped node.",
      usage: "paxlock log dump --dir directory [--group number] [--from index] [--json]",
      paragraphs: [
        "For each group, prints the promised ballot, the log index of the latest checkpoint, and every later log record with its index, ballot, timestamps and operations. An index can appear again with a higher ballot, in which case the last record is the valid one. The command changes nothing. It cannot read a directory that a node has open, so stop the node first.",
        "Exit codes: 0 success; 1 the directory is in use, damaged or not a Paxlock data directory; 2 invalid option.",
      ],
    },
  },
  {
    name: "exec",
    summary: "Runs a command while holding a lock: paxlock exec nightly -- make report.",
    load: async () => (await import("./exec/exec.ts")).exec,
    needsPosix: true,
    page: {
      command: EXEC_COMMAND,
      does: "runs a command while holding a lock.",
      usage: "paxlock exec [--option value]... KEY [--] command [argument]...",
      paragraphs: [
        "Waits in the lock's queue, runs the command once the lock is granted, renews the lease while the command runs, and releases the lock when it exits. Put -- before a command that has options of its own. The command receives the key in PAXLOCK_KEY, the fencing token in PAXLOCK_TOKEN and the owner in PAXLOCK_OWNER.",
        'Deadlocks are detected between owners, and each paxlock exec has its own owner. If the command acquires another lock, pass the owner on so that a cycle can be detected: paxlock exec --owner "$PAXLOCK_OWNER" OTHER-KEY. Only one command at a time may use that owner. Do not use it for the same lock again, because an owner is immediately granted a lock that it already holds.',
        "If the lock cannot be renewed or is broken, the command and its child processes receive SIGTERM, then SIGKILL after --kill-after, and paxlock waits until they have all exited. This covers every process in the command's session. On systems without /proc it covers the process group, and on a terminal only the command itself.",
        "Signals are forwarded to the command, except SIGINT and SIGQUIT on a terminal, which already sends them to both processes. After SIGTERM or a forwarded SIGINT, the command is stopped as if the lock were lost, and only then is the lock released. Raise --kill-after for a command that stops slowly. If the command exits by itself, its background processes keep running without the lock.",
        "If paxlock itself is killed, the command is stopped in the same way, and the lock expires with its lease. Ctrl-Z suspends both processes, and the lock is lost if they stay suspended for longer than the lease. Never send SIGSTOP to paxlock alone, because the command would keep running while nothing renews the lock.",
        "If the lock is revoked with LOCK.REVOKE, paxlock prints a message to standard error, and the command keeps running.",
        WHERE,
        "Exit codes: the command's exit code, or 128 plus the number of the signal that killed it; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority; 73 the lock was not acquired within --wait; 75 the lock was lost; 126 the command is not executable; 127 the command was not found. If paxlock itself exits with 1, 2, 69 or 73, the command never started, and the reason is printed to standard error.",
      ],
    },
  },
  {
    name: "locks",
    summary: "Lists locks with their holders and waiters, once or as a live table.",
    load: async () => (await import("./locks/locks.ts")).locks,
    page: {
      command: LOCKS_COMMAND,
      does: "lists locks with their holders and waiters.",
      usage:
        "paxlock locks [--watch] [--match pattern] [--owner name] [--held | --queued]\n" +
        "                     [--limit number] [--json]",
      paragraphs: [
        "Prints one row for each holder, with its fencing token, hold time and remaining lease, and one row for each of the first five waiters. With --watch, the command runs until you press Ctrl-C.",
        WHERE,
        "Exit codes: 0 success; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority.",
      ],
    },
  },
  {
    name: "top",
    summary: "Shows contention, hold times and leases that are too short, by name pattern.",
    load: async () => (await import("./locks/top.ts")).top,
    page: {
      command: TOP_COMMAND,
      does: "shows lock statistics by name pattern.",
      usage: "paxlock top [--hour] [--sort column] [--limit number] [--once | --json]",
      paragraphs: [
        "Prints one row for each pattern, such as order:*, and a warning for each lease that is too short. The column refused counts attempts on a busy lock, and late counts owners that tried to release or renew after their lease had expired. On a terminal, the table is updated until you press Ctrl-C.",
        WHERE,
        "Exit codes: 0 success, even with warnings; 1 the server returned an error; 2 invalid option; 69 no node replied.",
      ],
    },
  },
  {
    name: "info",
    summary: "Shows the details of one lock: paxlock info nightly.",
    load: async () => (await import("./locks/lock-info.ts")).info,
    page: {
      command: INFO_COMMAND,
      does: "shows the details of one lock.",
      usage: "paxlock info [--json] KEY",
      paragraphs: [
        "Prints the lock's holders with their token, lease, address, session and data. It also prints the first twenty waiters, any recent revoke or break, and the lock's options.",
        WHERE,
        "Exit codes: 0 success, even if the lock is free; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority.",
      ],
    },
  },
  {
    name: "break",
    summary: "Releases a lock by force, after confirmation: paxlock break nightly.",
    load: async () => (await import("./locks/lock-break.ts")).breakLock,
    page: {
      command: BREAK_COMMAND,
      does: "releases a lock by force.",
      usage: "paxlock break [--reason text] [--yes] KEY",
      paragraphs: [
        "The lock passes to the next waiter. The former holder may not notice until its next renewal, and can keep working until then. Only a resource that rejects old fencing tokens is protected from such a holder. To ask the holder to release the lock instead, use LOCK.REVOKE.",
        WHERE,
        "Exit codes: 0 the lock was broken; 1 the lock was free, you declined, or the server returned an error; 2 invalid option, or no terminal for the confirmation; 69 no node replied or had a majority.",
      ],
    },
  },
  {
    name: "history",
    summary: "Shows who held a lock, and when: paxlock history nightly --at 03:12.",
    load: async () => (await import("./locks/history.ts")).history,
    page: {
      command: HISTORY_COMMAND,
      does: "shows the recorded history of locks.",
      usage:
        "paxlock history [KEY] [--owner owner] [--from time] [--to time] [--json | --csv]\n" +
        "       paxlock history KEY --at time [--json | --csv]\n" +
        "       paxlock history check URL [--read-only]",
      paragraphs: [
        "Prints the events of a lock or an owner, oldest first. Without either, it prints expiries, breaks, revocations, lost sessions, deadlocks and administrative actions. The node must store its history in PostgreSQL (--history), and shows only what your user may read. Lines that start with ! say why an answer may be incomplete.",
        'A time is written as "2026-03-03 03:12", 2026-03-03T03:12:00+01:00, 03:12 (the latest one), "yesterday 03:12", "last tuesday 03:12", "2h ago", now, or a Unix time.',
        WHERE,
        "Exit codes: 0 success, even if nothing was found; 1 history is off, or the server returned an error; 2 invalid option; 69 no node replied, or the database is unavailable.",
        "paxlock history check connects to a PostgreSQL URL as a node would, tests the user's privileges and says what is wrong. It changes nothing and needs no node. With --read-only, it tests a URL for --history-read-url. The password can come from PGPASSWORD or ~/.pgpass. It exits with 1 if it finds an error.",
      ],
    },
  },
  {
    name: "agents",
    summary: "Lists the connected agents and their problems.",
    load: async () => (await import("./admin/agents.ts")).agents,
    page: {
      command: AGENTS_COMMAND,
      does: "lists the agents that are connected to a cluster.",
      usage: "paxlock agents [--address host:port] [--json]",
      paragraphs: [
        "Prints one row per agent or connector, starting with those that cannot log in or can use only one node. The last problem may have ended. An agent that reaches no node is not listed.",
        WHERE,
        "Exit codes: 0 success; 1 no reply, or the server returned an error; 2 invalid option.",
      ],
    },
  },
  {
    name: "tenants",
    summary: "Shows the usage and limits of each tenant.",
    load: async () => (await import("./admin/tenants.ts")).tenants,
    page: {
      command: TENANTS_COMMAND,
      does: "shows the tenants of a cluster.",
      usage: "paxlock tenants [--address host:port] [--json]",
      paragraphs: [
        "Prints one row per tenant with its usage and limits: requests per second across all nodes, locks, waiters, bytes of keys and values, and the longest lease. Use TENANT SET to create or change a tenant.",
        WHERE,
        "Exit codes: 0 success; 1 no reply, or the server returned an error; 2 invalid option.",
      ],
    },
  },
  {
    name: "move",
    summary: "Moves a key, hash slots or a tenant to another group while clients use them.",
    isAdvanced: true,
    load: async () => (await import("./admin/move.ts")).move,
    page: {
      command: MOVE_COMMAND,
      does: "moves a key, hash slots or a tenant to another group.",
      usage:
        "paxlock move [--key key] [--slots first-last] [--tenant name] [--to group] [--json]\n" +
        "       paxlock move --follow move | --cancel move",
      paragraphs: [
        "Locks, queues, leases and sessions move with their keys, and fencing tokens keep increasing. Requests for a slot wait while it is in transit. PAXOS.GROUPS creates groups, and paxlock status lists them with their slots.",
        "The cluster performs the move, and this command shows its progress: in one updating line on a terminal, and otherwise in a new line every second. It keeps retrying for 30 seconds while the node is unreachable or a leader is being elected. Ctrl-C stops only the command. To stop the move, use --cancel.",
        WHERE,
        "Exit codes: 0 all slots moved, or --cancel succeeded; 1 the server returned an error, some slots could not move, or the move was cancelled; 2 invalid option; 69 no reply; 130 interrupted. After 69 and 130, a move that has started continues.",
      ],
    },
  },
  {
    name: "backup",
    summary: "Backs up a running cluster to a file, or verifies a backup.",
    load: async () => (await import("./backup/backup.ts")).backup,
    page: {
      command: BACKUP_COMMAND,
      does: "backs up a running cluster to a file, or verifies a backup.",
      usage:
        "paxlock backup [--address host:port] [--partial] FILE\n       paxlock backup --verify FILE",
      paragraphs: [
        "The backup has all keys, locks, users, tenants and cached scripts, and every write that was acknowledged before the command started. The cluster keeps serving. The user needs permission for PAXOS.BACKUP, which is in @admin, and must not belong to a tenant.",
        "FILE must not exist. It appears only when it is complete, and only its owner can read it, because it contains password hashes. With - as FILE, the backup goes to standard output; check the exit code, because a failure leaves the output incomplete. Messages go to standard error. After a leader failure, a backup to a file starts again.",
        "With --partial, a group that stays without a leader for five seconds is left out, except for group 0. A backup that lacks something says so, and is not recorded as the last backup.",
        "--verify contacts no node. It also accepts - for standard input, a file compressed with gzip, and the data directory of a stopped node.",
        WHERE,
        "Exit codes: 0 the backup is written, or valid; 1 the file cannot be written or is invalid, or the server returned an error; 2 invalid option; 69 a node or a group is unavailable; 130 interrupted.",
      ],
    },
  },
  {
    name: "import",
    summary: "Moves live locks from Redis: paxlock import redis://old-host:6379.",
    isAdvanced: true,
    load: async () => (await import("./import/import.ts")).importLocks,
    page: {
      command: IMPORT_COMMAND,
      does: "moves live locks from a Redis server to Paxlock.",
      usage: "paxlock import URL [--address host:port] [--match pattern] [--dry-run]",
      paragraphs: [
        "URL is the Redis master: redis://[user:password@]host[:port][/database], or rediss:// for TLS. Without a database, all databases are copied. The --source-* options apply to Redis, and the other connection options to Paxlock.",
        "The command checks the keys, makes Redis and its replicas reject all writes by setting min-replicas-to-write, and copies each key with its remaining TTL. It prints how to undo the block. Let clients use Paxlock only after the command has exited with 0.",
        "You can repeat the command, for example after an interruption. It never overwrites a key in Paxlock, and never brings back a lock that was released there. To import into a tenant, log in to Paxlock as one of its users.",
        WHERE,
        "Exit codes: 0 the import is complete, or the dry run found no problem; 1 writes cannot be blocked, a pattern selects no key, some keys cannot be copied, or you declined; 2 invalid option; 69 Redis or Paxlock is unreachable; 130 interrupted. If the copy fails or is interrupted, Redis keeps rejecting writes.",
      ],
    },
  },
  {
    name: "kubernetes",
    summary: "Runs in the pods of the Helm chart.",
    needsPosix: true,
    isAdvanced: true,
    load: async () => (await import("./kubernetes/kubernetes.ts")).kubernetes,
    page: {
      command: KUBERNETES_COMMAND,
      does: "runs in the pods of the Helm chart.",
      usage: "paxlock kubernetes serve | before-stop | sync SETTINGS",
      paragraphs: [
        "serve starts a node, and lets each of the first three pods bootstrap only once. before-stop is the preStop hook, which waits until the cluster can do without the pod. sync is the Job that applies the chart's values.",
        "Exit codes: as for paxlock serve. sync exits with 2 if the values cannot be applied.",
      ],
    },
  },
  {
    name: "split",
    summary: "Splits a cluster in two: some nodes leave with some tenants.",
    isAdvanced: true,
    load: async () => (await import("./admin/split.ts")).split,
    page: {
      command: SPLIT_COMMAND,
      does: "turns some nodes and tenants into a separate cluster.",
      usage:
        "paxlock split --nodes id,... --tenants name,... [--dry-run] [--yes] [--force]\n" +
        "                     [--json]\n" +
        "       paxlock split --cancel",
      paragraphs: [
        "Both sides keep serving. The tenants keep their locks, queues, tickets, fencing tokens and users. The default databases and all other tenants stay. Placement must be on, and each side needs at least as many nodes as a group has replicas.",
        "The command prints its plan on standard error, and on a terminal asks for confirmation. The cluster first moves groups and hash slots to their sides. The command then lists the connections to nodes that will not serve their keys, and waits until there are none. After that it passes the point of no return: a split cannot be undone.",
        "You can interrupt the command and run it again, at a node of either side. The cluster never passes the point of no return by itself.",
        WHERE,
        "Exit codes: 0 the split is complete, or --dry-run or --cancel succeeded; 1 the server returned an error, or the split was cancelled or not confirmed; 2 invalid option; 69 no reply for 30 seconds; 130 interrupted.",
      ],
    },
  },
  {
    name: "restore",
    summary: "Loads a backup, or a survivor's data directory, into a new cluster.",
    load: async () => (await import("./restore/restore.ts")).restore,
    page: {
      command: RESTORE_COMMAND,
      does: "loads a backup, or the data of surviving nodes, into a new cluster.",
      usage:
        "paxlock restore FILE [--hold time] [--dry-run] [--option value]...\n" +
        "       paxlock restore DIRECTORY... [--hold time] [--dry-run] [--option value]...\n" +
        "       paxlock restore --cancel",
      paragraphs: [
        "Stop all nodes of the old cluster. Then start a new cluster of any size with empty data directories, --bootstrap restore and a different --cluster-id, and run this command against it as an administrator. Use - as FILE to read standard input. The copy is verified before anything is changed, and a cluster that has served writes is rejected. The plan is printed to standard error first, and on a terminal you must confirm it.",
        "New fencing tokens are higher than any that the old cluster can have issued. All keys are unavailable during the hold, so that old leases end before a lock is granted again. Writes after the copy are lost, and counters kept with INCR go back.",
        "If the command is interrupted, the cluster serves no keys until you run it again or cancel it. Once it has completed, the restored users and passwords apply. To lengthen the hold, run it again with a longer --hold.",
        WHERE,
        "Exit codes: 0 the copy is restored; 1 the copy or the cluster was rejected; 2 invalid option; 69 no node replied or had a majority; 130 interrupted.",
      ],
    },
  },
  {
    name: "abandon",
    summary: "Gives up a group that has lost its majority, and recovers its hash slots.",
    isAdvanced: true,
    load: async () => (await import("./admin/abandon.ts")).abandon,
    page: {
      command: ABANDON_COMMAND,
      does: "gives up a group that has lost its majority, and recovers its hash slots.",
      usage: "paxlock abandon GROUP [--hold time] [--empty] [--dry-run] [--yes]",
      paragraphs: [
        "Use it if the hosts of a group other than 0 are lost for good, and have stopped. The group's hash slots are loaded into another group from the newest surviving replica. Recent writes may be lost, and all lock sessions end. The slots stay closed during the hold, and their fencing tokens jump ahead.",
        "The command shows its plan and asks for confirmation. It then waits until the slots are loaded. You can interrupt it and run it again, also with a longer --hold.",
        WHERE,
        "Exit codes: 0 the slots are loaded, or --dry-run succeeded; 1 the command was rejected or not confirmed; 2 invalid option; 69 no reply for 30 seconds; 124 the recovery has made no progress for 30 seconds; 130 interrupted.",
      ],
    },
  },
  {
    name: "verify",
    summary: "Compares the whole state of all replicas while the cluster keeps serving.",
    isAdvanced: true,
    load: async () => (await import("./admin/verify.ts")).verify,
    page: {
      command: VERIFY_COMMAND,
      does: "compares the whole state of all replicas.",
      usage: "paxlock verify [--address host:port]",
      paragraphs: [
        "The replicas hash their state in short steps, while the cluster keeps serving. A replica that differs from the majority is quarantined, as after any other mismatch.",
        WHERE,
        "Exit codes: 0 all replicas are equal; 1 a replica differs or could not be compared, or the server returned an error; 2 invalid option; 69 no reply; 130 interrupted.",
      ],
    },
  },
];
