/**
 * Clients that take locks with BIND in each way that the manual describes. They go on checking a lock after a failed
 * check, because every later success is a new promise.
 */
import { present } from "../../../src/base/assert.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import { NODES } from "../../agent/sim-fleet.ts";
import type { AppConnection } from "../agents/connection.ts";
import { Violation } from "../checkers/checker.ts";
import type { Line } from "./bound-lock.ts";
import { BoundLock } from "./bound-lock.ts";
import type { Workload } from "./schedule.ts";
import type { Program, Role, Stage } from "./stage.ts";
import { TAG } from "./stage.ts";

const CHECK_MS = 450;

/** After this long without a reply, a client with a session ID continues at the next node. */
const PATIENCE_MS = 700;

/** With two groups, this key is not in the group of {@link TAG}. */
const OTHER_TAG = "{b}";

interface SessionLine extends Line {
  readonly node: NodeId;
  readonly connection: AppConnection;
}

interface Hold {
  readonly lock: BoundLock;
  readonly token: string;
}

export class BoundClients implements Workload {
  readonly #stage: Stage;
  readonly #locks: BoundLock[] = [];
  readonly #lines: SessionLine[] = [];
  /** Each continues a client that has prepared its request. */
  readonly #ready: (() => void)[] = [];
  #isStopped = false;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Starts a client that holds its lock before the first fault, and also checks it at the third node. */
  holder(role: Role): this {
    return this.#start(this.#holder(role));
  }

  /** Starts a client that is granted its lock a second after the first fault has begun. */
  waiter(): this {
    return this.#start(this.#waiter());
  }

  /** Starts a client whose request without WAIT is in flight when the first fault begins. */
  taker(): this {
    return this.#start(this.#taker());
  }

  /** Starts a client whose claim of a ticket is in flight when the first fault begins. */
  claimer(): this {
    return this.#start(this.#claimer());
  }

  /** Starts a client with locks in two groups, which resumes its session at the next node whenever a check fails. */
  resumer(role: Role): this {
    return this.#start(this.#resumer(role));
  }

