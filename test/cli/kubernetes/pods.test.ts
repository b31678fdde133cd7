/** When the chart stops a pod, and when it removes a member. */
import * as assert from "uvu/assert";
import { HTTP, type StatefulSet } from "../../../src/cli/kubernetes/api.ts";
import { StopHook } from "../../../src/cli/kubernetes/stop-hook.ts";
import { deleteStuckPods } from "../../../src/cli/kubernetes/stuck-pods.ts";
import { suite } from "../../support/suite.ts";
import { FakeApi } from "./fake-api.ts";

const SET = "statefulsets/paxlock";
const SERVICE = "services/paxlock";
const NAMESPACE = "namespaces/";

/** The node's checks never pass, so the result shows which one decides. */
function hookOf(ordinal: number, replicas: number): { fake: FakeApi; hook: StopHook } {
  const fake = new FakeApi();
  fake.resources.set(SET, { metadata: {}, spec: { replicas } });
  fake.resources.set(NAMESPACE, { metadata: {} });
  fake.resources.set(SERVICE, { metadata: {} });
  const hook = new StopHook(
    fake.api,
    { set: "paxlock", ordinal },
    {
      removeSurplus: (count) => Promise.resolve(`above ${count}`),
      tryToStop: () => Promise.resolve("majority"),
      isServiceGone: () => Promise.resolve(!fake.resources.has(SERVICE)),
    },
  );
  return { fake, hook };
}

suite("kubernetes/pods", (test) => {
  test("the hook protects the majority, and a surplus pod first leaves the cluster", async () => {
    assert.is(await hookOf(3, 3).hook.obstacle(), "majority");
    const { fake, hook } = hookOf(4, 3);
    assert.is(await hook.obstacle(), "above 3");
    fake.failure = 0;
    assert.is(await hook.obstacle(), "above 3");
    fake.failure = null;
    fake.resources.set(SET, { metadata: {}, spec: { replicas: 5 } });
    assert.is(await hook.obstacle(), "majority");
  });

  test("the hook ends when the StatefulSet is gone, is being deleted or has no replicas", async () => {
    assert.is(await hookOf(1, 0).hook.obstacle(), null);
    for (const deleted of [SET, NAMESPACE]) {
      const { fake, hook } = hookOf(1, 3);
      fake.resources.set(deleted, {
        metadata: { deletionTimestamp: "now" },
        spec: { replicas: 3 },
      });
      assert.is(await hook.obstacle(), null);
    }
    const other = hookOf(1, 3);
    other.fake.resources.delete(SET);
    assert.is(await other.hook.obstacle(), null);
  });

  test("a denial ends the hook only if the Service is gone too", async () => {
    const { fake, hook } = hookOf(1, 3);
    const { unauthorized, forbidden } = HTTP;
    for (const failure of [0, 500, forbidden, forbidden, forbidden, unauthorized, unauthorized]) {
      fake.failure = failure;
      assert.is(await hook.obstacle(), "majority");
    }
    fake.resources.delete(SERVICE);
    fake.failure = 0;
    assert.is(await hook.obstacle(), "majority");
    fake.failure = forbidden;
    assert.is(await hook.obstacle(), null);
  });

  test("only a pod that has an earlier template and does not run is replaced", async () => {
    const fake = new FakeApi();
    const states = [
      ["old", { running: {} }],
      ["old", {}],
      ["new", {}],
      ["old", null],
    ] as const;
    for (const [at, [revision, state]] of states.entries()) {
      fake.resources.set(`pods/paxlock-${at + 1}`, {
        metadata: { labels: { "controller-revision-hash": revision } },
        status: state === null ? {} : { containerStatuses: [{ state }] },
      });
    }
    const set: StatefulSet = {
      metadata: {},
      spec: { replicas: 5 },
      status: { updateRevision: "new" },
    };
    assert.equal(await deleteStuckPods(fake.api, "paxlock", set), ["paxlock-2", "paxlock-4"]);
    assert.equal([...fake.resources.keys()], ["pods/paxlock-1", "pods/paxlock-3"]);
  });
});
