/**
 * The table of options. The parsers for the command line, the environment and the configuration file use it, and
 * `paxlock help serve` and `docs/reference/options.md` are generated from it. Defaults are defined only here.
 *
 * Each option has three spellings: `--max-things 3`, `PAXLOCK_MAX_THINGS=3`, and the line `max-things 3` in the file.
 * An option that also exists in Redis has the same name, unit and meaning.
 *
 * To add an option:
 *   1. add a row here, including the risk of a bad value;
 *   2. add its field to `Configuration` and `buildConfiguration` in `configuration.ts`;
 *   3. if clients may read or change it at run time, add it to `redis-parameters.ts`;
 *   4. use it: no option may be parsed and then ignored.
 */

import {
  CLUSTER_NODES_MAX,
  REDLOCK_DATABASES,
  DEFAULT_NODE_CAPACITY,
  GROUPS_MAX,
  HISTORY_PATTERN_BYTES_MAX,
  NODE_ID_MAX,
  NX_WAIT_MS_MAX,
  NX_WAIT_PATTERN_BYTES_MAX,
  NX_WAIT_RECOMMENDED_MS,
  OPERATION_BYTES_MAX,
  REQUEST_BULK_BYTES_MAX,
  REQUEST_BYTES_MAX,
  VALUE_BYTES_MAX,
  CLUSTER_ID_LENGTH_MAX,
} from "../base/limits.ts";
import { FEATURE_LEVEL } from "../machine/feature-level.ts";
import type { PeerAddress } from "../base/ports.ts";
import type { Syntax } from "./network-values.ts";
import {
  HOST,
  PEER_ADDRESS,
  TLS_CIPHERS,
  TLS_CIPHERSUITES,
  TLS_PROTOCOLS,
} from "./network-values.ts";
import type { DurationUnit } from "./quantities.ts";

/** The headings under which help lists the options. */
export const SECTIONS = [
  "Network",
  "Data",
  "Cluster",
  "Access",
  "Limits",
  "Logs",
  "History",
  "Configuration file",
] as const;

export type Section = (typeof SECTIONS)[number];

interface OptionBase {
  /** The flag without its dashes, and the key in the configuration file. */
  readonly name: string;
  readonly section: Section;
  /** The placeholder for the value in the help text, as in `--port <port>`. */
  readonly placeholder: string;
  readonly meaning: string;
  /** The special meaning of 0 or of the empty string, if it has one. */
  readonly zero?: string;
  /** The risk of a bad value, or how to avoid it. */
  readonly danger: string;
  /** True if the option is not allowed in the configuration file. */
  readonly notInFile?: boolean;
}

