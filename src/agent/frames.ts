/**
 * The protocol of a link between an agent and a node. `README.md` explains it.
 *
 * The agent sends {@link LINK_REQUEST} to a client port, and the node replies with {@link LINK_ACCEPTED} or a RESP
 * error. Both sides then exchange frames: the size of the body as a little-endian u32, the frame's code, and its fields.
 */
import { parseEndpoint } from "../base/address.ts";
import { unreachable } from "../base/assert.ts";
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { ClusterIdentity } from "../base/identity/cluster-identity.ts";
import type { EndedStream } from "../base/identity/command-name.ts";
import { STREAM_ID_BYTES } from "../base/identity/command-name.ts";
import type { Millis, NodeId, WallMillis } from "../base/ids.ts";
import type { SelfReport } from "./self-report.ts";
import { readSelfReport, writeSelfReport } from "./self-report.ts";

export const LINK_VERSION = "1";

export const LINK_REQUEST = `*3\r\n$6\r\nCLIENT\r\n$4\r\nLINK\r\n$1\r\n${LINK_VERSION}\r\n`;

export const LINK_ACCEPTED = "+OK\r\n";

/**
 * The revisions of the frames. Each side names its latest, and rejects another side below its least. A link uses the
 * lower revision of the two. A frame, field, flag or enum value may be sent only if that has it, because decoders are
 * strict.
 */
export const LEAST_REVISION = 5;

export const LATEST_REVISION = 6;

/** The first revision with {@link OpenFrame.application}. */
export const APPLICATION_REVISION = 6;

/** The application's logins in one report, and the size of each. A node accepts a report without a login. */
export const CLIENT_LOGINS_MAX = 16;
export const CLIENT_LOGIN_BYTES_MAX = 1024;

/** The first release that has {@link LEAST_REVISION}. */
export const LEAST_RELEASE = "0.15.0";

/** The largest payload of a `data` frame. */
export const DATA_BYTES_MAX = 32 * 1024;

/** Longer output is divided, so that other streams can use the link in between. With its header, a part fits in 64 KB. */
export const PART_BYTES_MAX = 63 * 1024;

/** A connection whose state is larger cannot be resumed. */
export const STATE_BYTES_MAX = 64 * 1024;

/** The largest frame that a node accepts, also before a login. It has room for a state, a cursor and a password. */
export const AGENT_FRAME_BYTES_MAX = 128 * 1024;

/** The largest frame that an agent accepts. */
export const NODE_FRAME_BYTES_MAX = 1024 * 1024 * 1024;

/** The bytes that either side may send on a stream before it needs credit. */
export const WINDOW_BYTES = 256 * 1024;

/** Credit is returned in portions of at least this size, so that small requests need no further frames. */
export const CREDIT_BYTES_MIN = WINDOW_BYTES / 4;

/** Each `data` frame uses this much of the window in addition to its payload, for the memory that it takes. */
export const DATA_OVERHEAD_BYTES = 128;

/** The streams in one `cancel` frame. A node looks each one up under every user. */
export const CANCEL_STREAMS_MAX = 64;

/** The intervals of a node's heartbeats: on a link that its agent watches, and on any other. */
export const HEARTBEAT_MS = { watched: 200, other: 1_000 } as const;

/** A reply, a status or a check of the leaders that takes this long makes the agent compare its links. */
export const LATE_MS: Millis = 50;

export interface Login {
  /** Both strings have one character per byte. */
  readonly user: string;
  readonly password: string;
}

/** Names a stream on one link. The agent never reuses a handle on that link, so late frames are ignored. */
interface OnStream {
  readonly handle: number;
}

/** Starts a stream on this node. Offsets count the bytes that the application has sent on its connection. */
export interface OpenFrame extends OnStream {
  readonly kind: "open";
  readonly id: string;
  /** The port from which the application has connected, or 0. */
  readonly port: number;
  /** The agent's own login, which applies until the application logs in. */
  readonly login: Login | null;
  /** The latest values from `out` frames. They are empty for a new stream. */
  readonly state: Uint8Array;
  readonly cursor: Uint8Array;
  /** The offset at which the following `data` frames begin. */
  readonly restart: number;
  /** The application has the replies to the commands up to this offset. */
  readonly answered: number;
  /** The commands up to this offset may have run on another node. */
  readonly resentThrough: number;
  readonly history: StreamHistory;
  /** Present if a node without room should close the stream as `full`, instead of returning an error. */
  readonly mayOverflow?: true;
  /** The user whom a login without a user name may mean. It grants nothing without that user's password. */
  readonly application?: string;
}

