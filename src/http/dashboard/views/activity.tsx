/** The charts of the Overview, for the cluster or for one tenant. */
import type { VNode } from "preact";
import {
  TREND_INTERVAL_MS,
  TREND_KEPT_MS,
  type ClusterPoint,
  type TenantPoint,
} from "../../trend-points.ts";
import { get } from "../api.ts";
import type { Context } from "../context.ts";
import { bytes, clock, count, latency } from "../model/format.ts";
import { RESOURCES } from "../model/problems.ts";
import { topErrors } from "../model/top-errors.ts";
import { Card } from "../parts/card.tsx";
import { Chart, type Point } from "../parts/chart.tsx";
import { Segments } from "../parts/segments.tsx";
import { Table } from "../parts/table.tsx";
import { usePoll, type Polled } from "../poll.ts";
import { changeParams } from "../route.ts";

type Props = { readonly context: Context };

type Series = Exclude<keyof ClusterPoint, "topErrors">;

const RANGES_MS = new Map([
  ["5m", 300_000],
  ["15m", 900_000],
  ["1h", TREND_KEPT_MS],
]);

/** Returns the points of the selected range, and the buttons that select it. A refresh loads only the new points. */
function useTrends<T extends { readonly timeMs: number }>(
  path: string,
  { params: { range = "1h" } }: Context,
): { source: Polled<readonly T[]>; aside: VNode } {
  const latest = (points: readonly T[], ms = TREND_KEPT_MS): readonly T[] =>
    points.filter(({ timeMs }) => timeMs > (points.at(-1)?.timeMs ?? 0) - ms);
  const all: Polled<readonly T[]> = usePoll(
    path,
    async (signal) => {
      const known = all.data ?? [];
      const { points } = await get<{ points: T[] }>(
        path,
        { afterMs: known.at(-1)?.timeMs },
        signal,
      );
      return latest([...known, ...points]);
    },
    TREND_INTERVAL_MS,
  );
  return {
    source: { ...all, data: all.data && latest(all.data, RANGES_MS.get(range)) },
    aside: (
      <Segments
        label="Period"
        choices={[...RANGES_MS.keys()]}
        selected={range}
        select={(one) => changeParams({ range: one }, "replace")}
      />
    ),
  };
}

export function ClusterActivity({ context }: Props): VNode {
  const { node, groups = [] } = context.activity.data ?? {};
  return (
    <Card title="Cluster activity" {...useTrends<ClusterPoint>("v1/trends", context)}>
      {(points) => {
        const of = (name: Series, median?: Series): Point[] =>
          points.map((point) => [
            point.timeMs,
            point[name],
            median === undefined ? null : point[median],
          ]);
        return (
          <>
            {groups.some(({ leaderless }) => leaderless) && (
              <p class="note warning">
                <b>Stale.</b> Node {node} has lost contact with a leader, so its counts of keys and
                waiters may be out of date.
              </p>
            )}
            <div class="charts">
              <Chart title="Commands per second" points={of("commandsPerSecond")} />
              <Chart
                title="Acquire latency, 99th percentile"
                points={of("acquireP99Ms", "acquireP50Ms")}
                format={latency}
              />
              <Chart
                title="Wait time, 99th percentile"
                points={of("waitP99Ms", "waitP50Ms")}
                format={latency}
              />
              <Chart title="Errors per second" points={of("errorsPerSecond")} />
              <Chart title="Keys and locks" points={of("keys")} />
              <Chart title="Waiting requests" points={of("waiters")} />
              <Chart title="Clients" points={of("connections")} />
              <Chart
                title="Memory for keys, fullest node"
                points={of("stateBytes")}
                format={bytes}
              />
              <Chart
                title="Nodes reporting"
                points={of("nodes")}
                limit={points.at(-1)?.members ?? 0}
              />
            </div>
            <Errors points={points} />
          </>
        );
      }}
    </Card>
  );
}

/** Names the errors that the chart "Errors per second" counts. */
function Errors({ points }: { readonly points: readonly ClusterPoint[] }): VNode | null {
  const rows = topErrors(points);
  if (rows.length === 0) return null;
  return (
    <Table
      rows={rows}
      id={({ code, cause, tenant }) => `${code} ${cause} ${tenant ?? ""}`}
      empty=""
      columns={[
        {
          title: "Error",
          kind: "name",
          cell: ({ code, cause }) => (
            <>
              <span class="text">{code}</span> {cause}
            </>
          ),
        },
        { title: "Tenant", cell: ({ tenant }) => tenant ?? "–" },
        {
          title: "Peak per second",
          kind: "number",
          cell: ({ perSecond }) =>
            perSecond < 10 ? perSecond.toFixed(1) : count(Math.round(perSecond)),
        },
        { title: "Last seen", kind: "number", cell: ({ lastMs }) => clock(lastMs) },
      ]}
    />
  );
}

export function TenantActivity({ context }: Props): VNode {
  const { tenant, tenants } = context;
  const limits = tenants.data?.find((one) => one.limits.name === tenant)?.limits;
  return (
    <Card
      title={`Activity of tenant ${tenant}`}
      {...useTrends<TenantPoint>(`v1/trends/${encodeURIComponent(tenant)}`, context)}
    >
      {(points) => (
        <div class="charts pairs">
          {RESOURCES.map(({ name, title, format }) => (
            <Chart
              key={name}
              title={title}
              format={format}
              limit={limits?.[name] ?? 0}
              points={points.map((point) => [point.timeMs, point[name]])}
            />
          ))}
        </div>
      )}
    </Card>
  );
}
