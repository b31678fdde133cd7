/** The Overview: problems, followed by activity, the most contended locks and recent incidents. */
import type { VNode } from "preact";
import type { Context } from "../context.ts";
import { ALL_LOCKS, lockId, scanLocks } from "../lock-scan.ts";
import { clock, count, day, duration, plural, sentence } from "../model/format.ts";
import { isOpen, type Problem } from "../model/problems.ts";
import { Card, Staleness } from "../parts/card.tsx";
import { ScopeNote } from "../parts/scope.tsx";
import { Table } from "../parts/table.tsx";
import { ListedLink } from "../parts/text.tsx";
import { SLOW_MS, usePoll } from "../poll.ts";
import { href, lockHref } from "../route.ts";
import { ClusterActivity, TenantActivity } from "./activity.tsx";
import { Incidents } from "./incidents.tsx";
import { PatternsSummary } from "./patterns.tsx";

type Props = { readonly context: Context };

const QUEUES_SHOWN = 5;
const STUCK_LOCKS_SHOWN = 5;

export function OverviewPage({ context }: Props): VNode {
  return (
    <>
      <h1 class="unseen">Overview</h1>
      <Problems context={context} />
      {context.tenant === "" ? (
        <ClusterActivity context={context} />
      ) : (
        <TenantActivity context={context} />
      )}
      <div class="columns">
        <LongestQueues context={context} />
        <PatternsSummary context={context} />
      </div>
      {!context.isHistoryOff && <Incidents context={context} />}
    </>
  );
}

function Problems({ context: { problems, checks, cluster, isConfined } }: Props): VNode {
  const stale = checks.find(({ isStale }) => isStale);
  const isKnown = stale === undefined && checks.every(({ data }) => data !== undefined);
  const isWell = isKnown && !problems.some(isOpen);
  const folded = problems.filter(({ lock }) => lock !== undefined).slice(STUCK_LOCKS_SHOWN);
  const { nodes, groups } = cluster.data ?? {};
  const hidden = isConfined
    ? "A tenant's user sees only the tenant's own limits and locks."
    : "This user may not see the state of the cluster.";
  return (
    <section class="card" aria-label="Problems">
      <header>
        <h2>Problems</h2>
        {cluster.data !== undefined && (
          <span class="muted">{backupText(cluster.data.lastBackupMs)}</span>
        )}
      </header>
      {stale !== undefined && <Staleness source={stale} />}
      <ul class="problems">
        {isWell && (
          <li>
            {nodes === undefined ? (
              <span class="badge">Unknown</span>
            ) : (
              <span class="badge good">None</span>
            )}
            <div>
              {nodes && groups
                ? `Nodes up: ${nodes.length} of ${nodes.length}. Groups with a leader: ${groups.filter(({ leader }) => leader !== 0).length} of ${groups.length}.`
                : hidden}
            </div>
          </li>
        )}
        {problems
          .filter((one) => !folded.includes(one))
          .map((problem, index) => (
            <ProblemItem key={index} problem={problem} />
          ))}
      </ul>
      {folded.some(isOpen) && (
        <p>
          <a href={href("patterns")}>{plural(folded.filter(isOpen).length, "more stuck lock")}</a>
        </p>
      )}
      {!isKnown && stale === undefined && problems.length === 0 && <p class="empty">Checking…</p>}
    </section>
  );
}

function ProblemItem({ problem }: { readonly problem: Problem }): VNode {
  const { severity, text, advice, view, lock, endedMs } = problem;
  return (
    <li>
      {endedMs === undefined ? (
        <span class={`badge ${severity}`}>{sentence(severity)}</span>
      ) : (
        <span class="badge good">Resolved</span>
      )}
      <div>
        {endedMs === undefined ? text : <s>{text}</s>}
        <div class="muted">
          {endedMs === undefined
            ? advice
            : `This problem was last seen at ${clock(endedMs)}. It stays listed for a minute in case it recurs.`}
        </div>
      </div>
      {view !== undefined && <a href={href(view)}>{sentence(view)}</a>}
      {lock !== undefined && <a href={lockHref(lock)}>Lock</a>}
    </li>
  );
}

function backupText(atMs: number | undefined): string {
  if (atMs === undefined) return "No backup recorded";
  return `Last backup ${duration(Math.max(0, Date.now() - atMs))} ago, at ${day(atMs)} ${clock(atMs)}`;
}

function LongestQueues({ context }: Props): VNode {
  const { tenant } = context;
  const scan = { ...ALL_LOCKS, tenant, onlyQueued: true };
  const batch = usePoll(
    tenant,
    async (signal) => scanLocks(scan, context.me.data, signal),
    ({ isCostly }) => (isCostly ? 6 : 1) * SLOW_MS,
  );
  return (
    <Card
      title="Longest queues"
      source={batch}
      aside={<a href={href("locks", { tenant, queued: 1 })}>All queues</a>}
    >
      {({ locks, hasAllQueues }) => (
        <>
          <Table
            rows={locks
              .toSorted((one, other) => other.waiters - one.waiters)
              .slice(0, QUEUES_SHOWN)}
            id={lockId}
            empty={hasAllQueues ? "No lock has waiters." : "No waiters found so far."}
            columns={[
              {
                title: "Lock",
                kind: "name",
                cell: (lock) => <ListedLink lock={lock} tenant={tenant} />,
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
          <ScopeNote context={context} view="" />
          {!hasAllQueues && (
            <p class="muted">Only the first {count(locks.length)} queues were compared.</p>
          )}
        </>
      )}
    </Card>
  );
}
