/** The route that reports the distribution of hash slots, their moves and the balancer. */
import type { FastifyInstance } from "fastify";
import type { GroupLayout } from "../admin/replies.ts";
import { GROUPS } from "../admin/replies.ts";
import * as answers from "./answers.ts";
import type { Answer } from "./command-client.ts";
import { toJson, type Json } from "./json.ts";

const schema = {
  operationId: "getLayout",
  summary: "Get the hash slots of each group, active and recent moves, and the balancer's state",
  response: answers.layout,
} as const;

export function layoutRoute(routes: FastifyInstance, answer: Answer): void {
  routes.get("/v1/layout", { schema }, async (request, reply) =>
    answer(request, reply, async (call) => {
      const groups = GROUPS.decode(await call("PAXOS.GROUPS")) ?? [];
      const isPlaced = groups.some(({ hosts }) => hosts !== undefined);
      return {
        groups: groups.map(groupJson),
        moves: toJson(await call("PAXOS.MOVES")),
        balancer: isPlaced ? toJson(await call("PAXOS.BALANCE")) : null,
      };
    }),
  );
}

function groupJson(group: GroupLayout): Json {
  const tenantSlots = [...group.tenantSlots].map(([tenant, slots]) => ({ tenant, slots }));
  return { ...group, tenantSlots };
}
