/**
 * Several replicas in virtual time: one clock, links that take a millisecond and can be cut, disks
 * that take a millisecond, can fail, and survive their node.
 */
import { present } from "../../src/base/assert.ts";
import type { NodeHistory } from "../../src/cluster/history/exporter.ts";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import type { GroupId, NodeId, LogIndex } from "../../src/base/ids.ts";
import type {
  AcceptedRecord,
  Clock,
  Commit,
  DropMark,
  Recovery,
  Scheduler,
  SnapshotInstall,
  SnapshotView,
  StateWrite,
  Storage,
  Stored,
  StoredRow,
  Transport,
} from "../../src/base/ports.ts";
import { NODE_STATE_BYTES_MAX } from "../../src/base/limits.ts";
import type { Lineage } from "../../src/base/identity/lineage.ts";
import { Prng } from "../../src/base/prng.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { newGroup, newMachine, recoverGroups } from "../../src/node/recovery.ts";
import type { Member } from "../../src/paxos/members.ts";
import type { GroupReplica } from "../../src/replica/group-replica.ts";
import type { NodeEvent } from "../../src/group/node-event.ts";
import type { Timings } from "../../src/group/timings.ts";
import { NodeCore } from "../../src/core/node-core.ts";
import type { CoreOptions } from "../../src/core/options.ts";
import { HASHES } from "../../src/server/hashes.ts";
import type { Identity } from "../../src/transport/handshake.ts";
import { refusalOf, splitRoleOf } from "../../src/transport/handshake.ts";
import { isEmptyDirectory } from "../../src/transport/bootstrap-check.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { decodePeerBody } from "../../src/wire/peer-codec.ts";
import { Answer, echoEngine, ManualClock, ManualScheduler, sessionIds } from "./world.ts";
import type { Divergence } from "../../src/group/agreement.ts";

const LINK_MS = 1;
const DISK_MS = 1;

/** The only channel without a subscriber. */
export const UNHEARD = "unheard";

/** Drops tasks once its node is dead, and delays them while the node is frozen. */
class NodeScheduler implements Scheduler {
  readonly #scheduler: ManualScheduler;
  alive = true;
  /** The tasks queued while the node is frozen, in order. Null if it is not frozen. */
  #held: (() => void)[] | null = null;

  constructor(scheduler: ManualScheduler) {
    this.#scheduler = scheduler;
  }

  defer(task: () => void): void {
    this.#scheduler.defer(() => {
      this.run(task);
    });
  }

  after(delayMs: number, task: () => void): () => void {
    return this.#scheduler.after(delayMs, () => {
      this.run(task);
    });
  }

  run(task: () => void): void {
    if (this.#held !== null) this.#held.push(task);
    else if (this.alive) task();
  }

  freeze(): void {
    this.#held ??= [];
  }

  /** Runs each queued task together with its follow-up tasks, like a node that does not drain its sockets first. */
  thaw(): void {
    const held = this.#held ?? [];
    this.#held = null;
    const goOn = (): void => {
      const task = held.shift();
      if (task === undefined) return;
      this.run(task);
      this.#scheduler.defer(goOn);
    };
    goOn();
  }
}

/** A node's clock. As on Linux, monotonic time stops during a suspend, and suspended time is counted separately. */
class TestClock implements Clock {
  readonly #world: ManualClock;
  readonly #wallErrorMs: number;
  #hiddenMs = 0;
  #suspendedAtMs: number | null = null;
  #awakeSince = -Infinity;

  constructor(world: ManualClock, wallErrorMs: number) {
    this.#world = world;
    this.#wallErrorMs = wallErrorMs;
  }

