/** The Tenants view: each tenant's usage against its limits, with the tenant closest to a limit first. */
import type { VNode } from "preact";
import type { Context } from "../context.ts";
import { count, duration } from "../model/format.ts";
import { RESOURCES, severityOf } from "../model/problems.ts";
import type { Tenant } from "../model/responses.ts";
import { Card } from "../parts/card.tsx";
import { Meter } from "../parts/meter.tsx";
import { Table, type Column } from "../parts/table.tsx";
import { href } from "../route.ts";

const TONE_RANKS = [null, "warning", "critical"];

const USAGE_COLUMNS = RESOURCES.map(({ name, title, format }): Column<Tenant> => ({
  title,
  cell: ({ usage, limits }) =>
    limits[name] === 0 ? (
      <>
        {format(usage[name])}
        <div class="muted">no limit</div>
      </>
    ) : (
      <Meter
        text={`${format(usage[name])} of ${format(limits[name])}`}
        share={usage[name] / limits[name]}
        tone={severityOf(usage[name], limits[name])}
      />
    ),
}));

/** 0 for a tenant that is near no limit, 1 if it is near one, and 2 if it is at one. */
function pressure({ usage, limits }: Tenant): number {
  return Math.max(
    ...RESOURCES.map(({ name }) => TONE_RANKS.indexOf(severityOf(usage[name], limits[name]))),
  );
}

export function TenantsPage({
  context: { tenants, isConfined },
}: {
  readonly context: Context;
}): VNode {
  return (
    <>
      <h1 class="unseen">Tenants</h1>
      <Card title="Tenants" source={tenants}>
        {(all) => (
          <Table
            rows={all.toSorted(
              (one, other) =>
                pressure(other) - pressure(one) ||
                one.limits.name.localeCompare(other.limits.name, "en"),
            )}
            id={({ limits }) => limits.name}
            empty={
              isConfined
                ? "This user needs permission for INFO to see the tenant's usage."
                : "This cluster has no tenants. TENANT SET creates one."
            }
            columns={[
              {
                title: "Tenant",
                kind: "name",
                cell: (tenant) => (
                  <>
                    <a class="text" href={href("", { tenant: tenant.limits.name })}>
                      {tenant.limits.name}
                    </a>
                    {pressure(tenant) === 1 && <span class="badge warning">near a limit</span>}
                    {pressure(tenant) === 2 && <span class="badge critical">at a limit</span>}
                  </>
                ),
              },
              ...USAGE_COLUMNS,
              { title: "Work", cell: ({ usage }) => `${count(usage.workMs)} ms/s` },
              {
                title: "Queue",
                cell: ({ usage }) => (
                  <>
                    {count(usage.queued)}
                    <div class="muted">waited {count(usage.waitedMs)} ms/s</div>
                  </>
                ),
              },
              {
                title: "Longest lease",
                cell: ({ limits }) =>
                  limits.lease === 0 ? <span class="muted">no limit</span> : duration(limits.lease),
              },
              {
                title: "Actions",
                kind: "actions",
                cell: ({ limits }) => (
                  <a href={href("locks", { tenant: limits.name })}>Show locks</a>
                ),
              },
            ]}
          />
        )}
      </Card>
    </>
  );
}
