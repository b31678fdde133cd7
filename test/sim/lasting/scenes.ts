/** The lasting faults. Each scene draws a severity, starts its fault, never ends it, and states the progress due. */
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import type { SimNode } from "../sim-node.ts";
import { NotAlive } from "../simulation.ts";
import type { LastingKind } from "../swarm.ts";
import type { Stage } from "./stage.ts";

/** Three times the longest request without a fault: four messages, two disk writes and a relay interval. */
const NEAR_NORMAL_MS = 30;

/**
 * The time that the cluster gets to work around a sick node, and the time for which it is then observed.
 *
 * Allowed by monitoring.md: "A node that is degraded or repeatedly isolated hands over the leadership of its groups."
 */
const SETTLE_MS = 10_000;
const OBSERVE_MS = 6_000;

const TRANSFER_FACTOR_MAX = 1.5;

/** With one sick node, the clients of the others get no error, and their latency returns to normal. */
function expectHealthyMajority(
  stage: Stage,
  sick: SimNode,
  { settleMs = SETTLE_MS, receivesLate = false } = {},
): void {
  const { progress, nowMs } = stage;
  const healthy = stage.allBut(sick);
  stage.pass(settleMs + OBSERVE_MS);
  progress.checkElections(nowMs, 2);
  progress.checkRequests(healthy, nowMs, DEFAULT_TIMINGS.requestTimeoutMs);
  progress.checkRequests(healthy, nowMs + settleMs, NEAR_NORMAL_MS);
  progress.checkElections(nowMs + settleMs, 0, receivesLate ? sick : undefined);
  progress.checkStayedReady(healthy, nowMs + settleMs);
}

/** One disk is slow, hangs or is full. */
function disk(stage: Stage): void {
  const node = stage.pickVictim();
  if (stage.random.chance(1, 8)) node.disk.fullUntilUs = Infinity;
  else node.disk.addedUs = 1000 * stage.sweep("fsync in ms", 20, 40_000);
  expectHealthyMajority(stage, node);
}

/** One node gets only a part of its CPU time. */
function cpu(stage: Stage): void {
  const node = stage.pickVictim();
  stage.throttle(
    node,
    stage.sweep("period in ms", 100, 2_000),
    stage.sweep("CPU share in %", 5, 40),
  );
  expectHealthyMajority(stage, node);
}

/** One node's links are slower than the load. */
function link(stage: Stage): void {
  const node = stage.pickVictim();
  const kilobits = stage.sweep("kbit/s", 50, 200);
  stage.cluster.network.limit(node.id, kilobits / 1000);
  const loadKilobits = (kilobits * stage.sweep("load in %", 120, 800)) / 100;
  const writers = stage.allBut(node).slice(0, stage.random.between(1, 2));
  stage.notes.push(`writers: ${writers.length}`);
  for (const writer of writers) stage.load(writer, loadKilobits / writers.length);
  // Requests that are queued on a leader's link may time out before the leadership has moved.
  // Allowed by monitoring.md: "A node is degraded if, for three seconds, one of these measurements exceeds both its
  // threshold and four times that of a majority of the nodes."
  if (stage.groups.some((group) => stage.leaderOf(group) === node)) stage.pass(2 * SETTLE_MS);
  expectHealthyMajority(stage, node, { settleMs: 2 * SETTLE_MS, receivesLate: true });
}

/** The preferred leader keeps losing its network. */
function flapping(stage: Stage): void {
  const node = stage.node(1);
  const downMs = stage.sweep("outage in ms", 900, 4_000);
  const periodMs = downMs + stage.sweep("uptime in ms", 3_000, 9_000);
  stage.every(periodMs, () => stage.cluster.events.in(downMs * 1000, stage.isolate(node)));
  expectHealthyMajority(stage, node, { settleMs: 2 * periodMs });
}

/** The leader dies, and every remaining majority has a slow disk. */
function election(stage: Stage): void {
  const { cluster, random, progress } = stage;
  const fsyncMs = stage.sweep("fsync in ms", 200, 1_900);
  const others = stage.allBut(stage.node(1));
  const slow = random.between(Math.ceil(others.length / 2), others.length);
  stage.notes.push(`slow disks: ${slow}`);
  for (const node of random.pick([others, others.toReversed()]).slice(0, slow))
    node.disk.addedUs = 1000 * fsyncMs;
  stage.pass(random.below(2_000));
  stage.node(1).retired = true;
  stage.node(1).kill();
  stage.until("a slow majority elects a leader", 3_000 + 10 * fsyncMs, () =>
    stage.groups.every((group) => stage.leaderOf(group) !== undefined),
  );
  const { nowMs } = stage;
  stage.pass(SETTLE_MS);
  progress.checkElections(nowMs, 1);
  progress.checkSomeRequests(cluster.living, nowMs);
}

