/**
 * `paxlock status`: queries one node for the status of the whole cluster.
 *
 * Exits with 0 if the cluster is healthy. Prints the reasons and exits with 1 if a group has no leader, a
 * node is down, a disk rejects writes, the history is not being stored or no node responds.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { classify } from "../../admin/errors.ts";
import { formatEndpoint } from "../../base/address.ts";
import type { ClusterView } from "../../commands/paxos/cluster-view.ts";
import { viewCluster } from "../../commands/paxos/cluster-view.ts";
import { vanishedWarnings } from "../../commands/paxos/fleet.ts";
import { historyProblems, historyWarnings } from "../../commands/paxos/history-health.ts";
import type { GroupStatus, NodeStatus } from "../../admin/status.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { withNode } from "../connection/cluster-client.ts";
import {
  type NodeClient,
  NodeUnreachable,
  rejection,
  type NodeAddress,
} from "../connection/node-client.ts";
import {
  askFleet,
  askPeers,
  askStatus,
  askStranded,
  uncheckedAgents,
} from "../connection/node-status.ts";
import {
  PENDING,
  repeat,
  timeSinceFailure,
  untilStopped,
  type Pending,
} from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, complain, EXIT, warn } from "../output/complain.ts";
import { Screen } from "../output/screen.ts";
import { STATUS_COMMAND, STATUS_WAIT_MS } from "../commands/status.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import type { Layout } from "./layout.ts";
import { askLayout } from "./layout.ts";
import { abandonProblems, statusJson, statusText, type ShownView } from "./status-text.ts";
import { askUserHints } from "./unlimited-users.ts";
import { quarantineReason } from "../../admin/divergence.ts";
import { describeDegradation } from "../../admin/health.ts";

const WATCH_INTERVAL_MS = 1_000;

/** How long the nodes are asked again while a group is changing its leader. */
const LEADER_WAIT_MS = 2_000;
const LEADER_POLL_MS = 100;

/** How long a node needs after its start to take over groups and agents without a pause. */
const WARM_UP_MS = 5_000;

interface Asked {
  readonly address: NodeAddress;
  readonly timeoutMs: number;
  readonly json: boolean;
}

export async function status(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, STATUS_COMMAND);
  const address = addressOf(split);
  const timeoutMs = ownNumber(split.own, {
    name: "wait",
    min: 1,
    max: STATUS_WAIT_MS.max,
    otherwise: STATUS_WAIT_MS.default,
  });
  const asked = { address, timeoutMs, json: split.own.has("json") };
  if (split.own.has("quick")) await quick(asked);
  else if (split.own.has("before-stop")) await beforeStop(asked).catch(failed);
  else if (split.own.has("watch")) await watch(asked);
  else await once(asked);
}

/** The health check: exits with 0 if this one node can serve. A healthy node is recognized without a login. */
async function quick({ address, timeoutMs }: Asked): Promise<void> {
  let reason = null as string | null;
  const isHealthy = async (node: NodeClient): Promise<boolean> => {
    const health = await node.call("PAXOS.HEALTH");
    if (!isErrorReply(health)) return typeof health === "string" && /^OK\b/.test(health);
    const { kind } = classify(health);
    if (kind === "cluster-down" || kind === "no-data" || kind === "disk-failure") {
      reason = `${formatEndpoint(node.endpoint)}: ${health.text}`;
    }
    return false;
  };
  // The status gives a more precise reason.
  const diagnose = async (node: NodeClient): Promise<string | null> =>
    cannotServe(await ownStatus(node));
  try {
    if (await withNode({ ...address, user: undefined, password: "" }, isHealthy, timeoutMs)) return;
    reason = (await withNode(address, diagnose, timeoutMs)) ?? reason;
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    reason ??= thrown.message;
  }
  if (reason !== null) throw new CommandFailed(reason);
}