  provoke(): number {
    for (const resume of this.#ready) resume();
    return this.#ready.length;
  }

  stop(): void {
    this.#isStopped = true;
    for (const line of this.#lines) this.#close(line);
    for (const lock of this.#locks) lock.startRivals(0);
  }

  unrest(): string | null {
    const held = this.#locks.find(({ wasTaken }) => !wasTaken);
    return held === undefined ? null : `${held.key} outlives its session`;
  }

  judge(): void {
    for (const lock of this.#locks) lock.judge();
  }

  *#holder(role: Role): Program {
    const line = this.#open(this.#stage.node(role).id);
    const hold = present(yield* this.#acquire(line, this.#lock(TAG), ""), "the lock is free");
    this.#start(this.#checkElsewhere(hold));
    yield* this.#keepChecking(line, hold);
  }

  *#waiter(): Program {
    const stage = this.#stage;
    const [line, lock] = [this.#open(stage.node("follower").id), this.#lock(TAG)];
    yield* stage.call(line.connection, `SET ${lock.key} earlier PX 1300`);
    const hold = yield* this.#acquire(line, lock, " WAIT 60000");
    if (hold !== null) yield* this.#keepChecking(line, hold);
  }

  *#taker(): Program {
    const [line, lock] = [this.#open(this.#stage.node("follower").id), this.#lock(TAG)];
    yield (resume) => void this.#ready.push(resume);
    const hold = yield* this.#acquire(line, lock, "");
    if (hold !== null) yield* this.#keepChecking(line, hold);
  }

  *#claimer(): Program {
    const stage = this.#stage;
    const [line, lock] = [this.#open(stage.node("follower").id), this.#lock(TAG)];
    const ticket = yield* stage.call(line.connection, `LOCK.ACQUIRE ${lock.key} own 0 BIND ASYNC`);
    yield (resume) => void this.#ready.push(resume);
    for (; !line.connection.isClosed; yield* stage.sleep(100)) {
      const sentMs = stage.nowMs;
      const reply = yield* stage.call(line.connection, `LOCK.TICKET ${String(ticket)}`);
      if (!Array.isArray(reply)) continue;
      const field = (name: string): unknown => reply[reply.indexOf(name) + 1];
      if (field("state") !== "claimed" || field("remaining-ms") === 0) return;
      const hold = this.#granted(line, { lock, token: String(field("token")) }, sentMs);
      return yield* this.#keepChecking(line, hold);
    }
  }

  *#resumer(role: Role): Program {
    const stage = this.#stage;
    let line = this.#open(stage.node(role).id);
    const id = String(yield* stage.call(line.connection, "LOCK.SESSION"));
    const holds: Hold[] = [];
    for (const tag of [TAG, OTHER_TAG])
      holds.push(present(yield* this.#acquire(line, this.#lock(tag), ""), "the lock is free"));
    while (!this.#isStopped) {
      let isConfirmed = true;
      for (const hold of holds) isConfirmed &&= (yield* this.#check(line, hold, PATIENCE_MS)) === 1;
      if (isConfirmed) {
        yield* stage.sleep(CHECK_MS);
        continue;
      }
      const resumed = yield* this.#resume(line, id, holds);
      if (resumed === null) return;
      line = resumed;
    }
  }

  /** Tries one node after another. Returns null if the session has ended. */
  *#resume(old: SessionLine, id: string, holds: readonly Hold[]): Program<SessionLine | null> {
    const stage = this.#stage;
    for (let line = old; !this.#isStopped; yield* stage.sleep(100)) {
      this.#close(line);
      line = this.#open((line.node % NODES.length) + 1);
      const lost = holds.find(({ lock }) => lock.wasTaken);
      const reply = yield* stage.call(line.connection, `LOCK.SESSION RESUME ${id}`, PATIENCE_MS);
      if (reply === undefined || isErrorReply(reply)) continue;
      if (reply === null) return null;
      if (lost === undefined) return line;
      throw new Violation("RESUME reports a loss", `it succeeds although ${lost.lock.key} is lost`);
    }
    return null;
  }

  *#acquire(line: SessionLine, lock: BoundLock, options: string): Program<Hold | null> {
    const sentMs = this.#stage.nowMs;
    const command = `LOCK.ACQUIRE ${lock.key} own 0 BIND${options}`;
    const grant = yield* this.#stage.call(line.connection, command);
    if (!Array.isArray(grant)) return null;
    return this.#granted(line, { lock, token: String(grant[0]) }, sentMs);
  }

  #granted(line: SessionLine, hold: Hold, sentMs: number): Hold {
    const { lock, token } = hold;
    lock.relyForGrace(token, this.#stage.nowMs, "it received the grant");
    lock.relyOnNode(token, sentMs, line);
    lock.startRivals(line.node);
    return hold;
  }

  *#keepChecking(line: SessionLine, hold: Hold): Program {
    while (!line.connection.isClosed && (yield* this.#check(line, hold)) !== 0)
      yield* this.#stage.sleep(CHECK_MS);
  }

  /** Checks and renews in turn as a connection pool does, whose connection has nothing to do with the session. */
  *#checkElsewhere({ lock, token }: Hold): Program {
    const stage = this.#stage;
    let connection = stage.fleet.connect(stage.node("third node").id);
    const commands = [
      `LOCK.CHECK ${lock.key} ${token}`,
      `LOCK.RENEW ${lock.key} own 0 TOKEN ${token}`,
    ];
    for (; !lock.wasTaken; yield* stage.sleep(CHECK_MS)) {
      if (connection.isClosed) connection = stage.fleet.connect(stage.node("third node").id);
      const sentMs = stage.nowMs;
      const [command = ""] = commands.reverse();
      const reply = yield* stage.call(connection, command);
      if (reply === 1 || Array.isArray(reply))
        lock.relyForGrace(token, sentMs, `it sent ${command} elsewhere`);
    }
  }

  *#check(line: SessionLine, { lock, token }: Hold, timeoutMs?: number): Program<unknown> {
    const sentMs = this.#stage.nowMs;
    const command = `LOCK.CHECK ${lock.key} ${token}`;
    const reply = yield* this.#stage.call(line.connection, command, timeoutMs);
    if (reply !== 1) return reply;
    lock.relyForGrace(token, sentMs, "it sent a successful check");
    lock.relyOnNode(token, sentMs, line);
    return reply;
  }

  #start(program: Program): this {
    this.#stage.start(program);
    return this;
  }

  #lock(tag: string): BoundLock {
    const lock = new BoundLock(this.#stage, tag + this.#locks.length);
    this.#locks.push(lock);
    return lock;
  }

  #open(node: NodeId): SessionLine {
    const connection = this.#stage.fleet.connect(node, () => this.#close(line));
    const line: SessionLine = { node, connection, closedMs: Infinity };
    this.#lines.push(line);
    return line;
  }

  #close(line: SessionLine): void {
    line.closedMs = Math.min(line.closedMs, this.#stage.nowMs);
    line.connection.close();
  }
}
