/**
 * `paxlock status`: queries one node for the status of the whole cluster.
 *
 * Exits with 0 if the cluster is healthy. Prints the reasons and exits with 1 if a group has no leader, a
 * node is down, a disk rejects writes, the history is not being stored or no node responds.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { formatEndpoint } from "../../base/address.ts";
import type { GroupStatus, NodeStatus } from "../../commands/paxos/paxos-status.ts";
import { readStatus } from "../../commands/paxos/paxos-status.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { ClusterView } from "../../commands/paxos/cluster-view.ts";
import { viewCluster } from "../../commands/paxos/cluster-view.ts";
import { historyProblems, historyWarnings } from "../../commands/paxos/history-health.ts";
import { stopObstacle } from "../../commands/paxos/stop-check.ts";
import { complain, EXIT, warn } from "../output/complain.ts";
import type { Layout } from "./layout.ts";
import { askLayout } from "./layout.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { NodeClient, NodeUnreachable, rejection } from "../connection/node-client.ts";
import { STATUS_COMMAND, STATUS_WAIT_MS } from "../own-commands.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import { Screen } from "../output/screen.ts";
import { abandonProblems, statusJson, statusText } from "./status-text.ts";
import { addressOf } from "../connection/target.ts";
import { stopSignal } from "../unless-stopped.ts";

const WATCH_INTERVAL_MS = 1_000;

/** How long the nodes are asked again while a group is changing its leader. */
const LEADER_WAIT_MS = 2_000;
const LEADER_POLL_MS = 100;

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
  let reason: string | null = null;
  try {
    const probe = await NodeClient.open({ ...address, user: undefined, password: "" }, timeoutMs);
    const health = await probe.call("PAXOS.HEALTH").finally(() => {
      probe.close();
    });
    if (typeof health === "string" && /^OK\b/.test(health)) return;
    if (isErrorReply(health) && /^(CLUSTERDOWN|MISCONF) /.test(health.text)) {
      reason = `${formatEndpoint(probe.endpoint)}: ${health.text}`;
    }
    // The status gives a more precise reason, and is the only way to ask a node of release 0.1.0.
    const client = await NodeClient.open(address, timeoutMs);
    const status = await askStatus(client, null);
    client.close();
    if (typeof status === "string") reason ??= `${formatEndpoint(client.endpoint)}: ${status}`;
    else reason = cannotServe(status);
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    reason ??= thrown.message;
  }
  if (reason !== null) complain(reason, EXIT.failed);
}

/** Returns the reason why a node cannot serve all requests, or null if it can. */
export function cannotServe({ node, diskFailure, groups }: NodeStatus): string | null {
  const list = (those: readonly GroupStatus[]): string =>
    those.map(({ group }) => group).join(", ");
  // Checked first, because failed disks also prevent an election.
  const refusing = groups.filter(({ refusesWrites }) => refusesWrites);
  if (refusing.length > 0) {
    const own = diskFailure === "" ? "" : ` (this node's disk: ${diskFailure})`;
    return `node ${node} rejects writes to group ${list(refusing)}: too few disks accept writes${own}`;
  }
  const leaderless = groups.filter(({ leader }) => leader === 0);
  if (leaderless.length === 0) return null;
  return (
    `node ${node} cannot reach a leader of group ${list(leaderless)}: it is cut off, or too ` +
    "few nodes are running"
  );
}

async function beforeStop(asked: Asked): Promise<void> {
  // Two nodes that check at the same instant both have to retry. The random pause separates them.
  for (let shown = ""; ; await sleep(WATCH_INTERVAL_MS * (0.5 + Math.random()))) {
    const obstacle = await tryToStop(asked);
    if (obstacle === null) return;
    if (obstacle !== shown) process.stdout.write(`waiting: ${obstacle}\n`);
    shown = obstacle;
  }
}

/** A preStop hook that fails lets the pod stop, so only a node that is down or rejects the login ends the wait. */
async function tryToStop({ address, timeoutMs }: Asked): Promise<string | null> {
  let client: NodeClient | null = null;
  try {
    client = await NodeClient.open(address, timeoutMs);
    return await askToStop(client);
  } catch (thrown) {
    if (thrown instanceof NodeUnreachable && !thrown.isRefused) return thrown.message;
    throw thrown;
  } finally {
    client?.close();
  }
}

