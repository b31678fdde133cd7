/** [S12] A fence protects the reads and the refused writes in front of a release. */
import * as assert from "uvu/assert";
import { RECEIPT_KEPT_MS } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import { AFTER_RELEASE, STAMP_TOO_OLD } from "../../../src/machine/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { suite } from "../../support/suite.ts";
import { set } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { applyNamed, nameOf, resent } from "./named.ts";

const STAMP = new Group(0).wallMs;

const slotOf = (key: string) => KeySlots.of([keySlot(0, key)]);

function fence(rig: Group, offset: number, [refusedFrom, refusedThrough] = [0, 0]): void {
  const { user, stream, stamp, releaseAfter, releaseThrough } = nameOf(offset, STAMP);
  rig.pass(1).apply({
    ...{ kind: "release-fence", db: 0, user, stream, offset, stamp },
    ...{ releaseAfter, releaseThrough, refusedFrom, refusedThrough },
  });
}

function reread(rig: Group, offset: number, key: string): Reply {
  const { user, stream, stamp } = nameOf(offset, STAMP);
  const operation = { kind: "get", db: 0, key } as const;
  return rig.machine.read({ kind: "resent-read", user, stream, offset, stamp, operation }, rig);
}

const resend = (rig: Group, offset: number): Reply =>
  applyNamed(rig, resent(nameOf(offset, STAMP)), set("data", "late"));

suite("machine/fences", (test) => {
  test("a read in front of a fence fails only if its key has changed since", () => {
    const rig = new Group(0);
    rig.apply(...["kept", "written", "deleted", "gone"].map((key) => set(key, "old")));
    rig.apply({ kind: "delete", db: 0, keys: ["gone"] });
    fence(rig, 11);
    rig.apply(set("written", "new"), set("created", "new"));
    rig.apply({ kind: "delete", db: 0, keys: ["deleted"] });
    fence(rig, 11);

    assert.equal([reread(rig, 10, "kept"), reread(rig, 10, "gone")], ["old", null]);
    for (const key of ["written", "created", "deleted"])
      assert.is(reread(rig, 10, key), AFTER_RELEASE, key);
    assert.is(reread(rig, 20, "written"), "new");
  });

  test("a fence follows the slots that move, and leaves a horizon when it expires", () => {
    const [from, to] = [new Group(0), new Group(1)];
    fence(from, 21, [20, 20]);
    from.move(to, slotOf("data"));
    to.pass(5).apply(set("data", "new"));
    assert.equal([reread(to, 10, "data"), resend(to, 20)], [AFTER_RELEASE, AFTER_RELEASE]);

    from.pass(RECEIPT_KEPT_MS + 1).apply();
    assert.is(reread(from, 10, "other"), STAMP_TOO_OLD);
  });

  test("with several groups, only the writes that the fence lists stay refused", () => {
    const rig = new Group(0);
    rig.move(new Group(1), slotOf("elsewhere"));
    fence(rig, 31, [20, 30]);

    assert.equal([resend(rig, 10), resend(rig, 20), resend(rig, 40)], [OK, AFTER_RELEASE, OK]);
  });

  test("the only group refuses a resent write that a later one has passed, from its feature level on", () => {
    const replies = [FEATURES.releaseOrder - 1, FEATURES.releaseOrder].map((level) => {
      const rig = new Group(0, { level });
      applyNamed(rig, nameOf(20, STAMP), { kind: "delete", db: 0, keys: ["lock"] });
      return resend(rig, 10);
    });

    assert.equal(replies, [OK, AFTER_RELEASE]);
  });

  test("a key that was written after a fence stays newer than it, although an earlier packet was slower", () => {
    const [from, to] = [new Group(0), new Group(1)];
    fence(from, 11);
    from.pass(5).apply(set("data", "new"));
    from.leave(to, slotOf("other"));
    to.pass(50).enter(from);
    from.pass(50).end("forget");
    from.move(to, slotOf("data"));

    assert.is(reread(to, 10, "data"), AFTER_RELEASE);
  });

  test("with several groups, a resent write stays refused if a later one has run in its slot", () => {
    const replies = ["{data}lock", "lock"].map((lock) => {
      const rig = new Group(0);
      rig.move(new Group(1), slotOf("elsewhere"));
      applyNamed(rig, nameOf(20, STAMP), { kind: "delete", db: 0, keys: [lock] });
      return resend(rig, 10);
    });

    assert.equal(replies, [AFTER_RELEASE, OK]);
  });
});