/** The history of a stream on its earlier links. */
export interface StreamHistory {
  /** Of the commands that need a tie, only those up to this offset may have started. */
  readonly tiedThrough: number;
  /** How long the stream has been waiting for its next reply. */
  readonly waitedMs: Millis;
  /** How often the stream has been opened before. It orders the copies of a wait [S9]. */
  readonly attempt: number;
}

/** Follows an `out` frame that ends a wait, and replaces the stamps of the input behind that wait [S10]. */
export interface RestampFrame extends OnStream {
  readonly kind: "restamp";
  readonly stamp: WallMillis;
}

/**
 * From a node: asks the agent not to switch the stream until the command that ends at `offset` is answered. The agent
 * agrees by returning the frame.
 */
export interface TieFrame extends OnStream {
  readonly kind: "tie";
  readonly offset: number;
}

export interface DataFrame extends OnStream {
  readonly kind: "data";
  /** When these bytes were first sent. A command has the stamp of its last byte. */
  readonly stamp: WallMillis;
  /** The agent has the replies to the commands up to this offset. */
  readonly answered: number;
  readonly bytes: Uint8Array;
}

export interface CreditFrame extends OnStream {
  readonly kind: "credit";
  readonly bytes: number;
}

/**
 * The first frame of a node, which the agent answers with its own first frame. It is encoded as credit for handle 0,
 * which no stream has.
 */
export interface RevisionFrame {
  readonly kind: "revision";
  readonly latest: number;
}

/** Makes the node list the agent. The node also checks the agent's login, but does not reply. */
export interface ReportFrame {
  readonly kind: "report";
  readonly report: SelfReport;
  readonly login: Login | null;
  /** Present if the agent sends `report-withdrawn` before it closes the link or stops. */
  readonly saysGoodbye?: true;
  /** The logins that the application has made itself. Absent if there are none. */
  readonly clientLogins?: readonly Login[];
}

/** Cancels the waits of streams that have ended. A link has one such request at a time. */
export interface CancelFrame {
  readonly kind: "cancel";
  readonly streams: readonly EndedStream[];
}

export type AgentFrame =
  | CancelFrame
  | RevisionFrame
  | OpenFrame
  | DataFrame
  | RestampFrame
  | TieFrame
  | CreditFrame
  /** The application has closed its side. */
  | (OnStream & { readonly kind: "end" })
  /** The stream has left this link. The node drops the commands that have not started. */
  | (OnStream & { readonly kind: "leave" })
  | ReportFrame
  /** The agent now reports to another node, or is stopping. */
  | { readonly kind: "report-withdrawn" }
  /** Selects the interval of heartbeats. The agent watches a link while it expects messages or late replies there. */
  | { readonly kind: "watch"; readonly isWatched: boolean }
  /** Requests a `nodes` frame, and another after each change. */
  | { readonly kind: "follow" }
  /** Requests a `status` frame. It is urgent if the agent is waiting for replies or doubts a link. */
  | { readonly kind: "probe"; readonly isUrgent: boolean };

/** Whole replies and messages, together with everything that is needed to resume the stream after them. */
export interface OutFrame extends OnStream {
  readonly kind: "out";
  readonly answered: number;
  /** A resumed stream resends its input from here. It is before `answered` only inside a transaction. */
  readonly restart: number;
  readonly isResumable: boolean;
  /** True if the connection receives messages, and so needs a node even while it sends nothing. */
  readonly isListening: boolean;
  /** Present if the last answered command is a wait, behind which no node has started anything. */
  readonly endsWait?: true;
  /** The connection's settings at `restart`, or null if they are unchanged. Only nodes interpret it. */
  readonly state: Uint8Array | null;
  /** The position in the logs through which messages are delivered, or null if it is unchanged. */
  readonly cursor: Uint8Array | null;
  readonly bytes: Uint8Array;
}

