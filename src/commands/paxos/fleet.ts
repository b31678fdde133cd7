/**
 * Combines the nodes' lists of agents, and finds the agents that need an operator. Anybody who reaches a client port can
 * pose as an agent, so a finding is only ever a warning, and never delays maintenance.
 */
import type { AgentFinding, AgentSummary, ListedAgent } from "../../admin/agents.ts";
import { AGENTS } from "../../admin/agents.ts";
import { OTHER_CLUSTER_FILES } from "../../base/identity/cluster-identity.ts";
import type { NodeId } from "../../base/ids.ts";
import { OLD_CERTIFICATE, UNTRUSTED_NODE } from "../../base/tls-settings.ts";

/** The admin command behind PAXOS.STATUS AGENTS. */
export const LIST_AGENTS = "paxos.list-agents";

/** The most agents that a warning names: in the status, and before maintenance. */
const NAMED_MAX = { status: 3, maintenance: 20 };

/** The faults that one node can find by itself. */
export const AGENT_FAULTS = [
  "failedLogin",
  "oneNode",
  "otherCluster",
  "untrusted",
  "expiring",
] as const;
export type AgentFault = (typeof AGENT_FAULTS)[number];

export const FLEET_FAULTS = [...AGENT_FAULTS, "vanished"] as const;
export type FleetFault = (typeof FLEET_FAULTS)[number];

export const FAULT_LABELS: Readonly<Record<FleetFault, string>> = {
  failedLogin: "cannot log in",
  oneNode: "can use only one node",
  otherCluster: "must be restarted to use another cluster",
  untrusted: "would reject the node's certificate at the next connection",
  expiring: "would lose access when a certificate expires",
  vanished: "vanished",
};

export interface FleetAgent extends ListedAgent {
  readonly faults: readonly FleetFault[];
}

export interface Fleet {
  /** Agents with faults come first. */
  readonly agents: readonly FleetAgent[];
  /** The members that did not reply. Their agents may be missing. */
  readonly unlistedNodes: readonly NodeId[];
}

/** `replies` has each member's reply to PAXOS.STATUS AGENTS, or its error. */
export function fleetOf(replies: ReadonlyMap<NodeId, unknown>): Fleet {
  const byId = new Map<string, FleetAgent>();
  const unlistedNodes: NodeId[] = [];
  for (const [node, reply] of replies) {
    const listed = AGENTS.decode(reply);
    if (listed === undefined) unlistedNodes.push(node);
    for (const agent of listed ?? []) {
      const known = byId.get(agent.id);
      const isSuperseded = agent.hasVanished === true ? known !== undefined : isWorking(known);
      if (isSuperseded) continue;
      const faults = FLEET_FAULTS.filter((fault) => hasFault(agent, fault, replies.size));
      byId.set(agent.id, { ...agent, faults });
    }
  }
  const keyOf = ({ host, address, user, id }: ListedAgent): string =>
    `${host} ${address} ${user} ${id}`;
  const agents = Array.from(byId.values(), (agent) => ({ agent, key: keyOf(agent) }))
    .sort((a, b) => b.agent.faults.length - a.agent.faults.length || (a.key < b.key ? -1 : 1))
    .map(({ agent }) => agent);
  return { agents, unlistedNodes };
}

function isWorking(agent: ListedAgent | undefined): boolean {
  return agent?.login === "ok" && agent.hasVanished !== true;
}

function hasFault(
  { login, usableNodes, hasVanished, problem }: ListedAgent,
  fault: FleetFault,
  members: number,
): boolean {
  if (fault === "vanished") return hasVanished === true;
  if (fault === "otherCluster") return problem.startsWith(OTHER_CLUSTER_FILES);
  if (fault === "untrusted") return problem.startsWith(UNTRUSTED_NODE);
  if (fault === "expiring") return problem.startsWith(OLD_CERTIFICATE);
  return fault === "failedLogin" ? login === "failed" : members > 1 && usableNodes.length === 1;
}

/** Summarises the faults of one node's agents. */
export function agentFindings(
  agents: readonly ListedAgent[],
  members: number,
): Pick<AgentSummary, FleetFault> {
  const findings: { [Fault in AgentFault]?: AgentFinding } = {};
  for (const fault of AGENT_FAULTS) {
    const faulty = agents.filter((agent) => hasFault(agent, fault, members));
    if (faulty.length > 0) findings[fault] = findingOf(faulty, NAMED_MAX.status);
  }
  const vanished = agents.filter(({ hasVanished }) => hasVanished).length;
  return vanished === 0 ? findings : { ...findings, vanished };
}