/** A whole number; `min` and `max` are inclusive. */
export interface IntegerOption extends OptionBase {
  readonly kind: "integer";
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** A size in bytes. `b k kb m mb g gb` may follow, as in Redis: `k` is 1000 and `kb` is 1024. */
export interface SizeOption extends OptionBase {
  readonly kind: "size";
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** A time, kept in `unit`. A plain number is in that unit; see `quantities.ts` for other forms. */
export interface DurationOption extends OptionBase {
  readonly kind: "duration";
  readonly unit: DurationUnit;
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** The meaning of -1, where `min` allows it. */
  readonly minusOne?: string;
  /** If present, the option also accepts `yes` for this value, and `no` for 0. */
  readonly yes?: number;
}

/** `yes` or `no`; `true` and `false` are accepted too. */
export interface BooleanOption extends OptionBase {
  readonly kind: "boolean";
  readonly default: boolean;
}

/** One of a few words. */
export interface ChoiceOption extends OptionBase {
  readonly kind: "choice";
  readonly default: string;
  readonly choices: readonly string[];
  /** Maps each accepted alias to its choice. */
  readonly synonyms?: Readonly<Record<string, string>>;
}

/** IP addresses or host names, with spaces or commas between them, or `*`. */
export interface AddressesOption extends OptionBase {
  readonly kind: "addresses";
  readonly default: readonly string[];
  readonly countMax: number;
}

/** Nodes by number, `1=host:port`, with spaces or commas between them. */
export interface PeersOption extends OptionBase {
  readonly kind: "peers";
  readonly default: readonly PeerAddress[];
  readonly countMax: number;
}

/** `host:port` to listen on, `*:port`, or empty. */
export interface ListenAddressOption extends OptionBase {
  readonly kind: "listen-address";
  readonly default: "";
}

/** Letters, digits, `.`, `_` and `-`. */
export interface TextOption extends OptionBase {
  readonly kind: "text";
  readonly default: string;
  readonly lengthMax: number;
}

/** Text with a syntax of its own, or empty. */
export interface SyntaxOption extends OptionBase {
  readonly kind: "syntax";
  readonly default: "";
  readonly syntax: Syntax;
}

/** The flags of `notify-keyspace-events`, as in Redis. */
export interface KeyEventsOption extends OptionBase {
  readonly kind: "key-events";
  readonly default: "";
}

/** `http://` or `https://`, a host, and an optional port and path. */
export interface UrlOption extends OptionBase {
  readonly kind: "url";
  readonly default: "";
}

/** Any bytes, never printed or logged. */
export interface SecretOption extends OptionBase {
  readonly kind: "secret";
  readonly default: "";
  readonly bytesMax: number;
}

/** Database URLs and files, with spaces between them. They may contain passwords, and are never printed or logged. */
export interface SinksOption extends OptionBase {
  readonly kind: "sinks";
  /** Limits the value to one PostgreSQL URL. */
  readonly onlyPostgres?: true;
  readonly default: readonly string[];
}

/** A path; a relative path starts at the working directory. */
export interface PathOption extends OptionBase {
  readonly kind: "path";
  readonly default: string;
}

export type Option =
  | IntegerOption
  | SizeOption
  | DurationOption
  | BooleanOption
  | ChoiceOption
  | AddressesOption
  | PeersOption
  | ListenAddressOption
  | TextOption
  | SyntaxOption
  | KeyEventsOption
  | UrlOption
  | SecretOption
  | SinksOption
  | PathOption;

const KB = 1024;
const MB = 1024 * KB;
const GB = 1024 * MB;

/** The longest timeout that Redis accepts. */
const SECONDS_MAX = 2_147_483_647;

/** The default cluster name of nodes with peers. */
export const DEFAULT_CLUSTER_ID = "paxlock";

/** Log levels, from most to least verbose. */
export const LOG_LEVELS = ["trace", "debug", "info", "warn", "error", "fatal", "silent"] as const;

export const LOG_FORMATS = ["auto", "json", "pretty"] as const;

/** The row of the option that overrides the advertised port of a listener. */
function announcedPort<const Listener extends string>(listener: Listener, where: string) {
  return {
    name: `announce-${listener}`,
    section: "Network",
    kind: "integer",
    placeholder: "port",
    default: 0,
    min: 0,
    max: 65_535,
    meaning: `Port advertised instead of --${listener} in ${where}.`,
    zero: "the listening port",
    danger: "The advertised port must reach this node.",
  } as const;
}

function keyPatterns(bytesMax: number): Syntax {
  return {
    description: `glob patterns separated by commas, up to ${bytesMax} bytes in total`,
    example: "lock:*,mutex:*",
    isPatternList: true,
    parse: (text) =>
      text.length <= bytesMax ? text : { problem: `is longer than ${bytesMax} bytes` },
  };
}

// The fields that options of the same type share.
const PORT = { kind: "integer", placeholder: "port", min: 0, max: 65_535 } as const;
const MILLISECONDS = { kind: "duration", unit: "milliseconds", placeholder: "time" } as const;
const SECONDS = { kind: "duration", unit: "seconds", placeholder: "time" } as const;
const SIZE = { kind: "size", placeholder: "size" } as const;
const YES_OR_NO = { kind: "boolean", placeholder: "yes|no" } as const;
const FILE = { kind: "path", placeholder: "file", default: "" } as const;

export const OPTIONS = [
  {
    name: "port",
    section: "Network",
    ...PORT,
    default: 6379,
    meaning: "TCP port for Redis clients.",
    zero: "any free port, which is printed at startup",
    danger: "Clients must use this port.",
  },
  {
    name: "bind",
    section: "Network",
    kind: "addresses",
    placeholder: "addresses",
    default: ["127.0.0.1"],
    countMax: 16,
    meaning: "Addresses to listen on, separated by spaces or commas. * means all addresses.",
    danger: "Set a password before you listen on a non-loopback address.",
  },
  {
    name: "redlock-port",
    section: "Network",
    ...PORT,
    default: 0,
    meaning:
      "TCP port for Redlock clients. Each node serves a separate replicated database on this port, so Redlock clients see independent Redis servers. Configure clients with every node's Redlock address.",
    zero: "disabled",
    danger:
      "There are only 16 Redlock databases, so nodes whose IDs differ by a multiple of 16 share one. Keys on this port are separate from keys on the main port.",
  },
  {
    name: "redlock-quorum",
    section: "Network",
    kind: "integer",
    placeholder: "votes",
    default: 0,
    min: 0,
    max: REDLOCK_DATABASES,
    meaning:
      "Number of Redlock ports that must grant a lock before Paxlock shows it and gives it a fencing token. If clients list only some of the nodes, set it to a majority of their list. It does not affect which client gets a lock.",
    zero: "a majority of the nodes",
    danger: "Use the same value on all nodes.",
  },
  {
    name: "sentinel-port",
    section: "Network",
    ...PORT,
    default: 0,
    meaning:
      "TCP port for Redis Sentinel clients. Sentinel replies name the leader of group 0 as the master, whatever master name is requested.",
    zero: "disabled",
    danger: "Commands such as GET are unavailable on this port.",
  },
  {
    name: "sentinel-master",
    section: "Network",
    kind: "text",
    placeholder: "name",
    default: "mymaster",
    lengthMax: 253,
    meaning:
      "Master name returned by SENTINEL MASTERS. Clients such as redis-py must be configured with this name.",
    danger: "Use the same name on all nodes.",
  },
  {
    name: "sentinel-auth",
    section: "Network",
    ...YES_OR_NO,
    default: true,
    meaning:
      "Whether address discovery on sentinel-port requires a login. Choose no if your clients send no password to Sentinel. If set to no, the port publishes only failover messages (+switch-master).",
    danger: "If set to no, anyone can read the node addresses and master names.",
  },
  {
    name: "cluster-port",
    section: "Network",
    ...PORT,
    default: 0,
    meaning:
      "TCP port for Redis Cluster clients. Each node that enables this port advertises a share of the hash slots.",
    zero: "disabled",
    danger:
      "This port serves only database 0. On this port, DBSIZE, KEYS, SCAN, PUBSUB and keyspace notifications cover only this node's hash slots.",
  },
  {
    name: "cluster-redirect",
    section: "Network",
    ...YES_OR_NO,
    default: false,
    meaning:
      "With placement, makes the Cluster port reply MOVED for keys that this node does not host.",
    danger: "Clients must follow MOVED and reach every node.",
  },
  {
    name: "tls-port",
    section: "Network",
    ...PORT,
    default: 0,
    meaning: "TCP port for Redis clients over TLS.",
    zero: "disabled",
    danger: "The plaintext port stays open unless you set --port 0.",
  },
  {
    name: "tls-cert-file",
    section: "Network",
    ...FILE,
    meaning:
      "PEM or DER file with the certificate chain that the node presents to clients. The file may also contain the private key. If you replace the file with a valid one, new connections use it without a restart.",
    zero: "empty: no TLS for clients",
    danger: "The certificate must name the host that clients connect to.",
  },
  {
    name: "tls-key-file",
    section: "Network",
    ...FILE,
    meaning: "PEM or DER file with the private key of tls-cert-file.",
    zero: "empty: no TLS for clients",
    danger: "Anyone who can read the key file can impersonate this node.",
  },
  {
    name: "tls-key-file-pass",
    section: "Network",
    kind: "secret",
    placeholder: "passphrase",
    default: "",
    bytesMax: 1_023,
    meaning: "Passphrase of an encrypted tls-key-file.",
    zero: "empty: the key is not encrypted",
    danger: "A passphrase on the command line is visible in the process list.",
  },
  {
    name: "tls-ca-cert-file",
    section: "Network",
    ...FILE,
    meaning:
      "PEM or DER file with the CA certificates that verify clients. The paxlock command-line tools use the same file to verify the node's certificate.",
    zero: "empty: client certificates cannot be verified, so set --tls-auth-clients no",
    danger: "Every certificate signed by these CAs is accepted.",
  },
  {
    name: "tls-auth-clients",
    section: "Network",
    kind: "choice",
    placeholder: "word",
    default: "yes",
    choices: ["yes", "no", "optional"],
    meaning:
      "Whether Redis clients must present a TLS certificate. The value optional verifies a certificate only if the client sends one.",
    danger: "If set to no, only passwords authenticate clients.",
  },
  {
    name: "tls-cluster",
    section: "Network",
    kind: "choice",
    placeholder: "word",
    default: "auto",
    choices: ["auto", "yes", "no"],
    meaning:
      "Enables TLS on redlock-port, sentinel-port and cluster-port, and makes Sentinel replies advertise tls-port. The value auto enables TLS if --tls-port is set and --port is 0.",
    danger: "Use the same value on all nodes. For TLS between nodes, see peer-tls-cert.",
  },
  {
    name: "tls-replication",
    section: "Network",
    ...YES_OR_NO,
    default: false,
    meaning: "If set to yes, a node with --peers refuses to start without peer-tls-cert.",
    danger: "Without peer-tls-cert, replication traffic is unencrypted.",
  },
  {
    name: "tls-protocols",
    section: "Network",
    kind: "syntax",
    syntax: TLS_PROTOCOLS,
    placeholder: "versions",
    default: "",
    meaning:
      "TLS versions allowed for clients, HTTPS and peers. TLSv1 and TLSv1.1 may be listed, but are never enabled.",
    zero: "empty: TLSv1.2 and TLSv1.3",
    danger: "Clients and peers must support a listed version.",
  },
  {
    name: "tls-ciphers",
    section: "Network",
    kind: "syntax",
    syntax: TLS_CIPHERS,
    placeholder: "list",
    default: "",
    meaning: "Allowed TLS 1.2 ciphers, in OpenSSL syntax.",
    zero: "empty: the Node.js defaults",
    danger:
      "At least one listed cipher must be supported by the client and match the certificate's key type.",
  },
  {
    name: "tls-ciphersuites",
    section: "Network",
    kind: "syntax",
    syntax: TLS_CIPHERSUITES,
    placeholder: "list",
    default: "",
    meaning: "Allowed TLS 1.3 cipher suites, separated by colons.",
    zero: "empty: the Node.js defaults",
    danger: "Clients and peers must support a listed suite.",
  },
  {
    name: "tls-prefer-server-ciphers",
    section: "Network",
    ...YES_OR_NO,
    default: true,
    meaning: "Uses the node's cipher preference instead of the client's.",
    danger: "If set to no, a client can choose the weakest allowed cipher.",
  },
  {
    name: "tls-dh-params-file",
    section: "Network",
    ...FILE,
    meaning: "PEM or DER file with Diffie-Hellman parameters for TLS 1.2.",
    zero: "empty: OpenSSL chooses the parameters for DHE ciphers",
    danger: "Use at least 2048 bits.",
  },
  {
    name: "tls-session-caching",
    section: "Network",
    ...YES_OR_NO,
    default: true,
    meaning: "Allows clients to resume TLS sessions.",
    danger: "Without resumption, every connection needs a full handshake.",
  },
  {
    name: "tls-session-cache-timeout",
    section: "Network",
    ...SECONDS,
    default: 300,
    min: 0,
    max: SECONDS_MAX,
    meaning: "How long a TLS session can be resumed.",
    zero: "no resumption",
    danger: "A stolen session ticket stays usable until this timeout.",
  },
  {
    name: "http-port",
    section: "Network",
    ...PORT,
    default: 0,
    meaning: "TCP port for the HTTP API, the dashboard, /metrics, /livez and /readyz.",
    zero: "disabled",
    danger: "The health checks need no password.",
  },
  {
    name: "https-port",
    section: "Network",
    ...PORT,
    default: 0,
    meaning: "TCP port for HTTPS, using tls-cert-file and tls-key-file.",
    zero: "disabled",
    danger: "Probes and monitoring must trust the certificate's CA.",
  },
  {
    name: "https-auth-clients",
    section: "Network",
    kind: "choice",
    placeholder: "word",
    default: "no",
    choices: ["yes", "no", "optional"],
    meaning:
      "Whether HTTPS clients must present a certificate signed by tls-ca-cert-file. The value optional verifies a certificate only if the client sends one.",
    danger: "If set to yes, even health probes and browsers need certificates.",
  },
  {
    name: "announce-host",
    section: "Network",
    kind: "syntax",
    syntax: HOST,
    placeholder: "host",
    default: "",
    meaning: "Host name or IP address advertised to Sentinel and Cluster clients.",
    zero: "empty: this node's host in --peers. A standalone node advertises the address that the client connected to",
    danger: "Clients must be able to reach this host.",
  },
  announcedPort("port", "Sentinel replies"),
  announcedPort("tls-port", "Sentinel replies if tls-cluster is on"),
  announcedPort("sentinel-port", "SENTINEL SENTINELS"),
  announcedPort("cluster-port", "CLUSTER SLOTS, SHARDS and NODES"),
  announcedPort("redlock-port", "PAXOS.STATUS"),
  {
    name: "tcp-keepalive",
    section: "Network",
    ...SECONDS,
    default: 300,
    min: 0,
    max: SECONDS_MAX,
    meaning: "Idle time before TCP keepalive probes are sent to a client.",
    zero: "no probes",
    danger: "Without probes, connections from dead machines stay open.",
  },
  {
    name: "timeout",
    section: "Network",
    ...SECONDS,
    default: 0,
    min: 0,
    max: SECONDS_MAX,
    meaning: "Idle time after which a client connection is closed.",
    zero: "never",
    danger: "Keep the timeout above the idle time of your connection pools.",
  },
  {
    name: "notify-keyspace-events",
    section: "Network",
    kind: "key-events",
    placeholder: "letters",
    default: "",
    meaning:
      "Keyspace notifications that this node publishes, as in Redis. K enables keyspace channels, and E keyevent channels. Event classes are x (expired), g (generic), $ l s h z (data types) and A (all).",
    zero: "empty: none",
    danger: "Enabling both K and E doubles the notifications.",
  },
  {
    name: "nx-wait",
    section: "Network",
    ...MILLISECONDS,
    default: 0,
    min: 0,
    max: NX_WAIT_MS_MAX,
    yes: NX_WAIT_RECOMMENDED_MS,
    meaning: `Turns on fair queueing for SET with NX and a TTL, and for the acquire scripts of lock libraries. An attempt waits for at most this time, and a client keeps its queue position while it retries. Use yes for the recommended ${NX_WAIT_RECOMMENDED_MS} ms.`,
    zero: "never wait",
    danger:
      "Try-lock calls wait too. Use the same value on all nodes. A longer wait can fill the clients' connection pools and exceed their timeouts.",
  },
  {
    name: "nx-wait-keys",
    section: "Network",
    kind: "syntax",
    syntax: keyPatterns(NX_WAIT_PATTERN_BYTES_MAX),
    placeholder: "patterns",
    default: "",
    meaning: "Limits nx-wait to the keys that match one of these patterns.",
    zero: "empty: all keys",
    danger: "Exclude keys that use SET NX to detect duplicates, because those calls must not wait.",
  },
  {
    name: "dir",
    section: "Data",
    kind: "path",
    placeholder: "directory",
    default: "./paxlock-data",
    meaning: "Directory for this node's log and state, created if missing.",
    danger: "Use a local disk, because network file systems may not honour fsync.",
  },
  {
    name: "groups",
    section: "Data",
    kind: "integer",
    placeholder: "count",
    default: 1,
    min: 1,
    max: GROUPS_MAX,
    meaning:
      "Number of Paxos groups in a new cluster. Add or remove groups later with PAXOS.GROUPS. A joining node must set --groups to the cluster's original group count. When restarting a node, omit --groups or leave it unchanged.",
    danger: "More groups increase CPU time per lock operation.",
  },
  {
    name: "ties",
    section: "Data",
    ...YES_OR_NO,
    default: true,
    meaning:
      "Allows commands, scripts and transactions whose keys are in several Paxos groups. If a command's keys span groups, Paxlock first moves their hash slots into the lowest-numbered of those groups. If set to no, commands that span groups fail with CROSSSLOT.",
    danger: "Multi-key commands on unrelated keys can eventually gather all hash slots in group 0.",
  },
  {
    name: "node-id",
    section: "Data",
    kind: "integer",
    placeholder: "number",
    default: 1,
    min: 1,
    max: NODE_ID_MAX,
    meaning:
      "ID of this node, required if --peers is set without --auto-join. The ID is stored in the data directory and cannot change.",
    danger: "Two nodes with the same ID break all guarantees.",
  },
  {
    name: "cluster-id",
    section: "Data",
    kind: "text",
    placeholder: "name",
    default: "",
    lengthMax: CLUSTER_ID_LENGTH_MAX,
    meaning:
      "Cluster name, stored in the data directory. A node rejects data directories and peers with a different cluster name. A split gives the leaving nodes a new name, and they accept both names here.",
    zero: `empty: "${DEFAULT_CLUSTER_ID}" for a node with --peers. A standalone node generates a name at its first start`,
    danger: "Give clusters on the same network different names.",
  },
  {
    name: "peers",
    section: "Cluster",
    kind: "peers",
    placeholder: "nodes",
    default: [],
    countMax: CLUSTER_NODES_MAX,
    meaning:
      "Peer addresses of all initial members, including this node: 1=host:port,2=host:port,3=host:port. Host names are resolved on every connection attempt. Change members later with paxlock member. To move a node, restart it with a new address in its own entry.",
    zero: "empty: a single node",
    danger:
      "At their first start, all initial members need the same list. Use an odd number of nodes. Without peer-tls-cert, anyone who can reach the peer ports can change every lock.",
  },
  {
    name: "join",
    section: "Cluster",
    ...YES_OR_NO,
    default: false,
    meaning:
      "Makes a node with an empty data directory wait for PAXOS.ADDNODE instead of bootstrapping a cluster. In --peers, list the running nodes and this node.",
    danger:
      "A node that has lost its data must join under a new ID, because it has forgotten its Paxos votes.",
  },
  {
    name: "auto-join",
    section: "Cluster",
    kind: "secret",
    placeholder: "addresses",
    default: "",
    bytesMax: 4_096,
    meaning:
      "Client addresses or redis:// URLs of the cluster, separated by commas. Replaces --node-id and --join. An empty node that may not bootstrap, or that --peers does not list, obtains a new ID there. A starting node that is not a member adds itself, and removes a lost member that has its --peer-address. The node logs in with its own password, or with the login in a URL.",
    zero: "empty: an operator adds and removes nodes",
    danger:
      "A removed node joins again under a new ID if it is started with an empty data directory.",
  },
  {
    name: "peer-address",
    section: "Cluster",
    kind: "syntax",
    syntax: PEER_ADDRESS,
    placeholder: "address",
    default: "",
    meaning: "Address at which other nodes reach this node. Required with --auto-join.",
    zero: "empty: this node's address in --peers",
    danger: "Each node needs its own address. For an initial member, write it as in --peers.",
  },
  {
    name: "replicas",
    section: "Cluster",
    kind: "integer",
    placeholder: "count",
    default: 0,
    min: 0,
    max: 5,
    meaning:
      "Number of nodes that host each Paxos group: 3 or 5. Turns on placement once all nodes have the same value. Only PAXOS.REPLICAS can change the count later.",
    zero: "does not turn on placement",
    danger:
      "Placement cannot be turned off. With 3 replicas, two failed nodes can stop a group, however large the cluster is.",
  },
  {
    name: "zone",
    section: "Cluster",
    kind: "text",
    placeholder: "name",
    default: "",
    lengthMax: 64,
    meaning:
      "The node's failure domain, such as a rack. Placement spreads each group's replicas across zones, and PAXOS.PREFER can choose the zone of the leaders.",
    zero: "empty: the node shares a zone with no other node",
    danger: "Use at least three zones.",
  },
  {
    name: "hold-feature-level",
    section: "Cluster",
    kind: "integer",
    placeholder: "level",
    default: 0,
    min: 0,
    max: FEATURE_LEVEL - 1,
    meaning:
      "Keeps the cluster at this feature level until PAXOS.UPGRADE CONFIRM, so that an upgrade can be rolled back. Use the level that paxlock status shows before the upgrade. An existing cluster keeps its level even if this one is higher.",
    zero: "the level rises as soon as all nodes are upgraded",
    danger: "Features of higher levels are unavailable until you confirm.",
  },
  {
    name: "bootstrap",
    section: "Cluster",
    kind: "choice",
    placeholder: "yes|no|restore",
    default: "yes",
    choices: ["yes", "no", "restore"],
    synonyms: { true: "yes", false: "no" },
    meaning:
      "Whether a node with an empty data directory may start a new cluster. If set to no, an empty node exits unless it is joining a cluster (--join yes). The value restore starts a new cluster that serves no keys until paxlock restore has completed. In production, set bootstrap to no once every initial member has connected.",
    danger:
      "If set to yes, nodes that lose their data while isolated can start a second cluster and grant the same locks again.",
  },
  {
    name: "bootstrap-wait",
    section: "Cluster",
    ...MILLISECONDS,
    // Peers redial within 1 s, or within 3 s while their packets are dropped (transport/timing.ts).
    default: 3_500,
    min: 0,
    max: 600_000,
    meaning:
      "Before starting a new cluster, an empty node waits this long in case an existing cluster contacts it. If every peer confirms that this node is new, the node waits only a third as long. So does the only voter of a cluster when it restarts.",
    zero: "skip the wait, but still ask the nodes in --peers whether a cluster exists",
    danger:
      "If the wait is too short, a node that lost its data may start a second cluster before its peers reach it. Allow for DNS caching.",
  },
  {
    name: "peer-bind",
    section: "Cluster",
    kind: "listen-address",
    placeholder: "address",
    default: "",
    meaning: "Address to listen on for peers, as host:port or *:port.",
    zero: "empty: this node's address in --peers",
    danger:
      "Set this option behind NAT or Docker port mapping, or if the node's host name resolves to a loopback address.",
  },
  {
    name: "peer-tls-cert",
    section: "Cluster",
    ...FILE,
    meaning:
      "PEM or DER file with the certificate chain for mutual TLS between nodes. The certificate must name this node's host as written in --peers. The certificate's extended key usage must include serverAuth and clientAuth. If you replace the file, new connections use it without a restart.",
    zero: "empty: no TLS between nodes",
    danger:
      "Enable peer TLS on all nodes at the same time. Nodes cannot reconnect to each other once the certificate expires.",
  },
  {
    name: "peer-tls-key",
    section: "Cluster",
    ...FILE,
    meaning: "PEM or DER file with the unencrypted private key of peer-tls-cert.",
    zero: "empty: no TLS between nodes",
    danger: "Anyone who can read the key file can impersonate this node.",
  },
  {
    name: "peer-tls-ca",
    section: "Cluster",
    ...FILE,
    meaning: "PEM or DER file with the CA certificates that verify peers.",
    zero: "empty: no TLS between nodes",
    danger: "Any certificate from these CAs is accepted as a node, so use a dedicated CA.",
  },
  {
    name: "request-timeout",
    section: "Cluster",
    ...MILLISECONDS,
    default: 5_000,
    min: 100,
    max: 600_000,
    meaning:
      "How long a command waits for a leader's reply before it fails with CLUSTERDOWN, TRYAGAIN or UNKNOWN.",
    danger:
      "Keep this timeout above the failover time (about three times election-timeout) and below client timeouts.",
  },
  {
    name: "session-grace",
    section: "Cluster",
    ...MILLISECONDS,
    default: 1_000,
    min: 0,
    max: 600_000,
    meaning:
      "How long a client's session survives after its connection closes. A client that sends LOCK.SESSION RESUME to any node within the grace period keeps its queue positions and BIND locks.",
    zero: "the session ends with the connection",
    danger:
      "Allow enough time for a client to reconnect. Locks that a crashed client acquired with BIND stay held for the grace period.",
  },
  {
    name: "session-timeout",
    section: "Cluster",
    ...MILLISECONDS,
    default: 5_000,
    min: 500,
    max: 600_000,
    meaning:
      "How long a node may be unreachable before its clients lose their sessions, BIND locks and queue positions.",
    danger:
      "Use the same value on all nodes. Choose a timeout longer than a failover or process pause. A longer timeout delays the release of BIND locks after a node dies.",
  },
  {
    name: "balance-interval",
    section: "Cluster",
    ...MILLISECONDS,
    default: 10_000,
    min: 200,
    max: 600_000,
    meaning:
      "The balancer's measurement period. Load is averaged over 3 periods, and a moved slot stays in place for 60 periods.",
    danger:
      "Use the same value on all nodes. With a short interval, brief bursts of load cause moves.",
  },
  {
    name: "replace-after",
    section: "Cluster",
    ...MILLISECONDS,
    default: 600_000,
    min: 1_000,
    max: 86_400_000,
    meaning:
      "How long a node may be unreachable, or unable to write to its disk, before the balancer moves its replicas to other nodes.",
    danger: "Use the same value on all nodes. Allow enough time for a restart.",
  },
  {
    name: "node-capacity",
    section: "Cluster",
    kind: "integer",
    placeholder: "requests",
    default: DEFAULT_NODE_CAPACITY,
    min: 1,
    max: 10_000_000,
    meaning:
      "Requests per second that one node can serve, used to compute paxlock_desired_nodes. Below 5% of this rate, the balancer spreads stored data instead of requests.",
    danger: "Use the same value on all nodes. It does not limit requests.",
  },
  {
    name: "heartbeat-interval",
    section: "Cluster",
    ...MILLISECONDS,
    default: 100,
    min: 10,
    max: 10_000,
    meaning:
      "How often a leader sends heartbeats. Choose an interval of a few network round trips.",
    danger:
      "The interval must be at most a third of election-timeout and of leader-lease, so that two heartbeats may be lost. An interval above 200ms must be the same on all nodes, unless leader-lease is set. Shorter intervals use more CPU, especially with many Paxos groups.",
  },
  {
    name: "election-timeout",
    section: "Cluster",
    ...MILLISECONDS,
    default: 600,
    min: 50,
    max: 60_000,
    meaning:
      "How long a leader may be silent before another node starts an election. Each node adds a random delay of up to two thirds of this timeout, so that nodes rarely start elections at the same time.",
    danger:
      "This timeout must not be shorter than --leader-lease. Low values cause needless elections under load, and high values slow failover.",
  },
  {
    name: "leader-lease",
    section: "Cluster",
    ...MILLISECONDS,
    default: 0,
    min: 0,
    max: 60_000,
    zero: "no lease",
    meaning:
      "Without a lease, the leader confirms reads with a majority, which takes one round trip. With a lease, followers promise after each heartbeat not to elect another leader for this long, and the leader answers reads without contacting them.",
    danger:
      "A failover waits until the lease has expired, and reads depend on the nodes' clock rates. A rolling restart can change between 0 and 600ms. Nodes reject each other if their values differ in any other way, so stop all nodes for such a change.",
  },
  {
    name: "peer-queue-bytes",
    section: "Cluster",
    ...SIZE,
    default: 64 * MB,
    min: MB,
    max: 4 * GB,
    meaning:
      "Size of the send queue for each peer. When the queue is full, messages are dropped and resent later. A message larger than this limit is still sent if the queue is empty.",
    danger: "A larger queue uses more memory when a peer stalls.",
  },
  {
    name: "requirepass",
    section: "Access",
    kind: "secret",
    placeholder: "password",
    default: "",
    bytesMax: 512,
    meaning: "Password of the default user.",
    zero: "empty: no password",
    danger:
      "Prefer requirepass-file, because command-line arguments are visible in the process list.",
  },
  {
    name: "requirepass-file",
    section: "Access",
    ...FILE,
    meaning:
      "File with the default user's password, read at startup. One trailing newline is ignored.",
    zero: "empty: no file",
    danger: "Make the file readable only by the account that runs Paxlock.",
  },
  {
    name: "rescue-default-user",
    section: "Access",
    ...YES_OR_NO,
    default: false,
    meaning:
      "On this node only, grants the default user all permissions and resets its password to requirepass. Use this option when nobody can log in.",
    danger: "Remove the option after repairing the ACL users.",
  },
  {
    name: "protected-mode",
    section: "Access",
    ...YES_OR_NO,
    default: true,
    meaning: "Rejects clients from other machines while no password is set.",
    danger: "Without protected mode or a password, anyone can acquire and release locks.",
  },
  {
    name: "http-allowed-hosts",
    section: "Access",
    kind: "addresses",
    placeholder: "names",
    default: [],
    countMax: 64,
    meaning:
      "Names allowed in the HTTP Host header, besides localhost and IP addresses. To prevent DNS rebinding attacks, a node without a password rejects unlisted host names. If this list is empty and protected-mode is no, requests without an Origin header may use any host name.",
    zero: "empty: no extra names",
    danger:
      "If you allow every name (*) and set no password, a malicious web page can release locks through DNS rebinding.",
  },
  {
    name: "maxclients",
    section: "Limits",
    kind: "integer",
    placeholder: "count",
    default: 10_000,
    min: 1,
    max: 1_000_000,
    meaning:
      "Maximum number of Redis client connections. At the limit, a new connection replaces the oldest unauthenticated one, or is rejected if there is none.",
    danger: "The open file limit (ulimit -n) must be higher than maxclients.",
  },
  {
    name: "proto-max-bulk-len",
    section: "Limits",
    ...SIZE,
    default: REQUEST_BULK_BYTES_MAX,
    min: MB,
    max: REQUEST_BULK_BYTES_MAX,
    meaning: "Command arguments longer than this size cause a protocol error.",
    danger: `Raising this option does not raise the ${VALUE_BYTES_MAX / MB}mb limit on stored values.`,
  },
  {
    name: "client-query-buffer-limit",
    section: "Limits",
    ...SIZE,
    default: REQUEST_BYTES_MAX,
    min: MB,
    max: 256 * MB,
    meaning: "A client is disconnected if one request exceeds this size.",
    danger: `Use at least ${(2 * OPERATION_BYTES_MAX) / MB}mb, so that a client exceeding the fixed ${OPERATION_BYTES_MAX / MB}mb command limit receives an error instead of being disconnected.`,
  },
  {
    name: "output-buffer-limit",
    section: "Limits",
    ...SIZE,
    default: 256 * MB,
    min: 0,
    max: 64 * GB,
    meaning:
      "A client is disconnected if its unread replies and unprocessed requests exceed this size.",
    zero: "no limit",
    danger: "Without a limit, one client can exhaust memory.",
  },
  {
    name: "output-buffer-soft-limit",
    section: "Limits",
    ...SIZE,
    default: 64 * MB,
    min: 0,
    max: 64 * GB,
    meaning:
      "A client is disconnected if its unread replies exceed this size for longer than output-buffer-soft-time.",
    zero: "no limit",
    danger: "Low values disconnect slow clients.",
  },
  {
    name: "output-buffer-soft-time",
    section: "Limits",
    ...SECONDS,
    default: 60,
    min: 0,
    max: SECONDS_MAX,
    meaning: "How long a client may exceed output-buffer-soft-limit.",
    zero: "disconnect immediately",
    danger: "High values cost memory.",
  },
  {
    name: "pubsub-output-buffer-limit",
    section: "Limits",
    ...SIZE,
    default: 32 * MB,
    min: 0,
    max: 64 * GB,
    meaning: "A subscriber is disconnected if its unread messages and replies exceed this size.",
    zero: "no limit",
    danger: "Without a limit, one subscriber can exhaust memory.",
  },
  {
    name: "pubsub-output-buffer-soft-limit",
    section: "Limits",
    ...SIZE,
    default: 8 * MB,
    min: 0,
    max: 64 * GB,
    meaning:
      "A subscriber is disconnected if its unread messages exceed this size for longer than pubsub-output-buffer-soft-time.",
    zero: "no limit",
    danger: "Low values disconnect slow subscribers.",
  },
  {
    name: "pubsub-output-buffer-soft-time",
    section: "Limits",
    ...SECONDS,
    default: 60,
    min: 0,
    max: SECONDS_MAX,
    meaning: "How long a subscriber may exceed pubsub-output-buffer-soft-limit.",
    zero: "disconnect immediately",
    danger: "High values cost memory.",
  },
  {
    name: "slowlog-log-slower-than",
    section: "Logs",
    kind: "duration",
    unit: "microseconds",
    placeholder: "time",
    default: 10_000,
    min: -1,
    max: SECONDS_MAX * 1_000_000,
    minusOne: "log nothing",
    meaning: "Commands slower than this threshold are recorded in SLOWLOG.",
    zero: "log every command",
    danger: "Recording many commands slows the node.",
  },
  {
    name: "slowlog-max-len",
    section: "Logs",
    kind: "integer",
    placeholder: "count",
    default: 128,
    min: 0,
    max: 1_000_000,
    meaning: "Number of recent entries that SLOWLOG keeps.",
    zero: "none",
    danger: "Each entry keeps a command's arguments in memory.",
  },
  {
    name: "log-lock-waits-longer-than",
    section: "Logs",
    ...MILLISECONDS,
    default: 0,
    min: 0,
    max: SECONDS_MAX,
    meaning:
      "Logs the name and address of any client of this node whose wait for a lock exceeds this threshold.",
    zero: "disabled",
    danger: "At most 20 lines per second are logged.",
  },
  {
    name: "log-lock-holds-longer-than",
    section: "Logs",
    ...MILLISECONDS,
    default: 0,
    min: 0,
    max: SECONDS_MAX,
    meaning:
      "Logs a line when a client of this node has held a lock this long, and another when the lock is released or lost. Keys written by SET without NX are not tracked.",
    zero: "disabled",
    danger: "Tracking costs CPU and memory, so a node tracks at most 100,000 locks.",
  },
  {
    name: "log-level",
    section: "Logs",
    kind: "choice",
    placeholder: "level",
    default: "info",
    choices: LOG_LEVELS,
    meaning: "Lowest severity that is logged.",
    danger: "Levels above warn hide some failures. Trace and debug logging slow the node.",
  },
  {
    name: "log-format",
    section: "Logs",
    kind: "choice",
    placeholder: "format",
    default: "auto",
    choices: LOG_FORMATS,
    meaning:
      "Log format. The value auto writes human-readable lines to a terminal, and JSON otherwise.",
    danger: "Log collectors need json.",
  },
  {
    name: "otlp-endpoint",
    section: "Logs",
    kind: "url",
    placeholder: "url",
    default: "",
    meaning:
      "OpenTelemetry collector (OTLP over HTTP, JSON), such as http://localhost:4318. The node appends /v1/traces to the URL. HTTP requests with a traceparent header are traced.",
    zero: "empty: no tracing",
    danger: "Traces contain lock names. A collector outage does not affect locks.",
  },
  {
    name: "trace-slow-commands",
    section: "Logs",
    ...YES_OR_NO,
    default: false,
    meaning:
      "Sends an OpenTelemetry span for each Redis command slower than slowlog-log-slower-than, up to 100 per second.",
    danger: "Tracing many commands slows the node.",
  },
  {
    name: "history",
    section: "History",
    kind: "sinks",
    placeholder: "url",
    default: [],
    meaning:
      "Records lock events and administrative actions in PostgreSQL, in MongoDB, or as JSON lines in a file or on standard output. With paxlock local, embedded needs no database server. Repeat the option for several sinks. A sink is in use for as long as any node of the cluster names it.",
    zero: "empty: no history",
    danger:
      "Use the same value on all nodes. Other users of the machine can read a command line, so put a URL with a password in the environment or the configuration file.",
  },
  {
    name: "history-read-url",
    section: "History",
    kind: "sinks",
    onlyPostgres: true,
    placeholder: "url",
    default: [],
    meaning: "PostgreSQL database that answers history queries, such as a read replica.",
    zero: "empty: the first PostgreSQL sink of --history",
    danger: "A replica that lags returns incomplete answers.",
  },
  {
    name: "history-keep",
    section: "History",
    ...SECONDS,
    default: 90 * 86_400,
    min: 0,
    max: SECONDS_MAX,
    meaning:
      "How long PostgreSQL and MongoDB keep history, such as 30d, 6mo or 7y. If nodes disagree, the longest time applies.",
    zero: "forever",
    danger:
      "Older events are deleted permanently. With an ambiguous value such as 6M or 30, the node logs a warning and deletes nothing.",
  },
  {
    name: "history-allow-short-keep",
    section: "History",
    ...YES_OR_NO,
    default: false,
    meaning: "Confirms a history-keep of less than a day, which otherwise deletes nothing.",
    danger: "Nearly all of the history is deleted permanently.",
  },
  {
    name: "history-keys",
    section: "History",
    kind: "syntax",
    syntax: keyPatterns(HISTORY_PATTERN_BYTES_MAX),
    placeholder: "patterns",
    default: "",
    meaning:
      "Limits history to the keys that match one of these patterns. If nodes disagree, a key that matches any node's pattern is recorded.",
    zero: "empty: all keys",
    danger:
      "The value of a recorded string key is stored as its owner, so exclude keys that hold secrets.",
  },
  {
    name: "history-owners",
    section: "History",
    kind: "choice",
    choices: ["text", "digest"],
    placeholder: "form",
    default: "text",
    meaning:
      "How history stores owners, which include the values of string keys: as text, or as a SHA-256 digest. Queries by owner find both forms.",
    danger:
      "It applies to the events that this node exports, so use the same value on all nodes. A digest does not hide a value that can be guessed.",
  },
  {
    name: "history-renewals",
    section: "History",
    ...YES_OR_NO,
    default: false,
    meaning: "Also records each renewal of a lease. It applies if any node enables it.",
    danger: "Renewals can far outnumber all other events.",
  },
  {
    name: "history-buffer",
    section: "History",
    ...SIZE,
    default: 64 * MB,
    min: 64 * KB,
    max: 4 * GB,
    meaning:
      "Memory for events that a sink has not stored yet, divided evenly among the groups. An event takes about 100 bytes. When the buffer is full, the oldest events are dropped and the sink records a gap. If nodes disagree, the smallest size applies.",
    danger:
      "It limits the database outage that history survives, and adds to the memory that each node needs.",
  },
  {
    name: "config",
    section: "Configuration file",
    ...FILE,
    notInFile: true,
    meaning:
      "Configuration file in redis.conf format: one name and value per line. Quote values that contain spaces. Lines starting with # are comments.",
    zero: "empty: no file",
    danger: "If the file contains a password, make it readable only by the node.",
  },
] as const satisfies readonly Option[];

/** Variables that `paxlock exec` sets for its command, which may be `paxlock` itself. They are not options. */
export const EXEC_VARIABLES = ["PAXLOCK_KEY", "PAXLOCK_OWNER", "PAXLOCK_TOKEN"] as const;

export type OptionName = (typeof OPTIONS)[number]["name"];

const rows: ReadonlyMap<string, Option & { readonly name: OptionName }> = new Map(
  OPTIONS.map((option) => [option.name, option]),
);

/** The row of an option, or undefined when there is none of that name. */
export function findOption(name: string): (Option & { readonly name: OptionName }) | undefined {
  return rows.get(name);
}

/** The environment variable of an option: `PAXLOCK_` and the name in upper case. */
export function environmentName(option: Pick<Option, "name">): string {
  return `PAXLOCK_${option.name.replaceAll("-", "_").toUpperCase()}`;
}
