/** PAXOS.MOVE in clusters with placement, and after a split. */
import * as assert from "uvu/assert";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import { errorReply } from "../../../src/base/reply.ts";
import { decodeMap } from "../../../src/machine/cluster/cluster-map.ts";
import { suite } from "../../support/suite.ts";
import { fakeServer, fakeSession, plan, replyOf, textOf } from "../fakes.ts";

const { slots, foreign } = fakeServer();

/** Returns the group that PAXOS.MOVE chooses for a key of group 1, which owns all slots. */
function defaultTarget(groups: number, placement?: object): number {
  const ownedBy = (group: number): KeySlots => (group === 1 ? KeySlots.ALL : KeySlots.NONE);
  const server = fakeServer({ groups, slots: { ...slots, ownedBy } });
  const planned = plan("PAXOS.MOVE KEY hot", fakeSession(), server);
  const map = JSON.stringify({ ...decodeMap("", groups), placement });
  const move = planned.kind === "steps" ? planned.next(map) : planned;
  return Number(/"to":\{"group":(\d+)/.exec(JSON.stringify(move))?.[1]);
}

suite("commands/paxos-moves", (test) => {
  test("with placement, an empty group 0 is the default target only if there is no other", () => {
    assert.is(defaultTarget(3), 0);
    assert.is(defaultTarget(3, { replicas: 3 }), 2);
    assert.is(defaultTarget(2, { replicas: 3 }), 0);
  });

  test("moving a tenant that has left in a split returns the other cluster's error", () => {
    const tenantError = (name: string) => errorReply(`WRONGCLUSTER ${name}`);
    const server = fakeServer({ foreign: { ...foreign, tenantError } });

    assert.is(textOf(replyOf("PAXOS.MOVE TENANT a", fakeSession(), server)), "WRONGCLUSTER a");
  });
});