/** Returns the reason why a node cannot serve all requests, or null if it can. */
export function cannotServe({ node, diskFailure, groups, degraded }: NodeStatus): string | null {
  const list = (those: readonly GroupStatus[]): string =>
    those.map(({ group }) => group).join(", ");
  // Checked first, because failed disks also prevent an election.
  const refusing = groups.filter(({ refusesWrites }) => refusesWrites);
  if (refusing.length > 0) {
    const own = diskFailure === "" ? "" : ` (this node's disk: ${diskFailure})`;
    return `node ${node} rejects writes to group ${list(refusing)}: too few disks accept writes${own}`;
  }
  const quarantined = groups.find(({ divergence }) => divergence?.isQuarantined === true);
  if (quarantined !== undefined) return `node ${node}: ${quarantineReason(quarantined.group)}`;
  const leaderless = groups.filter(({ leader }) => leader === 0);
  if (leaderless.length === 0)
    return degraded?.isReady === false ? describeDegradation(node, degraded) : null;
  return (
    `node ${node} cannot reach a leader of group ${list(leaderless)}: it is cut off, or too ` +
    "few nodes are running"
  );
}

export async function beforeStop(asked: Asked): Promise<void> {
  let shown = "";
  const step = async (): Promise<Pending | null> => {
    const obstacle = await tryToStop(asked);
    if (obstacle === null) return null;
    if (obstacle !== shown) process.stdout.write(`waiting: ${obstacle}\n`);
    shown = obstacle;
    return PENDING;
  };
  // Two nodes that check at the same instant both have to retry. The random pause separates them.
  await repeat(step, { pauseMs: () => WATCH_INTERVAL_MS * (0.5 + Math.random()) });
}

/**
 * Returns why the node must keep running, or null. Kubernetes stops a pod whose preStop hook fails, so a connection
 * error is thrown only if the node is down or rejects the login.
 */
export async function tryToStop({
  address,
  timeoutMs,
}: Pick<Asked, "address" | "timeoutMs">): Promise<string | null> {
  try {
    return await withNode(address, askAfterWarmUp, timeoutMs);
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable) || thrown.isRefused) throw thrown;
    return thrown.hasNoData ? null : thrown.message;
  }
}

/** Like {@link askToStop}, but waits for peers that have just started. It waits only once, because one may keep crashing. */
async function askAfterWarmUp(client: NodeClient): Promise<string | null> {
  const obstacle = await askToStop(client);
  if (obstacle !== null) return obstacle;
  const peers = await askPeers(client, await ownStatus(client));
  const [newest] = peers.sort((a, b) => a.uptimeMs - b.uptimeMs);
  if (newest === undefined || newest.uptimeMs >= WARM_UP_MS) return null;
  process.stdout.write(`waiting: node ${newest.node} has only just started\n`);
  await sleep(WARM_UP_MS - newest.uptimeMs);
  return askToStop(client);
}

/** Returns the reason why the node must keep running, or null. */
async function askToStop(client: NodeClient): Promise<string | null> {
  const reply = await client.call("PAXOS.STATUS", "BEFORE-STOP");
  if (!isErrorReply(reply)) {
    for (const text of await strandedByStop(client)) warn(`warning: ${text}`);
    return null;
  }
  if (classify(reply).kind === "try-again") return reply.text.slice("TRYAGAIN ".length);
  throw rejection(client.endpoint, reply.text);
}

/** Returns warnings about the agents that depend on this node and the others that are about to stop. */
async function strandedByStop(client: NodeClient): Promise<string[]> {
  try {
    const { asked, nodes } = await askView(client);
    const leaving = nodes.filter(({ node, stopping }) => node === asked || stopping);
    return await askStranded(
      client,
      leaving.map(({ node }) => node),
    );
  } catch (thrown) {
    return uncheckedAgents(thrown);
  }
}

