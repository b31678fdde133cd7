/**
 * Keeps a lease from ending while its holder's renewal or release waits in this node.
 *
 * A command cannot overtake its own pipeline. The node therefore reads waiting input ahead of its turn, and extends the
 * lease of each lock that a command is certain to renew or release, until that command starts.
 */
import type { Millis } from "../../base/ids.ts";
import type { NodeCore } from "../../core/node-core.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import { tenantOf } from "../../machine/namespace.ts";
import type { Operation } from "../../machine/operation.ts";
import { batchItemsOf, batchOf } from "../../router/batch-scripts.ts";
import type { Connection } from "../connections/connection.ts";
import type { Setting } from "./waiting-command.ts";
import { operationOf, ownerClaimOf, presentSetting, settingAfter } from "./waiting-command.ts";

/** Input is read ahead once it has waited from one check to the next. Redlock renews only 500 ms before a lease ends. */
const CHECK_MS: Millis = 50;

/** The part of the node's time that reading may take. It is small while other flows are active, because they wait for it. */
const TIME_PART = { alone: 1 / 5, shared: 1 / 25 };

/** A connection's turn ends after this many arguments and lookups, or after it has previewed a script. */
const TURN_WORK = 512;

/**
 * A preview is expensive, so a lease that needs no extension for `distantMs` is skipped. Its command is read again if it
 * still waits after `rereadMs`. Otherwise a flood's releases would use up the time before an urgent renewal is found.
 */
const SKIP = { distantMs: 10_000, rereadMs: 5_000 };

/** A tenant's input is not read further while the node keeps this many of its claims. */
const CLAIMS_MAX = 65_536;

/** A renewal that waits in the network cannot be read, so all connections together may buffer this much beyond their limit. */
export const EXTRA_INPUT_BYTES = 8 * 1024 * 1024;

/** A connection with less input is far from its limit. */
const LENDING_FROM_BYTES = 4 * 1024;

/** The extensions that a tenant may have in flight. They bypass the fair queue. */
export const EXTENSIONS_MAX = 256;

type Node = Pick<NodeCore, "routes" | "router" | "group" | "scripts" | "scheduler" | "clock">;

interface Host {
  mayWrite(connection: Connection): boolean;
  /** Returns true while several flows are active. */
  isShared(): boolean;
}

/** A lock for which a command of its holder waits. */
interface WaitingClaim {
  readonly owner: string;
  /** When the lease would end if the command had run when it was read. No extension lasts longer. */
  readonly untilMs: Millis;
  /** The input offset at which the command ends. */
  readonly through: number;
  /** When to look at the lease again. */
  dueAtMs: Millis;
}

interface Watch {
  /** The input that the connection had received at the last check. */
  receivedBytes: number;
  /** The input offset through which commands have been read ahead, and the setting of the next one. */
  readThrough: number;
  setting: Setting;
  /** When to read all waiting input again, because a command was skipped. */
  rereadAtMs: Millis;
  /** By key. */
  readonly claims: Map<string, WaitingClaim>;
}

export class LookAhead {
  readonly #node: Node;
  readonly #host: Host;
  readonly #watched = new Map<Connection, Watch>();
  /** The connections that may have buffered more than their limit. */
  readonly #borrowers = new Set<Connection>();
  /** The keys whose extensions are in flight, by tenant. */
  readonly #extending = new Map<number, Set<string>>();
  #isScheduled = false;

  constructor(node: Node, host: Host) {
    this.#node = node;
    this.#host = host;
  }

