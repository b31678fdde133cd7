/** Routes for cluster status and node activity, used by the dashboard. */
import type { FastifyInstance } from "fastify";
import { viewCluster } from "../commands/paxos/cluster-view.ts";
import { fleetOf } from "../commands/paxos/fleet.ts";
import { readStatus, type NodeStatus } from "../admin/status.ts";
import { totalKeys } from "../commands/statistics.ts";
import { isErrorReply } from "../resp/reply-parser.ts";
import * as answers from "./answers.ts";
import { STARTING, type ServingNode } from "./command-client.ts";
import { historyFor, userOf } from "./login.ts";
import { problemOf, sendProblem } from "./problem.ts";

/** Registers the routes. `serving` returns null until the node has started. */
export function nodeRoutes(routes: FastifyInstance, serving: () => ServingNode | null): void {
  routes.get(
    "/v1/cluster",
    {
      schema: {
        operationId: "getCluster",
        summary: "Get the cluster status: nodes, group leaders and problems",
        response: answers.cluster,
      },
    },
    async (request, reply) => {
      const node = serving();
      if (node === null) return sendProblem(reply, STARTING);
      const client = node.connect({ user: userOf(request), address: "dashboard" });
      try {
        const said = await client.call("PAXOS.STATUS");
        if (isErrorReply(said)) return await sendProblem(reply, problemOf(said));
        const asked = readStatus(said);
        if (asked === null) throw new Error("a node knows its own status");
        const others: NodeStatus[] = [];
        for (const { node: id, connected } of asked.nodes) {
          if (id === asked.node || !connected) continue;
          const other = readStatus(await client.call("PAXOS.STATUS", String(id)));
          // A node that has just become unreachable is left out, so the view shows it as down.
          if (other !== null) others.push(other);
        }
        return viewCluster(asked, others);
      } finally {
        client.close();
      }
    },
  );

  routes.get(
    "/v1/agents",
    {
      schema: {
        operationId: "listAgents",
        summary: "List the agents that are connected to the cluster",
        response: answers.agents,
      },
    },
    async (request, reply) => {
      const node = serving();
      if (node === null) return sendProblem(reply, STARTING);
      const client = node.connect({ user: userOf(request), address: "dashboard" });
      try {
        const status = await client.call("PAXOS.STATUS");
        if (isErrorReply(status)) return await sendProblem(reply, problemOf(status));
        const replies = new Map<number, unknown>();
        // Asking a node that is down would count as an error of this node's clients.
        for (const { node: id, connected } of readStatus(status)?.nodes ?? [])
          replies.set(
            id,
            connected ? await client.call("PAXOS.STATUS", "AGENTS", String(id)) : null,
          );
        return fleetOf(replies);
      } finally {
        client.close();
      }
    },
  );

  routes.get(
    "/v1/activity",
    {
      schema: {
        operationId: "getActivity",
        summary: "Get this node's activity counters",
        response: answers.activity,
      },
    },
    async (request, reply) => {
      const node = serving();
      if (node === null) return sendProblem(reply, STARTING);
      const { server } = node;
      const { commandsProcessed, errorReplies, links } = server.statistics();
      const groups = server.groupStatistics();
      const { state, stateMax } = server.memory();
      return {
        node: server.nodeId,
        commands: commandsProcessed,
        errors: errorReplies,
        entries: groups.reduce((sum, { appliedIndex }) => sum + appliedIndex, 0),
        keys: totalKeys(groups),
        waiters: server.locks.statistics().waiters,
        connections: [...server.sessions()].length + links,
        groups: groups.map((one) => ({
          group: one.group,
          keys: totalKeys([one]),
          leaderless: one.leaderless,
        })),
        stateBytes: state,
        stateBytesMax: stateMax,
        history: historyFor(request, server),
      };
    },
  );
}