  monotonicMs(): number {
    return (this.#suspendedAtMs ?? this.#world.monotonicMs()) - this.#hiddenMs;
  }

  boottimeMs(): number {
    return this.#world.boottimeMs();
  }

  awakeSinceMs(): number {
    return Math.max(this.#awakeSince, this.#world.awakeSinceMs());
  }

  wallMs(): number {
    return this.#world.wallMs() + this.#wallErrorMs;
  }

  suspend(): void {
    this.#awakeSince = this.monotonicMs();
    this.#suspendedAtMs = this.#world.monotonicMs();
  }

  wake(): void {
    if (this.#suspendedAtMs === null) return;
    this.#hiddenMs += this.#world.monotonicMs() - this.#suspendedAtMs;
    this.#suspendedAtMs = null;
  }
}

interface DurableGroup {
  promise: number;
  dropped?: DropMark;
  log: AcceptedRecord[];
  checkpoint: { appliedIndex: LogIndex; meta: Uint8Array } | null;
  rows: Map<number, Uint8Array>;
}

/** The contents of a node's disk. */
export class TestDisk implements Storage {
  readonly logEnd = 0;
  readonly groups: DurableGroup[] = [];
  scheduler: Scheduler | null = null;
  clock: Clock | null = null;
  #commitStartMs = 0;
  /** The error with which every write fails, or null. */
  failing: string | null = null;
  /** The error with which every checkpoint fails while log writes still succeed, or null. */
  full: string | null = null;
  /** The error with which every drop fails, or null. */
  dropFailure: string | null = null;
  /** How long a write takes. */
  ms = DISK_MS;
  /** If true, writes hang until {@link release} is called. */
  stuck = false;
  readonly #stuckWrites: (() => void)[] = [];
  openViews = 0;
  /** The number of submitted writes. */
  writes = 0;
  /** The number of failed writes. */
  failures = 0;

  constructor(groups: number) {
    this.#group(groups - 1);
  }

  /** The disk goes on working while its node is frozen, like the log thread while a script runs. */
  get commitMs(): number | null {
    if (this.stuck || this.failing !== null || this.clock === null) return null;
    return this.clock.monotonicMs() - this.#commitStartMs >= this.ms ? this.ms : null;
  }

  commit(commit: Commit, done: Stored): void {
    this.#commitStartMs = this.clock?.monotonicMs() ?? 0;
    const log = [...commit.log];
    const promises = [...commit.promises];
    this.#later(done, () => {
      for (const record of log) {
        const group = this.#group(record.group);
        if (record.index > (group.dropped?.through ?? 0)) group.log.push(record);
      }
      for (const { group, ballot } of promises) this.#group(group).promise = ballot;
    });
  }

  checkpoint(write: StateWrite, done: Stored): void {
    this.#later(
      done,
      () => {
        const group = this.#group(write.group);
        group.checkpoint = { appliedIndex: write.appliedIndex, meta: write.meta };
        for (const { row, bytes } of write.rows) {
          if (bytes === null) group.rows.delete(row);
          else group.rows.set(row, bytes);
        }
        group.log = group.log.filter(({ index }) => index > write.cutThrough);
      },
      this.full,
    );
  }

  logBytes(id: GroupId): number {
    return this.#group(id).log.reduce((bytes, { value }) => bytes + value.length, 0);
  }

  openSnapshot(id: GroupId): SnapshotView | null {
    const { checkpoint, rows } = this.#group(id);
    if (checkpoint === null) return null;
    const left = sorted(rows);
    let closed = false;
    this.openViews += 1;
    return {
      ...checkpoint,
      // Few rows at a time, so that a small state takes several chunks.
      next: (bytesMax) => {
        let bytes = 0;
        const fitting = left.slice(0, 10).filter((row) => (bytes += row.bytes.length) <= bytesMax);
        return left.splice(0, Math.max(1, fitting.length));
      },
      close: () => {
        if (!closed) this.openViews -= 1;
        closed = true;
      },
    };
  }

