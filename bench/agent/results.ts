/** Collects the values of the `agent` suite, round by round. */
import { reached, type LoadRow, type Unit } from "../report.ts";
import { summarize } from "../statistics.ts";

export interface AgentRun {
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  /** Adds one round's value to the row of that name. `most` is the row's target. */
  readonly record: (name: string, value: number, unit: Unit, most?: number) => void;
}

export class Results {
  readonly #rows = new Map<string, { values: number[]; unit: Unit; most: number | undefined }>();

  readonly record: AgentRun["record"] = (name, value, unit, most) => {
    this.#rows.set(name, { values: [...(this.#rows.get(name)?.values ?? []), value], unit, most });
  };

  rows(isJudged: boolean): LoadRow[] {
    return [...this.#rows].map(([name, { values, unit, most }]) => {
      const value = summarize(values);
      const target = most === undefined ? null : ({ relation: "at most", bound: most } as const);
      return {
        ...{ name, unit, value, target, reached: reached(value.median, target, isJudged) },
        ...{ serverMicros: null, clientMicros: null },
      };
    });
  }
}
