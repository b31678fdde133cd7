/**
 * Long waits for locks and long holds, for the node's log: each is told once it has lasted for its threshold,
 * while somebody can still look into it, with name and address of the client. A node tells of its own clients.
 *
 * A wait is known by the command that blocks its connection. A hold begins with the event of the lock, which
 * knows the owner alone: whoever has asked for that lock in that name here is the client. So scripts count as
 * well, which get the name among their arguments.
 */
import type { Millis } from "../base/ids.ts";
import type { Clock, Scheduler } from "../base/ports.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { EventSource } from "../group/subscriptions.ts";
import type { LockEvent } from "../machine/events.ts";
import { HOLD_END_KINDS } from "../machine/events.ts";
import type { Operation } from "../machine/operation.ts";
import type { LockRequestOperation } from "../router/lock-replies.ts";

const LOOK_MS: Millis = 1_000;

/** The rest has its turn with the next look: clients do not fill the log. */
const LINES_PER_LOOK = 20;

/** Requests whose lock may still be granted, as far as this node has applied the log; the oldest are forgotten. */
const ASKED_MAX = 10_000;

/** Holds that are watched at once, some 30 MB. */
const HOLDS_MAX = 100_000;

/** Arguments of a script among which an owner is looked for. */
const SCRIPT_ARGUMENTS_MAX = 4;

export interface LockLogClient {
  readonly address: string;
  readonly name: string;
  /** A command of it waits. */
  readonly blocked: boolean;
}

/** One line of the log. Strings are bytes. */
export interface LockLogLine {
  readonly event: "waits" | "holds" | "ended";
  readonly db: number;
  /** The first, where several locks are asked for at once. */
  readonly key: string;
  readonly owner: string;
  readonly client: string;
  readonly address: string;
  readonly milliseconds: Millis;
  /** How a long hold has ended; empty before that. */
  readonly end: string;
}

interface LockName {
  readonly db: number;
  readonly key: string;
  readonly owner: string;
}

interface Since extends LockName {
  readonly client: LockLogClient;
  readonly sinceMs: Millis;
}

type Finish = (reply: Reply) => Reply;

export class LockLog {
  readonly #waitMs: Millis;
  readonly #holdMs: Millis;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #tell: (line: LockLogLine) => void;
  /** The newest requests, by lock and owner. */
  readonly #asked = new Map<string, LockLogClient>();
  /** The oldest first, as with holds: only those can be due. */
  readonly #waits = new Map<LockLogClient, Since>();
  readonly #holds = new Map<string, Since>();
  /** Holds that the log has told of. */
  readonly #longHolds = new Map<string, Since>();
  /** Ends the looks. */
  close: () => void = () => undefined;

  /** Thresholds of 0 are off. */
  constructor(options: {
    readonly waitMs: Millis;
    readonly holdMs: Millis;
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly scheduler: Pick<Scheduler, "after">;
    readonly events: EventSource;
    readonly tell: (line: LockLogLine) => void;
  }) {
    this.#waitMs = options.waitMs;
    this.#holdMs = options.holdMs;
    this.#clock = options.clock;
    this.#tell = options.tell;
    if (this.#holdMs > 0) {
      options.events.subscribe({ kinds: ["acquired", ...HOLD_END_KINDS] }, (events) => {
        for (const event of events) this.#happened(event);
      });
    }
    const lookAgain = (): void => {
      this.close = options.scheduler.after(LOOK_MS, () => {
        this.#look();
        lookAgain();
      });
    };
    lookAgain();
  }

  /** The client sends an operation that may take a lock. */
  asks(client: LockLogClient, operation: Operation | LockRequestOperation): void {
    if (this.#holdMs === 0) return;
    if (operation.kind === "transaction") {
      for (const part of operation.operations) this.asks(client, part);
      return;
    }
    for (const name of mayTake(operation)) {
      const text = textOf(name);
      this.#asked.delete(text);
      this.#asked.set(text, client);
    }
    while (this.#asked.size > ASKED_MAX) {
      const [oldest = ""] = this.#asked.keys();
      this.#asked.delete(oldest);
    }
  }

  /** The client begins to wait for locks. Its answer has to pass through what is returned. */
  waits(
    client: LockLogClient,
    operation: LockRequestOperation,
    finish: Finish | undefined,
  ): Finish | undefined {
    const names = mayTake(operation);
    const [first] = names;
    if (first === undefined) return finish;
    if (this.#waitMs > 0) {
      const { db, key, owner } = first;
      this.#waits.set(client, { db, key, owner, client, sinceMs: this.#clock.monotonicMs() });
    }
    return (reply) => {
      this.#waits.delete(client);
      // After a long wait, the request may be forgotten as the event comes.
      const isGranted = reply !== null && !isError(reply);
      if (isGranted) for (const name of names) this.#begin(name, client);
      return finish === undefined ? reply : finish(reply);
    };
  }

  #happened(event: LockEvent): void {
    const name = textOf(event);
    if (event.kind === "acquired") {
      const client = this.#asked.get(name);
      this.#asked.delete(name);
      if (client !== undefined) this.#begin(event, client);
      return;
    }
    this.#holds.delete(name);
    const hold = this.#longHolds.get(name);
    this.#longHolds.delete(name);
    if (hold !== undefined) this.#write("ended", hold, event.kind);
  }

  /** A repeated request continues the hold that there is. */
  #begin({ db, key, owner }: LockName, client: LockLogClient): void {
    if (this.#holdMs === 0) return;
    const name = textOf({ db, key, owner });
    if (this.#holds.has(name) || this.#longHolds.has(name)) return;
    if (this.#holds.size + this.#longHolds.size >= HOLDS_MAX) return;
    this.#holds.set(name, { db, key, owner, client, sinceMs: this.#clock.monotonicMs() });
  }

  #look(): void {
    const now = this.#clock.monotonicMs();
    let lines = 0;
    for (const [client, wait] of this.#waits) {
      if (now - wait.sinceMs < this.#waitMs || lines === LINES_PER_LOOK) break;
      this.#waits.delete(client);
      // Its connection may have closed meanwhile.
      if (!client.blocked) continue;
      lines += 1;
      this.#write("waits", wait);
    }
    for (const [name, hold] of this.#holds) {
      if (now - hold.sinceMs < this.#holdMs || lines === LINES_PER_LOOK) break;
      this.#holds.delete(name);
      this.#longHolds.set(name, hold);
      lines += 1;
      this.#write("holds", hold);
    }
  }

  #write(event: LockLogLine["event"], { db, key, owner, client, sinceMs }: Since, end = ""): void {
    const { name, address } = client;
    const milliseconds = Math.floor(this.#clock.monotonicMs() - sinceMs);
    this.#tell({ event, db, key, owner, client: name, address, milliseconds, end });
  }
}

function textOf({ db, key, owner }: LockName): string {
  return `${db}\0${key}\0${owner}`;
}

/** Locks that an operation may take, and in whose name. What SET writes without NX is data. */
function mayTake(operation: Operation | LockRequestOperation): readonly LockName[] {
  const { kind } = operation;
  if (kind === "lock-acquire") return [operation];
  if (kind === "lock-acquire-all") {
    const { db, keys, owner } = operation;
    return keys.map((key) => ({ db, key, owner }));
  }
  if (kind === "set") {
    const { db, key, value, when } = operation;
    return when === "nx" ? [{ db, key, owner: value }] : [];
  }
  if (kind !== "eval") return [];
  const { db, keys, args } = operation;
  const owners = args.slice(0, SCRIPT_ARGUMENTS_MAX);
  return keys.flatMap((key) => owners.map((owner) => ({ db, key, owner })));
}