  install(id: GroupId): SnapshotInstall {
    const rows = new Map<number, Uint8Array>();
    return {
      rows: (added, done) => {
        this.#later(done, () => {
          for (const { row, bytes } of added) rows.set(row, bytes);
        });
      },
      finish: ({ appliedIndex, meta }, done) => {
        this.#later(done, () => {
          const group = this.#group(id);
          group.checkpoint = { appliedIndex, meta };
          group.rows = rows;
          group.log = group.log.filter(({ index }) => index > appliedIndex);
        });
      },
      abort: () => undefined,
    };
  }

  drop(mark: DropMark, done: Stored): void {
    const write = (): void => {
      const group = this.#group(mark.group);
      group.dropped = mark;
      group.checkpoint = null;
      group.rows = new Map();
      group.log = group.log.filter(({ index }) => index > mark.through);
    };
    this.#later(done, write, this.dropFailure ?? this.full);
  }

  /** Resumes the stuck writes. */
  release(): void {
    this.stuck = false;
    for (const write of this.#stuckWrites.splice(0)) write();
  }

  recovery(): Recovery {
    const { groups } = this;
    return {
      groups: groups.length,
      promise: (id) => this.#group(id).promise,
      dropped: (id) => this.#group(id).dropped ?? null,
      checkpoint: (id) => this.#group(id).checkpoint,
      rows: (id, visit) => {
        for (const { row, bytes } of sorted(this.#group(id).rows)) visit(row, bytes);
      },
      log: (id, visit) => {
        this.#group(id).log.forEach(visit);
      },
      damage: (place, reason) => new Error(`${place}: ${reason}`),
    };
  }

  #group(id: GroupId): DurableGroup {
    while (this.groups.length <= id) {
      this.groups.push({ promise: 0, log: [], checkpoint: null, rows: new Map() });
    }
    return present(this.groups[id], "the group exists");
  }

  #later(done: Stored, write: () => void, full: string | null = null): void {
    this.writes += 1;
    const run = (): void => {
      const why = this.failing ?? full;
      if (why !== null) {
        this.failures += 1;
        done(new Error(why));
        return;
      }
      write();
      done(null);
    };
    present(this.scheduler, "the node runs").after(this.ms, () => {
      if (this.stuck) this.#stuckWrites.push(run);
      else run();
    });
  }
}

function sorted(rows: ReadonlyMap<number, Uint8Array>): StoredRow[] {
  return [...rows].sort(([a], [b]) => a - b).map(([row, bytes]) => ({ row, bytes }));
}

export interface ClusterOptions {
  /** Called at each start of a node. */
  readonly history?: (node: NodeId, scheduler: Scheduler) => NodeHistory | undefined;
  /** The values of `--zone` and `--replicas`, by node. */
  readonly zones?: Readonly<Record<NodeId, string>>;
  readonly replicas?: Readonly<Record<NodeId, number>>;
  readonly ties?: boolean;
  /** If true, tokens start at the token floor as in production, and each group has a first entry for that. */
  readonly hasTokenFloor?: boolean;
  /** How far the wall clocks of single nodes are ahead. */
  readonly wallErrorsMs?: Readonly<Record<NodeId, number>>;
  /** If true, the transport knows the data directories of linked nodes, so group 0 records them. */
  readonly hasDirectories?: boolean;
  /** The nodes that have `--leader-lease`. */
  readonly leases?: readonly NodeId[];
  /** @default echoEngine */
  readonly scripts?: ScriptEngine;
  readonly nodes?: number;
  readonly groups?: number;
  readonly timings?: Partial<Timings>;
  /** The memory limit for keys and values, by node. */
  readonly stateBytesMax?: Readonly<Record<NodeId, number>>;
  /** The feature level that the nodes report to each other. @default the latest level */
  readonly featureLevel?: number;
  /** The feature levels of single nodes, for a cluster with mixed releases. */
  readonly featureLevels?: Readonly<Record<NodeId, number>>;
  /** Called at each start of a node. Returns true for `--bootstrap restore`. */
  readonly awaitsRestore?: (node: NodeId, boot: number) => boolean;
}

