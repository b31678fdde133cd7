/**
 * The peer handshake, in which two nodes exchange identities and check that they may communicate.
 *
 *     dialer                                acceptor
 *        │── hello ────────────────────────────▶│ verifies the dialer
 *        │◀──── link · knock · refusal ─────────│
 *        │ verifies the acceptor                │
 *        │── confirm (or refusal) ─────────────▶│ both are linked: frames both ways
 *
 * Both nodes of a pair dial, but only one node's connections become links ({@link dials}), so simultaneous
 * attempts produce exactly one link. The other node's connection is a *knock*: the receiver verifies it,
 * closes it and immediately dials back. If that does not work, as with an outdated DNS record, the receiver answers
 * a later knock with `link`, and makes no connection of its own meanwhile.
 * While either node has an empty data directory (`bootstrap-check.ts`), every connection is a knock and no node
 * dials back.
 *
 * | field | encoding |
 * |---|---|
 * | magic | 8 bytes: `PAXLPEER` |
 * | version, kind, from, to | u8 each; `to` is the node ID that the sender expects to reach |
 * | length | u32, little endian: the size of the body |
 * | body | hello, link, knock: the {@link Identity}; refusal: code and reason; confirm: empty |
 * | checksum | u32, little endian: CRC-32C of all preceding bytes |
 *
 * The magic, version, kind and refusal format must never change. Later releases may append fields to the
 * identity, which earlier releases ignore. A node links only with peers that support `LEAST_FEATURE_LEVEL`, and
 * the peer's feature level determines which messages it may be sent.
 */
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import { PEER_HANDSHAKE_BYTES_MAX } from "../base/limits.ts";
import type { Lineage } from "../base/identity/lineage.ts";
import { isDescendantOf, parentClusterId } from "../base/identity/lineage.ts";
import { PROTECTIONS, type Protection } from "../base/protection.ts";
import { LEAST_FEATURE_LEVEL } from "../machine/feature-level.ts";

export const HANDSHAKE_VERSION = 2;

/** The way forward for a node that is too old for a rolling upgrade. */
const OFFLINE_UPGRADE =
  "stop all nodes, copy their data directories, and start each with the newer release";

/** The information that a node sends about itself in the handshake. */
export interface Identity {
  readonly node: NodeId;
  readonly clusterId: string;
  /** A random ID that was generated when the data directory was created. */
  readonly incarnation: string;
  /** The number of starts on this data directory. It is durable before the transport starts. */
  readonly boot: number;
  /** A random ID of the process. It distinguishes processes that run on copies of one data directory. */
  readonly session: string;
  /** The members that bootstrapped the cluster, in canonical form. Empty for a node that joins or joined later. */
  readonly initialMembers: string;
  readonly groups: number;
  /** Must be the same on all nodes, or there could be two leaders. */
  readonly leaseMs: Millis;
  /** The Paxlock version, for display only. */
  readonly release: string;
  /** The highest feature level that the node supports, see `machine/feature-level.ts`. */
  readonly featureLevel: number;
  /** Set until a node with an empty data directory has passed the bootstrap check. */
  readonly isEmpty?: boolean;
  /** The node's own entry in its `--peers`, or empty. */
  readonly address: string;
  /** The host name of the machine, and the address on which the process listens. */
  readonly site: string;
  /** True if the node is a member of a cluster that has a leader. */
  readonly isServing?: boolean;
  /** The node's `Storage.logEnd` when this process started. */
  readonly logEnd: number;
  readonly protection: Protection;
}

/** The reason for rejecting a handshake. The text names both nodes by ID, so it makes sense in either node's log. */
export interface Refusal {
  readonly code: RefusalCode;
  /** Cause and remedy, without a full stop. */
  readonly reason: string;
}

export const REFUSAL_CODES = [
  "version",
  "level",
  "cluster",
  "node",
  "itself",
  "same-id",
  "groups",
  "lease",
  "peers",
  "incarnation",
  "older-state",
  "copy",
  "unknown",
  "removed",
  "tls",
  "certificate",
  "storage",
  "split",
  "duplicate",
  "retired",
  "replaced",
] as const;

export type RefusalCode = (typeof REFUSAL_CODES)[number];

export type IdentityKind = "hello" | "link" | "knock";

