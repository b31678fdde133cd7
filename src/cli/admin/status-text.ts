/** The output of `paxlock status`: the state of the cluster as tables, or as JSON. */
import type {
  ClusterView,
  ViewGroup,
  ViewMember,
  ViewNode,
} from "../../commands/paxos/cluster-view.ts";
import { balanceLines } from "./balance-text.ts";
import { ranges, table } from "../output/columns.ts";
import type { AbandonProgress, GroupSlots, Layout } from "./layout.ts";
import { count, moveText } from "./move-text.ts";
import { otherClusterLines, sideText, stageText } from "./split-text.ts";

export interface ShownView extends ClusterView {
  /** Advice about a setup that works. Absent if there is none. */
  readonly hints?: readonly string[];
}

/** Formats the status as tables, followed by one line for each pending change and each problem. */
export function statusText(view: ShownView, layout: Layout | null = null): string {
  const hosts = view.groups[0]?.hosts;
  const nodes = view.nodes.map((node) => nodeRow(node, view.asked, hosts));
  const head = ["group", "leader", "ballot", "chosen", "applied", "lease", "behind"];
  const nodeHead = ["node", "peer address", "state", "votes", "leads", "version", "feature level"];
  if (hosts !== undefined) {
    head.push("hosts");
    nodeHead.push("zone");
  }
  const groups = view.groups.map((group) => [
    ...groupRow(group),
    ...(layout === null ? [] : slotCells(layout.groups.find((one) => one.group === group.group))),
  ]);
  const changes = [...view.changes, ...(layout === null ? [] : layoutChanges(layout))];
  const warnings = [...view.warnings, ...(layout?.balance?.warnings ?? [])];
  const findings = [...warnings.map((text) => `warning: ${text}`), ...view.problems];
  return [
    `cluster ${view.cluster}, as seen from node ${view.asked}`,
    "",
    ...table(nodeHead, nodes),
    "",
    ...settingLines(view),
    ...table(layout === null ? head : [...head, "state", "hash slots"], groups),
    "",
    ...(layout?.balance === undefined ? [] : balanceLines(layout.balance)),
    ...(layout?.split?.others.length ? [...otherClusterLines(layout.split), ""] : []),
    ...(view.mixed ? [mixedText(view.nodes)] : []),
    ...changes.map((text) => `~ under way: ${text}`),
    ...(view.hints ?? []).map((text) => `~ hint: ${text}`),
    ...(findings.length === 0 ? ["All is well."] : findings.map((text) => `! ${text}`)),
    "",
  ].join("\n");
}

/** Formats a {@link ClusterView} as one line of JSON, with a `layout` field if the layout is known. */
export function statusJson(view: ShownView, layout: Layout | null = null): string {
  return `${JSON.stringify(layout === null ? view : { ...view, layout })}\n`;
}

function settingLines(view: ClusterView): string[] {
  const { featureLevel, upgrade, preferredLeaders, sentinelMaster, groups } = view;
  const supported =
    upgrade === undefined ? "" : `, supported by all nodes: ${upgrade.supportedLevel}`;
  const kept = groups.filter(({ handedOver }) => handedOver).map(({ group }) => group);
  const lines = [
    toleranceText(view),
    ...(featureLevel === null ? [] : [`feature level in use: ${featureLevel}${supported}`]),
    ...(preferredLeaders === undefined
      ? []
      : [`preferred leaders: ${preferenceText(preferredLeaders)}`]),
    ...(kept.length === 0 ? [] : [`leader chosen by PAXOS.HANDOVER: ${named("group", kept)}`]),
    ...(sentinelMaster === undefined
      ? []
      : [`Sentinel master: ${sentinelMaster === 0 ? "none" : `node ${sentinelMaster}`}`]),
    ...view.nodes.flatMap(({ node, agents }) =>
      agents === undefined
        ? []
        : `agents on node ${node}: ${count(agents.agents)} (connections: ${count(agents.streams)}, resumed so far: ${count(agents.resumed)})`,
    ),
  ];
  return [...lines.map((line) => `  ${line}`), ""];
}

function toleranceText({ tolerance }: ClusterView): string {
  const { failures, weakestGroup, workingVoters, voters } = tolerance;
  return `further node failures tolerated: ${failures} (weakest: group ${weakestGroup}, with ${workingVoters} of ${voters} voters working)`;
}

/** `nodes 1, 2` or `zone east (node 3)`. */
function preferenceText({ nodes, zones }: NonNullable<ClusterView["preferredLeaders"]>): string {
  const listed = nodes.length === 0 ? "no nodes" : named("node", nodes);
  return zones.length === 0 ? listed : `${named("zone", zones)} (${listed})`;
}

function named(noun: string, names: readonly (string | number)[]): string {
  return `${noun}${names.length === 1 ? "" : "s"} ${names.join(", ")}`;
}

/** The maximum number of slot ranges, and of tenants, that a row lists. */
const NAMED_MAX = 3;