/** One node: its disk outlives its process. */
export class TestNode {
  readonly id: NodeId;
  readonly disk: TestDisk;
  readonly events: NodeEvent[] = [];
  /** The messages published to this node's subscribers since its last start. */
  published: (readonly [channel: string, message: string])[] = [];
  /** The subscriber count that this node reports for every query. */
  subscribers = 0;
  /** Bodies that this node has handed to its links, decoded. */
  readonly sent: { readonly to: NodeId; readonly messages: readonly PeerMessage[] }[] = [];
  readonly #world: ClusterWorld;
  readonly #initialMembers: readonly Member[];
  readonly #clock: TestClock;
  #scheduler: NodeScheduler | null = null;
  #core: NodeCore | null = null;
  peers: readonly NodeId[] = [];
  /** Null until the running process has carried out a split. */
  lineage: Lineage | null = null;
  /** The connections that the node reports when a split is planned. */
  connections: ReturnType<NonNullable<CoreOptions["dataConnections"]>> = [];
  /** The cluster id of its data directory. */
  cluster = "test";
  boot = 0;
  /** How often the node had to disconnect the clients with bound locks. */
  sessionLosses = 0;
  /** The share of the time that the process reports as CPU time. */
  cpuShare = 0;
  /** Takes effect at the next start. */
  enforcesAgreement = true;
  readonly #divergences = new Map<GroupId, Divergence>();

  constructor(world: ClusterWorld, id: NodeId, initialMembers: readonly Member[]) {
    this.#world = world;
    this.id = id;
    this.#initialMembers = initialMembers;
    this.#clock = new TestClock(world.clock, world.options.wallErrorsMs?.[id] ?? 0);
    this.disk = new TestDisk(world.groupCount);
  }

  get core(): NodeCore {
    return present(this.#core, `node ${this.id} runs`);
  }

  get isUp(): boolean {
    return this.#core !== null;
  }

  start(): void {
    const { scheduler, options } = this.#world;
    this.boot += 1;
    this.published = [];
    this.lineage = null;
    this.disk.openViews = 0;
    const own = new NodeScheduler(scheduler);
    this.#scheduler = own;
    this.disk.scheduler = own;
    this.disk.clock = this.#clock;
    const recovery = this.disk.recovery();
    const random = new Prng(`${this.id}/${this.boot}`);
    const machine = {
      groups: this.#world.groupCount,
      scripts: options.scripts ?? echoEngine,
      commands: machineCommands,
      featureLevel: options.featureLevels?.[this.id] ?? FEATURE_LEVEL,
    };
    const paxos = { takesLeases: options.leases?.includes(this.id) ?? false };
    const parts = { self: this.id, machine, random, paxos };
    const core = new NodeCore({
      self: this.id,
      boot: this.boot,
      cluster: this.cluster,
      version: "0.0.0",
      storage: this.disk,
      transport: this.#world.transportOf(this),
      clock: this.#clock,
      scheduler: own,
      cpuMs: () => this.cpuShare * this.#clock.monotonicMs(),
      timings: options.timings ?? {},
      electionTimeoutMs: 600,
      stateBytesMax: options.stateBytesMax?.[this.id] ?? NODE_STATE_BYTES_MAX,
      newMachine: (group) => newMachine(machine, group),
      newFrozen: frozenMachines(machine.groups),
      newGroup: (seed) => newGroup(parts, seed),
      zone: options.zones?.[this.id] ?? "",
      replicas: options.replicas?.[this.id] ?? 0,
      enforcesAgreement: this.enforcesAgreement,
      divergences: {
        load: (group) => this.#divergences.get(group),
        save: (group, divergence) => this.#divergences.set(group, divergence).has(group),
      },
      ties: options.ties ?? true,
      awaitsRestore: options.awaitsRestore?.(this.id, this.boot) ?? false,
      startsAtOne: options.hasTokenFloor !== true,
      startedEmpty: isEmptyDirectory(recovery, 0),
      history: options.history?.(this.id, own),
      hashes: HASHES,
      newSessionId: sessionIds(1 + this.id * 0x10000 + this.boot * 0x1000),
      onAnswered: () => undefined,
      onStorage: () => undefined,
      onSessionsLost: () => void (this.sessionLosses += 1),
      onEvent: (event) => {
        this.events.push(event);
      },
      onPublished: (channel, message) => {
        this.published.push([channel, message]);
      },
      onSubscriptionsAsked: () => this.subscribers,
      compiles: () => true,
      clients: { host: "", ports: new Map([["plain", 7000 + this.id]]) },
      dataConnections: () => this.connections,
    });
    const mayPublish = ({ channel }: { readonly channel: string }): boolean => channel !== UNHEARD;
    core.events.subscribe({ kinds: ["message"], stage: "publish", mayPublish }, (messages) => {
      for (const { channel, message } of messages.filter(mayPublish))
        this.published.push([channel, message]);
    });
    const initialMembers = this.#initialMembers;
    for (const group of recoverGroups({ ...parts, recovery, initialMembers })) core.addGroup(group);
    this.#core = core;
    core.start((failure) => {
      if (failure !== null) throw failure;
    });
    this.#world.linksOf(this);
  }

  /** Kills the process, which loses everything that is not on disk. */
  kill(): void {
    if (this.#scheduler !== null) this.#scheduler.alive = false;
    this.#core = null;
    this.#world.linksOf(this);
  }

  /** Simulates SIGSTOP. Incoming messages wait in the node's sockets. */
  freeze(): void {
    this.#running.freeze();
  }

  /** Like {@link freeze}, but suspends the whole machine, so its monotonic clock stops too. */
  suspend(): void {
    this.#clock.suspend();
    this.freeze();
  }

  /** SIGCONT, or the machine wakes up. */
  thaw(): void {
    this.#clock.wake();
    this.#running.thaw();
  }

  received(from: NodeId, body: Uint8Array): void {
    const { core } = this;
    this.#running.run(() => {
      core.received(from, body);
    });
  }

