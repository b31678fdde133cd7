/**
 * Keeps a lease from ending while its holder's renewal or release waits in this node.
 *
 * A command cannot overtake its own pipeline. The node therefore reads waiting input ahead of its turn, and extends the
 * lease of each lock that a command names together with its owner. A wrong guess only delays an expiry.
 */
import type { Millis } from "../../base/ids.ts";
import { hasArity, lookup } from "../../commands/table.ts";
import type { NodeCore } from "../../core/node-core.ts";
import { tenantOf } from "../../machine/namespace.ts";
import type { Connection } from "../connections/connection.ts";
import { NAMES_MAX, ownerClaimOf } from "./classify.ts";

/** Input is read ahead once it has waited from one check to the next. Redlock renews only 500 ms before a lease ends. */
const CHECK_MS: Millis = 50;

/** The most commands that one check reads. They take some milliseconds, and are more than a node can refuse meanwhile. */
const READ_COMMANDS_MAX = 32_768;

/** Extensions bypass the fair queue, so a tenant's input is not read further while it has this many in flight. */
export const EXTENSIONS_MAX = 256;

/** A renewal that waits in the network cannot be read, so the late connections may together buffer this much more. */
const EXTRA_INPUT_BYTES = 8 * 1024 * 1024;

type Node = Pick<NodeCore, "routes" | "router" | "group" | "scheduler">;

export class LookAhead {
  readonly #node: Node;
  /** The connections whose commands wait, each with the input that it had received at the last check. */
  readonly #watched = new Map<Connection, number>();
  /** The locks whose extensions are in flight, by tenant. */
  readonly #extending = new Map<number, Set<string>>();
  #isScheduled = false;

  constructor(node: Node) {
    this.#node = node;
  }

  watch(connection: Connection): void {
    if (!this.#watched.has(connection)) this.#watched.set(connection, 0);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#node.scheduler.after(CHECK_MS, () => this.#check());
  }

  #check(): void {
    this.#isScheduled = false;
    const late: Connection[] = [];
    for (const [connection, receivedBytes] of this.#watched) {
      const { input, session } = connection;
      const { waitingFrom } = input;
      // An extension would abort a transaction of the client.
      const mayExtend = connection.isLoggedIn && session.watched === null;
      if (mayExtend && (waitingFrom ?? Infinity) < receivedBytes) late.push(connection);
      else input.stopPeeking();
      if (waitingFrom === null) this.#watched.delete(connection);
      else this.#watched.set(connection, session.inputBytes);
    }
    let budget = READ_COMMANDS_MAX;
    for (const connection of late) {
      const { input, session } = connection;
      if (input.usesLocks) input.extraBytes = EXTRA_INPUT_BYTES / late.length;
      if (budget <= 0) continue;
      budget -= this.#read(connection, budget);
      // The others go first at the next check.
      this.#watched.delete(connection);
      this.#watched.set(connection, session.inputBytes);
    }
    if (this.#watched.size > 0) this.#schedule();
  }

  /** Returns the number of commands that it has read. */
  #read(connection: Connection, countMax: number): number {
    const { input, session } = connection;
    const tenant = tenantOf(session.db);
    const extending = this.#extending.get(tenant) ?? new Set();
    this.#extending.set(tenant, extending);
    let count = 0;
    for (; count < countMax && extending.size < EXTENSIONS_MAX; count += 1) {
      const args = (count === 0 ? input.delayedArgs : null) ?? input.peek();
      if (args === null) break;
      this.#extend(args, connection, extending);
    }
    return count;
  }

  #extend(args: readonly string[], { session }: Connection, extending: Set<string>): void {
    const spec = lookup(args)?.spec;
    if (spec === undefined || !hasArity(spec, args.length)) return;
    const claim = ownerClaimOf(spec.name, args);
    if (claim === null) return;
    const { routes, router } = this.#node;
    const { db, access } = session;
    const owners = claim.owners.slice(0, NAMES_MAX);
    for (const key of claim.keys.slice(0, NAMES_MAX)) {
      const group = routes.groupOfKeys(db, [key]);
      const hosted = routes.knows(group) ? this.#node.group(group).hosted : null;
      const extension = hosted?.leaseExtension(db, key, owners) ?? null;
      if (extension === null) continue;
      const name = `${db} ${key}`;
      if (extending.has(name) || access?.denial(spec, args)) continue;
      extending.add(name);
      router.send(group, extension, "write", { resolve: () => void extending.delete(name) });
    }
  }
}
