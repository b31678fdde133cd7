/** The list of locks, with search, sorting and pages. It always says which locks the sort covers. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { DATABASES } from "../../../base/limits.ts";
import type { Context } from "../context.ts";
import { lockId, scanLocks, type Batch, type Scan } from "../lock-scan.ts";
import { brief, clientText, count, duration, plural, remaining } from "../model/format.ts";
import type { ListedLock } from "../model/responses.ts";
import { Card } from "../parts/card.tsx";
import { InterveneButtons, useIntervention, type Intent } from "../parts/intervene.tsx";
import { PAGE_SIZE, paged } from "../parts/pager.tsx";
import { ScopeNote } from "../parts/scope.tsx";
import { SearchField } from "../parts/search-field.tsx";
import { Snapshot } from "../parts/snapshot.tsx";
import { Table, type Order } from "../parts/table.tsx";
import { ListedLink } from "../parts/text.tsx";
import { FAST_MS, SLOW_MS, usePoll } from "../poll.ts";
import { changeParams } from "../route.ts";
import { PastLocks } from "./past-locks.tsx";

const COLLATOR = new Intl.Collator("en", { numeric: true });

type Compare = (one: ListedLock, other: ListedLock) => number;

const expiry = ({ holders: [first] }: ListedLock): number =>
  first === undefined || first.remainingMs < 0 ? Number.MAX_SAFE_INTEGER : first.remainingMs;

const SORTS: ReadonlyMap<string, Compare> = new Map<string, Compare>([
  ["key", (one, other) => COLLATOR.compare(one.key, other.key)],
  [
    "owner",
    (one, other) => COLLATOR.compare(one.holders[0]?.owner ?? "", other.holders[0]?.owner ?? ""),
  ],
  ["held", (one, other) => (one.holders[0]?.sinceMs ?? -1) - (other.holders[0]?.sinceMs ?? -1)],
  ["expiry", (one, other) => expiry(one) - expiry(other)],
  ["waiters", (one, other) => one.waiters - other.waiters],
]);

export function LocksPage({ context }: { readonly context: Context }): VNode {
  const { tenant, params } = context;
  const { search = "", owner = "", db = "", queued, cursor = "", sort = "-waiters" } = params;
  const scan: Scan = {
    tenant,
    search: search.trim(),
    owner: owner.trim(),
    db,
    cursor,
    onlyQueued: queued === "1",
  };
  const subject = JSON.stringify(scan);
  const [partial, setPartial] = useState({
    subject: "",
    locks: [] as readonly ListedLock[],
    examined: 0,
  });
  const batch = usePoll(
    subject,
    async (signal) =>
      scanLocks(scan, context.me.data, signal, (locks, examined) => {
        setPartial({ subject, locks, examined });
      }),
    ({ isCostly, next }) => (isCostly ? null : next === null ? FAST_MS : SLOW_MS),
  );
  const [ask, intervention] = useIntervention(batch.refresh);
  const order: Order = {
    by: sort.replace(/^-/, ""),
    isDescending: sort.startsWith("-"),
    change: (by) => {
      const isDescending = by === order.by ? !order.isDescending : ["held", "waiters"].includes(by);
      changeParams({ sort: `${isDescending ? "-" : ""}${by}`, page: "" }, "replace");
    },
  };
  const table = (rows: readonly ListedLock[], empty: string): VNode => (
    <LockTable rows={rows} context={context} order={order} empty={empty} ask={ask} />
  );
  const progress = partial.subject === subject && (
    <>
      <p class="note">Searching… about {count(partial.examined)} keys examined.</p>
      {table(partial.locks.slice(0, PAGE_SIZE), "Nothing found yet.")}
    </>
  );
  const isLookup = scan.search !== "" && scan.owner + cursor === "" && !scan.onlyQueued;

  return (
    <>
      <h1 class="unseen">Locks</h1>
      <Card
        title={tenant === "" ? "Locks" : `Locks of tenant ${tenant}`}
        source={batch}
        aside={<Snapshot batch={batch} />}
        controls={<Filters scan={{ ...scan, search, owner }} />}
        loading={progress || undefined}
      >
        {(data) => {
          const { rows, pager } = paged(sorted(data, order), params);
          return (
            <>
              <ScopeNote context={context} view="locks" />
              <Coverage batch={data} isFirst={cursor === ""} />
              {table(
                rows,
                data.next === null && cursor === ""
                  ? "No locks found."
                  : "No locks found in this batch.",
              )}
              {pager}
            </>
          );
        }}
      </Card>
      {isLookup && !context.isHistoryOff && (
        <PastLocks scan={scan} listed={batch.data?.locks ?? []} />
      )}
      {intervention}
    </>
  );
}

/** The lock with exactly the name that was searched for comes first. Equal locks are in order of name. */
function sorted({ locks, exact }: Batch, { by, isDescending }: Order): ListedLock[] {
  const compare = SORTS.get(by) ?? (() => 0);
  const rank = ({ key }: ListedLock): number => (key === exact[0]?.key ? 0 : 1);
  return locks.toSorted(
    (one, other) =>
      rank(one) - rank(other) ||
      (isDescending ? -1 : 1) * compare(one, other) ||
      COLLATOR.compare(one.key, other.key),
  );
}