/** All nodes are equally slow. They stay ready, and the leaders stay. */
function uniform(stage: Stage): void {
  const { cluster, progress, nowMs } = stage;
  if (stage.random.chance(1, 2)) {
    const fsyncMs = stage.sweep("fsync in ms", 50, 1_200);
    for (const node of cluster.nodes) node.disk.addedUs = 1000 * fsyncMs;
  } else {
    const periodMs = stage.sweep("period in ms", 100, 300);
    const percent = stage.sweep("CPU share in %", 20, 80);
    for (const node of cluster.nodes)
      cluster.events.in(stage.random.below(periodMs * 1000), () =>
        stage.throttle(node, periodMs, percent),
      );
  }
  stage.pass(SETTLE_MS);
  progress.checkElections(nowMs, 0);
  progress.checkStayedReady(cluster.nodes, nowMs);
  progress.checkRequests(cluster.nodes, nowMs, DEFAULT_TIMINGS.requestTimeoutMs);
}

/** All links are slow, and a burst of proposals occupies them for longer than an election timeout. */
function burst(stage: Stage): void {
  const { cluster, progress, nowMs } = stage;
  const kilobits = stage.sweep("kbit/s", 1_000, 2_000);
  const burstMs = stage.sweep("burst in ms", 700, 3_000);
  const entries = stage.random.pick([1, 6]);
  stage.notes.push(`entries: ${entries}`);
  const inputs = cluster.nodes.map(({ id }) => cluster.network.limit(id, kilobits / 1000));
  for (let entry = 0; entry < entries; entry += 1) {
    // Group 0 owns this key. The pause keeps the writes in separate entries.
    stage.write(stage.node(1), "b", Math.round((kilobits * burstMs) / 8 / entries));
    cluster.events.runUntil(cluster.events.nowUs + 10_000);
  }
  // Allowed by reference/consistency.md: "A write that occupies the links for longer than the election timeout causes
  // an election."
  if (entries === 1) {
    // No heartbeat can overtake an entry, so there is an election, whose promises carry the entry again.
    const settleMs = SETTLE_MS + 5 * burstMs;
    stage.pass(settleMs + 2_000);
    progress.checkRequests(cluster.nodes, nowMs + settleMs, 100);
    return;
  }
  stage.pass(burstMs + 1_000);
  progress.checkElections(nowMs, 0);
  progress.checkRequests(cluster.nodes, nowMs, burstMs + 500);
  for (const { bytes } of inputs) checkTransfer(bytes, stage.writtenBytes);
}

/** A follower returns over a link that is slow, but faster than the load. */
function lagging(stage: Stage): void {
  const { cluster, progress } = stage;
  const [writer, node] = [stage.node(1), stage.node(cluster.nodes.length)];
  const kilobits = stage.sweep("kbit/s", 700, 20_000);
  const loadKilobits = Math.min(kilobits / 2, stage.sweep("load in kbit/s", 20, 1_000));
  const valueBytes = stage.sweep("value in bytes", 8_000, 300_000);
  const reconnect = stage.isolate(node);
  for (const { id } of stage.allBut(node)) cluster.network.breakLink(id, node.id);
  while (stage.writtenBytes < 1_200_000 * stage.groups.length) {
    stage.write(writer, `key-${stage.writtenBytes}`, valueBytes);
    cluster.events.runUntil(cluster.events.nowUs + 5_000);
  }
  stage.pass(200);
  const idealMs = (8 * stage.writtenBytes) / (kilobits - loadKilobits);
  const input = cluster.network.limit(node.id, kilobits / 1000);
  const { nowMs } = stage;
  reconnect();
  stage.load(writer, loadKilobits);
  stage.pass(500);
  const goals = writer.core?.replica.groups.map(({ machine }) => machine.appliedIndex) ?? [];
  stage.until("a lagging node catches up", 2_000 + TRANSFER_FACTOR_MAX * idealMs, () =>
    goals.every((goal, id) => {
      const { machine, paxos } = node.core?.replica.group(id) ?? {};
      return (machine?.appliedIndex ?? 0) >= goal && paxos?.missingEntries === 0;
    }),
  );
  stage.pass(1_000);
  checkTransfer(input.bytes, stage.writtenBytes);
  progress.checkElections(nowMs, 0);
  progress.checkRequests(stage.allBut(node), nowMs, NEAR_NORMAL_MS + valueBytes / 64_000);
  // A value cannot be split, so the node's own clients may have to wait for a few.
  const queueMs = 1_000 + (3 * 8 * valueBytes) / kilobits;
  if (queueMs < 3_000) progress.checkRequests([node], nowMs + 500, queueMs);
}

function checkTransfer(bytes: number, neededBytes: number): void {
  if (bytes > TRANSFER_FACTOR_MAX * neededBytes)
    throw new NotAlive(
      `data is sent once: a node needed ${neededBytes} bytes, and was sent ${bytes}`,
    );
}

/** A run of the kind `snapshot` keeps a short log. */
export const SCENES: Readonly<Record<LastingKind, (stage: Stage) => void>> = {
  ...{ disk, cpu, link, flapping, election, uniform, burst },
  ...{ "catch-up": lagging, snapshot: lagging },
};