export function vanishedWarnings({ agents }: Fleet): string[] {
  const vanished = agents.filter(({ hasVanished }) => hasVanished);
  const what = "vanished in the last minutes";
  return vanished.length === 0
    ? []
    : [`${describe(findingOf(vanished, NAMED_MAX.status), what)}; see paxlock agents`];
}

export interface PasswordUse {
  /** Names the agents that use another password, or is null. */
  readonly obstacle: string | null;
  /** Says what could not be checked. */
  readonly warnings: readonly string[];
}

/** Finds the agents that would lose their login if `user` kept only the password at `index`. */
export function passwordUse(
  { agents, unlistedNodes }: Fleet,
  user: string,
  index: number,
): PasswordUse {
  const own = agents.filter((agent) => isWorking(agent) && agent.user === user);
  const sentence = (those: readonly ListedAgent[], what: string): string[] =>
    those.length === 0 ? [] : [describe(findingOf(those, NAMED_MAX.maintenance), what)];
  const indexesOf = (agent: ListedAgent): number[] =>
    [agent, ...(agent.clientLogins ?? [])].flatMap((login) =>
      login.user === user ? (login.passwordIndex ?? []) : [],
    );
  const old = agents.filter(
    (agent) => isWorking(agent) && indexesOf(agent).some((used) => used !== index),
  );
  const unknown = own.filter((agent) => indexesOf(agent).length === 0);
  return {
    obstacle: sentence(old, "would lose the login")[0] ?? null,
    warnings: [
      ...sentence(unknown, "could not be checked for an old password"),
      ...unlistedNodes.map(unlistedWarning),
    ],
  };
}

/** Returns one sentence for each fault that the nodes report. */
export function agentWarnings(nodes: readonly { readonly agents?: AgentSummary }[]): string[] {
  return AGENT_FAULTS.flatMap((fault) => agentWarning(nodes, fault) ?? []);
}

export function agentWarning(
  nodes: readonly { readonly agents?: AgentSummary }[],
  fault: AgentFault,
): string | null {
  const findings = nodes.flatMap(({ agents }) => agents?.[fault] ?? []);
  const count = findings.reduce((sum, finding) => sum + finding.count, 0);
  const names = findings.flatMap((finding) => finding.names).slice(0, NAMED_MAX.status);
  return count === 0
    ? null
    : `${describe({ count, names }, FAULT_LABELS[fault])}; see paxlock agents`;
}

/** Names the agents that would have no node without the running nodes `leaving`, and says what could not be checked. */
export function strandingWarnings(
  { agents, unlistedNodes }: Fleet,
  leaving: readonly NodeId[],
): string[] {
  const isLeaving = (node: NodeId): boolean => leaving.includes(node);
  const cutOff = agents.filter(({ node, usableNodes }) => [node, ...usableNodes].every(isLeaving));
  const warning = (those: readonly ListedAgent[], what: string): string[] =>
    those.length === 0 ? [] : [describe(findingOf(those, NAMED_MAX.maintenance), what)];
  return [
    ...warning(
      cutOff.filter(({ spareAddresses }) => spareAddresses === 0),
      "would be left without a usable node",
    ),
    ...warning(
      cutOff.filter(({ spareAddresses }) => spareAddresses > 0),
      "would depend on addresses that are not in use now",
    ),
    ...unlistedNodes.filter(isLeaving).map(unlistedWarning),
  ];
}

export function unlistedWarning(node: NodeId): string {
  return `the agents of node ${node} are unknown: it did not reply`;
}

/** Agents with a valid login are named first, so that others cannot crowd them out. */
function findingOf(agents: readonly ListedAgent[], namesMax: number): AgentFinding {
  const rank = ({ login }: ListedAgent): number => Number(login !== "ok");
  const names = [...agents]
    .sort((one, other) => rank(one) - rank(other))
    .slice(0, namesMax)
    .map(({ user, host, address }) => {
      const place = host === "" ? address : `${host} (${address})`;
      return user === "" ? place : `${user} on ${place}`;
    });
  return { count: agents.length, names };
}

function describe({ count, names }: AgentFinding, what: string): string {
  const more = count > names.length ? ` and ${count - names.length} more` : "";
  return `${count} ${count === 1 ? "agent" : "agents"} ${what}: ${names.join(", ")}${more}`;
}