function Filters({ scan }: { readonly scan: Scan }): VNode {
  const filter = (name: string, value: string): void => {
    changeParams({ [name]: value, cursor: "", page: "" }, "replace");
  };
  return (
    <div class="controls" role="search">
      <SearchField
        label="Name or pattern"
        hint="invoice or job:*"
        value={scan.search}
        change={(value) => {
          filter("search", value);
        }}
      />
      <SearchField
        label="Owner"
        hint="Exact owner"
        value={scan.owner}
        change={(value) => {
          filter("owner", value);
        }}
      />
      {scan.tenant === "" && (
        <label class="field">
          Database
          <select
            value={scan.db}
            onChange={({ currentTarget }) => {
              filter("db", currentTarget.value);
            }}
          >
            <option value="">All</option>
            {Array.from({ length: DATABASES }, (_, db) => (
              <option key={db} value={db}>
                {db}
              </option>
            ))}
          </select>
        </label>
      )}
      <label class="check">
        <input
          type="checkbox"
          checked={scan.onlyQueued}
          onChange={({ currentTarget }) => {
            filter("queued", currentTarget.checked ? "1" : "");
          }}
        />
        Only with waiters
      </label>
    </div>
  );
}

function Coverage({
  batch: { locks, next, hasAllQueues },
  isFirst,
}: {
  readonly batch: Batch;
  readonly isFirst: boolean;
}): VNode | null {
  if (isFirst && next === null) return null;
  return (
    <div class="note with-buttons">
      <span>
        <b>Partial list.</b> Sorting covers only this batch of {plural(locks.length, "lock")}
        {hasAllQueues && ", which includes every lock that has waiters"}.{" "}
        {next === null ? "This is the last batch." : "Narrow the search, or load the next batch."}
      </span>
      <div class="buttons">
        {!isFirst && (
          <button
            onClick={() => {
              changeParams({ cursor: "", page: "" });
            }}
          >
            First batch
          </button>
        )}
        {next !== null && (
          <button
            onClick={() => {
              changeParams({ cursor: next, page: "" });
            }}
          >
            Next batch
          </button>
        )}
      </div>
    </div>
  );
}

interface TableProps {
  readonly rows: readonly ListedLock[];
  readonly context: Context;
  readonly order: Order;
  readonly empty: string;
  readonly ask: (intent: Intent) => void;
}

function LockTable({ rows, context: { tenant, me }, order, empty, ask }: TableProps): VNode {
  return (
    <Table
      rows={rows}
      id={lockId}
      empty={empty}
      order={order}
      columns={[
        {
          title: "Lock",
          kind: "name",
          sort: "key",
          cell: ({ mode, revoke, ...lock }) => (
            <>
              <ListedLink lock={lock} tenant={tenant} />
              {mode !== "exclusive" && <span class="badge">{mode}</span>}
              {revoke !== null && <span class="badge warning">revoked</span>}
            </>
          ),
        },
        {
          title: "Held by",
          kind: "wide",
          sort: "owner",
          cell: ({ holders: [first, ...others] }) =>
            first === undefined ? (
              "nobody"
            ) : (
              <>
                <bdi class="text">{brief(first.owner)}</bdi>
                {others.length > 0 && <span class="badge">+{count(others.length)} more</span>}
                <div class="muted">{clientText(first)}</div>
              </>
            ),
        },
        { title: "Token", kind: "number", cell: ({ holders: [first] }) => first?.token ?? "–" },
        {
          title: "Held for",
          kind: "number",
          sort: "held",
          cell: ({ holders: [first] }) => (first === undefined ? "–" : duration(first.sinceMs)),
        },
        {
          title: "Expires in",
          kind: "number",
          sort: "expiry",
          cell: ({ holders: [first] }) =>
            first === undefined ? "–" : remaining(first.remainingMs),
        },
        {
          title: "Waiters",
          kind: "number",
          sort: "waiters",
          cell: ({ waiters }) =>
            waiters === 0 ? <span class="muted">0</span> : <b>{count(waiters)}</b>,
        },
        {
          title: "Actions",
          kind: "actions",
          cell: ({ db, key, holders, tenant: own = tenant }) =>
            holders.length > 0 && (
              <InterveneButtons name={{ tenant: own, db, key }} me={me.data} ask={ask} />
            ),
        },
      ]}
    />
  );
}