/** The beginning of the bytes of the stream's next `out` frame. */
export interface PartFrame extends OnStream {
  readonly kind: "part";
  readonly bytes: Uint8Array;
}

/**
 * Why a node has closed a stream:
 *
 * - `ended`: the connection is over.
 * - `refused`: the stream could not be opened or restored.
 * - `dismissed`: the stream should continue on another node. No command after the answered offset has started.
 * - `dropped`: like `dismissed`, but those commands may have run.
 * - `full`: like `dismissed`, because the node has no room for the connection or its login. It needs `mayOverflow`.
 */
export const CLOSE_REASONS = ["ended", "refused", "dismissed", "dropped", "full"] as const;

export type CloseReason = (typeof CLOSE_REASONS)[number];

export interface CloseFrame extends OnStream {
  readonly kind: "close";
  readonly reason: CloseReason;
  /** The error that a refusal has caused. Otherwise empty. */
  readonly error: string;
}

export const NODE_STATES = ["ready", "unready", "leaving"] as const;

export interface StatusFrame {
  readonly kind: "status";
  /** False if the node has sent it without a probe, because it is leaving or busy. */
  readonly isReply: boolean;
  readonly node: NodeId;
  readonly cluster: string;
  readonly state: (typeof NODE_STATES)[number];
  /** False until the node knows its cluster's identity. It must get no stream until then. */
  readonly hasIdentity: boolean;
  /** The current stamp. The agent continues it with its monotonic clock. */
  readonly stamp: WallMillis;
  /** How long the node has been waiting for a leader to answer its check. */
  readonly stalledMs: Millis;
}

/** A periodic status. Unlike a reply, it does not show that the node receives the agent's frames. */
export interface HeartbeatFrame {
  readonly kind: "heartbeat";
  readonly status: StatusFrame;
}

export interface NodesFrame {
  readonly kind: "nodes";
  /** After a split, this frame can precede the first status with the new ID. */
  readonly cluster: string;
  /** The TLS client addresses of the cluster's nodes. Empty during a split. */
  readonly addresses: readonly string[];
  /** The clusters from which splits have separated this one. */
  readonly splitClusters: readonly string[];
  /** For each address, the IP address at which the sender has a link to that node, or an empty string. Absent during a split. */
  readonly ips?: readonly string[];
}

/** Sent when an unready node has no leader for any hash slot, and when that ends. */
export interface LeaderlessFrame {
  readonly kind: "leaderless";
  readonly isLeaderless: boolean;
}

/** Precedes a status that answers the agent's revision, and the first status after each change. */
export interface ClusterFrame {
  readonly kind: "cluster";
  readonly cluster: ClusterIdentity;
}

export type NodeFrame =
  /** The reply to `cancel`. Unless it `isDone`, the agent must ask again. */
  | { readonly kind: "cancelled"; readonly isDone: boolean }
  | RevisionFrame
  | ClusterFrame
  | LeaderlessFrame
  | OutFrame
  | PartFrame
  | TieFrame
  | NodesFrame
  | CreditFrame
  | CloseFrame
  | StatusFrame
  | HeartbeatFrame;

const CODES = {
  open: 1,
  data: 2,
  credit: 3,
  revision: 3,
  end: 4,
  leave: 5,
  probe: 6,
  out: 7,
  close: 8,
  status: 9,
  part: 10,
  heartbeat: 20,
  watch: 21,
  report: 22,
  "report-withdrawn": 23,
  leaderless: 30,
  tie: 14,
  follow: 11,
  nodes: 12,
  cluster: 13,
  restamp: 17,
  cancel: 40,
  cancelled: 41,
};

const OUT_FLAGS = { isResumable: 1, isListening: 2, hasState: 4, hasCursor: 8, endsWait: 16 };

export const HEADER_BYTES = 4;

const PORT_MAX = 65_535;

const TEXTS_MAX = 255;

