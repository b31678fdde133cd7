/** The large reply to a write may be the only copy of an element, so receipts keep it within a limit of its own. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { ANSWER_NOT_KEPT } from "../../../src/machine/error-replies.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { Disk, increment, set } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { applyNamed, nameOf, resent } from "./named.ts";

const LARGE = "x".repeat(100_000);

/** The group then has room for two large replies. */
const SMALL_GROUP = { stateBytesMax: 4 * 1024 * 1024 };

const STAMP = new Group(0).wallMs;

function command(...args: string[]): Operation {
  return { kind: "command", db: 0, args, keys: ["jobs"], write: true };
}

const LPOP = command("lpop", "jobs");

function pushAndPop(rig: Group, offset: number, user = "default", element = LARGE): void {
  rig.apply(command("rpush", "jobs", element));
  assert.ok(applyNamed(rig, nameOf(offset, STAMP, { user }), LPOP) === element);
}

function resend(rig: Group, offset: number, user = "default"): Reply {
  return applyNamed(rig, resent(nameOf(offset, STAMP, { user })), LPOP);
}

suite("machine/large replies", (test) => {
  test("a resent pop gets its element, also after a slot move", () => {
    const cases = [
      [command("rpush", "jobs", LARGE), LPOP],
      [command("rpush", "jobs", LARGE), command("lmpop", "1", "jobs", "left")],
      [command("sadd", "jobs", LARGE.slice(50_000)), command("spop", "jobs")],
      [command("zadd", "jobs", "1", LARGE.slice(50_000)), command("zpopmin", "jobs")],
      [set("jobs", LARGE), { kind: "getdel", db: 0, key: "jobs" }],
    ] as const;
    for (const [push, pop] of cases) {
      const [from, to, name] = [new Group(0), new Group(1), nameOf(10, STAMP)];
      from.apply(push);
      const reply = applyNamed(from, name, pop);
      assert.ok(JSON.stringify(reply).length > 50_000);

      assert.equal(applyNamed(from, resent(name), pop), reply);
      from.move(to);
      assert.equal(applyNamed(to, resent(name), pop), reply);
    }
  });

  test("at the limit, the heaviest user loses its oldest replies, and no command is rejected", () => {
    const [rig, disk] = [new Group(0, SMALL_GROUP), new Disk()];
    pushAndPop(rig, 10, "modest");
    for (const offset of [10, 20]) pushAndPop(rig, offset);
    disk.write(rig.machine);
    const restored = Object.assign(new Group(0), { machine: disk.restore(rig.options) });

    for (const replica of [rig, restored]) {
      pushAndPop(replica, 30);
      assert.equal([resend(replica, 10), resend(replica, 20)], [ANSWER_NOT_KEPT, ANSWER_NOT_KEPT]);
      assert.ok(resend(replica, 30) === LARGE && resend(replica, 10, "modest") === LARGE);
      assert.is(applyNamed(replica, nameOf(40, STAMP), increment("n", 1)), 1);
    }
    assert.is(restored.machine.digest(), rig.machine.digest());
  });

  test("a packet takes the newest replies that fit, and the receipts of all", () => {
    const [from, to] = [new Group(0), new Group(1)];
    const element = "x".repeat(1_000_000);
    for (let offset = 10; offset <= 80; offset += 10) pushAndPop(from, offset, "default", element);
    from.move(to);

    assert.ok(resend(to, 80) === element && resend(to, 20) === element);
    assert.equal(resend(to, 10), ANSWER_NOT_KEPT);
  });
});
