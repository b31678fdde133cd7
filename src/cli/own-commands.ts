/**
 * The commands other than `serve`, with their options: what they take, what help says of it.
 *
 * When you add a command: its row here and in `COMMANDS` of `help.ts`, its help there, its case in
 * `main.ts`.
 */

/** An option of one command. */
export interface OwnOption {
  readonly name: string;
  /** The word that stands for the value in help; null for an option that takes none. */
  readonly placeholder: string | null;
  readonly meaning: string;
  /** As help shows it; null where there is none to show. */
  readonly default: string | null;
  /** May be given several times; the values are then put together with commas. */
  readonly repeats?: boolean;
}

/** A command and its options. */
export interface OwnCommand {
  /** As in `paxlock help local`; the first word is the one that help knows. */
  readonly name: string;
  readonly options: readonly OwnOption[];
  /** True when it takes the options of `serve`, too. */
  readonly takesServeOptions: boolean;
  /** Arguments that must be given besides options, in order, such as `KEY`. */
  readonly operands?: readonly string[];
  /** True when a command to run follows, behind `--` if it has options of its own. */
  readonly takesCommand?: boolean;
}

/** Nodes of `paxlock local`. */
export const LOCAL_NODES = { default: 3, max: 9 } as const;

export const LOCAL_COMMAND = {
  name: "local",
  takesServeOptions: true,
  options: [
    {
      name: "nodes",
      placeholder: "number",
      meaning: `Nodes to run, 1 to ${LOCAL_NODES.max}. With 1 this is paxlock serve, with its data in --dir itself.`,
      default: String(LOCAL_NODES.default),
    },
  ],
} as const satisfies OwnCommand;

const USER_OPTION = {
  name: "user",
  placeholder: "name",
  meaning: "User that logs in, with the password of --requirepass-file.",
  default: "the default user",
} as const satisfies OwnOption;

/** Where the cluster is, and who asks. */
const NODE_OPTIONS = [
  {
    name: "address",
    placeholder: "host:port",
    meaning:
      "Address of a node, or a URL such as redis://user:password@host:port. A rediss:// URL uses TLS, with --tls-ca-cert-file and, for a client certificate, --tls-cert-file and --tls-key-file. Repeat the option or separate addresses with commas, and the next node is asked when one does not answer.",
    default: "--host and --port",
    repeats: true,
  },
  {
    name: "host",
    placeholder: "host",
    meaning: "Host name or address of a node at --port; several as with --address.",
    default: "where --bind says that the node listens",
    repeats: true,
  },
  USER_OPTION,
] as const satisfies readonly OwnOption[];

/** How long `paxlock status` waits for an answer. */
export const STATUS_WAIT_MS = { default: 3_000, max: 600_000 } as const;

export const STATUS_COMMAND = {
  name: "status",
  takesServeOptions: true,
  options: [
    ...NODE_OPTIONS,
    {
      name: "json",
      placeholder: null,
      meaning: "Prints one JSON object in one line, for programs.",
      default: null,
    },
    {
      name: "watch",
      placeholder: null,
      meaning: "Prints the status every second until it is stopped: to see a new node catch up.",
      default: null,
    },
    {
      name: "quick",
      placeholder: null,
      meaning:
        "Health check: exits with 0 and prints nothing if this one node can serve. Needs no valid login.",
      default: null,
    },
    {
      name: "wait",
      placeholder: "milliseconds",
      meaning: "How long to wait for each answer.",
      default: String(STATUS_WAIT_MS.default),
    },
  ],
} as const satisfies OwnCommand;

export const LOG_DUMP_COMMAND = {
  name: "log dump",
  takesServeOptions: false,
  options: [
    {
      name: "dir",
      placeholder: "folder",
      meaning: "The data folder of the node.",
      default: "./paxlock-data",
    },
    {
      name: "group",
      placeholder: "number",
      meaning: "Prints this group only.",
      default: "all groups",
    },
    {
      name: "from",
      placeholder: "slot",
      meaning: "Leaves out records of lower slots.",
      default: "1",
    },
    {
      name: "json",
      placeholder: null,
      meaning: "Prints one JSON object in each line, for programs.",
      default: null,
    },
  ],
} as const satisfies OwnCommand;

// --- commands about locks ---------------------------------------------------------------------------

/** The same, and the database. */
const ADDRESS_OPTIONS = [
  ...NODE_OPTIONS,
  {
    name: "db",
    placeholder: "number",
    meaning: "Database that the locks are in, 0 to 15.",
    default: "0",
  },
] as const satisfies readonly OwnOption[];

/** Times of `paxlock exec`, in ms. */
export const EXEC_MS = {
  ttl: { default: 30_000, min: 300, max: 86_400_000 },
  wait: { max: 2 ** 31 - 1 },
  killAfter: { default: 5_000, min: 0, max: 3_600_000 },
} as const;

