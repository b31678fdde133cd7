/**
 * Logs long lock waits and long holds of this node's clients, with the client's name and address. A line is written as
 * soon as a threshold is reached, so that an operator can still investigate.
 *
 * A wait is known from the command that blocks its connection. A hold starts with an `acquired` event, which does not
 * identify the connection of a plain Redis command. The hold is therefore attributed to the client that last requested
 * the lock for that owner. This also covers scripts, which receive the owner as an argument.
 */
import type { Millis } from "../../base/ids.ts";
import { NameMap } from "../../base/collections/name-map.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import type { EventFilter, EventSource } from "../../group/subscriptions.ts";
import type { LockEvent } from "../../machine/events.ts";
import { HOLD_END_KINDS } from "../../machine/events.ts";
import { HIDDEN_OWNER, namesOwner } from "../../machine/locks/owner-names.ts";
import { listingDatabase } from "../../machine/namespace.ts";
import type { Operation } from "../../machine/operation.ts";
import type { LockRequestOperation } from "../../router/lock-replies.ts";

const CHECK_INTERVAL_MS: Millis = 1_000;

/** Further lines wait for the next check, so that clients cannot flood the log. */
const LINES_PER_CHECK = 20;

/** The number of recent requests that are remembered until their grant is applied. The oldest are dropped. */
const REQUESTS_MAX = 10_000;

/** The number of holds that are watched at once. They take about 30 MB. */
const HOLDS_MAX = 100_000;

/** The number of leading script arguments that are treated as possible owners. */
const SCRIPT_ARGUMENTS_MAX = 4;

export interface LockLogClient {
  readonly address: string;
  readonly name: string;
  /** True while the client is blocked in a command. */
  readonly blocked: boolean;
}

/** One log line. Strings have one character per byte. */
export interface LockLogLine {
  readonly event: "waits" | "holds" | "ended";
  readonly db: number;
  /** The first key, if the request names several. */
  readonly key: string;
  /** Never the value of a key. */
  readonly owner: string;
  readonly client: string;
  readonly address: string;
  readonly milliseconds: Millis;
  /** The kind of event that ended the hold. Empty unless `event` is `ended`. */
  readonly end: string;
}

interface LockName {
  readonly db: number;
  readonly key: string;
  readonly owner: string;
}

interface Timed extends LockName {
  readonly client: LockLogClient;
  readonly sinceMs: Millis;
  /** False if the owner is the value of the key. */
  readonly isName: boolean;
}

type Finish = (reply: Reply) => Reply;

