/** Counts the peer messages and bytes of a simulated cluster that grows to 30 nodes. The counts repeat exactly. */
import { present } from "../../src/base/assert.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { IGNORE_REPLY } from "../../src/group/request.ts";
import { FRAME_HEADER_BYTES } from "../../src/transport/frame.ts";
import { decodePeerBody, encodePeerBody } from "../../src/wire/peer-codec.ts";
import { batchLength, type PeerMessage } from "../../src/wire/peer-messages.ts";
import { GrowingCluster } from "../../test/sim/placement/growing-cluster.ts";

const SIZES = [3, 6, 9, 30];
const PAIRS_PER_NODE_SECOND = 300;
const SECOND_US = 1_000_000;
/** A multiple of the intervals of heartbeats, summaries and reports. */
const IDLE_SECONDS = 3;
/** The default, which gives a heartbeat every 100 ms. */
const LEASE_MS = 600;
/** The version and the message count of a body. */
const BODY_HEADER_BYTES = 2;

/** A frame carries all messages of one turn for one peer, and costs a system call at each end. */
const FRAMES = "all frames";
const COMMANDS = "administrative commands";
const STATUS_POLLS = "status polls (additional)";
const BUSIEST = "all frames, busiest node";

interface Count {
  messages: number;
  /** Like `messages`, but each forwarded request or reply of a batch counts separately. */
  items: number;
  bytes: number;
}

type Clients = "routing" | "spread";

/** Without clients, the counts are per node and second. Otherwise they are per pair, without the idle traffic. */
export interface TrafficRow extends Readonly<Count> {
  readonly nodes: number;
  readonly clients: Clients | "none";
  readonly kind: string;
}

export function measureTraffic(options: {
  readonly short: boolean;
  readonly progress: (line: string) => void;
}): TrafficRow[] {
  const sizes = options.short ? SIZES.slice(0, 2) : SIZES;
  const cluster = new GrowingCluster({
    ...{ seed: "traffic", nodes: Math.max(...sizes), leaseMs: LEASE_MS, write: options.progress },
    swarm: { reads: "quorum" },
    mostUs: 300,
  });
  cluster.start();
  return sizes.flatMap((nodes) => {
    cluster.growTo(nodes);
    pass(cluster, IDLE_SECONDS);
    const idle = countPerSecond(cluster, IDLE_SECONDS, () => pass(cluster, IDLE_SECONDS));
    const polls = countPerSecond(cluster, 1, () => pollStatus(cluster)).get(COMMANDS);
    const rows = [...idle, [STATUS_POLLS, present(polls, "the nodes have polled")] as const].map(
      ([kind, { messages, items, bytes }]): TrafficRow => {
        const senders = kind === BUSIEST ? 1 : nodes;
        return {
          nodes,
          clients: "none",
          kind,
          messages: messages / senders,
          items: items / senders,
          bytes: bytes / senders,
        };
      },
    );
    for (const clients of ["routing", "spread"] as const) {
      // Leaders need a second to adapt to the load.
      loadForSecond(cluster, clients);
      const busy = countPerSecond(cluster, 1, () => loadForSecond(cluster, clients));
      busy.delete(BUSIEST);
      for (const [kind, count] of busy) {
        const perPair = (field: keyof Count): number =>
          (count[field] - (idle.get(kind)?.[field] ?? 0)) / (nodes * PAIRS_PER_NODE_SECOND);
        rows.push({
          nodes,
          clients,
          kind,
          messages: perPair("messages"),
          items: perPair("items"),
          bytes: perPair("bytes"),
        });
      }
    }
    return rows;
  });
}

function pass({ events }: GrowingCluster, seconds: number): void {
  events.runUntil(events.nowUs + seconds * SECOND_US);
}

/** A node with a Sentinel or Cluster port does this about once per second. */
function pollStatus(cluster: GrowingCluster): void {
  for (const node of cluster.members) {
    for (const { id } of cluster.members) node.admin(["PAXOS.STATUS", `${id}`], IGNORE_REPLY);
  }
  pass(cluster, 0.1);
}

function loadForSecond(cluster: GrowingCluster, clients: Clients): void {
  const { events, members, random } = cluster;
  for (let pair = 0; pair < members.length * PAIRS_PER_NODE_SECOND; pair += 1) {
    events.in(random.below(SECOND_US), () => {
      const key = `lock:${random.next()}:${pair}`;
      const any = random.pick(members);
      const leader = any.core?.group(any.core.routes.groupOf(0, key)).summary.leader;
      const node = clients === "spread" ? any : members.find(({ id }) => id === leader);
      cluster.lockAndUnlock(present(node, "every group has a leader"), key);
    });
  }
  pass(cluster, 1);
}

/** Returns the whole cluster's traffic during `run`, by kind. */
function countPerSecond(
  { network }: GrowingCluster,
  seconds: number,
  run: () => void,
): Map<string, Count> {
  const [kinds, senders] = [new Map<string, Count>(), new Map<NodeId, Count>()];
  const add = <Key>(counts: Map<Key, Count>, key: Key, size: number, length = 1): void => {
    const { messages = 0, items = 0, bytes = 0 } = counts.get(key) ?? {};
    counts.set(key, {
      messages: messages + 1 / seconds,
      items: items + length / seconds,
      bytes: bytes + size / seconds,
    });
  };
  const writer = new ByteWriter(1024);
  network.onSend = (from, body) => {
    const messages = decodePeerBody(body);
    if (typeof messages === "string") throw new Error(messages);
    add(kinds, FRAMES, FRAME_HEADER_BYTES + body.length);
    add(senders, from, FRAME_HEADER_BYTES + body.length);
    for (const message of messages.filter(({ kind }) => kind !== "log-end")) {
      const start = writer.length + BODY_HEADER_BYTES;
      encodePeerBody(writer, [message]);
      add(kinds, kindOf(message), writer.length - start, batchLength(message));
    }
  };
  run();
  network.onSend = null;
  const [busiest] = [...senders.values()].sort((one, other) => other.messages - one.messages);
  return kinds.set(BUSIEST, present(busiest, "leaders send heartbeats"));
}

/** A reply counts as the kind of its request. */
function kindOf(message: PeerMessage): string {
  if (message.kind === "paxos") {
    const { kind } = message.message;
    if (kind.startsWith("accept")) return "log entries";
    if (!kind.startsWith("heartbeat")) return "other";
    return message.group === 0 ? "heartbeats, group 0" : "heartbeats, other groups";
  }
  if (message.kind === "admin" && message.args[0] === "PAXOS.REPORT") return "node reports";
  if (message.kind.startsWith("admin")) return COMMANDS;
  if (message.kind.startsWith("query")) return "queries";
  if (message.kind.startsWith("feed")) return "event feed";
  if (message.kind.startsWith("summary")) return "group summaries";
  return message.kind.startsWith("forward") ? "forwarded requests" : "other";
}
