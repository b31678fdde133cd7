/** The route that reports the distribution of hash slots, their moves and the balancer. */
import type { FastifyInstance } from "fastify";
import type { MapReply } from "../base/reply.ts";
import type { ClientReply } from "../resp/reply-parser.ts";
import * as answers from "./answers.ts";
import type { Answer } from "./command-client.ts";
import { toJson, type Json } from "./json.ts";
import { fieldOf, listOf } from "./lock-commands.ts";

const schema = {
  operationId: "getLayout",
  summary: "Get the hash slots of each group, active and recent moves, and the balancer's state",
  response: answers.layout,
} as const;

export function layoutRoute(routes: FastifyInstance, answer: Answer): void {
  routes.get("/v1/layout", { schema }, async (request, reply) =>
    answer(request, reply, async (call) => {
      const groups = listOf(await call("PAXOS.GROUPS"));
      const isPlaced = groups.some((group) => fieldOf(group, "hosts") !== undefined);
      return {
        groups: groups.map(groupJson),
        moves: toJson(await call("PAXOS.MOVES")),
        balancer: isPlaced ? toJson(await call("PAXOS.BALANCE")) : null,
      };
    }),
  );
}

/** Tenants become a list, because `toJson` would change their names to camel case. */
function groupJson(group: ClientReply): Json {
  const { entries } = fieldOf(group, "tenant-slots") as MapReply;
  const tenantSlots = entries.map(([name, slots]) => ({
    tenant: String(name),
    slots: Number(slots),
  }));
  return { ...(toJson(group) as object), tenantSlots };
}
