/** The Cluster view: nodes, groups with the placement of their replicas, load, slot moves and the balancer. */
import type { VNode } from "preact";
import { HASH_SLOTS } from "../../../base/slots/hash-slot.ts";
import type { ClusterView, ViewGroup, ViewNode } from "../../../commands/paxos/cluster-view.ts";
import { isBehind } from "../../../commands/paxos/tolerance.ts";
import { get } from "../api.ts";
import type { Context } from "../context.ts";
import { bytes, count, duration, sentence } from "../model/format.ts";
import { outageText } from "../model/outage.ts";
import { fragileGroups } from "../model/problems.ts";
import type { Balancer, Layout, Move } from "../model/responses.ts";
import { Card } from "../parts/card.tsx";
import { Meter } from "../parts/meter.tsx";
import { Table } from "../parts/table.tsx";
import { FAST_MS, usePoll } from "../poll.ts";
import { rate, useSamples } from "../samples.ts";

const LOAD_WINDOW_MS = 10_000;
const MOVE_TONES = { moving: "accent", done: "good", cancelled: "", failed: "critical" } as const;

export function ClusterPage({
  context: { cluster, activity, tenants },
}: {
  readonly context: Context;
}): VNode {
  const layout = usePoll("", async (signal) => get<Layout>("v1/layout", {}, signal), FAST_MS);
  const samples = useSamples(cluster, LOAD_WINDOW_MS);
  const loadOf = (id: number): number | null =>
    rate(
      samples[0],
      samples.at(-1),
      ({ groups }) => groups.find(({ group }) => group === id)?.chosenSlot,
    );
  // The other cards have current data, so stale slots and loads are left out of them.
  const current = layout.isStale ? undefined : layout.data;
  const fragile = cluster.data === undefined ? [] : fragileGroups(cluster.data);
  const level = cluster.data?.featureLevel ?? null;
  return (
    <>
      <h1 class="unseen">Cluster</h1>
      <Card
        title="Nodes"
        source={cluster}
        aside={level !== null && <span class="muted">Feature level {level}</span>}
      >
        {(view) => (
          <Nodes view={view} atMs={cluster.updatedMs} balancer={current?.balancer ?? null} />
        )}
      </Card>
      <Card
        title="Groups"
        source={cluster}
        aside={
          (tenants.data?.length ?? 0) > 0 && (
            <span class="muted">Slots and keys exclude tenants</span>
          )
        }
      >
        {({ groups, nodes }) => {
          const most = Math.max(1, ...groups.map(({ group }) => loadOf(group) ?? 0));
          const keysOf = (id: number): number | undefined =>
            activity.data?.groups.find(({ group }) => group === id)?.keys;
          return (
            <Table
              rows={groups.map((one) => ({
                ...one,
                owned: current?.groups.find(({ group }) => group === one.group),
                load: loadOf(one.group),
                keys: keysOf(one.group),
              }))}
              id={({ group }) => group}
              empty="No groups."
              columns={[
                {
                  title: "Group",
                  kind: "name",
                  cell: ({ group, leader, refusesWrites, owned }) => (
                    <>
                      <b>Group {group}</b>
                      {leader === 0 && <span class="badge critical">no leader</span>}
                      {fragile.includes(group) && <span class="badge warning">no spare voter</span>}
                      {refusesWrites && <span class="badge critical">rejects writes</span>}
                      {owned !== undefined && owned.state !== "serving" && (
                        <span class="badge">{owned.state}</span>
                      )}
                    </>
                  ),
                },
                {
                  title: "Replicas",
                  kind: "wide",
                  cell: (group) => <Replicas group={group} nodes={nodes} />,
                },
                {
                  title: "Hash slots",
                  cell: ({ owned }) =>
                    owned === undefined ? (
                      "–"
                    ) : (
                      <Meter text={count(owned.slots)} share={owned.slots / HASH_SLOTS} />
                    ),
                },
                {
                  title: "Log entries/s",
                  cell: ({ load }) =>
                    load === null ? (
                      "–"
                    ) : (
                      <Meter text={count(load)} share={Math.round(load) / most} />
                    ),
                },
                {
                  title: "Keys",
                  kind: "number",
                  cell: ({ keys }) => (keys === undefined ? "–" : count(keys)),
                },
                { title: "Log index", kind: "number", cell: ({ chosenSlot }) => count(chosenSlot) },
              ]}
            />
          );
        }}
      </Card>
      <Card title="Slot moves" source={layout}>
        {({ moves }) => <Moves moves={moves} />}
      </Card>
      {layout.data?.balancer && (
        <Card title="Balancer" source={layout}>
          {({ balancer }) => balancer && <Balancing balancer={balancer} />}
        </Card>
      )}
    </>
  );
}

