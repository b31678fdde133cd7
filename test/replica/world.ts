/**
 * A replica in a manually driven environment. The test advances the clock, runs deferred tasks, and decides
 * when each disk commit succeeds or fails.
 */
import { present } from "../../src/base/assert.ts";
import type { GroupId } from "../../src/base/ids.ts";
import type {
  Clock,
  Commit,
  Scheduler,
  SnapshotInstall,
  SnapshotView,
  StateWrite,
  Storage,
  Stored,
} from "../../src/base/ports.ts";
import type { Reply } from "../../src/base/reply.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { Machine } from "../../src/machine/machine.ts";
import type { Operation, SetOperation } from "../../src/machine/operation.ts";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import { PaxosGroup } from "../../src/paxos/group.ts";
import type { ReplySink } from "../../src/group/request.ts";
import type { RecoveredGroup } from "../../src/replica/options.ts";
import { NodeCore } from "../../src/core/node-core.ts";
import { HASHES } from "../../src/server/hashes.ts";

/** A clock that moves only when told. */
export class ManualClock implements Clock {
  monotonic = 1_000;
  wall = 1_700_000_000_000;
  suspended = 0;
  awakeSince = -Infinity;

  monotonicMs(): number {
    return this.monotonic;
  }

  boottimeMs(): number {
    return this.monotonic + this.suspended;
  }

  awakeSinceMs(): number {
    return this.awakeSince;
  }

  /** Simulates a machine suspend: wall time advances, but the monotonic clock does not. */
  suspend(ms: number): void {
    this.wall += ms;
    this.suspended += ms;
    this.awakeSince = this.monotonic;
  }

  wallMs(): number {
    return this.wall;
  }
}

/** Deferred tasks and timers that run when told. */
export class ManualScheduler implements Scheduler {
  readonly #clock: ManualClock;
  #deferred: (() => void)[] = [];
  #timers: { readonly atMs: number; readonly task: () => void }[] = [];

  constructor(clock: ManualClock) {
    this.#clock = clock;
  }

  defer(task: () => void): void {
    this.#deferred.push(task);
  }

  after(delayMs: number, task: () => void): () => void {
    const timer = { atMs: this.#clock.monotonic + delayMs, task };
    this.#timers.push(timer);
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer);
    };
  }

  /** Runs deferred tasks until there are none. */
  settle(): void {
    while (this.#deferred.length > 0) this.step();
  }

  /** Runs the tasks that are deferred now, as one turn of the event loop does. */
  step(): void {
    const tasks = this.#deferred;
    this.#deferred = [];
    for (const task of tasks) task();
  }

  /** Lets time pass, running the timers that come due, in order. */
  pass(ms: number): void {
    const endMs = this.#clock.monotonic + ms;
    for (;;) {
      const due = this.#timers.filter((timer) => timer.atMs <= endMs);
      due.sort((a, b) => a.atMs - b.atMs);
      const next = due[0];
      if (next === undefined) break;
      this.#timers = this.#timers.filter((timer) => timer !== next);
      this.#clock.monotonic = Math.max(this.#clock.monotonic, next.atMs);
      next.task();
      this.settle();
    }
    this.#clock.monotonic = endMs;
    this.settle();
  }
}

/** A write that is pending until the test completes it. */
interface Held<Write> {
  readonly write: Write;
  readonly done: Stored;
}

/** A disk whose writes stay pending until the test completes them. Successful writes go to `stored` and `checkpoints`. */
export class ManualStorage implements Storage {
  readonly logEnd = 0;
  readonly stored: Commit[] = [];
  readonly checkpoints: StateWrite[] = [];
  #commit: Held<Commit> | null = null;
  #checkpoint: Held<StateWrite> | null = null;
  readonly bytes = new Map<GroupId, number>();

  get inFlight(): Commit | null {
    return this.#commit?.write ?? null;
  }

  get checkpointInFlight(): StateWrite | null {
    return this.#checkpoint?.write ?? null;
  }

