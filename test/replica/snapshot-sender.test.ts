/** The sender of a snapshot keeps a slow transfer for as long as it can spare the room. */
import * as assert from "uvu/assert";
import { SNAPSHOT_PATIENCE_FACTOR_MAX, SNAPSHOTS_SENT_MAX } from "../../src/base/limits.ts";
import type { Storage } from "../../src/base/ports.ts";
import type { PeerContext } from "../../src/group/context.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { SnapshotSender } from "../../src/replica/snapshot-sender.ts";
import { suite } from "../support/suite.ts";

const PATIENCE_TICKS = DEFAULT_TIMINGS.snapshotPatienceMs / DEFAULT_TIMINGS.tickMs;

/** Returns a sender that has as many unacknowledged transfers as it may. Each is named after its group. */
function busySender() {
  const open = new Set<number>();
  const context = { tick: 0, timings: DEFAULT_TIMINGS, outbound: { add: () => undefined } };
  const storage: Pick<Storage, "openSnapshot"> = {
    openSnapshot(group) {
      open.add(group);
      const next = () => [{ row: 1, bytes: new Uint8Array(100_000) }];
      return { appliedIndex: 9, meta: new Uint8Array(1), next, close: () => open.delete(group) };
    },
  };
  const sender = new SnapshotSender(
    context as unknown as PeerContext,
    storage as Storage,
    () => {},
  );
  const state = { appliedIndex: 9, stateBytes: 0 };
  const request = (group: number): void =>
    sender.requested(2, { kind: "snapshot-request", group, index: 1 }, state);
  const pass = (ticks: number): void => {
    context.tick += ticks;
    sender.expire();
  };
  for (let group = 0; group < SNAPSHOTS_SENT_MAX; group += 1) request(group);
  return { open, request, pass };
}

suite("replica/snapshot-sender", (test) => {
  test("a stalled transfer stays until no receiver can be waiting for it", () => {
    const { open, pass } = busySender();

    pass(SNAPSHOT_PATIENCE_FACTOR_MAX * PATIENCE_TICKS);
    assert.is(open.size, SNAPSHOTS_SENT_MAX);
    pass(1);
    assert.is(open.size, 0);
  });

  test("a stalled transfer makes room for another, and the next one gets twice the time", () => {
    const { open, request, pass } = busySender();

    pass(PATIENCE_TICKS);
    request(10);
    assert.not(open.has(10));
    pass(1);
    request(10);
    request(11);
    assert.equal([open.has(0), open.has(10), open.has(11)], [false, true, false]);
    pass(PATIENCE_TICKS);
    request(11);
    assert.ok(open.has(11));
  });
});