export const EXEC_COMMAND = {
  name: "exec",
  takesServeOptions: true,
  operands: ["KEY"],
  takesCommand: true,
  options: [
    ...ADDRESS_OPTIONS,
    {
      name: "shared",
      placeholder: null,
      meaning: "Holds the lock together with others that want it shared, never with one exclusive.",
      default: null,
    },
    {
      name: "permits",
      placeholder: "n/m",
      meaning:
        "Takes n of m permits: 1/3 lets three run at once. All users of the key give the same m.",
      default: null,
    },
    {
      name: "wait",
      placeholder: "time",
      meaning:
        "How long to wait in the queue of the lock: 30s, 5m, a number of milliseconds. 0 asks once.",
      default: "for as long as it takes",
    },
    {
      name: "ttl",
      placeholder: "time",
      meaning:
        "The lease, renewed while the command runs: how long others wait if this machine dies. At least 300ms.",
      default: "30s",
    },
    {
      name: "kill-after",
      placeholder: "time",
      meaning:
        "When the lock is lost the command gets SIGTERM, and SIGKILL so much later; also when paxlock gets SIGTERM. A lock that cannot be renewed counts as lost so long before its lease ends, so that the command is gone by then; for that it gets less than a third of --ttl.",
      default: "5s",
    },
    {
      name: "priority",
      placeholder: "number",
      meaning: "0 to 9, the highest first, where the lock's policy is by priority.",
      default: "0",
    },
    {
      name: "owner",
      placeholder: "text",
      meaning:
        "Who holds the lock. Two that give the same are one: give it to nobody but a command inside this one, as said above.",
      default: "128 random bits",
    },
    {
      name: "data",
      placeholder: "text",
      meaning: "What paxlock locks and paxlock info show of the holder.",
      default: "host, process id and the command",
    },
  ],
} as const satisfies OwnCommand;

/** Locks that `paxlock locks` shows. */
export const LOCKS_SHOWN = { default: 100, max: 100_000 } as const;

export const LOCKS_COMMAND = {
  name: "locks",
  takesServeOptions: true,
  options: [
    ...ADDRESS_OPTIONS,
    {
      name: "watch",
      placeholder: null,
      meaning:
        "Goes on until it is stopped: on a terminal a table that stays up to date, elsewhere a table with each change.",
      default: null,
    },
    {
      name: "match",
      placeholder: "pattern",
      meaning: "Only keys that match, as with KEYS: order:*.",
      default: "all",
    },
    {
      name: "owner",
      placeholder: "owner",
      meaning: "Only locks that this owner holds or waits for.",
      default: "all",
    },
    {
      name: "held",
      placeholder: null,
      meaning: "Only locks that somebody holds; with --owner, that this owner holds.",
      default: null,
    },
    {
      name: "queued",
      placeholder: null,
      meaning: "Only locks that somebody waits for; with --owner, that this owner waits for.",
      default: null,
    },
    {
      name: "limit",
      placeholder: "number",
      meaning: `The most locks to show, up to ${LOCKS_SHOWN.max}; a line says when there are more.`,
      default: String(LOCKS_SHOWN.default),
    },
    {
      name: "json",
      placeholder: null,
      meaning:
        "Prints one JSON object per lock, each in one line, for programs; with --watch, an empty line after those of each change.",
      default: null,
    },
  ],
} as const satisfies OwnCommand;

export const INFO_COMMAND = {
  name: "info",
  takesServeOptions: true,
  operands: ["KEY"],
  options: [
    ...ADDRESS_OPTIONS,
    {
      name: "json",
      placeholder: null,
      meaning: "Prints one JSON object in one line, for programs.",
      default: null,
    },
  ],
} as const satisfies OwnCommand;

export const BREAK_COMMAND = {
  name: "break",
  takesServeOptions: true,
  operands: ["KEY"],
  options: [
    ...ADDRESS_OPTIONS,
    {
      name: "reason",
      placeholder: "text",
      meaning: "Why, for those who look: paxlock info shows it for an hour.",
      default: null,
    },
    {
      name: "yes",
      placeholder: null,
      meaning: "Does not ask. Needed where there is no terminal to ask on.",
      default: null,
    },
  ],
} as const satisfies OwnCommand;

export const TENANTS_COMMAND = {
  name: "tenants",
  takesServeOptions: true,
  options: [
    ...NODE_OPTIONS,
    {
      name: "json",
      placeholder: null,
      meaning: "Prints one JSON object per tenant, each in one line, for programs.",
      default: null,
    },
  ],
} as const satisfies OwnCommand;

export const MOVE_COMMAND = {
  name: "move",
  takesServeOptions: true,
  options: [
    {
      name: "key",
      placeholder: "key",
      meaning: "Moves the hash slot of this key, with all other keys in it.",
      default: null,
    },
    {
      name: "slots",
      placeholder: "first-last",
      meaning: "Moves these hash slots, of 0 to 16383: 0-8191, or several with commas between.",
      default: null,
      repeats: true,
    },
    {
      name: "tenant",
      placeholder: "name",
      meaning: "Moves all keys of this tenant; with --key or --slots, only those.",
      default: null,
    },
    {
      name: "to",
      placeholder: "group",
      meaning: "The group that they go to.",
      default: "the open group with the fewest slots that lacks some of them",
    },
    {
      name: "follow",
      placeholder: "move",
      meaning: "Begins nothing, and shows the move with this number until it ends.",
      default: null,
    },
    {
      name: "cancel",
      placeholder: "move",
      meaning: "Ends the move with this number. Slots that have arrived stay in their new group.",
      default: null,
    },
    ...NODE_OPTIONS,
    {
      name: "json",
      placeholder: null,
      meaning: "Prints one JSON object in each line, for programs; the last one has the outcome.",
      default: null,
    },
  ],
} as const satisfies OwnCommand;

/** Every command that has a table of options here. */
export const OWN_COMMANDS: readonly OwnCommand[] = [
  LOCAL_COMMAND,
  STATUS_COMMAND,
  LOG_DUMP_COMMAND,
  EXEC_COMMAND,
  LOCKS_COMMAND,
  INFO_COMMAND,
  BREAK_COMMAND,
  TENANTS_COMMAND,
  MOVE_COMMAND,
];