  commit(commit: Commit, done: Stored): void {
    if (this.#commit !== null) throw new Error("two commits in flight");
    // Copy the arrays, because the replica may reuse them.
    this.#commit = { write: { log: [...commit.log], promises: [...commit.promises] }, done };
  }

  checkpoint(write: StateWrite, done: Stored): void {
    if (this.#checkpoint !== null) throw new Error("two checkpoints in flight");
    this.#checkpoint = { write, done };
  }

  logBytes(group: GroupId): number {
    return this.bytes.get(group) ?? 0;
  }

  openSnapshot(): SnapshotView | null {
    throw new Error("nothing here asks for a snapshot");
  }

  install(): SnapshotInstall {
    throw new Error("nothing here installs a snapshot");
  }

  drop(): void {
    throw new Error("nothing here drops a replica");
  }

  succeed(): void {
    const { write, done } = present(this.#commit, "a commit is in flight");
    this.stored.push(write);
    for (const record of write.log) {
      this.bytes.set(record.group, this.logBytes(record.group) + record.value.length);
    }
    this.#commit = null;
    done(null);
  }

  succeedCheckpoint(): void {
    const { write, done } = present(this.#checkpoint, "a checkpoint is in flight");
    this.checkpoints.push(write);
    this.bytes.set(write.group, 0);
    this.#checkpoint = null;
    done(null);
  }

  fail(reason: string): void {
    const { done } = present(this.#commit, "a commit is in flight");
    this.#commit = null;
    done(new Error(reason));
  }

  failCheckpoint(reason: string): void {
    const { done } = present(this.#checkpoint, "a checkpoint is in flight");
    this.#checkpoint = null;
    done(new Error(reason));
  }
}

/** Keeps the answers to one operation. */
export class Answer implements ReplySink {
  readonly replies: Reply[] = [];
  readonly context = { isAbandoned: false };

  resolve(reply: Reply): void {
    this.replies.push(reply);
  }
}

/** A fake script engine. A script runs its arguments as a command, or otherwise returns its own body. */
export const echoEngine: ScriptEngine = {
  compile: () => null,
  run: ({ body, args }, host) => ({
    kind: "done",
    reply: args.length === 0 ? body : host.call(args),
  }),
};

export class World {
  readonly clock = new ManualClock();
  readonly scheduler = new ManualScheduler(this.clock);
  readonly storage: ManualStorage;
  readonly core: NodeCore;
  readonly storageReports: (string | null)[] = [];
  answeredRounds = 0;

  constructor(options: { readonly groups?: number; readonly storage?: ManualStorage } = {}) {
    this.storage = options.storage ?? new ManualStorage();
    this.core = new NodeCore({
      self: 1,
      boot: 1,
      transport: null,
      startsAtOne: true,
      storage: this.storage,
      clock: this.clock,
      scheduler: this.scheduler,
      hashes: HASHES,
      newSessionId: sessionIds(),
      onAnswered: () => {
        this.answeredRounds += 1;
      },
      onStorage: (reason) => {
        this.storageReports.push(reason === null ? null : reason.message);
      },
      compiles: (_, body) => !body.includes("no Lua"),
      newMachine,
      newGroup: ({ id }) => this.#group(id, 1),
    });
    const { groups = 2 } = options;
    for (let id = 0; id < groups; id += 1) this.core.addGroup(this.#group(id, groups));
  }

  /** A replica that leads all its groups, with nothing in flight. */
  static ready(options: { readonly groups?: number } = {}): World {
    const world = new World(options);
    const started = { ready: false };
    world.core.start((failure) => {
      started.ready = failure === null;
    });
    world.scheduler.settle();
    world.finishDisk();
    if (!started.ready)
      throw new Error("a replica of groups of one leads after its promises are stored");
    world.storage.stored.length = 0;
    world.storage.checkpoints.length = 0;
    return world;
  }

  /** Lets every commit and every checkpoint succeed until nothing is left to write. */
  finishDisk(): void {
    this.scheduler.settle();
    for (;;) {
      if (this.storage.inFlight !== null) this.storage.succeed();
      else if (this.storage.checkpointInFlight !== null) this.storage.succeedCheckpoint();
      else return;
      this.scheduler.settle();
    }
  }

  write(group: GroupId, operation: Operation): Answer {
    const answer = new Answer();
    this.core.group(group).write(operation, answer);
    return answer;
  }

  readBehindWrites(group: GroupId, operation: Operation): Answer {
    const answer = new Answer();
    this.core.group(group).readBehindWrites(operation, answer);
    return answer;
  }

  #group(id: GroupId, groups: number): RecoveredGroup {
    return {
      id,
      machine: newMachine(id, groups),
      paxos: new PaxosGroup(
        { self: 1, members: [{ id: 1, voter: true, address: "" }], window: 2 },
        { promised: 0, accepted: [], appliedIndex: 0 },
      ),
    };
  }
}

/** Returns a generator of sequential session ids. */
export function sessionIds(first = 1): () => string {
  let next = first;
  return () => {
    next += 1;
    return (next - 1).toString(16).padStart(32, "0");
  };
}

/** Returns an empty state machine that runs scripts with {@link echoEngine}. */
export function newMachine(group = 0, groups = 1): Machine {
  return new Machine({
    hashes: HASHES,
    group,
    groups,
    scripts: echoEngine,
    commands: machineCommands,
  });
}

/** `SET key value NX PX ms`. */
export function setNx(key: string, value: string, expireMs = 30_000): SetOperation {
  return {
    kind: "set",
    db: 0,
    key,
    value,
    when: "nx",
    compare: "",
    expireMode: "after",
    expireMs,
    answer: "status",
  };
}

export function get(key: string): Operation {
  return { kind: "get", db: 0, key };
}
