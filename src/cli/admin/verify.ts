/** `paxlock verify`: compares the whole state of all replicas. Exits with 1 if one differs or cannot be compared. */
import { setTimeout as sleep } from "node:timers/promises";
import { divergenceProblems, findingsOf } from "../../admin/divergence.ts";
import { VERIFY_STEP } from "../../admin/replies.ts";
import type { NodeStatus } from "../../admin/status.ts";
import type { GroupId, LogIndex, NodeId } from "../../base/ids.ts";
import { type ClusterClient, withCluster } from "../connection/cluster-client.ts";
import { askPeers, askStatus } from "../connection/node-status.ts";
import { follow, PENDING, type Pending, timeSinceProgress } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, EXIT, Unavailable } from "../output/complain.ts";
import { VERIFY_COMMAND } from "../commands/verify.ts";
import { splitOptions } from "../own-options.ts";

/** The pause after a step is this multiple of its duration, which leaves most of each node's time to its clients. */
const PAUSE_FACTOR = 2;

/** A longer step has mostly waited for the network or a leader. */
const STEP_MS_MAX = 100;

const STEP_PAUSE_MS = 10;

const POLL_MS = 250;

/** How long the replicas may take to compare the last step. They report about once per second. */
const AGREEMENT_WAIT_MS = 10_000;

const HINT = "the comparison is incomplete";

interface Result {
  readonly text: string;
  readonly isEqual: boolean;
}

export async function verify(argv: readonly string[]): Promise<void> {
  const results = await withCluster(addressOf(splitOptions(argv, VERIFY_COMMAND)), compare);
  for (const { text, isEqual } of results) process.stdout.write(`${isEqual ? "" : "! "}${text}\n`);
  if (!results.every(({ isEqual }) => isEqual)) process.exitCode = EXIT.failed;
}

async function compare(cluster: ClusterClient): Promise<Result[]> {
  const indexes = await scan(cluster);
  const wait = timeSinceProgress(AGREEMENT_WAIT_MS);
  const step = async (): Promise<Result[] | Pending> => {
    const statuses = await askAll(cluster);
    const results = [...indexes].map(([group, index]) => resultOf(statuses, group, index));
    const isFinal = results.every((result) => result.isFinal);
    return isFinal || !wait.allowsRetry() ? results : PENDING;
  };
  return follow(step, { pauseMs: POLL_MS, hint: HINT });
}

/** Returns the log index of each group's last step, or Infinity if a mismatch has ended the group's scan. */
async function scan(cluster: ClusterClient): Promise<Map<GroupId, LogIndex>> {
  const groups = (await askAll(cluster))[0].groups.map(({ group }) => group);
  const indexes = new Map<GroupId, LogIndex>();
  let cursor = 0;
  const step = async (): Promise<Map<GroupId, LogIndex> | Pending> => {
    const group = groups[indexes.size];
    if (group === undefined) return indexes;
    const startMs = performance.now();
    const next = await scanStep(cluster, group, cursor);
    await sleep(PAUSE_FACTOR * Math.min(performance.now() - startMs, STEP_MS_MAX));
    ({ cursor } = next);
    if (cursor === 0) indexes.set(group, next.index);
    return PENDING;
  };
  return follow(step, { pauseMs: STEP_PAUSE_MS, hint: HINT });
}

async function scanStep(
  cluster: ClusterClient,
  group: GroupId,
  cursor: number,
): Promise<{ readonly cursor: number; readonly index: LogIndex }> {
  try {
    const step = VERIFY_STEP.decode(await cluster.request("PAXOS.VERIFY", `${group}`, `${cursor}`));
    if (step === undefined) throw new CommandFailed("cannot parse the reply to PAXOS.VERIFY");
    return step;
  } catch (thrown) {
    if (!(thrown instanceof Unavailable)) throw thrown;
    if (!findingsOf(await askAll(cluster)).some((finding) => finding.group === group)) throw thrown;
    return { cursor: 0, index: Infinity };
  }
}

function resultOf(
  statuses: readonly NodeStatus[],
  group: GroupId,
  index: LogIndex,
): Result & { readonly isFinal: boolean } {
  const findings = findingsOf(statuses).filter((finding) => finding.group === group);
  const [problem] = divergenceProblems(findings);
  if (problem !== undefined) {
    const isFinal = findings.some(({ mismatches }) => mismatches.some((one) => one.isOutvoted));
    return { text: problem, isEqual: false, isFinal };
  }
  const { members, equal } = agreementAt(statuses, group, index);
  const missing = members.filter((node) => !equal.has(node));
  const isEqual = members.length > 0 && missing.length === 0;
  const outcome = isEqual
    ? members.length === 1
      ? "there is only one replica"
      : `the replicas on nodes ${members.join(", ")} are equal`
    : `could not compare the replica on node ${missing.join(", ") || "?"}, which is down or lags`;
  return { text: `group ${group}: ${outcome}`, isEqual, isFinal: isEqual };
}

/** Finds the members that agree at `index` or later with the most advanced replica. Either of the two may report it. */
function agreementAt(
  statuses: readonly NodeStatus[],
  group: GroupId,
  index: LogIndex,
): { readonly members: NodeId[]; readonly equal: Set<NodeId> } {
  const replicas = statuses
    .flatMap(({ node, groups }) => groups.map((status) => ({ ...status, node })))
    .filter((status) => status.group === group)
    .sort((a, b) => b.appliedIndex - a.appliedIndex);
  const first = replicas.find(({ hosted }) => hosted !== false);
  const pairs = replicas.flatMap(({ node, members }) =>
    members.filter(({ agreedIndex = 0 }) => agreedIndex >= index).map((peer) => [node, peer.node]),
  );
  const equal = first
    ? [first.node, ...pairs.filter((pair) => pair.includes(first.node)).flat()]
    : [];
  const { members = [] } = first ?? replicas[0] ?? {};
  return { members: members.map(({ node }) => node), equal: new Set(equal) };
}

async function askAll(cluster: ClusterClient): Promise<[NodeStatus, ...NodeStatus[]]> {
  const node = await cluster.connect();
  const own = await askStatus(node, null);
  if (typeof own === "string") throw new CommandFailed(own);
  return [own, ...(await askPeers(node, own))];
}
