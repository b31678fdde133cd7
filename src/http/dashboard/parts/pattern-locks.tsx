/** The locks that belong to one pattern and are held now. */
import type { VNode } from "preact";
import type { PatternStats } from "../../../admin/lock-stats.ts";
import { withoutAddresses } from "../../../statistics/name-folding.ts";
import { exampleOf, patternOf } from "../../../statistics/name-pattern.ts";
import type { Context } from "../context.ts";
import { ALL_LOCKS, lockId, scanLocks } from "../lock-scan.ts";
import { clientText, count, duration } from "../model/format.ts";
import { bytesOf } from "../model/search.ts";
import { SLOW_MS, usePoll } from "../poll.ts";
import { href } from "../route.ts";
import { Card } from "./card.tsx";
import { KeyLink } from "./contended-locks.tsx";
import { Snapshot } from "./snapshot.tsx";
import { Table } from "./table.tsx";

interface Props {
  readonly context: Context;
  readonly row: PatternStats;
  /** The other patterns of the same database. */
  readonly others: readonly PatternStats[];
}

const shapeOf = (key: string): string => withoutAddresses(patternOf(bytesOf(key)));

const shapeOfRow = ({ pattern }: PatternStats): string =>
  withoutAddresses(patternOf(exampleOf(bytesOf(pattern ?? ""), "1234")));

export function PatternLocks({ context, row, others }: Props): VNode {
  const glob = row.pattern ?? "";
  const place = { tenant: row.tenant ?? "", db: row.tenant === null ? String(row.db) : "" };
  // As a glob, `order:*` also matches the names of `order:*:payment`.
  const [own, foreign] = [shapeOfRow(row), new Set(others.map(shapeOfRow))];
  const has = (key: string): boolean =>
    shapeOf(key) === own || (row.merged === 1 && !foreign.has(shapeOf(key)));
  const scan = { ...ALL_LOCKS, ...place, pattern: { glob, has } };
  const batch = usePoll(
    JSON.stringify(scan),
    async (signal) => scanLocks(scan, context.me.data, signal, () => undefined),
    ({ isCostly }) => (isCostly ? null : SLOW_MS),
  );
  return (
    <Card title="Held now" source={batch} aside={<Snapshot batch={batch} />}>
      {({ locks, next }) => (
        <>
          {next !== null && (
            <p class="note">
              <b>Partial list.</b>{" "}
              <a href={href("locks", { ...place, search: glob })}>Search all locks</a> for more.
            </p>
          )}
          <Table
            rows={locks}
            id={lockId}
            empty={
              next === null ? "No held lock of this pattern was found." : "Nothing found so far."
            }
            columns={[
              {
                title: "Lock",
                kind: "name",
                cell: ({ key }) => <KeyLink name={key} place={row} />,
              },
              {
                title: "Holder's client",
                kind: "wide",
                cell: ({ holders: [first] }) => (first === undefined ? "–" : clientText(first)),
              },
              {
                title: "Held for",
                kind: "number",
                cell: ({ holders: [first] }) =>
                  first === undefined ? "–" : duration(first.sinceMs),
              },
              { title: "Waiters", kind: "number", cell: ({ waiters }) => count(waiters) },
            ]}
          />
        </>
      )}
    </Card>
  );
}