  /** Call this when a connection's commands begin to wait. */
  watch(connection: Connection): void {
    if (!this.#watched.has(connection))
      this.#watched.set(connection, {
        receivedBytes: 0,
        readThrough: 0,
        setting: "present",
        rereadAtMs: Infinity,
        claims: new Map(),
      });
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const sinceMs = this.#node.clock.monotonicMs();
    this.#node.scheduler.after(CHECK_MS, () => this.#check(sinceMs));
  }

  #check(sinceMs: Millis): void {
    this.#isScheduled = false;
    // Thousands of connections may wait with one command each, and reading that once is enough.
    const late: [Connection, Watch][] = [];
    const borrowers: Connection[] = [];
    for (const [connection, watch] of this.#watched) {
      const { input, session } = connection;
      const { waitingFrom, unparsedBytes } = input;
      const isLate = (waitingFrom ?? Infinity) < watch.receivedBytes;
      watch.receivedBytes = session.inputBytes;
      if (watch.rereadAtMs <= sinceMs) {
        input.stopPeeking();
        watch.readThrough = 0;
        watch.rereadAtMs = Infinity;
      }
      // An extension would abort the transaction that follows a WATCH.
      if (
        isLate &&
        input.usesLocks &&
        session.watched === null &&
        this.#host.mayWrite(connection)
      ) {
        const unreadFrom = unparsedBytes > 0 ? session.inputBytes : (waitingFrom ?? 0) + 1;
        if (watch.readThrough < unreadFrom || watch.claims.size > 0) late.push([connection, watch]);
        if (unparsedBytes >= LENDING_FROM_BYTES) borrowers.push(connection);
        continue;
      }
      input.stopPeeking();
      watch.readThrough = 0;
      if (watch.claims.size > 0) watch.claims.clear();
      if (waitingFrom === null) this.#watched.delete(connection);
    }
    this.#lendInput(borrowers);
    this.#readInTurns(late, sinceMs);
    for (const [connection, watch] of late) this.#extend(connection, watch);
    if (this.#watched.size > 0) this.#schedule();
  }

  #lendInput(connections: readonly Connection[]): void {
    let freeBytes = EXTRA_INPUT_BYTES;
    for (const borrower of this.#borrowers) {
      freeBytes -= borrower.input.excessBytes;
      if (borrower.input.excessBytes === 0) this.#borrowers.delete(borrower);
    }
    for (const connection of connections) {
      const { input } = connection;
      input.extraBytes = Math.max(0, input.excessBytes + freeBytes / connections.length);
      this.#borrowers.add(connection);
    }
  }

  #readInTurns(late: readonly [Connection, Watch][], sinceMs: Millis): void {
    const { clock } = this.#node;
    const nowMs = clock.monotonicMs();
    const endMs = nowMs + TIME_PART[this.#host.isShared() ? "shared" : "alone"] * (nowMs - sinceMs);
    const claimCounts = new Map<number, number>();
    const count = ({ session }: Connection, added: number): number => {
      const total = (claimCounts.get(tenantOf(session.db)) ?? 0) + added;
      claimCounts.set(tenantOf(session.db), total);
      return total;
    };
    for (const [connection, { claims }] of late) count(connection, claims.size);
    const turns = [...late];
    for (const [connection, watch] of turns) {
      if (clock.monotonicMs() > endMs) return;
      if (count(connection, 0) >= CLAIMS_MAX) continue;
      const before = watch.claims.size;
      if (this.#read(connection, watch)) turns.push([connection, watch]);
      count(connection, watch.claims.size - before);
      // The others go first at the next check.
      this.#watched.delete(connection);
      this.#watched.set(connection, watch);
    }
  }

  /** Reads for one turn. Returns true if more input may be left. */
  #read(connection: Connection, watch: Watch): boolean {
    const { input, session } = connection;
    const from = input.waitingFrom ?? 0;
    let work = 0;
    if (watch.readThrough <= from) {
      watch.setting = settingAfter(input.postponedName, presentSetting(session), session);
      if (input.delayedArgs !== null)
        work += this.#note(connection, watch, input.delayedArgs, from + 1);
    }
    while (work < TURN_WORK) {
      const args = watch.setting === "unknown" ? null : input.peek();
      if (args === null) return false;
      work += this.#note(connection, watch, args, input.peekedThrough);
    }
    return true;
  }

  /** Records the claims of a command that ends at the offset `through`. Returns the work that this took. */
  #note({ session }: Connection, watch: Watch, args: readonly string[], through: number): number {
    const { db } = session;
    watch.readThrough = through;
    watch.setting = settingAfter(args[0] ?? "", watch.setting, session);
    const claim = watch.setting === "present" ? ownerClaimOf(args) : null;
    if (claim === null) return args.length;
    const { keys, owners } = claim;
    const work = args.length + keys.length * owners.length;
    const duesAtMs = keys.map((key) => this.#dueAtMs(db, key, owners));
    const held = keys.filter((_, index) => duesAtMs[index] !== null);
    if (held.length === 0) return work;
    const nowMs = this.#node.clock.monotonicMs();
    if (duesAtMs.every((dueAtMs) => (dueAtMs ?? Infinity) > nowMs + SKIP.distantMs)) {
      watch.rereadAtMs = Math.min(watch.rereadAtMs, nowMs + SKIP.rereadMs);
      return work;
    }
    const operation = operationOf(args, session, (sha) => this.#node.scripts.body(sha));
    if (operation === null) return work;
    const leases = this.#leasesKeptBy(operation, db, held);
    for (const key of held) {
      const leaseMs = leases.get(key);
      const owner = owners.find((one) => this.#dueAtMs(db, key, [one]) !== null);
      if (leaseMs !== undefined && owner !== undefined)
        watch.claims.set(key, { owner, untilMs: nowMs + leaseMs, through, dueAtMs: nowMs });
    }
    return operation.kind === "eval" ? TURN_WORK : work;
  }

  /** Asks the replicas of `keys`. Of a batch of unrelated locks, each replica previews only its part of `keys`. */
  #leasesKeptBy(operation: Operation, db: number, keys: readonly string[]): Map<string, Millis> {
    const partFor = (replica: HostedGroup): Operation => {
      if (operation.kind !== "eval") return operation;
      const items = batchItemsOf(operation)?.filter(
        ({ keys: [key = ""] }) => keys.includes(key) && this.#replicaOf(db, key) === replica,
      );
      return items === undefined ? operation : batchOf(operation, items);
    };
    const replicas = [...new Set(keys.flatMap((key) => this.#replicaOf(db, key) ?? []))];
    return new Map(replicas.flatMap((replica) => [...replica.leasesKeptBy(partFor(replica))]));
  }

  #extend({ input, session: { db } }: Connection, { claims }: Watch): void {
    const nowMs = this.#node.clock.monotonicMs();
    const startedThrough = input.waitingFrom ?? Infinity;
    const extending = this.#extending.get(tenantOf(db)) ?? new Set();
    this.#extending.set(tenantOf(db), extending);
    for (const [key, claim] of claims) {
      if (claim.through <= startedThrough) claims.delete(key);
      else if (claim.dueAtMs <= nowMs && extending.size < EXTENSIONS_MAX && !extending.has(key)) {
        claim.dueAtMs = this.#dueAtMs(db, key, [claim.owner]) ?? Infinity;
        if (claim.dueAtMs === Infinity) claims.delete(key);
        const replica = claim.dueAtMs <= nowMs ? this.#replicaOf(db, key) : null;
        const extension = replica?.leaseExtension(db, key, claim.untilMs - nowMs) ?? null;
        if (replica === null || extension === null) continue;
        extending.add(key);
        const resolve = (): void => void extending.delete(key);
        this.#node.router.send(replica.id, extension, "write", { resolve });
      }
    }
  }

  #dueAtMs(db: number, key: string, owners: readonly string[]): Millis | null {
    const inMs = this.#replicaOf(db, key)?.msUntilExtension(db, key, owners) ?? null;
    return inMs === null ? null : this.#node.clock.monotonicMs() + inMs;
  }

  #replicaOf(db: number, key: string): HostedGroup | null {
    const { routes } = this.#node;
    const group = routes.groupOfKeys(db, [key]);
    return routes.knows(group) ? this.#node.group(group).hosted : null;
  }
}
