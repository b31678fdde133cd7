/** Builds the compact tables of the manual. */
import type { Machine } from "../machine.ts";
import { table, thousands } from "../report.ts";

export interface Table {
  /** Explains the cells. It is published with them, so that it cannot describe an older format. */
  readonly caption?: string;
  readonly head: readonly string[];
  /** Empty if the report does not have these results. */
  readonly rows: readonly (readonly string[])[];
}

export type Tables<Results> = Readonly<Record<string, (results: Results) => Table>>;

/** Formats a table for the terminal. */
export function tableText({ head, rows }: Table): string {
  return table(head, rows);
}

export function markdown({ caption, head, rows }: Table): string {
  const line = (cells: readonly string[]): string => `| ${cells.join(" | ")} |`;
  return [
    ...(caption === undefined ? [] : [caption, ""]),
    "<!-- prettier-ignore -->",
    line(head),
    `|---|${"--:|".repeat(head.length - 1)}`,
    ...rows.map(line),
  ].join("\n");
}

export function hardwareOf({ machine }: { readonly machine: Machine }): string {
  return `${machine.cores} cores (${machine.processor}), ${Math.round(machine.memoryGigabytes)} GB`;
}

/** A time is unknown after too few samples, or if it is infinite, which JSON stores as null. */
export function milliseconds(value: number | null): string {
  return value !== null && Number.isFinite(value) ? rounded(value) : "unknown";
}

export function withP99(medianMs: number | null, p99Ms: number | null): string {
  return `${milliseconds(medianMs)} (${milliseconds(p99Ms)})`;
}

/** Shows at least three significant digits of a value from 1 up. */
export function rounded(value: number): string {
  return value >= 100 || Number.isInteger(value)
    ? thousands(value)
    : value.toFixed(value < 10 ? 2 : 1);
}

/** Arranges values by row and column, in order of appearance. Values of the same cell are separated by semicolons. */
export function pivot(
  corner: string,
  values: readonly (readonly [row: string, column: string, value: string])[],
): Table {
  const columns = [...new Set(values.map(([, column]) => column))];
  const cell = (row: string, column: string): string =>
    values.flatMap((one) => (one[0] === row && one[1] === column ? [one[2]] : [])).join("; ");
  const rows = [...new Set(values.map(([row]) => row))];
  return {
    head: [corner, ...columns],
    rows: rows.map((row) => [row, ...columns.map((column) => cell(row, column))]),
  };
}
