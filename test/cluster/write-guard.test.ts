/** The guard that keeps policies from repeating a pending write. */
import * as assert from "uvu/assert";
import { errorReply, OK } from "../../src/base/reply.ts";
import { WriteGuard } from "../../src/cluster/write-guard.ts";
import type { Group } from "../../src/group/group.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import type { ReplySink } from "../../src/group/request.ts";
import { suite } from "../support/suite.ts";

function rig() {
  const sent: ReplySink[] = [];
  const write: Group["write"] = (_, sink) => sent.push(sink);
  return { sent, guard: new WriteGuard(), group: (id: number) => ({ id, write }) as Group };
}

suite("cluster/write-guard", (test) => {
  test("a pending write blocks only its own key, until any reply arrives", () => {
    const { sent, guard, group } = rig();
    for (const id of [0, 0, 1]) guard.writeIfIdle(group(id), NO_OP);
    for (const key of [7, 7]) guard.writeIfIdle(group(0), NO_OP, { key });
    assert.is(sent.length, 3);
    sent[0]?.resolve(errorReply("TRYAGAIN no leader"));
    assert.equal(
      [0, 1, 7].map((key) => guard.isBusy(key)),
      [false, true, true],
    );
  });

  test("several writes keep their key busy until the last reply, and keep their client", () => {
    const { sent, guard, group } = rig();
    const wasBusy: boolean[] = [];
    const sink = { context: {}, resolve: () => wasBusy.push(guard.isBusy(0)) };
    guard.write(group(0), NO_OP, { sink });
    guard.write(group(0), NO_OP, { sink });
    for (const one of sent) one.resolve(OK);
    assert.equal(wasBusy, [true, false]);
    assert.is(sent[0]?.context, sink.context);
  });
});