export type HandshakeMessage =
  | { readonly kind: IdentityKind; readonly to: NodeId; readonly identity: Identity }
  | { readonly kind: "refusal"; readonly code: string; readonly reason: string }
  | { readonly kind: "confirm" };

const MAGIC = "PAXLPEER";
const KINDS = ["hello", "link", "knock", "refusal", "confirm"] as const;
const VERSION_PLACE = MAGIC.length;
const LENGTH_PLACE = VERSION_PLACE + 4;
const HEADER_BYTES = LENGTH_PLACE + 4;
const CHECKSUM_BYTES = 4;

/** The maximum length of a rejection reason from another node. */
const REASON_LENGTH_MAX = 1024;

/** Encodes a handshake message. `from` or `to` is 0 if that node's ID is unknown. */
export function encodeHandshake(message: HandshakeMessage, from: NodeId, to: NodeId): Uint8Array {
  const body = new ByteWriter();
  switch (message.kind) {
    case "hello":
    case "link":
    case "knock":
      writeIdentity(body, message.identity);
      break;
    case "refusal":
      body.text(message.code);
      body.text(printable(message.reason));
      break;
    case "confirm":
      break;
  }
  const writer = new ByteWriter();
  for (let index = 0; index < MAGIC.length; index += 1) writer.u8(MAGIC.charCodeAt(index));
  writer.u8(HANDSHAKE_VERSION);
  writer.u8(KINDS.indexOf(message.kind) + 1);
  writer.u8(from);
  writer.u8(to);
  writer.u32(body.length);
  for (const byte of body.take()) writer.u8(byte);
  writer.check(0);
  return writer.take();
}

/** The result of parsing the next handshake message from a stream. */
export type HandshakeRead =
  | { readonly state: "more" }
  | { readonly state: "message"; readonly message: HandshakeMessage }
  /** The sender uses another handshake version. `from` is its node ID. */
  | { readonly state: "version"; readonly version: number; readonly from: NodeId }
  /** The data is corrupt or is not a handshake. */
  | { readonly state: "garbage"; readonly problem: string };

/** Reassembles handshake messages from chunks of any size. */
export class HandshakeReader {
  #bytes: Uint8Array = new Uint8Array(0);

