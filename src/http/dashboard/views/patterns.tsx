/** The lock statistics by name pattern: a sortable view, and its summary for the Overview. */
import type { VNode } from "preact";
import type { LockStats, PatternStats } from "../../../admin/lock-stats.ts";
import { leaseAdvice, missingNodesWarning } from "../../../admin/lock-stats.ts";
import { isLeaseTooShort } from "../../../statistics/lease-warning.ts";
import { useStats, type Context } from "../context.ts";
import { brief, count, duration, sentence } from "../model/format.ts";
import { Card } from "../parts/card.tsx";
import { ContendedLocks, KeyLink, LockWarnings, PlaceBadges } from "../parts/contended-locks.tsx";
import { paged } from "../parts/pager.tsx";
import { PatternLocks } from "../parts/pattern-locks.tsx";
import { SearchField } from "../parts/search-field.tsx";
import { Segments } from "../parts/segments.tsx";
import { Table, type Column, type Order } from "../parts/table.tsx";
import { changeParams, href } from "../route.ts";

type Props = { readonly context: Context };

type NumberField = {
  [Name in keyof PatternStats]: PatternStats[Name] extends number | null ? Name : never;
}[keyof PatternStats];

const SUMMARY_ROWS = 5;

const COLLATOR = new Intl.Collator("en", { numeric: true });

/** A field's name is also its URL parameter for sorting. */
const TITLES: ReadonlyMap<NumberField, string> = new Map([
  ["grants", "Grants"],
  ["refused", "Refused"],
  ["waits", "Waits"],
  ["waitMedianMs", "Wait p50"],
  ["waitP99Ms", "Wait p99"],
  ["timedOut", "Timed out"],
  ["deadlocked", "Deadlocked"],
  ["holdMedianMs", "Hold p50"],
  ["holdP99Ms", "Hold p99"],
  ["leaseMs", "Lease"],
  ["released", "Released"],
  ["expired", "Expired"],
  ["late", "Late"],
  ["broken", "Broken"],
  ["lost", "Lost"],
]);

/** Most applications never queue or break a lock, so these columns appear only with a value. */
const OPTIONAL: readonly NumberField[] = [
  ...(["waits", "waitMedianMs", "waitP99Ms", "timedOut", "deadlocked"] as const),
  ...(["broken", "lost"] as const),
];

const idOf = ({ tenant, db, pattern }: PatternStats): string =>
  JSON.stringify([tenant, db, pattern]);

export function PatternsPage({ context }: Props): VNode {
  const { tenant, params } = context;
  const { range, sort = "", search = "", pattern: selected, db = "0" } = params;
  const stats = useStats(tenant, range === "1h");
  const isHere = (row: PatternStats): boolean =>
    String(row.db) === db && (tenant !== "" || row.tenant === stats.data?.tenant);
  const isShown = (row: PatternStats): boolean =>
    selected === undefined
      ? (row.pattern ?? "").toLowerCase().includes(search.trim().toLowerCase())
      : row.pattern === selected && isHere(row);
  const here = stats.data?.patterns.filter(isHere) ?? [];
  const one = selected === undefined ? undefined : here.find(isShown);
  const order: Order = {
    by: sort.replace(/^-/, ""),
    isDescending: sort.startsWith("-"),
    change: (by) => {
      const isDescending = by === order.by ? !order.isDescending : by !== "pattern";
      changeParams({ sort: `${isDescending ? "-" : ""}${by}`, page: "" }, "replace");
    },
  };
  const ranges = (
    <Segments
      label="Time range"
      choices={["5m", "1h"]}
      selected={range === "1h" ? "1h" : "5m"}
      select={(one) => changeParams({ range: one, page: "" }, "replace")}
    />
  );
  const controls = (
    <div class="controls" role="search">
      <SearchField
        label="Search"
        hint="Part of a pattern"
        value={search}
        change={(text) => changeParams({ search: text, page: "" }, "replace")}
      />
    </div>
  );
  return (
    <>
      <h1 class="unseen">Patterns</h1>
      <Card
        title={tenant === "" ? "Lock patterns" : `Lock patterns of tenant ${tenant}`}
        source={stats}
        aside={ranges}
        controls={
          selected === undefined ? (
            controls
          ) : (
            <p>
              <a href={href("patterns", { tenant, range })}>All patterns</a>
            </p>
          )
        }
      >
        {(data) => {
          const found = data.patterns.filter(isShown);
          const { rows, pager } = paged(sorted(found, order), params);
          const fields = [...TITLES.keys()].filter(
            (field) => !OPTIONAL.includes(field) || found.some((row) => Boolean(row[field])),
          );
          return (
            <>
              <Notes stats={{ ...data, patterns: found }} tenant={tenant} range={range} />
              <div class="scrolls">
                <Table
                  rows={rows}
                  id={idOf}
                  order={order}
                  columns={columnsOf(fields, tenant, range)}
                  empty={search === "" ? "No lock activity in this period." : "No pattern matches."}
                />
              </div>
              {pager}
              <p class="muted">
                Refused counts attempts on a busy lock. Late counts owners that tried to release or
                renew after their lease had expired.
              </p>
              <ContendedLocks rows={found} tenant={tenant} />
            </>
          );
        }}
      </Card>
      {one !== undefined && (
        <PatternLocks context={context} row={one} others={here.filter((row) => row !== one)} />
      )}
    </>
  );
}

