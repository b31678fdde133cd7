/** Holders that pipeline their last read or write with the release, while rivals wait for the lock [S12]. */
import { Violation } from "../checkers/checker.ts";
import { RELEASE_ORDER } from "../checkers/release-order.ts";
import type { Application, Workload } from "./application.ts";
import { LEASE_MARGIN_MS } from "./checks.ts";
import type { Command } from "./connection.ts";
import type { Ledger } from "./ledger.ts";
import { isFailure } from "./ledger.ts";

const LEASE_MS = 3_000;

/** With several groups, these are often in different ones. */
const [LOCK, DATA] = ["{lock}guard", "{a}guarded"];

/** The observations of one team's applications. */
class Sightings {
  /** The values whose writes have succeeded during the lease of their holder. */
  readonly guarded = new Set<string>();
  /** The values of other holders that were read during a lease, and by whom. */
  readonly foreign = new Map<string, string>();

  check(): void {
    for (const [value, reader] of this.foreign) {
      if (this.guarded.has(value)) throw new Violation(RELEASE_ORDER, `${reader} read ${value}`);
    }
  }
}

const SIGHTINGS = new WeakMap<Ledger, Sightings>();

export function guarding(app: Application): Workload {
  const { random, world, ledger } = app;
  const sightings = SIGHTINGS.get(ledger) ?? new Sightings();
  SIGHTINGS.set(ledger, sightings);
  return {
    blocksMs: 300,
    *round() {
      const [owner, untilMs] = [app.unique(), app.nowMs + LEASE_MS - LEASE_MARGIN_MS];
      const [grant] = yield [["LOCK.ACQUIRE", LOCK, owner, String(LEASE_MS), "WAIT", "300"]];
      if (!Array.isArray(grant)) return;
      const { ordersReleases } = world;
      const isJudged = (): boolean => ordersReleases && app.nowMs < untilMs;
      const [written] = yield [["SET", DATA, owner]];
      if (written === "OK" && isJudged()) sightings.guarded.add(owner);
      // A late write of the previous holder would arrive meanwhile.
      yield random.pick([1, 20, 20, 150]);
      const last = `${owner} at last`;
      const release = random.pick<Command>([
        ["LOCK.RELEASE", LOCK, owner],
        ["DELEX", LOCK, "IFEQ", owner],
      ]);
      const isRead = random.chance(2, 3);
      const [result] = yield [isRead ? ["GET", DATA] : ["SET", DATA, last], release];
      if (isFailure(result) || !isJudged()) return;
      world.tally.add("agent locks");
      if (!isRead) sightings.guarded.add(last);
      else if (written === "OK" && result !== owner) sightings.foreign.set(String(result), owner);
      sightings.check();
    },
    *audit() {
      yield 1;
      sightings.check();
      return true;
    },
  };
}