async function once(asked: Asked): Promise<void> {
  try {
    const { view, layout } = await withNode(asked.address, askCluster, asked.timeoutMs);
    process.stdout.write((asked.json ? statusJson : statusText)(view, layout));
    if (view.problems.length > 0) process.exitCode = EXIT.failed;
  } catch (thrown) {
    failed(thrown);
  }
}

/** Keeps polling while the node is unreachable, because it may be restarting. */
async function watch(asked: Asked): Promise<void> {
  const screen = new Screen(process.stdout);
  await untilStopped(WATCH_INTERVAL_MS, async () => {
    let text: string;
    try {
      const { view, layout } = await withNode(asked.address, askCluster, asked.timeoutMs);
      text = (asked.json ? statusJson : statusText)(view, layout);
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      text = asked.json
        ? `${JSON.stringify({ problems: [thrown.message] })}\n`
        : `! ${thrown.message}\n`;
    }
    if (asked.json) process.stdout.write(text);
    else screen.show(text);
  });
}

/** Gets the status of one node and, through it, of all nodes that it can reach. Rejects with {@link NodeUnreachable}. */
async function askCluster(
  client: NodeClient,
): Promise<{ readonly view: ShownView; readonly layout: Layout | null }> {
  const view = await settledView(() => askView(client));
  // Reading the cluster map needs a leader of group 0. Without one, the request would only time out.
  const hasMap = (view.groups[0]?.leaseMs ?? null) !== null;
  const layout = hasMap ? await askLayout(client) : null;
  const hints = layout === null ? [] : await askUserHints(client);
  const problems = [...view.problems, ...abandonProblems(layout)];
  const hasVanished = view.nodes.some(({ agents }) => agents?.vanished !== undefined);
  const nodes = view.nodes.map(({ node }) => node);
  const vanished = hasVanished ? vanishedWarnings(await askFleet(client, nodes)) : [];
  const warnings = [...view.warnings, ...vanished];
  return { view: { ...view, problems, warnings, ...(hints.length > 0 && { hints }) }, layout };
}

export async function askView(client: NodeClient): Promise<ClusterView> {
  const asked = await ownStatus(client);
  const others = await askPeers(client, asked);
  const view = viewCluster(asked, others);
  return {
    ...view,
    warnings: [...view.warnings, ...historyWarnings([asked, ...others])],
    problems: [...view.problems, ...historyProblems([asked, ...others])],
  };
}

/**
 * Fetches the cluster's status, and retries briefly while a group is changing its leader. Healthy clusters also
 * transfer leadership, which must not be reported as a group without a leader.
 */
export async function settledView(ask: () => Promise<ClusterView>): Promise<ClusterView> {
  const wait = timeSinceFailure(LEADER_WAIT_MS);
  const step = async (): Promise<ClusterView | Pending> => {
    const view = await ask();
    return isChangingLeader(view) && wait.allowsRetry() ? PENDING : view;
  };
  return repeat(step, { pauseMs: LEADER_POLL_MS });
}

/** True if a group has no confirmed leader although a majority of its voters works. */
function isChangingLeader({ nodes, groups }: ClusterView): boolean {
  const working = nodes.filter(({ diskFailure }) => diskFailure === "").map(({ node }) => node);
  return groups.some(({ leaseMs, members }) => {
    const voters = members.filter(({ voter }) => voter);
    // The leader of a group with one voter needs no other node to confirm its leadership.
    if ((leaseMs ?? 0) > 0 || voters.length === 1) return false;
    return voters.filter(({ node }) => working.includes(node)).length > voters.length / 2;
  });
}

export async function ownStatus(client: NodeClient): Promise<NodeStatus> {
  const status = await askStatus(client, null);
  if (typeof status !== "string") return status;
  throw new NodeUnreachable(`${formatEndpoint(client.endpoint)}: ${status}`);
}

/** Health checks expect exit code 1 for an unreachable node too. */
function failed(thrown: unknown): void {
  if (!(thrown instanceof NodeUnreachable)) throw thrown;
  complain(thrown.message, EXIT.failed);
}
