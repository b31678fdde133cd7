/** Enumerates schedules. A run is deterministic, so a long step shows the rare events at which shorter ones can end. */
import type { Fault } from "./faults.ts";
import type { Moment, Scene, Step } from "./schedule.ts";
import { describe, runSchedule, STEP_MS_MAX } from "./schedule.ts";

/** The choices for one step. */
export interface Choices {
  readonly faults: readonly Fault[];
  /** The fixed lengths of the step, in milliseconds. */
  readonly lengths: readonly number[];
  /** Selects the rare events that can end the step. By default none does. */
  readonly events?: RegExp;
  /** The values of `Step.overlaps`. @default [false] */
  readonly overlaps?: readonly boolean[];
}

/** Stands for every combination of its choices. */
export type Plan = readonly Choices[];

/** Runs all schedules of a plan, and returns their descriptions. Throws at the first violation. */
export function sweep(scene: Scene, plan: Plan): readonly string[] {
  const ran = new Map<string, readonly string[]>();
  const run = (steps: readonly Step[]): readonly string[] => {
    const name = describe(steps);
    try {
      const events = ran.get(name) ?? runSchedule(scene, steps);
      ran.set(name, events);
      return events;
    } catch (cause) {
      throw new Error(`${String(cause)}\nschedule: ${name}`, { cause });
    }
  };
  const extend = (before: readonly Step[]): void => {
    const choices = plan[before.length];
    if (choices === undefined) return void run(before);
    const { faults, lengths, events, overlaps: modes = [false] } = choices;
    for (const fault of faults) {
      for (const overlaps of modes) {
        const steps = (until: Moment): Step[] => [...before, { fault, until, overlaps }];
        const rare = events ? run(steps(STEP_MS_MAX)).filter((name) => events.test(name)) : [];
        for (const until of [...rare, ...lengths]) extend(steps(until));
      }
    }
  };
  extend([]);
  return [...ran.keys()];
}