export function writeFrame(writer: ByteWriter, frame: AgentFrame | NodeFrame): void {
  const start = writer.length;
  writer.u32(0);
  writer.u8(CODES[frame.kind]);
  if ("handle" in frame) writer.varint(frame.handle);
  switch (frame.kind) {
    case "data":
      writer.varint(frame.stamp);
      writer.varint(frame.answered);
      writer.bytes(frame.bytes);
      break;
    case "out":
      writeOut(writer, frame);
      break;
    case "part":
      writer.bytes(frame.bytes);
      break;
    case "open":
      writeOpen(writer, frame);
      break;
    case "credit":
      writer.varint(frame.bytes);
      break;
    case "revision":
      writer.varint(0);
      writer.varint(frame.latest);
      break;
    case "restamp":
      writer.varint(frame.stamp);
      break;
    case "tie":
      writer.varint(frame.offset);
      break;
    case "cancel":
      writer.u8(frame.streams.length);
      for (const { stream, answered, attempt } of frame.streams) {
        writer.text(stream);
        writer.varint(answered);
        writer.varint(attempt);
      }
      break;
    case "cancelled":
      writer.u8(Number(frame.isDone));
      break;
    case "nodes":
      writer.text(frame.cluster);
      writeTexts(writer, frame.addresses);
      writeTexts(writer, frame.splitClusters);
      if (frame.ips !== undefined) writeTexts(writer, frame.ips);
      break;
    case "cluster":
      writeCluster(writer, frame.cluster);
      break;
    case "follow":
    case "end":
    case "leave":
    case "report-withdrawn":
      break;
    case "probe":
      writer.u8(Number(frame.isUrgent));
      break;
    case "report":
      writeSelfReport(writer, frame.report);
      writeLogin(writer, frame.login);
      if (frame.saysGoodbye === true || frame.clientLogins !== undefined)
        writer.u8(Number(frame.saysGoodbye === true));
      for (const login of frame.clientLogins ?? []) writeLogin(writer, login);
      break;
    case "watch":
      writer.u8(Number(frame.isWatched));
      break;
    case "leaderless":
      writer.u8(Number(frame.isLeaderless));
      break;
    case "heartbeat":
      writeStatus(writer, frame.status);
      break;
    case "close":
      writer.u8(CLOSE_REASONS.indexOf(frame.reason));
      writer.text(frame.error);
      break;
    case "status":
      writeStatus(writer, frame);
      break;
    default:
      unreachable(frame);
  }
  writer.putU32(start, writer.length - start - HEADER_BYTES);
}

function writeOut(writer: ByteWriter, frame: OutFrame): void {
  const { state, cursor } = frame;
  writer.varint(frame.answered);
  writer.varint(frame.answered - frame.restart);
  writer.u8(
    (frame.isResumable ? OUT_FLAGS.isResumable : 0) |
      (frame.isListening ? OUT_FLAGS.isListening : 0) |
      (frame.endsWait === true ? OUT_FLAGS.endsWait : 0) |
      (state === null ? 0 : OUT_FLAGS.hasState) |
      (cursor === null ? 0 : OUT_FLAGS.hasCursor),
  );
  if (state !== null) writeSized(writer, state);
  if (cursor !== null) writeSized(writer, cursor);
  writer.bytes(frame.bytes);
}

function writeOpen(writer: ByteWriter, frame: OpenFrame): void {
  writer.text(frame.id);
  writer.varint(frame.port);
  writeLogin(writer, frame.login);
  writeSized(writer, frame.state);
  writeSized(writer, frame.cursor);
  writer.varint(frame.restart);
  writer.varint(frame.answered);
  writer.varint(frame.resentThrough);
  writer.varint(frame.history.tiedThrough);
  writer.varint(frame.history.waitedMs);
  writer.varint(frame.history.attempt);
  // An unused field.
  writer.varint(0);
  if (frame.mayOverflow === true || frame.application !== undefined)
    writer.u8(Number(frame.mayOverflow === true));
  if (frame.application !== undefined) writer.text(frame.application);
}

function writeLogin(writer: ByteWriter, login: Login | null): void {
  writer.u8(Number(login !== null));
  if (login === null) return;
  writer.text(login.user);
  writer.text(login.password);
}

function writeStatus(writer: ByteWriter, frame: StatusFrame): void {
  writer.u8(Number(frame.isReply));
  writer.varint(frame.node);
  writer.text(frame.cluster);
  writer.u8(NODE_STATES.indexOf(frame.state));
  writer.u8(Number(frame.hasIdentity));
  writer.varint(frame.stamp);
  writer.varint(frame.stalledMs);
}