  push(chunk: Uint8Array): void {
    const joined = new Uint8Array(this.#bytes.length + chunk.length);
    joined.set(this.#bytes);
    joined.set(chunk, this.#bytes.length);
    this.#bytes = joined;
  }

  /** Returns the bytes after the last handshake message, which belong to the link's first frames. */
  rest(): Uint8Array {
    return this.#bytes;
  }

  /** Parses and consumes the next message. */
  next(): HandshakeRead {
    const bytes = this.#bytes;
    for (let index = 0; index < Math.min(MAGIC.length, bytes.length); index += 1) {
      if (bytes[index] !== MAGIC.charCodeAt(index)) return garbage("other data");
    }
    if (bytes.length < HEADER_BYTES) return { state: "more" };
    const version = bytes[VERSION_PLACE] as number;
    const kind = KINDS[(bytes[VERSION_PLACE + 1] as number) - 1];
    const from = bytes[VERSION_PLACE + 2] as number;
    const to = bytes[VERSION_PLACE + 3] as number;
    // A refusal is readable in any version, because its format never changes.
    if (version !== HANDSHAKE_VERSION && kind !== "refusal") {
      return { state: "version", version, from };
    }
    const length = new ByteReader(bytes.subarray(LENGTH_PLACE)).u32();
    if (length > PEER_HANDSHAKE_BYTES_MAX) return garbage("a handshake that is too long");
    const end = HEADER_BYTES + length;
    if (bytes.length < end + CHECKSUM_BYTES) return { state: "more" };
    if (crc32c(bytes, 0, end) !== new ByteReader(bytes.subarray(end)).u32()) {
      return garbage("a handshake with a wrong checksum");
    }
    const message = kind === undefined ? null : decodeBody(kind, bytes.subarray(HEADER_BYTES, end));
    if (message === null) return garbage("a malformed handshake");
    this.#bytes = bytes.subarray(end + CHECKSUM_BYTES);
    if (message.kind === "refusal" || message.kind === "confirm") {
      return { state: "message", message };
    }
    const identity = { ...message.identity, node: from };
    return { state: "message", message: { kind: message.kind, to, identity } };
  }
}

function garbage(problem: string): HandshakeRead {
  return { state: "garbage", problem };
}

function decodeBody(kind: (typeof KINDS)[number], bytes: Uint8Array): HandshakeMessage | null {
  const reader = new ByteReader(bytes);
  switch (kind) {
    case "hello":
    case "link":
    case "knock": {
      const identity = readIdentity(reader);
      return reader.failed() ? null : { kind, to: 0, identity };
    }
    case "refusal": {
      const code = printable(reader.text().slice(0, REASON_LENGTH_MAX));
      const reason = printable(reader.text().slice(0, REASON_LENGTH_MAX));
      return reader.finished() ? { kind, code, reason } : null;
    }
    case "confirm":
      return reader.finished() ? { kind } : null;
  }
}

/** Writes all fields except the node ID, which is in the header. */
function writeIdentity(writer: ByteWriter, identity: Identity): void {
  writer.text(identity.clusterId);
  writer.text(identity.incarnation);
  writer.varint(identity.boot);
  writer.text(identity.session);
  writer.text(identity.initialMembers);
  writer.varint(identity.groups);
  writer.number(identity.leaseMs);
  writer.text(identity.release);
  writer.varint(identity.featureLevel);
  writer.u8(Number(identity.isEmpty === true));
  // An unused field.
  writer.varint(0);
  writer.text(identity.address);
  writer.text(identity.site);
  writer.u8(Number(identity.isServing === true));
  writer.varint(identity.logEnd);
  writer.u8(PROTECTIONS.indexOf(identity.protection));
}

function readIdentity(reader: ByteReader): Identity {
  const head = {
    node: 0,
    clusterId: printable(reader.text()),
    incarnation: printable(reader.text()),
    boot: reader.varint(),
    session: printable(reader.text()),
    initialMembers: printable(reader.text()),
    groups: reader.varint(),
    leaseMs: reader.number(),
    release: printable(reader.text()),
    featureLevel: reader.varint(),
  };
  const rest = new ByteReader(reader.bytes(reader.remaining));
  const isEmpty = rest.u8() === 1;
  // An unused field.
  rest.varint();
  const tail = {
    ...(isEmpty && { isEmpty }),
    address: printable(rest.text()),
    site: printable(rest.text()),
    ...(rest.u8() === 1 && { isServing: true }),
    logEnd: rest.varint(),
  };
  const logEnd = rest.failed() ? Infinity : tail.logEnd;
  const protection = PROTECTIONS[rest.u8()] ?? "password";
  if (!rest.failed()) return { ...head, ...tail, protection };
  if (head.featureLevel >= LEAST_FEATURE_LEVEL) reader.fail();
  // The node is rejected for its release. An unknown log end must not count as a rollback.
  return { ...head, address: "", site: "", logEnd, protection: "none" };
}

/** Replaces unprintable characters, so that text from another node is safe to log. */
function printable(text: string): string {
  return text.replaceAll(/[^\x20-\x7e]/g, "?");
}

/** The information that this node has about another node before their handshake. */
export interface Acquaintance {
  /** True if the node is a current peer. */
  readonly member: boolean;
  /** True if the node is a former peer. */
  readonly removed: boolean;
  /** True if the roster says that the node was removed for good. Unlike `removed`, this is replicated and final. */
  readonly isRetired?: boolean;
  /** Set if a split has made the node one of the first nodes of this cluster, or a node of another one. */
  readonly split?: "founder" | "foreign" | undefined;
  /** The recorded ID of the node's data directory. */
  readonly incarnation: string | null;
  /** The highest boot counter seen for that data directory, or 0. */
  readonly boot: number;
  /** The session ID of that boot, or empty if unknown. */
  readonly session: string;
  /** The highest log position that the node has reported. */
  readonly logEnd?: number;
  /** Set if the node's current process later reported a lower log position, which indicates a rollback. */
  readonly revertedTo?: number | undefined;
}

/** True if `one` decides which connection with `other` becomes the link. This is true for only one node of a pair. */
export function dials(one: Identity, other: Identity): boolean {
  // A joining node dials, because the cluster may not know its address yet.
  const joins = one.initialMembers === "";
  return joins === (other.initialMembers === "") ? one.node < other.node : joins;
}

/**
 * Returns the reason why `self` and `other` must not connect, or null if they may. `expected` is the node
 * that the dialer meant to reach, and `called` is the node that it reached. They differ if the address is
 * wrong.
 */
export function refusalOf(
  self: Identity,
  other: Identity,
  call: {
    readonly expected: NodeId;
    readonly called: NodeId;
    readonly known: Acquaintance;
    /** The highest feature level that any group of `self` uses. */
    readonly levelInUse: number;
  },
): Refusal | null {
  return (
    refuseCluster(self, other, call.known) ??
    refuseNumber(self, other, call) ??
    // Check this before the release and the settings, because restoring a machine snapshot reverts those too.
    refusePast(other, call.known) ??
    refuseLevel(self, other, call.levelInUse) ??
    refuseSettings(self, other) ??
    // Before membership, so that an emptied node learns of its loss even if it was removed.
    refuseDirectory(other, call.known) ??
    refuseMember(self, other, call.known)
  );
}

/**
 * The leaving nodes of a split switch to the new cluster id one by one, and their groups must keep working meanwhile.
 * A node that has not switched cannot know whether it is leaving, so the node with the new id decides.
 */
function refuseCluster(self: Identity, other: Identity, known: Acquaintance): Refusal | null {
  if (self.clusterId === other.clusterId) return null;
  if (parentClusterId(other.clusterId) === self.clusterId && known.split !== "foreign") return null;
  if (parentClusterId(self.clusterId) === other.clusterId && known.split === "founder") return null;
  if (isDescendantOf(self.clusterId, other.clusterId)) {
    return {
      code: "split",
      reason: `a split has taken node ${self.node} from cluster "${other.clusterId}" to cluster "${self.clusterId}"; to add a node there, start it with that --cluster-id`,
    };
  }
  return {
    code: "cluster",
    reason: `node ${other.node} belongs to cluster "${other.clusterId}", node ${self.node} to cluster "${self.clusterId}"; correct the address in --peers, or give new nodes the same --cluster-id`,
  };
}

function refuseNumber(
  self: Identity,
  other: Identity,
  { expected, called }: { readonly expected: NodeId; readonly called: NodeId },
): Refusal | null {
  if (self.session === other.session) {
    return {
      code: "itself",
      reason: `the address of node ${expected} leads back to node ${self.node} itself; correct it in --peers`,
    };
  }
  if (expected !== called) {
    return {
      code: "node",
      reason: `the address of node ${expected} leads to node ${called}; correct it in --peers, or --node-id there`,
    };
  }
  if (self.node === other.node) {
    if (self.incarnation === other.incarnation) return duplicateRefusal(self);
    return {
      code: "same-id",
      reason: `two nodes run as node ${self.node}; give each a unique --node-id`,
    };
  }
  return null;
}

/** The refusal for a process that runs on a copy of the data directory of `original`. */
export function duplicateRefusal({ node, address }: Identity): Refusal {
  const place = address === "" ? "" : ` at ${address}`;
  return {
    code: "duplicate",
    reason: `node ${node} is already running${place}, and a second process uses a copy of its data directory`,
  };
}

function refuseLevel(self: Identity, other: Identity, inUse: number): Refusal | null {
  const { node, release, featureLevel } = other;
  if (featureLevel < LEAST_FEATURE_LEVEL) {
    return {
      code: "level",
      reason: `node ${node} runs release ${release}, which cannot run in a cluster with release ${self.release} of node ${self.node}; ${OFFLINE_UPGRADE}`,
    };
  }
  if (featureLevel < inUse) {
    return {
      code: "level",
      reason:
        `node ${node} runs release ${release}, which supports feature levels up to ` +
        `${featureLevel}, but the cluster uses level ${inUse}; upgrade it to the release ` +
        `of node ${self.node}, ${self.release}`,
    };
  }
  return null;
}

/** Describes a handshake version mismatch. The text completes a sentence that starts with the other node's name. */
export function versionProblem(self: NodeId, version: number): string {
  return `speaks version ${version} of the peer protocol, but node ${self} speaks version ${HANDSHAKE_VERSION}; ${OFFLINE_UPGRADE}`;
}

function refuseSettings(self: Identity, other: Identity): Refusal | null {
  if (self.groups !== other.groups) {
    return {
      code: "groups",
      reason:
        `node ${other.node} has ${other.groups} groups, node ${self.node} has ${self.groups}; ` +
        "create a new data directory with the same --groups as the cluster",
    };
  }
  if (self.leaseMs !== other.leaseMs) {
    return {
      code: "lease",
      reason:
        `node ${other.node} has a lease period of ${other.leaseMs}ms, node ${self.node} ` +
        `${self.leaseMs}ms; stop all nodes, then start them with the same --leader-lease and ` +
        "--heartbeat-interval",
    };
  }
  const founded = self.initialMembers !== "" && other.initialMembers !== "";
  if (founded && self.initialMembers !== other.initialMembers) {
    return {
      code: "peers",
      reason:
        `node ${other.node} was bootstrapped with --peers ${other.initialMembers}, node ` +
        `${self.node} with ${self.initialMembers}; restart the misconfigured node with the ` +
        "correct list or --join yes, and empty its data directory if it has connected to a node",
    };
  }
  return null;
}

function refuseMember(self: Identity, other: Identity, known: Acquaintance): Refusal | null {
  if (known.split === "foreign" && !known.member) {
    return {
      code: "unknown",
      reason: `a split has taken node ${other.node} out of the cluster of node ${self.node}; it switches to its new cluster when it reaches a node of that cluster`,
    };
  }
  if (known.removed) {
    return {
      code: "removed",
      reason:
        `node ${other.node} has been removed from the cluster of node ${self.node}; stop it, or ` +
        "add it under a new node id with an empty data directory, --join yes and PAXOS.ADDNODE",
    };
  }
  if (known.member || other.initialMembers === "" || self.initialMembers === "") return null;
  return {
    code: "unknown",
    reason:
      `node ${self.node} has no node ${other.node} in its cluster; start new nodes with an ` +
      "empty data directory and --join yes, and add them with PAXOS.ADDNODE",
  };
}

function refuseDirectory(other: Identity, known: Acquaintance): Refusal | null {
  if (known.incarnation === null || known.incarnation === other.incarnation) return null;
  return {
    code: "incarnation",
    reason:
      `node ${other.node} has an empty or different data directory and may have forgotten ` +
      `promises; if two nodes run as node ${other.node}, stop one; if its data is lost, add it ` +
      `under a new node id with --join yes and PAXOS.ADDNODE, and remove node ${other.node}; ` +
      "a new node cannot reuse the id of a removed node",
  };
}

/** Checks the history of a known data directory. */
function refusePast(other: Identity, known: Acquaintance): Refusal | null {
  if (known.incarnation !== other.incarnation) return null;
  if (known.isRetired === true) {
    return { code: "retired", reason: `node ${other.node} has been removed from the cluster` };
  }
  if (other.boot < known.boot) {
    return {
      code: "older-state",
      reason: `node ${other.node} has boot counter ${other.boot}, but was seen earlier with ${known.boot}: ${twoPasts(other.node)}`,
    };
  }
  const isSameProcess = other.session === known.session;
  if (other.boot === known.boot && !isSameProcess && known.session !== "") {
    return {
      code: "copy",
      reason: `node ${other.node} has boot counter ${other.boot}, and another process was seen with the same value: ${twoPasts(other.node)}`,
    };
  }
  // Restarts raise the boot counter, but only votes advance the log [D3].
  const logEnd = isSameProcess ? known.revertedTo : other.logEnd;
  if ((logEnd ?? Infinity) < (known.logEnd ?? 0)) {
    return {
      code: "older-state",
      reason: `the log of node ${other.node} ends at write ${logEnd}, but the node has acknowledged write ${known.logEnd}: ${twoPasts(other.node)}`,
    };
  }
  return null;
}

/** The causes of a rollback, and their remedies. */
function twoPasts(node: NodeId): string {
  return (
    "an older copy of the data directory was restored, which may have forgotten promises, or " +
    "two processes run from copies of it; if there are two, stop the one with the older " +
    `copy; if not, stop node ${node}, empty its data directory, add it under a new node id ` +
    `with --join yes and PAXOS.ADDNODE, and remove node ${node} with PAXOS.REMOVENODE`
  );
}

/** Returns {@link Acquaintance.split}. `lineage` is null before the first split. */
export function splitRoleOf(lineage: Lineage | null, node: NodeId): Acquaintance["split"] {
  if (lineage?.foreignNodes.includes(node) === true) return "foreign";
  return lineage?.founders.includes(node) === true ? "founder" : undefined;
}