  get #running(): NodeScheduler {
    return present(this.#scheduler, `node ${this.id} runs`);
  }

  group(id: GroupId): GroupReplica {
    return this.core.replica.group(id);
  }

  leads(id: GroupId): boolean {
    return this.core.replica.find(id)?.leads === true;
  }

  write(group: GroupId, operation: Operation): Answer {
    const answer = new Answer();
    this.core.group(group).write(operation, answer);
    return answer;
  }

  read(group: GroupId, operation: Operation): Answer {
    const answer = new Answer();
    const reply = this.core.group(group).tryRead(operation);
    if (reply === undefined) this.core.group(group).read(operation, answer);
    else answer.resolve(reply);
    return answer;
  }

  readBehindWrites(group: GroupId, operation: Operation): Answer {
    const answer = new Answer();
    this.core.group(group).readBehindWrites(operation, answer);
    return answer;
  }

  askSubscriptions(): Answer {
    const answer = new Answer();
    this.core.subscriptions.ask(["subscribers", "c"], answer);
    return answer;
  }

  admin(...args: readonly string[]): Answer {
    const answer = new Answer();
    this.core.admin.request(args, answer);
    return answer;
  }
}

export class ClusterWorld {
  readonly clock = new ManualClock();
  readonly scheduler = new ManualScheduler(this.clock);
  readonly options: ClusterOptions;
  readonly groupCount: number;
  readonly nodes: TestNode[] = [];
  /** The one-way network delay. */
  linkMs = LINK_MS;
  /** An additional delay of all messages to a node. */
  readonly inputDelays = new Map<NodeId, number>();
  /** Pairs that cannot talk, as `1-2`. */
  readonly #cut = new Set<string>();
  /** The id of the current link of each connected pair. */
  readonly #links = new Map<string, number>();
  #linkCount = 0;
  readonly #inputs = new Map<NodeId, { bytes: number; bytesPerMs: number; freeAtMs: number }>();

  constructor(options: ClusterOptions = {}) {
    this.options = options;
    this.groupCount = options.groups ?? 3;
    const count = options.nodes ?? 3;
    const members = Array.from({ length: count }, (_, index) => ({
      id: index + 1,
      voter: true,
      address: `host:${index + 1}`,
    }));
    for (const { id } of members) this.nodes.push(new TestNode(this, id, members));
    for (const node of this.nodes) node.start();
  }