function writeCluster(writer: ByteWriter, cluster: ClusterIdentity): void {
  writer.text(cluster.name);
  writer.text(cluster.identity);
  // The latest predecessors come first.
  writeTexts(writer, cluster.replaces.slice(0, TEXTS_MAX));
  writeTexts(writer, cluster.ancestors.slice(0, TEXTS_MAX));
  writeSized(writer, Uint8Array.from(cluster.founders));
}

function writeTexts(writer: ByteWriter, texts: readonly string[]): void {
  writer.u8(texts.length);
  for (const text of texts) writer.text(text);
}

function writeSized(writer: ByteWriter, bytes: Uint8Array): void {
  writer.varint(bytes.length);
  writer.bytes(bytes);
}

/** Decodes the body of an agent's frame. Returns null if it is malformed. Byte fields are views into `body`. */
export function decodeAgentFrame(body: Uint8Array): AgentFrame | null {
  const reader = new ByteReader(body);
  const frame = readAgentFrame(reader);
  return reader.finished() ? frame : null;
}

/** Like {@link decodeAgentFrame}, for a node's frame. */
export function decodeNodeFrame(body: Uint8Array): NodeFrame | null {
  const reader = new ByteReader(body);
  const frame = readNodeFrame(reader);
  return reader.finished() ? frame : null;
}

/** True for a probe, and for the echo of a `tie` frame. Neither depends on the frames before it. */
export function isProbeOrEcho(body: Uint8Array): boolean {
  return body[0] === CODES.probe || body[0] === CODES.tie;
}

export function isGoodbye(body: Uint8Array): boolean {
  return body[0] === CODES["report-withdrawn"];
}

export function isOpening(body: Uint8Array): boolean {
  return body[0] === CODES.open;
}

/** Returns the stream that a frame opens, feeds or restamps, without decoding the rest. Null for other frames. */
export function fedStreamOf(body: Uint8Array): number | null {
  if (body[0] !== CODES.data && body[0] !== CODES.open && body[0] !== CODES.restamp) return null;
  const reader = new ByteReader(body);
  reader.u8();
  return reader.varint();
}

/** True for the frames that end a stream's input. */
export function isDeparture(body: Uint8Array): boolean {
  return body[0] === CODES.end || body[0] === CODES.leave;
}

/** Returns what a rejected agent's frame requests, if it needs a reply. These codes are the same in all revisions. */
export function requestOf(body: Uint8Array): "status" | { readonly opens: number } | null {
  const reader = new ByteReader(body);
  const code = reader.u8();
  if (code === CODES.open) return { opens: reader.varint() };
  return code === CODES.probe ? "status" : null;
}

function readAgentFrame(reader: ByteReader): AgentFrame | null {
  const code = reader.u8();
  if (code === CODES.report) return readReport(reader);
  if (code === CODES["report-withdrawn"]) return { kind: "report-withdrawn" };
  if (code === CODES.watch) return { kind: "watch", isWatched: readFlag(reader) };
  if (code === CODES.cancel) return readCancel(reader);
  if (code === CODES.follow) return { kind: "follow" };
  if (code === CODES.probe) return { kind: "probe", isUrgent: readFlag(reader) };
  const handle = reader.varint();
  switch (code) {
    case CODES.data: {
      const stamp = reader.varint();
      const answered = reader.varint();
      if (reader.remaining === 0 || reader.remaining > DATA_BYTES_MAX) return null;
      return { kind: "data", handle, stamp, answered, bytes: reader.bytes(reader.remaining) };
    }
    case CODES.restamp:
      return { kind: "restamp", handle, stamp: reader.varint() };
    case CODES.open:
      return readOpen(reader, handle);
    case CODES.tie:
      return { kind: "tie", handle, offset: reader.varint() };
    case CODES.credit:
      return readCredit(reader, handle);
    case CODES.end:
      return { kind: "end", handle };
    case CODES.leave:
      return { kind: "leave", handle };
    default:
      return null;
  }
}

