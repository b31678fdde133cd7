/** The Agents view: every connected agent, starting with those that need an operator. */
import type { VNode } from "preact";
import type { Fleet, FleetAgent } from "../../../commands/paxos/fleet.ts";
import { FAULT_LABELS, FLEET_FAULTS, unlistedWarning } from "../../../commands/paxos/fleet.ts";
import { get } from "../api.ts";
import type { Context } from "../context.ts";
import { count, duration, plural, sentence } from "../model/format.ts";
import { Card } from "../parts/card.tsx";
import { paged } from "../parts/pager.tsx";
import { SearchField } from "../parts/search-field.tsx";
import { Table, type Column } from "../parts/table.tsx";
import { SLOW_MS, usePoll } from "../poll.ts";
import { changeParams } from "../route.ts";

/** A longer list is refreshed less often, because the nodes build all of it each time. */
const REFRESH_MS_PER_AGENT = 10;

const TONES = {
  failedLogin: "critical",
  oneNode: "warning",
  otherCluster: "critical",
  untrusted: "critical",
  expiring: "warning",
  vanished: "warning",
} as const;

const COLUMNS: readonly Column<FleetAgent>[] = [
  {
    title: "Host",
    kind: "name",
    cell: ({ host, address, faults }) => (
      <>
        <span class="text">{host || address}</span>{" "}
        {faults.map((fault) => (
          <span key={fault} class={`badge ${TONES[fault]}`}>
            {FAULT_LABELS[fault]}
          </span>
        ))}
        {host !== "" && <div class="muted">{address}</div>}
      </>
    ),
  },
  {
    title: "User",
    cell: ({ user, login }) =>
      user === "" ? (
        <span class="muted">{login === "none" ? "no login yet" : "–"}</span>
      ) : (
        <span class="text">{user}</span>
      ),
  },
  { title: "Version", cell: (agent) => <span class="text">{agent.version}</span> },
  { title: "Node", kind: "number", cell: ({ node }) => node || "–" },
  { title: "Connections", kind: "number", cell: ({ connections }) => count(connections) },
  {
    title: "Usable nodes",
    cell: ({ usableNodes }) => usableNodes.join(", ") || "none",
  },
  {
    title: "Last problem",
    kind: "wide",
    cell: ({ problem, problemAgeMs }) =>
      problem !== "" && (
        <div class="prose">
          {problem}
          {problemAgeMs >= 1_000 && <div class="muted">{duration(problemAgeMs)} ago</div>}
        </div>
      ),
  },
];

export function AgentsPage({ context: { params } }: { readonly context: Context }): VNode {
  const { search = "" } = params;
  const fleet = usePoll(
    "",
    async (signal) => get<Fleet>("v1/agents", {}, signal),
    ({ agents }) => Math.max(SLOW_MS, agents.length * REFRESH_MS_PER_AGENT),
  );
  const controls = (
    <div class="controls" role="search">
      <SearchField
        label="Search"
        hint="Host, user, version or problem"
        value={search}
        change={(text) => changeParams({ search: text, page: "" }, "replace")}
      />
    </div>
  );
  return (
    <>
      <h1 class="unseen">Agents</h1>
      <Card
        title="Agents"
        source={fleet}
        controls={controls}
        aside={fleet.data && <span class="muted">{totals(fleet.data)}</span>}
      >
        {({ agents, unlistedNodes }) => {
          const { rows, pager } = paged(
            agents.filter((agent) => matches(agent, search)),
            params,
          );
          return (
            <>
              {unlistedNodes.map((node) => (
                <p key={node} class="note warning">
                  {sentence(unlistedWarning(node))}.
                </p>
              ))}
              <Table
                rows={rows}
                id={({ id }) => id}
                columns={COLUMNS}
                empty={agents.length === 0 ? "No agent is connected." : "No agent matches."}
              />
              {pager}
            </>
          );
        }}
      </Card>
    </>
  );
}

function matches(agent: FleetAgent, search: string): boolean {
  const { host, address, user, problem, faults } = agent;
  const texts = [
    host,
    address,
    user,
    agent.version,
    problem,
    ...faults.map((fault) => FAULT_LABELS[fault]),
  ];
  return texts.some((text) => text.toLowerCase().includes(search.trim().toLowerCase()));
}

function totals({ agents }: Fleet): string {
  const connections = agents.reduce((sum, agent) => sum + agent.connections, 0);
  const faulty = FLEET_FAULTS.flatMap((fault) => {
    const { length } = agents.filter(({ faults }) => faults.includes(fault));
    return length === 0 ? [] : `${count(length)} ${FAULT_LABELS[fault]}`;
  });
  return [plural(agents.length, "agent"), plural(connections, "connection"), ...faulty].join(" · ");
}
