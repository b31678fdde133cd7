/** The Overview: problems, followed by activity, the most contended locks and recent incidents. */
import type { VNode } from "preact";
import { get } from "../api.ts";
import type { Context } from "../context.ts";
import { ownRate, scanLocks } from "../lock-scan.ts";
import { bytes, clock, count, day, duration, sentence } from "../model/format.ts";
import { RESOURCES } from "../model/problems.ts";
import type { Activity } from "../model/responses.ts";
import { Card, Staleness } from "../parts/card.tsx";
import { Chart, type Point } from "../parts/chart.tsx";
import { EventTable } from "../parts/events.tsx";
import { Table } from "../parts/table.tsx";
import { LockLink } from "../parts/text.tsx";
import { SLOW_MS, usePoll } from "../poll.ts";
import { href } from "../route.ts";
import { rate } from "../samples.ts";

type Props = { readonly context: Context };

const QUEUES_SHOWN = 5;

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
        {!context.isConfined && <Hottest context={context} />}
      </div>
      <Card
        title="Recent incidents and changes"
        source={context.recent}
        aside={<span class="muted">Last 24 hours</span>}
      >
        {({ events, cursor }) => (
          <EventTable
            events={events}
            hasKeys
            empty={
              cursor === null
                ? "No expiries, breaks or administrative actions."
                : "This user may read none of the latest events. Older ones were not searched."
            }
          />
        )}
      </Card>
    </>
  );
}

function Problems({ context: { problems, checks, cluster, isConfined } }: Props): VNode {
  const stale = checks.find(({ isStale }) => isStale);
  const isKnown = stale === undefined && checks.every(({ data }) => data !== undefined);
  const isWell = isKnown && problems.every(({ severity }) => severity === "notice");
  const { nodes, groups } = cluster.data ?? {};
  const hidden = isConfined
    ? "A tenant's user sees only the tenant's own limits."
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
        {problems.map(({ severity, text, advice, view }, index) => (
          <li key={index}>
            <span class={`badge ${severity}`}>{sentence(severity)}</span>
            <div>
              {text}
              {advice !== undefined && <div class="muted">{advice}</div>}
            </div>
            {view !== undefined && <a href={href(view)}>{sentence(view)}</a>}
          </li>
        ))}
      </ul>
      {!isKnown && stale === undefined && problems.length === 0 && <p class="empty">Checking…</p>}
    </section>
  );
}

function backupText(atMs: number | undefined): string {
  if (atMs === undefined) return "No backup recorded";
  return `Last backup ${duration(Math.max(0, Date.now() - atMs))} ago, at ${day(atMs)} ${clock(atMs)}`;
}

function ClusterActivity({
  context: { activity, activitySamples: samples, tenants },
}: Props): VNode {
  const level = (read: (data: Activity) => number): Point[] =>
    samples.map(({ atMs, data }) => [atMs, read(data)]);
  const perSecond = (read: (data: Activity) => number): Point[] =>
    samples.map((sample, index) => [sample.atMs, rate(samples[index - 1], sample, read)]);
  return (
    <Card
      title="Activity"
      source={activity}
      aside={<span class="muted">Since this page was opened</span>}
    >
      {({ node, groups }) => (
        <>
          {groups.some(({ leaderless }) => leaderless) && (
            <p class="note warning">
              <b>Stale.</b> Node {node} has lost contact with a leader, so its counts of keys and
              waiters may be out of date.
            </p>
          )}
          <div class="charts">
            <Chart
              title={`Keys and locks${(tenants.data?.length ?? 0) > 0 ? ", excluding tenants" : ""}`}
              points={level((one) => one.keys)}
            />
            <Chart title="Waiting requests" points={level((one) => one.waiters)} />
            <Chart
              title={`Memory for keys, node ${node}`}
              points={level((one) => one.stateBytes)}
              format={bytes}
            />
            <Chart
              title={`Commands per second, node ${node}`}
              points={perSecond((one) => one.commands)}
            />
            <Chart
              title={`Errors per second, node ${node}`}
              points={perSecond((one) => one.errors)}
            />
            <Chart title={`Clients, node ${node}`} points={level((one) => one.connections)} />
          </div>
        </>
      )}
    </Card>
  );
}

function TenantActivity({ context: { tenant, tenants, tenantSamples } }: Props): VNode {
  return (
    <Card
      title={`Activity of tenant ${tenant}`}
      source={tenants}
      aside={<span class="muted">Since this page was opened</span>}
    >
      {(all) => {
        const limits = all.find((one) => one.limits.name === tenant)?.limits;
        if (limits === undefined)
          return (
            <p class="empty">The tenant does not exist, or this user may not see its usage.</p>
          );
        return (
          <div class="charts pairs">
            {RESOURCES.map(({ name, title, format }) => (
              <Chart
                key={name}
                title={title}
                format={format}
                limit={limits[name]}
                points={tenantSamples.map(({ atMs, data }) => [
                  atMs,
                  data.find(({ usage }) => usage.name === tenant)?.usage[name] ?? null,
                ])}
              />
            ))}
          </div>
        );
      }}
    </Card>
  );
}

function LongestQueues({ context }: Props): VNode {
  const { tenant } = context;
  const scan = {
    tenant,
    search: "",
    owner: "",
    db: "",
    onlyQueued: true,
    cursor: "",
    rate: ownRate(context),
  };
  const batch = usePoll(
    tenant,
    async (signal) => scanLocks(scan, signal),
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
            id={({ db, key }) => `${db} ${key}`}
            empty={hasAllQueues ? "No lock has waiters." : "No waiters found so far."}
            columns={[
              {
                title: "Lock",
                kind: "name",
                cell: ({ db, key }) => <LockLink name={{ tenant, db, key }} />,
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
          {!hasAllQueues && (
            <p class="muted">Only the first {count(locks.length)} queues were compared.</p>
          )}
        </>
      )}
    </Card>
  );
}

/** A lock that is held only for a moment at a time is seldom in a list. */
function Hottest({ context: { tenant } }: Props): VNode {
  type Response = {
    readonly locks: readonly {
      readonly db: number;
      readonly key: string;
      readonly grants: number;
    }[];
  };
  const hottest = usePoll(
    tenant,
    async (signal) => get<Response>("v1/hottest", { tenant, escaped: true }, signal),
    SLOW_MS,
  );
  return (
    <Card
      title="Most acquired"
      source={hottest}
      aside={<span class="muted">One-second sample</span>}
    >
      {({ locks }) => (
        <Table
          rows={locks}
          id={({ db, key }) => `${db} ${key}`}
          empty="No lock was granted during the sample."
          columns={[
            {
              title: "Lock",
              kind: "name",
              cell: ({ db, key }) => <LockLink name={{ tenant, db, key }} />,
            },
            { title: "Grants per second", kind: "number", cell: ({ grants }) => count(grants) },
          ]}
        />
      )}
    </Card>
  );
}
