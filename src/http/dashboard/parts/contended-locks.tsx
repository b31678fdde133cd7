/** The most contended locks of some patterns, as notes and as a table. */
import type { VNode } from "preact";
import type { ContendedLockStats } from "../../../admin/contended-lock.ts";
import { clientText, warningText } from "../../../admin/contended-lock.ts";
import type { PatternStats } from "../../../admin/lock-stats.ts";
import { worstFirst } from "../../../statistics/contended-lock.ts";
import { brief, count, duration } from "../model/format.ts";
import { lockHref } from "../route.ts";
import { Table } from "./table.tsx";

type Place = Pick<PatternStats, "tenant" | "db">;
type PlacedLock = ContendedLockStats & Place;

/** `tenant` is the tenant that the whole list belongs to, or an empty string. */
type Props = { readonly rows: readonly PatternStats[]; readonly tenant: string };

const NOTES_MAX = 5;
const ROWS_MAX = 20;

const idOf = ({ tenant, db, key }: PlacedLock): string => JSON.stringify([tenant, db, key]);

function locksOf(rows: readonly PatternStats[]): PlacedLock[] {
  return rows
    .flatMap(({ tenant, db, locks }) => locks.map((lock) => ({ ...lock, tenant, db })))
    .sort(worstFirst);
}

export function PlaceBadges({ place, tenant }: { place: Place; tenant: string }): VNode {
  return (
    <>
      {place.db !== 0 && <span class="badge">database {place.db}</span>}
      {(place.tenant ?? "") !== tenant && <span class="badge">tenant {place.tenant}</span>}
    </>
  );
}

/** The lock's page has its history, so the link is useful after the lock has ended. */
export function KeyLink({ name, place }: { name: string; place: Place }): VNode {
  return (
    <a href={lockHref({ tenant: place.tenant ?? "", db: place.db, key: name })}>
      <bdi class="text">{brief(name)}</bdi>
    </a>
  );
}

export function LockWarnings({ rows, tenant }: Props): VNode {
  const warned = locksOf(rows).filter(({ warning }) => warning !== null);
  return (
    <>
      {warned.slice(0, NOTES_MAX).map((lock) => (
        <p key={idOf(lock)} class="note warning">
          <KeyLink name={lock.key} place={lock} />
          <PlaceBadges place={lock} tenant={tenant} /> is {lock.warning}:{" "}
          {warningText(lock).join(" ")}
        </p>
      ))}
    </>
  );
}

export function ContendedLocks({ rows, tenant }: Props): VNode | null {
  const locks = locksOf(rows).slice(0, ROWS_MAX);
  if (locks.length === 0) return null;
  return (
    <>
      <h3>Most contended locks</h3>
      <div class="scrolls">
        <Table
          rows={locks}
          id={idOf}
          empty=""
          columns={[
            {
              title: "Lock",
              kind: "name",
              cell: (lock) => (
                <>
                  <KeyLink name={lock.key} place={lock} />
                  <PlaceBadges place={lock} tenant={tenant} />
                  {lock.warning !== null && <span class="badge warning">{lock.warning}</span>}
                </>
              ),
            },
            {
              title: "Holder's client",
              kind: "wide",
              cell: ({ holder }) =>
                holder === null ? (
                  "–"
                ) : (
                  <>
                    <bdi class="text">{clientText(holder)}</bdi>
                    {holder.closedAgoMs !== null && (
                      <div class="muted">connection closed {duration(holder.closedAgoMs)} ago</div>
                    )}
                  </>
                ),
            },
            {
              title: "Held for",
              kind: "number",
              cell: ({ holder }) => (holder === null ? "–" : duration(holder.heldMs)),
            },
            { title: "Refused in hold", kind: "number", cell: ({ refused }) => count(refused) },
            { title: "Last minute", kind: "number", cell: (one) => count(one.refusedLastMinute) },
            { title: "Waiters", kind: "number", cell: ({ waiters }) => count(waiters) },
          ]}
        />
      </div>
    </>
  );
}
