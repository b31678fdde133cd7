/** The routes that return the last hour of activity. They send no commands, so they also work without a leader. */
import type { FastifyInstance, FastifyRequest } from "fastify";
import { present } from "../base/assert.ts";
import { findUser } from "../commands/access/acl-user.ts";
import { notForTenants } from "../commands/error-replies.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { lookup } from "../commands/table.ts";
import * as answers from "./answers.ts";
import { STARTING } from "./command-client.ts";
import { permissionProblem, seesAllTenants, userOf } from "./login.ts";
import { ProblemError, problemOf } from "./problem.ts";
import type { ClusterPoint } from "./trend-points.ts";
import type { Trends } from "./trends.ts";

interface Route {
  readonly Querystring: { readonly afterMs?: number };
  readonly Params: { readonly tenant?: string };
}

interface Serving {
  readonly server: ServerPort;
  readonly trends: Trends;
}

const querystring = {
  type: "object",
  additionalProperties: false,
  properties: {
    afterMs: { type: "integer", minimum: 0, description: "Only the points with a later `timeMs`" },
  },
} as const;

const OF_CLUSTER = {
  operationId: "getClusterTrends",
  summary: "Get the cluster's activity during the last hour",
  querystring,
  response: answers.clusterTrends,
} as const;

const OF_TENANT = {
  operationId: "getTenantTrends",
  summary: "Get a tenant's usage during the last hour",
  params: { type: "object", properties: { tenant: { type: "string" } }, required: ["tenant"] },
  querystring,
  response: answers.tenantTrends,
} as const;

/** `serving` returns null until the node has started. */
export function trendRoutes(routes: FastifyInstance, serving: () => Serving | null): void {
  const handler = async (request: FastifyRequest<Route>): Promise<object> => {
    const node = serving();
    if (node?.server.usersState(userOf(request)) !== "confirmed") throw new ProblemError(STARTING);
    const { afterMs = 0 } = request.query;
    return { points: pointsFor(request, node).filter(({ timeMs }) => timeMs > afterMs) };
  };
  routes.get<Route>("/v1/trends", { schema: OF_CLUSTER }, handler);
  routes.get<Route>("/v1/trends/:tenant", { schema: OF_TENANT }, handler);
}

/** Returns the requested time series. The user needs the permission for the command that returns its current values. */
function pointsFor(
  request: FastifyRequest<Route>,
  { server, trends }: Serving,
): readonly { readonly timeMs: number }[] {
  const { tenant } = request.params;
  const own = findUser(userOf(request), server)?.tenant?.name;
  const args = tenant === own ? ["info"] : ["tenant", "usage"];
  const { spec } = present(lookup(args), "there is such a command");
  const problem =
    own !== undefined && tenant !== own
      ? problemOf(notForTenants(spec.name))
      : permissionProblem(request, { spec, args }, server);
  if (problem !== null) throw new ProblemError(problem);
  if (tenant === undefined)
    return seesAllTenants(request, server) ? trends.cluster : trends.cluster.map(withoutTenants);
  const record = server.tenants.records().find(([name]) => name === tenant)?.[1];
  if (record !== undefined) return trends.ofTenant(record);
  throw new ProblemError({ status: 404, code: "NOTENANT", detail: `there is no tenant ${tenant}` });
}

function withoutTenants(point: ClusterPoint): ClusterPoint {
  return { ...point, topErrors: point.topErrors.map((error) => ({ ...error, tenant: null })) };
}
