/** Counts error replies by code and tenant, for the dashboard. */
import type { Millis } from "../../base/ids.ts";
import type { ErrorRate } from "../../cluster/status/activity.ts";
import { causeOfError } from "./error-causes.ts";

/** The interval of the dashboard's charts. */
const WINDOW_MS: Millis = 5_000;

/** A script can invent codes. A tenant's further codes within one window count as `ERR`. */
const CODES_MAX = 32;

/** The rates travel in every report to the peers. */
const REPORTED_MAX = 5;

export class RecentErrors {
  /** By the tenant's database, and then by code and cause, separated by a space. */
  readonly #counts = new Map<number, Map<string, number>>();
  #sinceMs: Millis | null = null;
  #rates: readonly ErrorRate[] = [];

  /** `db` is the database of the client's tenant, or 0. */
  add(text: string, db: number): void {
    const counts = this.#counts.get(db) ?? new Map<string, number>();
    const given = /^[A-Z]{1,24}(?= |$)/.exec(text)?.[0];
    const found = given === "ERR" ? `ERR ${causeOfError(text)}`.trimEnd() : (given ?? "ERR");
    const code = counts.has(found) || counts.size < CODES_MAX ? found : "ERR";
    this.#counts.set(db, counts.set(code, (counts.get(code) ?? 0) + 1));
  }

  /** Returns the most frequent errors of the last complete window. Only a call ends a window. */
  rates(nowMs: Millis): readonly ErrorRate[] {
    const elapsedMs = nowMs - (this.#sinceMs ??= nowMs);
    // A caller with the same interval may come slightly early.
    if (elapsedMs < 0.98 * WINDOW_MS) return this.#rates;
    this.#rates = [...this.#counts]
      .flatMap(([db, counts]) =>
        Array.from(counts, ([name, count]) => {
          const [code = "", ...words] = name.split(" ");
          const cause = words.length === 0 ? {} : { cause: words.join(" ") };
          return { code, ...cause, db, perSecond: (1_000 * count) / elapsedMs };
        }),
      )
      .sort((one, other) => other.perSecond - one.perSecond)
      .slice(0, REPORTED_MAX);
    this.#counts.clear();
    this.#sinceMs = nowMs;
    return this.#rates;
  }
}
