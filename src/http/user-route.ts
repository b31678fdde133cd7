/** The route that returns the logged-in user and, for a tenant's user, the tenant's limits and usage. */
import type { FastifyInstance } from "fastify";
import { findUser } from "../commands/access/acl-user.ts";
import { lockBreakSpecs } from "../commands/lock/lock-break.ts";
import { infoSpec } from "../commands/redis/info.ts";
import { limitsReply, usageReply } from "../commands/access/tenant.ts";
import { escapedText } from "../history/stored-text.ts";
import * as answers from "./answers.ts";
import { STARTING, type ServingNode } from "./command-client.ts";
import { textOf, toJson } from "./json.ts";
import { mayRunOnTenants, seesAllTenants, userOf } from "./login.ts";
import { sendProblem } from "./problem.ts";

const schema = {
  operationId: "getCurrentUser",
  summary: "Get the current user and its tenant",
  response: answers.me,
} as const;

/** The route sends no command, so it also works for a tenant that has used up its request rate. */
export function userRoute(routes: FastifyInstance, serving: () => ServingNode | null): void {
  routes.get("/v1/me", { schema }, async (request, reply) => {
    const server = serving()?.server;
    if (server === undefined) return sendProblem(reply, STARTING);
    const name = userOf(request);
    const user = findUser(name, server);
    const tenant = user?.tenant?.name ?? null;
    const identity = {
      user: textOf(name),
      tenant,
      seesAllTenants: seesAllTenants(request, server),
      changesAllTenants: mayRunOnTenants(request, server, "set"),
      readableKeys: user?.access.readableKeys().map(escapedText) ?? [],
      changeableKeys: user?.access.readableKeys(true).map(escapedText) ?? [],
      interventions: lockBreakSpecs
        .filter((spec) => user?.access.mayWriteWith(spec) === true)
        .map((spec) => spec.name.replace("lock.", "")),
    };
    const record = server.tenants.records().find(([each]) => each === tenant)?.[1];
    const maySee =
      server.usersState(name) === "confirmed" && user?.access.denial(infoSpec, ["info"]) === null;
    if (tenant === null || record === undefined || !maySee) return identity;
    const limits = toJson(limitsReply(tenant, record));
    return { ...identity, limits, usage: toJson(usageReply(tenant, record, server)) };
  });
}
