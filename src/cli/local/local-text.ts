/** Formats the output of `paxlock local`: a live screen on a terminal, otherwise one line per change. */
import { formatEndpoint } from "../../base/address.ts";
import type { LocalNode } from "./local-node.ts";
import { ranges, table } from "../output/columns.ts";

/** The `ending` of a node that stopped gracefully. */
const STOPPED = "exit code 0";

/** The fields of a node that the screen displays. */
export type ShownNode = Pick<LocalNode, "state" | "pid" | "ending" | "complaint" | "status"> & {
  readonly options: Pick<LocalNode["options"], "id" | "host" | "port">;
};

export interface Shown {
  readonly version: string;
  /** The cluster's directory. */
  readonly directory: string;
  readonly password: boolean;
  readonly nodes: readonly ShownNode[];
  readonly agent?: ShownNode;
  readonly stopping: boolean;
  /** True if pressing Enter restarts the nodes that have exited. */
  readonly enterStarts: boolean;
}

/** Maps each node to the groups that it leads. Groups without a responding leader are listed under node 0. */
export function leaders(nodes: readonly ShownNode[]): ReadonlyMap<number, readonly number[]> {
  const answering = nodes.flatMap(({ status }) => (status === null ? [] : [status]));
  const byNode = new Map<number, number[]>();
  // After a split, each cluster has a group 0, and only some of the other groups.
  for (const name of new Set(answering.map(({ cluster }) => cluster))) {
    const members = answering.filter(({ cluster }) => cluster === name);
    const all = members.flatMap(({ node, groups }) => groups.map((group) => ({ ...group, node })));
    for (const id of new Set(all.map(({ group }) => group))) {
      const leader = all.find(({ group, role }) => group === id && role === "leader")?.node ?? 0;
      byNode.set(leader, [...(byNode.get(leader) ?? []), id]);
    }
  }
  return byNode;
}

/** True when every node answers and every group has a leader. */
export function isWhole(nodes: readonly ShownNode[]): boolean {
  const found = leaders(nodes);
  return nodes.every(({ state }) => state === "up") && found.size > 0 && !found.has(0);
}

/** Renders the live status screen. */
export function localScreen(shown: Shown): string {
  const { version, directory, nodes } = shown;
  const found = leaders(nodes);
  const rows = nodes.map((node) => [
    String(node.options.id),
    formatEndpoint(node.options),
    stateText(node),
    node.pid === null ? "-" : String(node.pid),
    ranges(found.get(node.options.id) ?? []) || "-",
  ]);
  return [
    "",
    `Paxlock ${version}: ${nodes.length} nodes on this machine.`,
    "",
    ...table(["node", "address", "state", "pid", "leads group"], rows),
    "",
    `  ${groupsText(nodes, found)}`,
    `  data and logs  ${directory}/node-1, node-1.log, …`,
    ...(shown.agent === undefined ? [] : [`  agent          ${agentText(shown.agent)}`]),
    ...doorLines(nodes),
    ...dashboardLine(nodes),
    ...tryLines(shown).map((line, index) => `  ${index === 0 ? "try" : "   "}            ${line}`),
    "",
    `  ${hint(shown)}`,
    "",
  ].join("\n");
}

export function agentText(agent: ShownNode): string {
  const url = `redis://${formatEndpoint(agent.options)}`;
  return agent.state === "ended" ? `${url} (${stateText(agent)})` : `${url}, pid ${agent.pid}`;
}

/** Lists the Redlock, Sentinel and Cluster ports, if they are enabled. */
function doorLines(nodes: readonly ShownNode[]): string[] {
  return ["redlock", "sentinel", "cluster"].flatMap((kind) => {
    const ports = nodes.flatMap(({ status }) => status?.clients.ports.get(kind) ?? []);
    return ports.length === 0 ? [] : [`  ${`${kind} ports`.padEnd(15)}${ports.join(", ")}`];
  });
}

function dashboardLine(nodes: readonly ShownNode[]): string[] {
  const [first] = nodes.flatMap(({ status, options: { host } }) => {
    const port = status?.clients.ports.get("http");
    return port === undefined ? [] : [`http://${formatEndpoint({ host, port })}/`];
  });
  return first === undefined ? [] : [`  dashboard      ${first}`];
}

