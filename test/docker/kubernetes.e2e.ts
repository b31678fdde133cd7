/** The procedures of `docs/kubernetes.md`, with processes in place of pods. One lock is held throughout. */
// runner: release
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { NodeStatus } from "../../src/admin/status.ts";
import { readStatus } from "../../src/admin/status.ts";
import { JOIN_FILE } from "../../src/storage/format.ts";
import { printed } from "../sdk/printed.ts";
import type { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../transport/support.ts";
import type { Labels } from "./manifest.ts";
import { backupPod, podVariables } from "./manifest.ts";
import { Pods } from "./pods.ts";

const COMMAND_LIMIT_MS = 60_000;

async function ask(pods: Pods, ordinal: number, ...words: readonly string[]): Promise<unknown> {
  const client = await pods.client(ordinal);
  return client.call(...words).finally(() => client.close());
}

async function succeeds(command: ManagedProcess): Promise<void> {
  assert.is((await command.waitForExit(COMMAND_LIMIT_MS)).code, 0, command.describe());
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
  // Pod 3 may apply a membership change later than the pod that it has made ready.
  const expected = ordinals.map((ordinal, at) => `${ids[at]} ${pods.peerAddress(ordinal)} true`);
  await pods.pod(3).until(async () => {
    const { nodes } = await statusOf(pods, 3);
    const members = nodes.map(({ node, address, voter }) => `${node} ${address} ${voter}`);
    return members.sort().join() === expected.sort().join() || null;
  });
  return ids;
}

/** The manifest of release 0.4.0 took the node ID from the ordinal. */
function releasedVariables(ordinal: number, bootstrapMap: Labels): Labels {
  const entries = Object.entries(podVariables(`paxlock-${ordinal}`, bootstrapMap));
  const kept = entries.filter(([name]) => !/_(AUTO_JOIN|PEER_ADDRESS)$/.test(name));
  return { ...Object.fromEntries(kept), PAXLOCK_NODE_ID: String(ordinal) };
}

/** The pods run on loopback addresses, so no connection checks these names. */
function checkCertificate(pods: Pods): void {
  const certificate = new X509Certificate(readFileSync(pods.tls.cert));
  const variables = podVariables("paxlock-6");
  const hosts = ["ANNOUNCE_HOST", "PEER_ADDRESS", "AUTO_JOIN"].map(
    (name) => variables[`PAXLOCK_${name}`]?.split(":")[0] ?? "",
  );
  for (const host of [...hosts, ...printed("kubernetes.md", /paxlock[\w.-]*\.svc/g)]) {
    assert.ok(certificate.checkHost(host), host);
  }
}

/** Without the ConfigMap, an initial member with an empty volume only waits. It can still bootstrap later. */
async function startWithoutBootstrap(pods: Pods): Promise<void> {
  pods.start(2);
  const pod = pods.pod(2);
  await pod.until(() => pod.stdout.includes("waiting for a node ID") || null);
  assert.ok(await pods.passes(2, "livenessProbe"));
  assert.not.ok(await pods.passes(2, "readinessProbe"));
  assert.equal(pods.files(2), [JOIN_FILE]);
  await pods.stop(2, "SIGTERM");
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
  pods.setSecret("unknown to the running nodes");
  const hook = pods.preStop(3);
  await hook.until(() => hook.stdout.includes("only 1 of the 3 voters") || null);
  pods.setSecret("secret");
  pods.start(1);
  await succeeds(hook);
  assert.is(hook.stderr, "");
  await pods.stop(3, "SIGTERM");
  assert.is(await ask(pods, 2, "SET", "other", "x"), "OK");
  pods.start(3);
  assert.equal(await settled(pods, [1, 2, 3]), [4, 2, 3]);
  assert.not.ok(pods.files(1).includes(JOIN_FILE));
}

async function scaleUpAndDown(pods: Pods): Promise<void> {
  for (const ordinal of [4, 5, 6]) pods.start(ordinal);
  const added = (await settled(pods, [1, 2, 3, 4, 5, 6])).slice(3);
  assert.equal([...added].sort(), [5, 6, 7]);
  const addresses = [4, 5, 6].map((ordinal) => `paxlock-${ordinal}.paxlock-nodes:16379`);
  await succeeds(pods.exec(1, ["paxlock", "member", "remove", ...addresses]));
  await untilVerdict(pods, 4);
  for (const ordinal of [5, 6]) await pods.stop(ordinal, "SIGTERM");
}

async function untilVerdict(pods: Pods, ordinal: number): Promise<void> {
  const pod = pods.pod(ordinal);
  await until(`pod ${ordinal} exits`, () => pod.exit !== null, 60_000);
  assert.is(pod.exit?.code, 78);
  assert.match(pod.stderr, /has been removed from its cluster.*so that it joins under a new id/);
}

/** All pods start at once. Pod 2 has an empty volume, and pod 4 has the volume of a removed node until that is replaced. */
async function scaleUpAfterOutage(pods: Pods): Promise<void> {
  await pods.loseVolume(2);
  for (const ordinal of [1, 3]) await pods.stop(ordinal);
  for (const ordinal of [1, 2, 3, 4]) pods.start(ordinal);
  await untilVerdict(pods, 4);
  assert.equal(await settled(pods, [1, 2, 3]), [4, 8, 3]);
  await pods.loseVolume(4);
  pods.start(4);
  assert.equal(await settled(pods, [1, 2, 3, 4]), [4, 8, 3, 9]);
}

/** The old password is removed too early for pod 1, whose hook must wait until it can log in again. */
async function changePassword(pods: Pods): Promise<void> {
  const setUser = async (...rules: readonly string[]): Promise<void> => {
    assert.is(await ask(pods, 1, "ACL", "SETUSER", "default", ...rules), "OK");
  };
  await setUser("resetpass", ">secret", ">new");
  pods.setSecret("new");
  await setUser("<secret");
  const hook = pods.preStop(1);
  await hook.until(() => /WRONGPASS[^]*WRONGPASS/.test(hook.stderr) || null);
  await setUser(">secret");
  await succeeds(hook);
  await pods.stop(1, "SIGTERM");
  pods.start(1);
  await settled(pods, [1, 2, 3, 4]);
  await setUser("<secret");
}

async function backUp(pods: Pods, directory: string): Promise<void> {
  const container = present(backupPod().spec?.containers[0], "the job has a container");
  const expired = join(directory, "paxlock-20000101T000000Z.backup");
  writeFileSync(expired, "");
  utimesSync(expired, 0, 0);
  await succeeds(pods.exec(6, container.command ?? [], podVariables("job", {}, container)));
  const backups = readdirSync(directory).filter((name) => name.endsWith(".backup"));
  assert.equal([backups.length, existsSync(expired)], [1, false]);
}

suite(
  "docker/kubernetes",
  (test) => {
    test("a lock survives lost volumes, a rollout, scaling, a full outage and a password change", () =>
      withTemporaryDirectory(async (directory) => {
        const pods = await Pods.create(directory);
        try {
          checkCertificate(pods);
          await startWithoutBootstrap(pods);
          await bootstrap(pods);
          await loseVolumeDuringRollout(pods);
          await scaleUpAndDown(pods);
          await scaleUpAfterOutage(pods);
          await changePassword(pods);
          await backUp(pods, directory);
        } catch (thrown) {
          console.error(pods.describe());
          throw thrown;
        } finally {
          await pods.destroy();
        }
      }));
  },
  { timeoutMs: 180_000, needs: ["openssl"] },
);