function readReport(reader: ByteReader): ReportFrame {
  const frame: ReportFrame = {
    kind: "report",
    report: readSelfReport(reader),
    login: readLogin(reader),
  };
  const saysGoodbye = reader.remaining > 0 && readFlag(reader);
  const clientLogins: Login[] = [];
  while (reader.remaining > 0 && !reader.failed() && clientLogins.length < CLIENT_LOGINS_MAX) {
    const login = readLogin(reader);
    if (login === null || login.user.length + login.password.length > CLIENT_LOGIN_BYTES_MAX)
      reader.fail();
    else clientLogins.push(login);
  }
  return {
    ...frame,
    ...(saysGoodbye && { saysGoodbye }),
    ...(clientLogins.length > 0 && { clientLogins }),
  };
}

function readCancel(reader: ByteReader): CancelFrame | null {
  const streams = Array.from({ length: reader.u8() }, () => ({
    stream: reader.text(),
    answered: reader.varint(),
    attempt: reader.varint(),
  }));
  const hasIds = streams.every(({ stream }) => stream.length === STREAM_ID_BYTES);
  return hasIds && streams.length <= CANCEL_STREAMS_MAX ? { kind: "cancel", streams } : null;
}

function readCredit(reader: ByteReader, handle: number): CreditFrame | RevisionFrame {
  const value = reader.varint();
  return handle === 0
    ? { kind: "revision", latest: value }
    : { kind: "credit", handle, bytes: value };
}

function readOpen(reader: ByteReader, handle: number): OpenFrame | null {
  const frame = {
    kind: "open" as const,
    handle,
    id: reader.text(),
    port: reader.varint(),
    login: readLogin(reader),
    state: readSized(reader),
    cursor: readSized(reader),
    restart: reader.varint(),
    answered: reader.varint(),
    resentThrough: reader.varint(),
    history: { tiedThrough: reader.varint(), waitedMs: reader.varint(), attempt: reader.varint() },
  };
  const { id, port, state, restart, answered, resentThrough } = frame;
  // An unused field.
  reader.varint();
  const mayOverflow = reader.remaining > 0 && readFlag(reader);
  const application = reader.remaining > 0 && { application: reader.text() };
  // Offsets must remain exact integers while the stream grows.
  const isOrdered = restart <= answered && answered <= resentThrough && resentThrough <= 2 ** 52;
  const fits = id.length === STREAM_ID_BYTES && port <= PORT_MAX && state.length <= STATE_BYTES_MAX;
  if (!isOrdered || !fits) return null;
  return { ...frame, ...(mayOverflow && { mayOverflow }), ...application };
}

function readNodeFrame(reader: ByteReader): NodeFrame | null {
  const code = reader.u8();
  if (code === CODES.heartbeat) {
    const status = readStatus(reader);
    return status && { kind: "heartbeat", status };
  }
  if (code === CODES.leaderless) return { kind: "leaderless", isLeaderless: readFlag(reader) };
  if (code === CODES.cluster) return { kind: "cluster", cluster: readCluster(reader) };
  if (code === CODES.cancelled) return { kind: "cancelled", isDone: readFlag(reader) };
  if (code === CODES.nodes) return readNodes(reader);
  if (code === CODES.status) return readStatus(reader);
  const handle = reader.varint();
  switch (code) {
    case CODES.out:
      return readOut(reader, handle);
    case CODES.part:
      return { kind: "part", handle, bytes: reader.bytes(reader.remaining) };
    case CODES.tie:
      return { kind: "tie", handle, offset: reader.varint() };
    case CODES.credit:
      return readCredit(reader, handle);
    case CODES.close: {
      const reason = CLOSE_REASONS[reader.u8()];
      return reason === undefined ? null : { kind: "close", handle, reason, error: reader.text() };
    }
    default:
      return null;
  }
}

function readOut(reader: ByteReader, handle: number): OutFrame | null {
  const answered = reader.varint();
  const restart = answered - reader.varint();
  const flags = reader.u8();
  if (restart < 0 || flags >= 2 * OUT_FLAGS.endsWait) return null;
  const frame: OutFrame = {
    kind: "out",
    handle,
    answered,
    restart,
    isResumable: (flags & OUT_FLAGS.isResumable) !== 0,
    isListening: (flags & OUT_FLAGS.isListening) !== 0,
    state: (flags & OUT_FLAGS.hasState) === 0 ? null : readSized(reader),
    cursor: (flags & OUT_FLAGS.hasCursor) === 0 ? null : readSized(reader),
    bytes: reader.bytes(reader.remaining),
  };
  return (flags & OUT_FLAGS.endsWait) === 0 ? frame : { ...frame, endsWait: true };
}