/** `8,192 (0-8191); tenant orders 16,384`. */
function slotCells(group: GroupSlots | undefined): string[] {
  if (group === undefined) return ["-", "-"];
  const { state, slots, ranges: owned, tenantSlots } = group;
  const runs = owned.map(([first, last]) => (first === last ? `${first}` : `${first}-${last}`));
  const where = runs.length > NAMED_MAX ? `${count(runs.length)} ranges` : runs.join(", ");
  const own = slots === 0 ? "0" : `${count(slots)} (${where})`;
  // A tenant that was never moved separately has the same slots as the default databases, and is not listed.
  const apart = Object.entries(tenantSlots).filter(([, size]) => size !== slots);
  if (apart.length === 0) return [state, own];
  const shares = apart.map(([name, size]) => `tenant ${name} ${count(size)}`);
  return [
    state,
    `${own}; ${apart.length > NAMED_MAX ? `${apart.length} tenants` : shares.join(", ")}`,
  ];
}

function layoutChanges({ groups, moves, balance, split }: Layout): string[] {
  const being = (state: string, done: string): string[] => {
    const those = groups.filter((group) => group.state === state).map(({ group }) => group);
    if (those.length === 0) return [];
    const names = ranges(those);
    return [`${those.length === 1 ? `group ${names} is` : `groups ${names} are`} being ${done}`];
  };
  const isSplitting = split !== undefined && split.stage !== "none";
  return [
    ...being("founding", "created"),
    ...being("emptying", "emptied"),
    ...moves.filter(({ state }) => state === "moving").map(moveText),
    ...(isSplitting ? [`split of ${sideText(split)}: ${stageText(split)}`] : []),
    ...(balance?.state === "working" && !isSplitting ? [`balancer: ${balance.detail}`] : []),
  ];
}

/** Lists the abandoned groups whose hash slots are unavailable, because they are still being recovered or are frozen. */
export function abandonProblems(layout: Layout | null): string[] {
  const describe = ({ group, state, holdMs, detail }: AbandonProgress): string => {
    const start = `the hash slots of abandoned group ${group}`;
    if (state === "held") return `${start} open in ${Math.ceil(holdMs / 1000)} s`;
    return `${start} are being recovered${detail === "" ? "" : `: ${detail}`}`;
  };
  return (layout?.abandoned ?? []).filter(({ state }) => state !== "recovered").map(describe);
}

/** `voters` lists the nodes that should vote in group 0. Without placement, all nodes should. */
function nodeRow(
  { node, address, state, rejected, voter, leads, version, featureLevel, zone }: ViewNode,
  asked: number,
  voters: readonly number[] | undefined,
): string[] {
  return [
    String(node),
    address === "" ? "-" : address,
    node === asked ? `${state}, asked` : rejected === true ? "rejected" : state,
    voter ? "yes" : voters?.includes(node) === false ? "no" : "not yet",
    leads.length === 0 ? "none" : `${leads.length === 1 ? "group" : "groups"} ${ranges(leads)}`,
    version ?? "-",
    String(featureLevel ?? "-"),
    ...(zone === undefined ? [] : [zone || "-"]),
  ];
}

/** Lists the nodes of each release. */
function mixedText(nodes: readonly ViewNode[]): string {
  const byRelease = new Map<string, number[]>();
  const known = nodes.filter((node) => node.version !== null || node.featureLevel !== null);
  for (const { node, version, featureLevel } of known) {
    const level = featureLevel === null ? "" : ` (feature level ${featureLevel})`;
    const release = `${version ?? "an unknown version"}${level}`;
    byRelease.set(release, [...(byRelease.get(release) ?? []), node]);
  }
  const parts = [...byRelease].map(
    ([release, ids]) => `${release} on ${ids.length === 1 ? "node" : "nodes"} ${ids.join(", ")}`,
  );
  const levels = new Set(known.map(({ featureLevel }) => featureLevel));
  const effect = levels.size > 1 ? " New features stay off until every node supports them." : "";
  return `~ mixed cluster: ${parts.join("; ")}.${effect}`;
}

function groupRow(group: ViewGroup): string[] {
  const { leader, ballot, chosenSlot, appliedSlot, leaseMs, members, hosts } = group;
  return [
    String(group.group),
    leader === 0 ? "none" : String(leader),
    ballot,
    String(chosenSlot),
    String(appliedSlot),
    leaseText(group, leaseMs),
    members
      .filter(({ node }) => node !== leader)
      .map((member) => memberText(member, group))
      .join(", ") || "-",
    ...(hosts === undefined ? [] : [ranges(hosts)]),
  ];
}

function leaseText({ members }: ViewGroup, leaseMs: number | null): string {
  // A single voter needs no lease.
  if (leaseMs === null || members.filter(({ voter }) => voter).length <= 1) return "-";
  return `${leaseMs} ms`;
}

/** `n3 0` normally, or the progress of a future voter: `n4 catching up, 1200 of 4800 (25 %)`. */
function memberText(
  { node, voter, chosenSlot, behind }: ViewMember,
  { chosenSlot: leaderIndex, hosts }: ViewGroup,
): string {
  if (voter || hosts?.includes(node) === false) return `n${node} ${behind ?? "?"}`;
  if (chosenSlot === null) return `n${node} catching up, no progress reported yet`;
  const percent =
    leaderIndex === 0 ? 100 : Math.floor((Math.min(chosenSlot, leaderIndex) / leaderIndex) * 100);
  return `n${node} catching up, ${chosenSlot} of ${leaderIndex} (${percent} %)`;
}
