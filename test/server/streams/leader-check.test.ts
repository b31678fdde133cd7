/** The check with which a node tells its agents whether it reaches its leaders. */
import * as assert from "uvu/assert";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { ReplySink } from "../../../src/group/request.ts";
import { LeaderCheck } from "../../../src/server/streams/leader-check.ts";
import { suite } from "../../support/suite.ts";

/** Returns the wait after 300 ms, on a node whose second group has no leader. */
function stalledMs(slots: KeySlots): number {
  let nowMs = 0;
  const groups = [
    {
      id: 0,
      summary: { slots: KeySlots.NONE },
      read: (_: unknown, sink: ReplySink) => sink.resolve(1),
    },
    { id: 1, summary: { slots }, read: () => undefined },
  ];
  const core = {
    groups,
    clock: { monotonicMs: () => nowMs },
    outages: { failedGroups: () => new Set() },
  };
  const check = new LeaderCheck(core as unknown as NodeCore);
  check.stalledMs(true);
  nowMs = 300;
  return check.stalledMs(true);
}

suite("leader check", (test) => {
  test("a group without a leader counts only if it has slots", () => {
    assert.equal([stalledMs(KeySlots.ALL), stalledMs(KeySlots.NONE)], [300, 0]);
  });
});