  /** A cluster in which every group has a leader. */
  static ready(options: ClusterOptions = {}): ClusterWorld {
    const world = new ClusterWorld(options);
    world.until("every group has a leader", () => world.allLed());
    return world;
  }

  node(id: NodeId): TestNode {
    return present(
      this.nodes.find((node) => node.id === id),
      `there is a node ${id}`,
    );
  }

  /** Starts a node with an empty disk that is not yet a member. */
  join(id: NodeId, cluster = "test"): TestNode {
    const node = new TestNode(this, id, []);
    node.cluster = cluster;
    this.nodes.push(node);
    node.start();
    return node;
  }

  get up(): readonly TestNode[] {
    return this.nodes.filter(({ isUp }) => isUp);
  }

  /** The node that serves a group. */
  leader(group: GroupId): TestNode {
    const leaders = this.up.filter((node) => node.leads(group));
    const newest = leaders.sort(
      (a, b) => b.group(group).paxos.ballot - a.group(group).paxos.ballot,
    )[0];
    return present(newest, `group ${group} has a leader`);
  }

  ledByAnother(group: GroupId, than: TestNode): boolean {
    return this.up.some((node) => node !== than && node.leads(group));
  }

  /** A node that is up and does not lead the group. */
  follower(group: GroupId): TestNode {
    return present(
      this.up.find((node) => node.core.replica.find(group)?.isLeader === false),
      `group ${group} has a follower`,
    );
  }

  allLed(): boolean {
    for (let group = 0; group < this.groupCount; group += 1) {
      if (!this.up.some((node) => node.leads(group))) return false;
    }
    return true;
  }

  pass(ms: number): void {
    // Run deferred tasks first. Otherwise they would wait for the first timer.
    this.scheduler.settle();
    this.scheduler.pass(ms);
  }

  /** Advances time until the condition is true. Fails after `limitMs`. */
  until(what: string, isSo: () => boolean, limitMs = 20_000): void {
    for (let passed = 0; passed <= limitMs; passed += 1) {
      this.scheduler.settle();
      if (isSo()) return;
      this.pass(1);
    }
    throw new Error(`not within ${limitMs} ms: ${what}\n${this.describe()}`);
  }

  /** Advances time until the request has a reply, and returns the reply. */
  answered(answer: Answer, limitMs = 20_000): Reply {
    this.until("the answer", () => answer.replies.length > 0, limitMs);
    return present1(answer.replies[0]);
  }

  describe(): string {
    return this.up
      .flatMap((node) =>
        node.core.replica.groups.map((group) => `${group.id}: ${group.paxos.describe()}`),
      )
      .join("\n");
  }

  /** Cuts the link between two nodes, or all links of one. */
  cut(one: NodeId, other?: NodeId): void {
    for (const node of this.nodes) {
      if (node.id === one || (other !== undefined && node.id !== other)) continue;
      this.#cut.add(pair(one, node.id));
    }
    this.#relink();
  }

  /** Limits the bandwidth into a node. The result counts the bytes that are sent to the node from now on. */
  limitInput(node: NodeId, megabitsPerSecond: number): { readonly bytes: number } {
    const input = { bytes: 0, bytesPerMs: megabitsPerSecond * 125, freeAtMs: 0 };
    this.#inputs.set(node, input);
    return input;
  }

