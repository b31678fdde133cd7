/**
 * Keeps a tenant's runaway script from running to the step limit again and again.
 *
 * A node learns a script's cost only after it has run, and by then the log may hold many more calls. A script that has
 * reached the step limit is therefore *restricted* for some time: its calls get few steps, and fail with QUOTA if they need
 * more. The tenant's other scripts are not affected. All its transactions count as one script.
 *
 * Changing these rules needs a feature level.
 */
import {
  RESTRICTED_SCRIPT_MS,
  RESTRICTED_SCRIPT_STEPS,
  RESTRICTED_SCRIPTS_MAX,
} from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import type { Digest } from "../checks/digest.ts";
import { scriptRestricted } from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { isTenantDatabase } from "../namespace.ts";
import type { Operation } from "../operation.ts";
import { isCostly } from "../operations/table.ts";
import type { TenantDebt } from "../checkpoint/state.ts";

/** The hexadecimal digits of a SHA-1 that identify a restricted script. They fit in a number. */
const TAG_DIGITS = 12;

const TRANSACTIONS_TAG = -1;

export class TenantWork {
  readonly #keyspace: Keyspace;
  /** Debts that were stored below feature level 14. They have no effect, but replicas compare them. */
  #oldDebts: readonly TenantDebt[] = [];
  /** The restrictions, oldest first. `steps` is the script's tag, which is negative. */
  #ofWrites: readonly TenantDebt[] = [];
  /** Only the leader runs reads, so their restrictions are not replicated. */
  #ofReads: readonly TenantDebt[] = [];

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  /** The replicated state: the old debts, and then the restrictions. */
  get debts(): readonly TenantDebt[] {
    return [...this.#oldDebts, ...this.#ofWrites];
  }

  restore(debts: readonly TenantDebt[]): void {
    this.#oldDebts = debts.filter(({ steps }) => steps >= 0);
    this.#ofWrites = debts.filter(({ steps }) => steps < 0);
  }

  digest(digest: Digest): void {
    for (const { db, steps, atMs } of this.debts) {
      for (const value of [db, steps, atMs]) digest.addNumber(value);
    }
  }

  /** Runs an operation of the tenant with database `db` with `execute`. */
  run(db: number, operation: Operation, execute: () => Reply): Reply {
    const { reading, nowMs, work, quotas } = this.#keyspace;
    if (operation.kind !== "eval" && operation.kind !== "transaction") return execute();
    const all = reading ? this.#ofReads : this.#ofWrites;
    const leftMs =
      all.length === 0 ? 0 : restrictedMs(all, { db, steps: tagOf(operation), atMs: nowMs });
    if (leftMs > 0) {
      work.begin(RESTRICTED_SCRIPT_STEPS);
      const reply = execute();
      const { isCutShort } = work;
      const needsMore = work.end() >= RESTRICTED_SCRIPT_STEPS || isCutShort;
      return needsMore && isError(reply)
        ? scriptRestricted(quotas.boundsOf(db)?.name ?? "", leftMs)
        : reply;
    }
    work.forgetRunOut();
    const reply = execute();
    if (isError(reply) && work.hasRunOut)
      this.#restrict({ db, steps: tagOf(operation), atMs: nowMs });
    return reply;
  }

  #restrict(added: TenantDebt): void {
    const isCurrent = ({ atMs }: TenantDebt): boolean => added.atMs - atMs < RESTRICTED_SCRIPT_MS;
    if (this.#keyspace.reading) this.#ofReads = [...this.#ofReads.filter(isCurrent), added];
    else this.#ofWrites = [...this.#ofWrites.filter(isCurrent), added];
  }
}

/** True if the steps of the running operation have no effect on the state, unless they reach the step limit. */
export function hasFreeSteps({ work }: Keyspace): boolean {
  return work.stepsMax === null;
}

/** Returns the database of the tenant to charge, or null if the operation is cheap or has no tenant. */
export function payerOf(operation: Operation): number | null {
  if (operation.kind === "transaction") {
    for (const part of operation.operations) {
      if ("db" in part && part.db !== null && isTenantDatabase(part.db)) return part.db;
    }
    return null;
  }
  const { db = null } = operation as { readonly db?: number | null };
  return db !== null && isTenantDatabase(db) && isCostly(operation) ? db : null;
}

function tagOf(operation: Operation): number {
  if (operation.kind !== "eval") return TRANSACTIONS_TAG;
  return TRANSACTIONS_TAG - 1 - (Number(`0x${operation.sha.slice(0, TAG_DIGITS)}`) || 0);
}

/** Returns how long a script stays restricted. A tenant with too many runaway scripts has all its scripts restricted. */
function restrictedMs(all: readonly TenantDebt[], { db, steps, atMs: nowMs }: TenantDebt): number {
  const own = all.filter((one) => one.db === db && nowMs - one.atMs < RESTRICTED_SCRIPT_MS);
  const found = own.find((one) => one.steps === steps) ?? own.at(-RESTRICTED_SCRIPTS_MAX);
  return found === undefined ? 0 : found.atMs + RESTRICTED_SCRIPT_MS - nowMs;
}