export function PatternsSummary({ context }: Props): VNode {
  const { tenant } = context;
  return (
    <Card
      title="Lock patterns"
      source={useStats(tenant)}
      aside={<a href={href("patterns", { tenant })}>All patterns</a>}
    >
      {({ patterns }) => (
        <>
          <LockWarnings rows={patterns} tenant={tenant} />
          <Table
            rows={patterns.slice(0, SUMMARY_ROWS)}
            id={idOf}
            columns={columnsOf(["grants", "holdP99Ms", "leaseMs"], tenant)}
            empty="No lock activity in the last five minutes."
          />
          {patterns.length > 0 && <p class="muted">The last five minutes, warnings first.</p>}
        </>
      )}
    </Card>
  );
}

/** Without a column to sort by, the rows keep the server's order. */
function sorted(rows: PatternStats[], { by, isDescending }: Order): PatternStats[] {
  const field = [...TITLES.keys()].find((name) => name === by);
  if (field === undefined && by !== "pattern") return rows;
  const compare = (one: PatternStats, other: PatternStats): number =>
    field === undefined
      ? COLLATOR.compare(one.pattern ?? "", other.pattern ?? "")
      : (one[field] ?? -1) - (other[field] ?? -1);
  return rows.toSorted((one, other) => (isDescending ? -1 : 1) * compare(one, other));
}

function columnsOf(
  fields: readonly NumberField[],
  tenant: string,
  range?: string,
): Column<PatternStats>[] {
  const name = (row: PatternStats): VNode => (
    <>
      <PatternLink row={row} tenant={tenant} range={range} />
      {isLeaseTooShort(row.warning) && <span class="badge warning">lease too short</span>}
      {row.warning === "expiring" && <span class="badge warning">not released</span>}
      {row.locks[0]?.warning && <span class="badge warning">{row.locks[0].warning}</span>}
    </>
  );
  const numbers = fields.map((field): Column<PatternStats> => ({
    title: TITLES.get(field) ?? "",
    kind: "number",
    sort: field,
    cell: ({ [field]: value }) => {
      if (value !== null && field.endsWith("Ms")) return duration(value);
      return value === null || value === 0 ? (
        <span class="muted">{value ?? "–"}</span>
      ) : (
        count(value)
      );
    },
  }));
  return [{ title: "Pattern", kind: "name", sort: "pattern", cell: name }, ...numbers];
}

interface Scope {
  /** The tenant that the whole list belongs to, or an empty string. */
  readonly tenant: string;
  readonly range: string | undefined;
}

function PatternLink({ row, tenant, range }: Scope & { readonly row: PatternStats }): VNode {
  const { pattern, db } = row;
  return (
    <>
      {pattern === null ? (
        <span class="muted">All other patterns</span>
      ) : (
        <a href={href("patterns", { tenant: row.tenant ?? "", db: db || "", pattern, range })}>
          <bdi class="text">{brief(pattern)}</bdi>
        </a>
      )}
      <PlaceBadges place={row} tenant={tenant} />
    </>
  );
}

function Notes({ stats, tenant, range }: Scope & { readonly stats: LockStats }): VNode {
  const missing = missingNodesWarning(stats);
  const warned = stats.patterns.filter(({ warning }) => warning !== null);
  return (
    <>
      {missing !== null && <p class="note warning">{sentence(missing)}.</p>}
      <LockWarnings rows={stats.patterns} tenant={tenant} />
      {warned.slice(0, SUMMARY_ROWS).map((row) => (
        <p key={idOf(row)} class="note warning">
          <PatternLink row={row} tenant={tenant} range={range} /> {leaseAdvice(row)}
          {row.examples.map((key, index) => (
            <span key={key}>
              {index === 0 ? " Latest: " : ", "}
              <KeyLink name={key} place={row} />
            </span>
          ))}
        </p>
      ))}
    </>
  );
}