function readStatus(reader: ByteReader): StatusFrame | null {
  const isReply = readFlag(reader);
  const node = reader.varint();
  const cluster = reader.text();
  const state = NODE_STATES[reader.u8()];
  if (state === undefined) return null;
  return {
    kind: "status",
    isReply,
    node,
    cluster,
    state,
    hasIdentity: readFlag(reader),
    stamp: reader.varint(),
    stalledMs: reader.varint(),
  };
}

function readCluster(reader: ByteReader): ClusterIdentity {
  return {
    name: reader.text(),
    identity: reader.text(),
    replaces: readTexts(reader),
    ancestors: readTexts(reader),
    founders: Array.from(readSized(reader)),
  };
}

function readTexts(reader: ByteReader): string[] {
  return Array.from({ length: reader.u8() }, () => reader.text());
}

function readNodes(reader: ByteReader): NodesFrame | null {
  const frame: NodesFrame = {
    kind: "nodes",
    cluster: reader.text(),
    addresses: readTexts(reader),
    splitClusters: readTexts(reader),
    ...(reader.remaining > 0 && { ips: readTexts(reader) }),
  };
  return frame.addresses.every((address) => parseEndpoint(address).ok) ? frame : null;
}

function readLogin(reader: ByteReader): Login | null {
  return readFlag(reader) ? { user: reader.text(), password: reader.text() } : null;
}

function readFlag(reader: ByteReader): boolean {
  const byte = reader.u8();
  if (byte > 1) reader.fail();
  return byte === 1;
}

function readSized(reader: ByteReader): Uint8Array {
  return reader.bytes(reader.varint());
}

/** Splits the bytes of a link into the bodies of frames. Its memory grows only as bytes arrive. */
export class FrameSplitter {
  readonly #bytesMax: number;
  /** The beginning of a frame that continues in a later chunk, including its header. */
  #partial: ByteWriter | null = null;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The memory for an incomplete frame. */
  get memoryBytes(): number {
    return this.#partial?.buffer().length ?? 0;
  }

  /** Drops an incomplete frame. */
  discard(): void {
    this.#partial = null;
  }

  /**
   * Passes each body that `chunk` completes to `received`, which returns false to stop. A body may be a view into
   * `chunk`, but the splitter keeps no reference to it. Returns false if it was stopped, or at an oversized frame.
   */
  push(chunk: Uint8Array, received: (body: Uint8Array) => boolean): boolean {
    let at = 0;
    while (at < chunk.length) {
      const left = chunk.length - at;
      if (this.#partial === null && left >= HEADER_BYTES) {
        const size = sizeAt(chunk, at);
        if (size > this.#bytesMax) return false;
        if (HEADER_BYTES + size <= left) {
          at += HEADER_BYTES + size;
          if (!received(chunk.subarray(at - size, at))) return false;
          continue;
        }
      }
      const partial = (this.#partial ??= new ByteWriter());
      const end = Math.min(chunk.length, at + missingBytes(partial));
      partial.range(chunk, at, end);
      at = end;
      if (partial.length < HEADER_BYTES) break;
      if (sizeAt(partial.buffer(), 0) > this.#bytesMax) return false;
      if (missingBytes(partial) > 0) continue;
      this.#partial = null;
      if (!received(partial.written().subarray(HEADER_BYTES))) return false;
    }
    return true;
  }
}

/** Returns the bytes that are missing from the header or, once that is complete, from the body. */
function missingBytes(partial: ByteWriter): number {
  const size = partial.length < HEADER_BYTES ? 0 : sizeAt(partial.buffer(), 0);
  return HEADER_BYTES + size - partial.length;
}

function sizeAt(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] ?? 0) | ((bytes[at + 1] ?? 0) << 8) | ((bytes[at + 2] ?? 0) << 16);
  return low + (bytes[at + 3] ?? 0) * 2 ** 24;
}
