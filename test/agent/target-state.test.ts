/** The decision about one address, in every state and situation. */
import * as assert from "uvu/assert";
import type { Failures, Situation, TargetState } from "../../src/agent/target-state.ts";
import { decide, DOUBT_MS } from "../../src/agent/target-state.ts";
import { AGENT_PATIENCE_MS } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";

const NOW_MS = 100_000;

const WANTED: Situation = {
  ...{ nowMs: NOW_MS, hasNode: true, isInUse: false, preferred: "too-few", search: "none" },
  ...{ hasUntriedIp: false, replaceAtMs: null },
};

const failed = (more: Partial<Failures> = {}): TargetState => ({
  kind: "failed",
  link: null,
  failures: { count: 1, lastAtMs: NOW_MS, jitter: 1, isTooOld: false, ...more },
});

const linked = (kind: "dialling" | "answered" | "own", silentMs = 0): TargetState => ({
  kind,
  link: { isAnswered: kind !== "dialling", silentMs: () => silentMs },
  failures: null,
});

function situations(): Situation[] {
  let all = [WANTED];
  for (const [field, values] of Object.entries({
    hasNode: [true, false],
    preferred: ["too-few", "enough", "proven"],
    search: ["none", "queued", "due"],
    hasUntriedIp: [true, false],
    replaceAtMs: [null, NOW_MS, NOW_MS + 1],
  }))
    all = all.flatMap((one) => values.map((value) => ({ ...one, [field]: value })));
  return all;
}

/** Returns the actions that occur in any situation with the `fixed` fields. */
function actions(state: TargetState, fixed: Partial<Situation> = {}): string[] {
  const all = situations().map((situation) => decide(state, { ...situation, ...fixed }).action);
  return [...new Set(all)].sort();
}

suite("agent/target-state", (test) => {
  test("a link in use ends only when its node is silent", () => {
    assert.equal(actions(linked("own", AGENT_PATIENCE_MS - 1), { isInUse: true }), ["keep"]);
    assert.equal(actions(linked("own", AGENT_PATIENCE_MS), { isInUse: true }), ["fail"]);
  });

  test("[S11] the use of any other link than one to the agent's cluster is a bug", () => {
    for (const state of [failed(), linked("dialling"), linked("answered")])
      assert.throws(() => decide(state, { ...WANTED, isInUse: true }), /S11/);
  });

  test("a link is closed only behind enough proven ones, and not while it measures a distance", () => {
    assert.equal(actions(linked("own"), { preferred: "enough" }), ["keep"]);
    assert.equal(actions(linked("own"), { preferred: "proven", search: "queued" }), ["keep"]);
    assert.equal(actions(linked("own"), { preferred: "proven", search: "none" }), ["close"]);
  });

  test("a duplicate is replaced when it is due or silent, while links are missing", () => {
    const later = { preferred: "too-few", replaceAtMs: NOW_MS + 1 } as const;
    assert.equal(actions(linked("own"), later), ["keep"]);
    assert.equal(actions(linked("own", DOUBT_MS), later), ["replace"]);
    assert.equal(actions(linked("own"), { ...later, replaceAtMs: NOW_MS }), ["replace"]);
  });

  test("an announced IP address ends a silent dial, and is dialled at once", () => {
    const announced = { preferred: "too-few", hasUntriedIp: true, replaceAtMs: null } as const;
    assert.equal(actions(linked("dialling", DOUBT_MS), announced), ["fail"]);
    assert.equal(actions(failed(), announced), ["dial"]);
  });

  test("the delay after failures is shortest without a node, and longest for a node that is too old", () => {
    for (const [hasNode, isTooOld, delayMs] of [
      [false, false, 200],
      [true, false, 1_600],
      [false, true, 6_400],
    ] as const) {
      const after = (ms: number): string =>
        decide(failed({ count: 20, isTooOld }), { ...WANTED, hasNode, nowMs: NOW_MS + ms }).action;

      assert.equal([after(delayMs - 1), after(delayMs)], ["keep", "dial"]);
    }
  });
});
