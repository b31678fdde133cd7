/** The locks that belong to one pattern and are held now. */
import type { VNode } from "preact";
import type { PatternStats } from "../../../admin/lock-stats.ts";
import { withoutAddresses } from "../../../statistics/name-folding.ts";
import { exampleOf, patternOf } from "../../../statistics/name-pattern.ts";
import { get } from "../api.ts";
import { lockId } from "../lock-scan.ts";
import { clientText, count, duration } from "../model/format.ts";
import type { LockPage } from "../model/responses.ts";
import { SLOW_MS, usePoll } from "../poll.ts";
import { Card } from "./card.tsx";
import { KeyLink } from "./contended-locks.tsx";
import { Table } from "./table.tsx";

const LOADED_MAX = 200;
const SCANNED_MAX = 5_000;

interface Props {
  readonly row: PatternStats;
  /** The other patterns of the same database. */
  readonly others: readonly PatternStats[];
}

/** Converts the API's notation to bytes, which the rules take. They treat all non-ASCII bytes alike. */
function bytesOf(text: string): string {
  return text.replaceAll(/\\x([\da-f]{2})|\\\\|\P{ASCII}/gu, (found, hex?: string) => {
    if (hex !== undefined) return String.fromCharCode(parseInt(hex, 16));
    return found === "\\\\" ? "\\" : "\xff".repeat(new TextEncoder().encode(found).length);
  });
}

const shapeOf = (key: string): string => withoutAddresses(patternOf(bytesOf(key)));

const shapeOfRow = ({ pattern }: PatternStats): string =>
  withoutAddresses(patternOf(exampleOf(bytesOf(pattern ?? ""), "1234")));

export function PatternLocks({ row, others }: Props): VNode {
  const { tenant, db, pattern } = row;
  const query = {
    ...(tenant === null ? { db } : { tenant }),
    ...{ match: pattern ?? "", escaped: true, count: LOADED_MAX, scan: SCANNED_MAX },
  };
  const page = usePoll(
    JSON.stringify(query),
    async (signal) => get<LockPage>("v1/locks", query, signal),
    SLOW_MS,
  );
  // As a glob, `order:*` also matches the names of `order:*:payment`.
  const [own, foreign] = [shapeOfRow(row), new Set(others.map(shapeOfRow))];
  const belongs = ({ key }: { readonly key: string }): boolean =>
    shapeOf(key) === own || (row.merged === 1 && !foreign.has(shapeOf(key)));
  return (
    <Card title="Held now" source={page}>
      {({ locks, cursor }) => (
        <>
          {cursor !== "0" && <p class="note">Partial list. Search the Locks page for more.</p>}
          <Table
            rows={locks.filter(belongs)}
            id={lockId}
            empty="No held lock of this pattern was found."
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
