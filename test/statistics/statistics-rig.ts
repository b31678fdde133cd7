/** A state machine whose entries a collector counts, as on a leader. */
import { present } from "../../src/base/assert.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { LockCollector } from "../../src/statistics/collector.ts";
import { leaseWarning } from "../../src/statistics/lease-warning.ts";
import type { PatternCounts } from "../../src/statistics/report.ts";
import { encodeReport, sumOfReports } from "../../src/statistics/report.ts";
import { COUNTS } from "../../src/statistics/tally.ts";
import { CommandRig } from "../machine/locks/command-rig.ts";

export const UNLOCK = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`;

export function newCollector(nowMs = 0, configured: readonly string[] = []): LockCollector {
  const rethrow = (thrown: unknown): never => {
    throw thrown;
  };
  return new LockCollector(nowMs, rethrow, configured);
}

/** Spells a number without digits, so that each name is a pattern of its own. */
export function word(number: number): string {
  return number.toString().replaceAll(/\d/g, (digit) => "ghijklmnop".charAt(Number(digit)));
}

export function rowsOf(collector: LockCollector, db = 0): PatternCounts[] {
  return sumOfReports([encodeReport(collector, [db])]);
}

export class StatisticsRig extends CommandRig {
  readonly collector = newCollector(this.nowMs);

  override apply(...operations: readonly Operation[]): Reply {
    return this.#counted(() => super.apply(...operations));
  }

  override from(client: string, ...operations: readonly Operation[]): Reply {
    return this.#counted(() => super.from(client, ...operations));
  }

  #counted(apply: () => Reply): Reply {
    this.machine.sampleLocksInto(this.collector.samples);
    this.collector.advanceTo(this.nowMs);
    const reply = apply();
    this.collector.collect();
    return reply;
  }

  row(pattern = "job:*"): PatternCounts {
    const row = rowsOf(this.collector).find((each) => each.pattern === pattern);
    return present(row, `there is a row for ${pattern}`);
  }

  /** Returns the recent counts that are not 0. */
  counts(pattern?: string): Record<string, number> {
    const { recent } = this.row(pattern);
    const names = COUNTS.filter((name) => recent[name] > 0);
    return Object.fromEntries(names.map((name) => [name, recent[name]]));
  }

  warning(pattern?: string): string | null {
    return leaseWarning(this.row(pattern), "recent");
  }
}
