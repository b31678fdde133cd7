/** `paxlock agents`: lists the agents that are connected to the cluster. */
import { formatDuration } from "../../base/format-duration.ts";
import type { Fleet, FleetAgent } from "../../commands/paxos/fleet.ts";
import { FAULT_LABELS, unlistedWarning } from "../../commands/paxos/fleet.ts";
import { withNode } from "../connection/cluster-client.ts";
import { type NodeClient, NodeUnreachable } from "../connection/node-client.ts";
import { askFleet, askStatus } from "../connection/node-status.ts";
import { addressOf } from "../connection/target.ts";
import { table } from "../output/columns.ts";
import { CommandFailed, complain, EXIT, warn } from "../output/complain.ts";
import { AGENTS_COMMAND } from "../commands/agents.ts";
import { splitOptions } from "../own-options.ts";

/** Exceeds the time for which a node waits for a frozen peer's list. */
const REPLY_TIMEOUT_MS = 8_000;

const HEAD = [
  "host",
  "address",
  "user",
  "version",
  "node",
  "connections",
  "usable nodes",
  "state",
  "last problem",
];

export async function agents(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, AGENTS_COMMAND);
  try {
    const fleet = await withNode(addressOf(split), ask, REPLY_TIMEOUT_MS);
    const lines = split.own.has("json")
      ? fleet.agents.map((agent) => JSON.stringify(agent))
      : textOf(fleet);
    process.stdout.write([...lines, ""].join("\n"));
    for (const node of fleet.unlistedNodes) warn(`warning: ${unlistedWarning(node)}`);
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    complain(thrown.message, EXIT.failed);
  }
}

async function ask(client: NodeClient): Promise<Fleet> {
  const status = await askStatus(client, null);
  if (typeof status === "string") throw new CommandFailed(status);
  const fleet = await askFleet(
    client,
    status.nodes.map(({ node }) => node),
  );
  if (fleet.unlistedNodes.includes(status.node))
    throw new CommandFailed(`node ${status.node} did not list its agents`);
  return fleet;
}

function textOf({ agents }: Fleet): string[] {
  return agents.length === 0 ? ["No agents."] : table(HEAD, agents.map(rowOf));
}

function rowOf(agent: FleetAgent): string[] {
  const { usableNodes, problem, problemAgeMs } = agent;
  const age = problemAgeMs < 1_000 ? "" : `${formatDuration(problemAgeMs)} ago: `;
  return [
    agent.host || "-",
    agent.address,
    agent.user || "-",
    agent.version || "-",
    String(agent.node || "-"),
    String(agent.connections),
    usableNodes.join(",") || "none",
    agent.faults.map((fault) => FAULT_LABELS[fault]).join(", ") ||
      (agent.login === "none" ? "no login yet" : "ok"),
    problem === "" ? "" : age + problem,
  ];
}