  #transferMs(to: NodeId, bytes: number): number {
    const input = this.#inputs.get(to);
    if (input === undefined) return 0;
    const nowMs = this.clock.monotonicMs();
    input.bytes += bytes;
    input.freeAtMs = Math.max(nowMs, input.freeAtMs) + bytes / input.bytesPerMs;
    return Math.ceil(input.freeAtMs - nowMs);
  }

  heal(): void {
    this.#cut.clear();
    this.#relink();
  }

  /** Updates the links after a node has started, stopped or changed its peers. */
  linksOf(_node: TestNode): void {
    this.#relink();
  }

  featureLevelOf(id: NodeId): number {
    return this.options.featureLevels?.[id] ?? this.options.featureLevel ?? FEATURE_LEVEL;
  }

  transportOf(from: TestNode): Transport {
    return {
      isConnected: (to) => this.#links.has(pair(from.id, to)),
      send: (to, body) => {
        const link = this.#links.get(pair(from.id, to));
        if (link === undefined) return false;
        const messages = decodePeerBody(body);
        if (typeof messages === "string") throw new Error(messages);
        from.sent.push({ to, messages });
        const delayMs = this.linkMs + (this.inputDelays.get(to) ?? 0);
        this.scheduler.after(delayMs + this.#transferMs(to, body.length), () => {
          if (this.#links.get(pair(from.id, to)) !== link) return;
          this.node(to).received(from.id, body);
        });
        return true;
      },
      featureLevelOf: (id) => this.featureLevelOf(id),
      directoryOf: (id) => {
        const isKnown = id === from.id || this.#links.has(pair(from.id, id));
        return this.options.hasDirectories === true && isKnown ? `directory ${id}` : null;
      },
      setLineage: (lineage) => {
        from.lineage = lineage;
      },
      hasSeceded: (id) =>
        this.#mayMeet(from, this.node(id)) && refusal(this.node(id), from) === "split",
      setPeers: (members, others = []) => {
        const peers = [...members, ...others];
        from.peers = [...new Set(peers.map(({ id }) => id))];
        this.scheduler.defer(() => {
          this.#relink();
        });
      },
    };
  }

  /** Opens and closes links to match the current nodes and partitions. */
  #relink(): void {
    for (const one of this.nodes) {
      for (const other of this.nodes) {
        if (one.id >= other.id) continue;
        const name = pair(one.id, other.id);
        const wanted =
          this.#mayMeet(one, other) &&
          (refusal(one, other) ?? refusal(other, one)) === null &&
          (one.peers.includes(other.id) || other.peers.includes(one.id));
        if (wanted === this.#links.has(name)) continue;
        if (wanted) {
          this.#linkCount += 1;
          this.#links.set(name, this.#linkCount);
        } else {
          this.#links.delete(name);
        }
        this.#tell(one, other.id, wanted);
        this.#tell(other, one.id, wanted);
      }
    }
  }

  #mayMeet(one: TestNode, other: TestNode): boolean {
    return one.isUp && other.isUp && !this.#cut.has(pair(one.id, other.id));
  }

  #tell(node: TestNode, peer: NodeId, connected: boolean): void {
    if (!node.isUp) return;
    const { core } = node;
    this.scheduler.defer(() => {
      if (!node.isUp || node.core !== core) return;
      if (connected) core.connected(peer);
      else core.disconnected(peer);
    });
  }
}

/** Returns the code with which the handshake of `self` rejects `other` after a split, or null. */
function refusal(self: TestNode, other: TestNode): string | null {
  if (self.lineage === null && other.lineage === null) return null;
  const identityOf = ({ id, lineage, cluster }: TestNode): Identity => ({
    ...{ node: id, clusterId: lineage?.clusterId ?? cluster, session: String(id), incarnation: "" },
    ...{
      boot: 1,
      initialMembers: "",
      groups: 1,
      leaseMs: 1,
      release: "",
      featureLevel: FEATURE_LEVEL,
    },
    ...{ address: "", site: "", logEnd: 0, protection: "none" },
  });
  const known = {
    ...{ member: self.peers.includes(other.id), split: splitRoleOf(self.lineage, other.id) },
    ...{ removed: false, incarnation: null, boot: 0, session: "" },
  };
  const call = { expected: other.id, called: other.id, levelInUse: 0, known };
  return refusalOf(identityOf(self), identityOf(other), call)?.code ?? null;
}

function pair(one: NodeId, other: NodeId): string {
  return one < other ? `${one}-${other}` : `${other}-${one}`;
}

function present1(reply: Reply | undefined): Reply {
  if (reply === undefined) throw new Error("there is an answer");
  return reply;
}

/** Returns the text of an error reply, or any other reply as JSON. */
export function textOf(reply: Reply): string {
  return isError(reply) ? reply.text : JSON.stringify(reply);
}
