/** The manual's tables of Paxlock alone. */
import { deployedCostTable } from "../cost/deployed-results.ts";
import { followersTable } from "../followers/table.ts";
import type { FigureRow, LoadRow } from "../report.ts";
import { growthTable } from "../scale/growth-results.ts";
import { fleetTable, holdersTable, overloadTable } from "../overload/results.ts";
import { peakTable } from "../peak/results.ts";
import { scaleTable } from "../scale/scale.ts";
import { isolationInManual } from "../tenants/table.ts";
import type { Report } from "../results.ts";
import { pivot, rounded, type Table, type Tables } from "./table.ts";

type Row = FigureRow | LoadRow;

const label = ({ name }: Row): string => name.replace(/^- /, "");

function result({ name, value, unit }: Row): string {
  const amount = rounded(typeof value === "number" ? value : value.median);
  return unit === "count" || name.endsWith("failed requests") ? amount : `${amount} ${unit}`;
}

function listed(rows: readonly Row[] | null, names: RegExp): Table {
  const wanted = (rows ?? []).filter(({ name }) => names.test(name));
  return { head: ["measurement", "result"], rows: wanted.map((row) => [label(row), result(row)]) };
}

/** A row named `CASE: MEASUREMENT` starts a case, and the rows that begin with a dash continue it. */
function byCase(rows: readonly Row[] | null, names: RegExp): [string, string, string][] {
  let current = "";
  return (rows ?? []).flatMap((row) => {
    let name = label(row);
    if (name === row.name) [current = "", name = ""] = name.split(": ");
    return names.test(name) ? [[current, name, result(row)]] : [];
  });
}

export const CAPACITY: Tables<Report> = {
  "deployed-cost": ({ deployedCost }) => deployedCostTable(deployedCost ?? []),
  "held-cost": ({ heldCost }) => ({
    ...deployedCostTable(heldCost ?? []),
    caption:
      "In the next table, 5,000 connections of the deployed system hold each lock for two seconds. Its Lua lock is a short reentrant one.",
  }),
  "follower-reads": ({ followerReads }) => followersTable(followerReads ?? []),
  "follower-writes": ({ followerWrites }) => followersTable(followerWrites ?? []),
  pauses: ({ agent }) =>
    pivot(
      "the node is",
      (agent ?? []).flatMap((row) => {
        const [, role, fault] = /^longest pause, (\w+) (.+)/.exec(row.name) ?? [];
        return role && fault ? [[fault, role, result(row)] as const] : [];
      }),
    ),
  migration: ({ agent }) => listed(agent, /^(first|later) move/),
  relay: ({ agent }) =>
    pivot(
      "measurement",
      byCase(agent, /^(added )?(median|p99|CPU)/)
        .filter(([route]) => route.startsWith("relay"))
        .map(([route, name, value]) => [name, route, value]),
    ),
  memory: ({ memory }) => listed(memory, /empty node|each held lock|first reply/),
  growth: ({ peers }) => ({
    head: ["change", "CPU time per pair"],
    rows: (peers?.growth ?? []).map(({ name, factor }) => [
      name,
      `${rounded(factor.median)} times`,
    ]),
  }),
  placement: ({ scale }) => scaleTable(scale ?? []),
  "six-nodes": ({ growth }) => growthTable(growth?.phases ?? []),
  overload: ({ overload }) => overloadTable(overload ?? null),
  "overload-holders": ({ overload }) => holdersTable(overload ?? null),
  "overload-fleet": ({ fleet }) => fleetTable(fleet ?? null),
  peak: ({ peak }) => peakTable(peak ?? []),
  isolation: ({ tenants }) => isolationInManual(tenants ?? []),
  moves: ({ moves }) => pivot("load", byCase(moves, /failed requests|^p99.9 |^time/)),
  backup: ({ backup }) =>
    listed(backup, /^backup|added|longest wait during|failed requests|^restore/),
};