/** Returns the reason why the node must keep running, or null. */
async function askToStop(client: NodeClient): Promise<string | null> {
  const reply = await client.call("PAXOS.STATUS", "BEFORE-STOP");
  if (!isErrorReply(reply)) return null;
  // Releases before 0.6.0 take the word for a node id.
  if (reply.text.includes("a node id is a whole number")) {
    const obstacle = stopObstacle(await settledView(() => askView(client)));
    if (obstacle === null) {
      warn("warning: a node before version 0.6.0 cannot keep other nodes from stopping with it");
    }
    return obstacle;
  }
  if (reply.text.startsWith("TRYAGAIN ")) return reply.text.slice("TRYAGAIN ".length);
  throw rejection(client.endpoint, reply.text);
}

async function once(asked: Asked): Promise<void> {
  try {
    const { view, layout } = await askCluster(asked.address, asked.timeoutMs);
    process.stdout.write((asked.json ? statusJson : statusText)(view, layout));
    if (view.problems.length > 0) process.exitCode = EXIT.failed;
  } catch (thrown) {
    failed(thrown);
  }
}

/** Keeps polling while the node is unreachable, because it may be restarting. */
async function watch(asked: Asked): Promise<void> {
  const stop = stopSignal();
  const screen = new Screen(process.stdout);
  while (!stop.aborted) {
    let text: string;
    try {
      const { view, layout } = await askCluster(asked.address, asked.timeoutMs);
      text = (asked.json ? statusJson : statusText)(view, layout);
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      text = asked.json
        ? `${JSON.stringify({ problems: [thrown.message] })}\n`
        : `! ${thrown.message}\n`;
    }
    if (asked.json) process.stdout.write(text);
    else screen.show(text);
    await sleep(WATCH_INTERVAL_MS, null, { signal: stop }).catch(() => null);
  }
}

/** Gets the status of one node and, through it, of all nodes that it can reach. Rejects with {@link NodeUnreachable}. */
async function askCluster(
  address: NodeAddress,
  timeoutMs: number,
): Promise<{ readonly view: ClusterView; readonly layout: Layout | null }> {
  const client = await NodeClient.open(address, timeoutMs);
  try {
    const view = await settledView(() => askView(client));
    // Reading the cluster map needs a leader of group 0. Without one, the request would only time out.
    const hasMap = (view.groups[0]?.leaseMs ?? null) !== null;
    const layout = hasMap ? await askLayout(client) : null;
    return { view: { ...view, problems: [...view.problems, ...abandonProblems(layout)] }, layout };
  } finally {
    client.close();
  }
}

async function askView(client: NodeClient): Promise<ClusterView> {
  const asked = await askStatus(client, null);
  if (typeof asked === "string") {
    throw new NodeUnreachable(`${formatEndpoint(client.endpoint)}: ${asked}`);
  }
  const others: NodeStatus[] = [];
  for (const { node, connected } of asked.nodes) {
    if (node === asked.node || !connected) continue;
    const other = await askStatus(client, node);
    // A node that has just become unreachable is left out, so the view shows it as down.
    if (typeof other !== "string") others.push(other);
  }
  const view = viewCluster(asked, others);
  return {
    ...view,
    warnings: [...view.warnings, ...historyWarnings([asked, ...others])],
    problems: [...view.problems, ...historyProblems([asked, ...others])],
  };
}

/** A healthy cluster transfers leadership on its own, and a view from that moment would show a group without a leader. */
export async function settledView(ask: () => Promise<ClusterView>): Promise<ClusterView> {
  let view = await ask();
  const endMs = performance.now() + LEADER_WAIT_MS;
  while (isChangingLeader(view) && performance.now() < endMs) {
    await sleep(LEADER_POLL_MS);
    view = await ask();
  }
  return view;
}

/** True if a group has no confirmed leader although a majority of its voters works. */
function isChangingLeader({ nodes, groups }: ClusterView): boolean {
  const working = nodes.filter(({ diskFailure }) => diskFailure === "").map(({ node }) => node);
  return groups.some(({ leaseMs, members }) => {
    const voters = members.filter(({ voter }) => voter);
    // A sole voter needs no confirmation.
    if ((leaseMs ?? 0) > 0 || voters.length === 1) return false;
    return voters.filter(({ node }) => working.includes(node)).length > voters.length / 2;
  });
}

/** Gets a node's status through the connected node. Returns a string that describes the problem if that fails. */
export async function askStatus(
  client: NodeClient,
  node: number | null,
): Promise<NodeStatus | string> {
  const reply = await client.call("PAXOS.STATUS", ...(node === null ? [] : [String(node)]));
  if (isErrorReply(reply)) return reply.text;
  return readStatus(reply) ?? "this version cannot parse the reply to PAXOS.STATUS";
}

function failed(thrown: unknown): void {
  if (!(thrown instanceof NodeUnreachable)) throw thrown;
  complain(thrown.message, EXIT.failed);
}
