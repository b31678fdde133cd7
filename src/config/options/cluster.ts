/** The options that the help lists under "Cluster". */
import { CLUSTER_NODES_MAX, DEFAULT_NODE_CAPACITY } from "../../base/limits.ts";
import { PEER_ADDRESS } from "../network-values.ts";
import { MB, GB, MILLISECONDS, SIZE, YES_OR_NO, FILE } from "./common.ts";
import type { Option } from "./kinds.ts";

/** The default cluster name of nodes with peers. */
export const DEFAULT_CLUSTER_ID = "paxlock";

export const CLUSTER_OPTIONS = [
  {
    name: "peers",
    section: "Cluster",
    kind: "peers",
    placeholder: "nodes",
    default: [],
    countMax: CLUSTER_NODES_MAX,
    meaning:
      "Peer addresses of all initial members, including this node: 1=host:port,2=host:port,3=host:port. Host names are resolved on every connection attempt. Change members later with paxlock member.",
    zero: "empty: a single node",
    danger:
      "At their first start, all initial members need the same list. Addresses other than loopback need peer-tls-cert, or protected-mode no.",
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
      "Client addresses or redis:// URLs of the cluster, separated by commas, through which the node adds itself. Replaces --node-id and --join. A node with an empty data directory gets a new ID, unless --peers lists it and it may bootstrap. It removes a lost member with the same --peer-address. It logs in with its own password or a URL's login.",
    zero: "empty: an operator adds and removes nodes",
    danger: "A removed node that starts empty joins again under a new ID.",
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
    meaning: "The node's failure domain, such as a rack. Placement and PAXOS.PREFER use it.",
    zero: "empty: the node shares a zone with no other node",
    danger: "Use at least three zones.",
  },
  {
    name: "bootstrap",
    section: "Cluster",
    kind: "choice",
    placeholder: "yes|no|restore",
    default: "no",
    choices: ["yes", "no", "restore"],
    synonyms: { true: "yes", false: "no" },
    meaning:
      "Whether a node with an empty data directory may start a new cluster. With no, it exits unless it is joining. Pass yes at the first start only, also for a single node. With restore, the new cluster serves no keys until paxlock restore has completed. An empty file bootstrap.signal or restore.signal in the data directory acts as yes or restore, until the node deletes it.",
    danger:
      "While it is yes, a wrong --dir or a lost volume can start a second cluster, which grants the same locks again.",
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
      "How long an empty node waits to hear from an existing cluster before it bootstraps. A third of this time applies if every peer confirms that the node is new, and when a cluster's only voter restarts.",
    zero: "skip the wait, but still ask the nodes in --peers whether a cluster exists",
    danger:
      "If the wait is too short, a node that lost its data may start a second cluster. Allow for DNS caching.",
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
      "PEM or DER file with the certificate chain for mutual TLS between nodes. It must name this node's host as in --peers, and allow serverAuth and clientAuth.",
    zero: "empty: no TLS between nodes",
    danger:
      "Enable peer TLS on all nodes at the same time. Nodes cannot reconnect once the certificate expires.",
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
    danger: "Keep this timeout above the failover time (about three times election-timeout).",
  },
  {
    name: "session-grace",
    section: "Cluster",
    ...MILLISECONDS,
    default: 3_000,
    min: 0,
    max: 600_000,
    meaning: "How long a disconnected client keeps its session, queue positions and BIND locks.",
    zero: "the session ends with the connection",
    danger:
      "A pause or failover that takes longer costs clients their BIND locks. A crashed client's BIND locks stay held this long.",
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
      "Use the same value on all nodes. It should outlast a failover or process pause, but a dead node's BIND locks stay held this long.",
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
      "How often a leader sends heartbeats. Choose at least the round-trip time between nodes.",
    danger:
      "The interval must be at most a third of election-timeout and of leader-lease. An interval above 200ms must be the same on all nodes, unless leader-lease is set. Shorter intervals use more CPU, especially with many Paxos groups.",
  },
  {
    name: "election-timeout",
    section: "Cluster",
    ...MILLISECONDS,
    default: 600,
    min: 50,
    max: 60_000,
    meaning:
      "How long a leader may be silent before another node starts an election. Each node adds a random delay of up to two thirds of this timeout.",
    danger:
      "This timeout must be at least --leader-lease. Low values cause needless elections under load, and high values slow failover.",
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
      "How long after each heartbeat the leader may answer reads without a round trip to a majority.",
    danger:
      "A failover waits until the lease has expired, and reads depend on the nodes' clock rates. Nodes with different values reject each other, unless the values are 0 and 600ms.",
  },
  {
    name: "peer-queue-bytes",
    section: "Cluster",
    ...SIZE,
    default: 64 * MB,
    min: MB,
    max: 4 * GB,
    meaning:
      "Size of the send queue for each peer. When it is full, messages are dropped and resent later.",
    danger: "A larger queue uses more memory when a peer stalls.",
  },
] as const satisfies readonly Option[];
