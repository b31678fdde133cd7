/** The procedures of `docs/kubernetes.md`, with processes in place of pods. One lock is held throughout. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { NodeStatus } from "../../src/commands/paxos-status.ts";
import { readStatus } from "../../src/commands/paxos-status.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import type { Labels } from "./manifest.ts";
import { podVariables } from "./manifest.ts";
import { Pods } from "./pods.ts";

const COMMAND_LIMIT_MS = 60_000;

async function ask(pods: Pods, ordinal: number, ...words: readonly string[]): Promise<unknown> {
  const client = await pods.client(ordinal);
  return client.call(...words).finally(() => client.close());
}

async function statusOf(pods: Pods, ordinal: number): Promise<NodeStatus> {
  return present(readStatus(await ask(pods, ordinal, "PAXOS.STATUS")), "the status is readable");
}

/** Waits for the pods, checks that they are exactly the voters and protect the lock, and returns their node IDs. */
async function settled(pods: Pods, ordinals: readonly number[]): Promise<number[]> {
  await pods.untilReady(...ordinals);
  const ids: number[] = [];
  for (const ordinal of ordinals) {
    await pods.pod(ordinal).until(async () => {
      return (await ask(pods, ordinal, "GET", "job")) === "holder" || null;
    });
    assert.is.not(await ask(pods, ordinal, "SET", "job", "rival", "NX"), "OK");
    ids.push((await statusOf(pods, ordinal)).node);
  }
  const { nodes } = await statusOf(pods, 3);
  assert.equal(
    nodes.map(({ node, address, voter }) => `${node} ${address} ${voter}`).sort(),
    ordinals.map((ordinal, at) => `${ids[at]} ${pods.peerAddress(ordinal)} true`).sort(),
  );
  return ids;
}

/** The manifest of release 0.4.0 took the node ID from the ordinal. */
function releasedVariables(ordinal: number, bootstrapMap: Labels): Labels {
  const entries = Object.entries(podVariables(`paxlock-${ordinal}`, bootstrapMap));
  const kept = entries.filter(([name]) => !/_(AUTO_JOIN|PEER_ADDRESS)$/.test(name));
  return { ...Object.fromEntries(kept), PAXLOCK_NODE_ID: String(ordinal) };
}

/** A majority of the initial members has empty volumes, and must not form a cluster. */
async function startWithoutBootstrap(pods: Pods): Promise<void> {
  for (const ordinal of [1, 2]) pods.start(ordinal);
  for (const ordinal of [1, 2]) {
    const pod = pods.pod(ordinal);
    await pod.until(() => pod.stdout.includes("waiting for a node ID") || null);
    assert.ok(await pods.passes(ordinal, "livenessProbe"));
    assert.not.ok(await pods.passes(ordinal, "readinessProbe"));
  }
  for (const ordinal of [1, 2]) await pods.stop(ordinal, "SIGTERM");
}

async function bootstrap(pods: Pods): Promise<void> {
  pods.bootstrapMap = { PAXLOCK_BOOTSTRAP: "yes", PAXLOCK_BOOTSTRAP_WAIT: "0" };
  pods.start(3, releasedVariables(3, pods.bootstrapMap));
  pods.start(2);
  await pods.untilReady(2, 3);
  assert.is(await ask(pods, 2, "SET", "job", "holder", "NX", "PX", "3600000"), "OK");
  pods.start(1);
  assert.equal(await settled(pods, [1, 2, 3]), [1, 2, 3]);
  pods.bootstrapMap = {};
}

async function loseVolumeDuringRollout(pods: Pods): Promise<void> {
  await pods.loseVolume(1);
  const hook = pods.preStop(3);
  await hook.until(() => hook.stdout.includes("only 1 of the 3 voters") || null);
  pods.start(1);
  assert.is((await hook.waitForExit(COMMAND_LIMIT_MS)).code, 0);
  assert.is(hook.stderr, "");
  await pods.stop(3, "SIGTERM");
  assert.is(await ask(pods, 2, "SET", "other", "x"), "OK");
  pods.start(3);
  assert.equal(await settled(pods, [1, 2, 3]), [4, 2, 3]);
}

async function scaleUpAndDown(pods: Pods): Promise<number[]> {
  for (const ordinal of [4, 5, 6]) pods.start(ordinal);
  const added = (await settled(pods, [1, 2, 3, 4, 5, 6])).slice(3);
  assert.equal([...added].sort(), [5, 6, 7]);
  for (const id of added) {
    await pods
      .pod(3)
      .until(async () => (await ask(pods, 3, "PAXOS.REMOVENODE", `${id}`)) === "OK" || null);
  }
  for (const ordinal of [4, 5, 6]) await pods.stop(ordinal, "SIGTERM");
  return added;
}

/** All pods start at once. Pod 2 has an empty volume, and pods 4 and 5 have the volumes of removed nodes. */
async function scaleUpAfterOutage(pods: Pods, added: readonly number[]): Promise<void> {
  await pods.loseVolume(2);
  for (const ordinal of [1, 3]) await pods.stop(ordinal);
  for (const ordinal of [1, 2, 3, 4, 5]) pods.start(ordinal);
  assert.equal(await settled(pods, [1, 2, 3, 4, 5]), [4, 8, 3, ...added.slice(0, 2)]);
}

suite(
  "docker/kubernetes",
  (test) => {
    test("a lock survives lost volumes, a rollout, scaling and a full outage", () =>
      withTemporaryDirectory(async (directory) => {
        const pods = await Pods.create(directory);
        try {
          await startWithoutBootstrap(pods);
          await bootstrap(pods);
          await loseVolumeDuringRollout(pods);
          await scaleUpAfterOutage(pods, await scaleUpAndDown(pods));
        } catch (thrown) {
          console.error(pods.describe());
          throw thrown;
        } finally {
          await pods.destroy();
        }
      }));
  },
  { timeoutMs: 180_000 },
);