function Nodes({
  view: { nodes, groups, preferredLeaders },
  balancer,
  atMs,
}: {
  readonly atMs: number;
  readonly view: ClusterView;
  readonly balancer: Balancer | null;
}): VNode {
  const most = Math.max(
    1,
    ...(balancer?.nodes ?? []).map(({ requestsPerSecond }) => requestsPerSecond),
  );
  const rows = nodes.map((one) => ({
    ...one,
    outage: one.state === "down" ? outageText(one, atMs) : null,
    load: balancer?.nodes.find(({ node }) => node === one.node && one.state === "up"),
    hosts: groups
      .filter(({ members }) => members.some(({ node }) => node === one.node))
      .map(({ group }) => group),
  }));
  return (
    <Table
      rows={rows}
      id={({ node }) => node}
      empty="No nodes."
      columns={[
        {
          title: "Node",
          kind: "name",
          cell: ({ node, address }) => (
            <>
              <b>Node {node}</b>
              {preferredLeaders?.nodes.includes(node) === true && (
                <span class="badge">preferred leader</span>
              )}
              <div class="muted">{address}</div>
            </>
          ),
        },
        {
          title: "State",
          kind: "wide",
          cell: ({ state, rejected, reason, diskFailure, load, outage }) => (
            <>
              <span class={state === "up" ? "badge good" : "badge critical"}>
                {rejected === true ? "rejected" : state}
              </span>
              {outage !== null && <div class="prose">{outage}</div>}
              {reason !== undefined && <div class="muted">{reason}</div>}
              {diskFailure && <span class="badge critical">disk failing</span>}
              {load?.draining === 1 && <span class="badge warning">draining</span>}
            </>
          ),
        },
        nodes.some(({ zone }) => zone) && { title: "Zone", cell: ({ zone }) => zone || "–" },
        { title: "Version", cell: ({ version }) => version ?? "–" },
        { title: "Leads", cell: ({ leads }) => groupList(leads) },
        { title: "Hosts", cell: ({ hosts }) => groupList(hosts) },
        nodes.some(({ certificates }) => certificates !== undefined) && {
          title: "Certificates",
          cell: (node) => <Certificates node={node} />,
        },
        balancer !== null && {
          title: "Requests/s",
          cell: ({ load }) =>
            load === undefined ? (
              "–"
            ) : (
              <Meter text={count(load.requestsPerSecond)} share={load.requestsPerSecond / most} />
            ),
        },
        balancer !== null && {
          title: "Data",
          kind: "number",
          cell: ({ load }) => (load === undefined ? "–" : bytes(load.bytes)),
        },
      ]}
    />
  );
}

function groupList(groups: readonly number[]): string {
  return groups.length === 0
    ? "–"
    : `${groups.length === 1 ? "group" : "groups"} ${groups.join(", ")}`;
}

/** Shows the certificate that expires first. */
function Certificates({ node: { certificates = [] } }: { readonly node: ViewNode }): VNode {
  const [first] = certificates.toSorted((one, other) => one.validToMs - other.validToMs);
  if (first === undefined) return <>–</>;
  if (first.state === "expired") return <span class="badge critical">expired</span>;
  const isExpiring = certificates.some(({ state }) => state === "expiring");
  return <span class={isExpiring ? "badge warning" : ""}>{duration(first.remainingMs)} left</span>;
}

function Replicas({
  group: { leader, members, hosts = [] },
  nodes,
}: {
  readonly group: ViewGroup;
  readonly nodes: readonly ViewNode[];
}): VNode {
  const planned = hosts.filter((host) => members.every(({ node }) => node !== host));
  return (
    <>
      {members.map((member) => {
        const { node, voter, behind } = member;
        const isDown = nodes.find((one) => one.node === node)?.state === "down";
        const lags = !isDown && isBehind(member);
        const notes = [
          node === leader && "leader",
          !voter && "learner",
          isDown && "down",
          lags && `${count(behind ?? 0)} behind`,
        ];
        const tone = isDown ? "critical" : lags ? "warning" : node === leader ? "accent" : "";
        return (
          <span key={node} class={`badge ${tone}`}>
            {[`node ${node}`, ...notes.filter(Boolean)].join(" · ")}
          </span>
        );
      })}
      {planned.map((node) => (
        <span key={node} class="badge">
          node {node} · planned
        </span>
      ))}
    </>
  );
}

function Moves({ moves }: { readonly moves: readonly Move[] }): VNode {
  return (
    <Table
      rows={moves.toReversed()}
      id={({ id }) => id}
      empty="No active or recent moves."
      columns={[
        {
          title: "Move",
          kind: "name",
          cell: ({ id, subject, reason }) => (
            <>
              <b>#{id}</b> {subject}
              <div class="muted">{reason}</div>
            </>
          ),
        },
        {
          title: "State",
          cell: ({ state }) => <span class={`badge ${MOVE_TONES[state]}`}>{state}</span>,
        },
        {
          title: "Destination",
          cell: ({ to, from }) => (
            <>
              {to === null ? "all groups" : `group ${to}`}
              {from.length > 0 && <div class="muted">from {from.join(", ")}</div>}
            </>
          ),
        },
        {
          title: "Progress",
          // Show only a percentage. The server counts a slot once per tenant, so its counts differ from the move's slot
          // range.
          cell: ({ arrived, slots }) => {
            const share = slots === 0 ? 1 : arrived / slots;
            return <Meter text={`${Math.floor(100 * share)}%`} share={share} />;
          },
        },
        { title: "Duration", kind: "number", cell: ({ elapsedMs }) => duration(elapsedMs) },
        {
          title: "Max pause",
          kind: "number",
          cell: ({ longestPauseMs }) => duration(longestPauseMs),
        },
      ]}
    />
  );
}

function Balancing({
  balancer: { state, detail, warnings, desiredNodes, actions },
}: {
  readonly balancer: Balancer;
}): VNode {
  return (
    <>
      <p>
        <span class={state === "balanced" ? "badge good" : "badge"}>{state}</span>{" "}
        {detail !== "" && `${sentence(detail)}.`}{" "}
        {desiredNodes !== null && `The load needs ${desiredNodes} nodes.`}
      </p>
      {warnings.map((warning) => (
        <p key={warning} class="note warning">
          {sentence(warning)}.
        </p>
      ))}
      <Table
        rows={actions.toReversed()}
        id={(_, index) => index}
        empty="No recent actions."
        columns={[
          { title: "Action", kind: "name", cell: ({ action }) => sentence(action) },
          { title: "Reason", kind: "wide", cell: ({ reason }) => reason },
          { title: "When", kind: "number", cell: ({ ageMs }) => `${duration(ageMs)} ago` },
        ]}
      />
    </>
  );
}