export class LockLog {
  readonly #waitMs: Millis;
  readonly #holdMs: Millis;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #write: (line: LockLogLine) => void;
  /** The client of the latest request, by lock and owner. */
  readonly #requests = new NameMap<{ client: LockLogClient; key: string }>();
  /** Waits and holds are ordered oldest first, so a check can stop at the first one below the threshold. */
  readonly #waits = new Map<LockLogClient, Timed>();
  readonly #holds = new NameMap<Timed>();
  /** The holds that were already logged. Their end is logged too. */
  readonly #longHolds = new NameMap<Timed>();
  readonly #events: EventSource;
  readonly #filter: EventFilter<LockEvent["kind"]> = {
    kinds: ["acquired", ...HOLD_END_KINDS],
    names: () => this.#keysInUse(),
  };
  /** Stops the periodic check. */
  close: () => void = () => undefined;

  /** A threshold of 0 disables that kind of line. */
  constructor(options: {
    readonly waitMs: Millis;
    readonly holdMs: Millis;
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly scheduler: Pick<Scheduler, "after">;
    readonly events: EventSource;
    readonly write: (line: LockLogLine) => void;
  }) {
    this.#waitMs = options.waitMs;
    this.#holdMs = options.holdMs;
    this.#clock = options.clock;
    this.#write = options.write;
    this.#events = options.events;
    if (this.#holdMs > 0) {
      options.events.subscribe(this.#filter, (events) => {
        for (const event of events) this.#onEvent(event);
      });
    }
    const scheduleCheck = (): void => {
      this.close = options.scheduler.after(CHECK_INTERVAL_MS, () => {
        this.#check();
        scheduleCheck();
      });
    };
    scheduleCheck();
  }

  /** Call this when a client sends an operation that may acquire a lock. */
  noteRequest(client: LockLogClient, operation: Operation | LockRequestOperation): void {
    if (this.#holdMs === 0) return;
    if (operation.kind === "transaction") {
      for (const part of operation.operations) this.noteRequest(client, part);
      return;
    }
    for (const name of requestedLocks(operation)) {
      const text = textOf(name);
      this.#requests.delete(text);
      this.#requests.set(text, { client, key: name.key });
      this.#events.want(this.#filter, name.key);
    }
    while (this.#requests.size > REQUESTS_MAX) {
      const [oldest = ""] = this.#requests.keys();
      this.#requests.delete(oldest);
    }
  }

  /** Call this when a client starts to wait. The caller must pass the reply through the returned function. */
  noteWait(
    client: LockLogClient,
    operation: LockRequestOperation,
    finish: Finish | undefined,
    isName = true,
  ): Finish | undefined {
    const names = requestedLocks(operation);
    const [first] = names;
    if (first === undefined) return finish;
    if (this.#waitMs > 0) {
      const { db, key, owner } = first;
      const sinceMs = this.#clock.monotonicMs();
      this.#waits.set(client, { db, key, owner, client, sinceMs, isName });
    }
    return (reply) => {
      this.#waits.delete(client);
      // Also record the hold here, because the request may have been evicted from `#requests` during a long wait.
      const isGranted = reply !== null && !isError(reply);
      if (isGranted) for (const name of names) this.#startHold(name, client, isName);
      return finish === undefined ? reply : finish(reply);
    };
  }

  *#keysInUse(): Generator<string> {
    for (const table of [this.#requests, this.#waits, this.#holds, this.#longHolds]) {
      for (const { key } of table.values()) yield key;
    }
  }

  #onEvent(event: LockEvent): void {
    const name = textOf(event);
    if (event.kind === "acquired") {
      const client = this.#requests.get(name)?.client;
      this.#requests.delete(name);
      if (client !== undefined) this.#startHold(event, client, namesOwner(event));
      return;
    }
    this.#holds.delete(name);
    const hold = this.#longHolds.get(name);
    this.#longHolds.delete(name);
    if (hold !== undefined) this.#log("ended", hold, event.kind);
  }

  /** Starts to watch a hold. A repeated request does not restart it. */
  #startHold({ db, key, owner }: LockName, client: LockLogClient, isName: boolean): void {
    if (this.#holdMs === 0) return;
    const name = textOf({ db, key, owner });
    if (this.#holds.has(name) || this.#longHolds.has(name)) return;
    if (this.#holds.size + this.#longHolds.size >= HOLDS_MAX) return;
    this.#events.want(this.#filter, key);
    this.#holds.set(name, { db, key, owner, client, sinceMs: this.#clock.monotonicMs(), isName });
  }

  #check(): void {
    const now = this.#clock.monotonicMs();
    let lines = 0;
    for (const [client, wait] of this.#waits) {
      if (now - wait.sinceMs < this.#waitMs || lines === LINES_PER_CHECK) break;
      this.#waits.delete(client);
      // The connection may have closed in the meantime.
      if (!client.blocked) continue;
      lines += 1;
      this.#log("waits", wait);
    }
    for (const [name, hold] of this.#holds) {
      if (now - hold.sinceMs < this.#holdMs || lines === LINES_PER_CHECK) break;
      this.#holds.delete(name);
      this.#longHolds.set(name, hold);
      lines += 1;
      this.#log("holds", hold);
    }
  }

  #log(event: LockLogLine["event"], timed: Timed, end = ""): void {
    const { db, key, owner, client, sinceMs, isName } = timed;
    const { name, address } = client;
    const milliseconds = Math.floor(this.#clock.monotonicMs() - sinceMs);
    this.#write({
      event,
      db: listingDatabase(db),
      key,
      owner: isName ? owner : HIDDEN_OWNER,
      client: name,
      address,
      milliseconds,
      end,
    });
  }
}

function textOf({ db, key, owner }: LockName): string {
  return `${listingDatabase(db)}\0${key}\0${owner}`;
}

/** Returns the locks and owners that an operation may acquire. `SET` without `NX` writes data, not a lock. */
function requestedLocks(operation: Operation | LockRequestOperation): readonly LockName[] {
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