/** Returns two example commands, which acquire and inspect a lock through the agent, or else through two nodes. */
export function tryLines({ nodes, agent, password }: Shown): string[] {
  const up = nodes.filter(({ state }) => state === "up");
  const direct = up.length >= 2 ? up : nodes;
  const reached = agent === undefined || agent.state === "ended" ? direct : [agent, agent];
  const lines = ["SET my-lock me NX PX 30000", "GET my-lock"];
  return reached.slice(0, lines.length).map(({ options: { host, port } }, index) => {
    const at = host === "127.0.0.1" ? "" : ` -h ${host}`;
    return `redis-cli${at} -p ${port}${password ? " --askpass" : ""} ${lines[index] ?? ""}`;
  });
}

/** Returns one log line per state change. Leader changes are omitted during shutdown. */
export function changes(
  before: readonly ShownNode[],
  now: readonly ShownNode[],
  stopping: boolean,
): string[] {
  const lines: string[] = [];
  for (const [index, node] of now.entries()) {
    const last = before[index];
    if (last?.state === node.state && last.pid === node.pid) continue;
    const { id } = node.options;
    switch (node.state) {
      case "starting":
        lines.push(
          `node ${id} is starting at ${formatEndpoint(node.options)}, pid ${node.pid ?? "-"}`,
        );
        break;
      case "up":
        lines.push(`node ${id} is up at ${formatEndpoint(node.options)}, pid ${node.pid ?? "-"}`);
        break;
      case "silent":
        lines.push(`node ${id} is running, pid ${node.pid ?? "-"}, but does not reply`);
        break;
      case "ended":
        lines.push(`node ${id} ${stateText(node)}`);
        break;
    }
  }
  if (stopping) return lines;
  const found = leadersText(now);
  // Do not report the initial state, in which no group has a leader yet.
  const begins = leadersText(before) === "" && leaders(now).size === 1 && leaders(now).has(0);
  if (found !== leadersText(before) && found !== "" && !begins) lines.push(found);
  return lines;
}

function leadersText(nodes: readonly ShownNode[]): string {
  const found = leaders(nodes);
  return [...found]
    .sort(([one], [other]) => one - other)
    .map(([leader, groups]) => {
      const many = groups.length === 1 ? "group" : "groups";
      return `${many} ${ranges(groups)}: ${leader === 0 ? "no leader" : `led by node ${leader}`}`;
    })
    .join("; ");
}

function stateText({ state, ending, complaint }: ShownNode): string {
  switch (state) {
    case "starting":
      return "starts";
    case "up":
      return "up";
    case "silent":
      return "does not reply";
    case "ended":
      if (ending === STOPPED) return "stopped";
      return `down: ${ending}${complaint === "" ? "" : `, ${complaint}`}`;
  }
}

function groupsText(
  nodes: readonly ShownNode[],
  found: ReadonlyMap<number, readonly number[]>,
): string {
  const count = [...found.values()].reduce((sum, groups) => sum + groups.length, 0);
  const without = found.get(0) ?? [];
  if (count === 0) return "groups         no node has replied yet";
  if (without.length === 0) {
    return `groups         ${count}, ${count === 1 ? "" : "each "}with a leader`;
  }
  const down = nodes.filter(({ state }) => state !== "up").length;
  const why = down * 2 >= nodes.length ? "; too few nodes are up to elect one" : "";
  return `groups         ${count}; no leader: ${ranges(without)}${why}`;
}

function hint({ stopping, enterStarts, nodes, agent }: Shown): string {
  if (stopping)
    return "Stopping all nodes gracefully; press Ctrl-C again to stop them immediately.";
  const ended = nodes.filter(({ state }) => state === "ended").map(({ options }) => options.id);
  if (ended.length === 0 && agent?.state === "ended" && enterStarts)
    return "Ctrl-C stops all nodes. Enter restarts the agent.";
  if (ended.length === 0 || !enterStarts) {
    if (agent === undefined || agent.state === "ended") return "Ctrl-C stops all nodes.";
    return `Connect to the agent on port ${agent.options.port}. Ctrl-C stops all nodes.`;
  }
  return `Ctrl-C stops all nodes. Enter restarts node ${ended.join(" and ")}.`;
}
