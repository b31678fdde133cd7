/**
 * The first entry of a new cluster's group, which raises the group's tokens to the clock floor [R5].
 *
 * The entry is a restore without records, which it cancels again. That has the same effect at every feature level, so
 * no grant has to wait for the newest level. Unlike `raise-tokens`, it also leaves the group unused, and therefore a
 * valid target for a real restore [R3].
 */
import type { WallMillis } from "../base/ids.ts";
import type { PeerContext } from "../group/context.ts";
import type { Entry } from "../machine/entry.ts";
import { NO_ORIGINS } from "../machine/entry.ts";
import { CLOCK_TOLERANCE_MS, clockFloor, ORIGIN_COUNTER } from "../machine/restore/clock-floor.ts";
import { FLOOR_MAX } from "../machine/restore/fields.ts";
import type { RestoreStep } from "../machine/restore/steps.ts";

interface FirstFloor {
  readonly tokenCounter: number;
  /** False if the clocks disagree, or show a date for which no floor exists. */
  readonly isCertain: boolean;
}

/** Returns the floor for the median of the clocks. A date without a floor is ignored, because it would use up the tokens. */
export function firstFloor(clocksMs: readonly WallMillis[]): FirstFloor {
  const valid = clocksMs
    .filter((ms) => clockFloor(ms) >= ORIGIN_COUNTER && clockFloor(ms) <= FLOOR_MAX.tokenCounter)
    .sort((a, b) => a - b);
  const medianMs = valid[(valid.length - 1) >> 1];
  if (medianMs === undefined) return { tokenCounter: ORIGIN_COUNTER, isCertain: false };
  const close = valid.filter((ms) => Math.abs(ms - medianMs) <= CLOCK_TOLERANCE_MS);
  return { tokenCounter: clockFloor(medianMs), isCertain: 2 * close.length > clocksMs.length };
}

/** Returns the wall clocks of this node and of the peers that have reported theirs. */
export function knownClocks({ clock, members, reports }: PeerContext): WallMillis[] {
  const nowMs = clock.monotonicMs();
  const others = members.flatMap(({ id }) => {
    const report = reports.of(id);
    return report?.wallMs === undefined ? [] : [report.wallMs + nowMs - report.atMs];
  });
  return [clock.wallMs(), ...others];
}

export function firstEntry(level: number, wallMs: WallMillis, tokenCounter: number): Entry {
  const steps: readonly RestoreStep[] = [
    { name: "begin", floor: { tokenCounter, nextRow: 0, lockVersion: 0 } },
    { name: "load", records: [] },
    { name: "cancel" },
  ];
  const operations = steps.map(
    (step) => ({ kind: "recovery-step", id: "token-floor", step }) as const,
  );
  return { level, nowMs: 0, wallMs, operations, proposal: null, origins: NO_ORIGINS };
}
