/** A group keeps each popped element until its delivery, and delays pops for which it has no room. */
import * as assert from "uvu/assert";
import { DATABASES, ELEMENT_ANSWER_KEPT_MS } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { keySlot, KeySlots, namespaceOf } from "../../../src/base/slots/key-slots.ts";
import { KeptElements } from "../../../src/machine/locks/pops/kept-elements.ts";
import type { PopCommand } from "../../../src/machine/locks/pops/pop-command.ts";
import { isTenantDatabase } from "../../../src/machine/namespace.ts";
import { QUEUED } from "../../../src/machine/replies/results.ts";
import { suite } from "../../support/suite.ts";
import { stateOf } from "../locks/lock-rig.ts";
import { Disk, increment } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { applyNamed, nameOf, resent, streamId } from "./named.ts";
import { LONG_MS, NamedWait } from "./named-wait.ts";

const LARGE = "x".repeat(100_000);

/** A tenant then has room for 128 KB, which two large elements use up. */
const SMALL_GROUP = { stateBytesMax: 4 * 1024 * 1024 };

const LEFT: PopCommand = { type: "list", before: ["lmpop", "1"], after: ["left"] };

const slotOf = (key: string) => KeySlots.of([keySlot(0, key)]);

const askerOf = (request: number) => ({ session: `s${request}`, node: 1, boot: 1, request });

function run(rig: Group, ...args: string[]): Reply {
  return rig.apply({ kind: "command", db: 0, args, keys: args.slice(1, 2), write: true });
}

/** The pop of a client without an agent. */
function pop(rig: Group, request: number, keys: readonly string[], command = LEFT): Reply {
  const asker = { ...askerOf(request), address: "" };
  return rig.apply({ kind: "element-pop", db: 0, keys, pop: command, waitMs: LONG_MS, asker });
}

function resultOf({ machine }: Pick<Group, "machine">, request: number): unknown {
  const state = stateOf(machine, askerOf(request));
  return typeof state === "object" ? state.reply : state;
}

function deliver(rig: Group, ...requests: number[]): void {
  rig.apply({ kind: "pops-delivered", node: 1, boot: 1, requests });
}

/** Pops 1 and 2 have used up the room for large elements. */
function full(): Group {
  const rig = new Group(0, SMALL_GROUP);
  run(rig, "rpush", "jobs", LARGE, LARGE, LARGE);
  for (const request of [1, 2]) assert.equal(pop(rig, request, ["jobs"]), ["jobs", [LARGE]]);
  return rig;
}

suite("machine/kept elements", (test) => {
  test("a large pop waits with its element in place, until an earlier one is delivered or expires", () => {
    const ends = [
      (rig: Group) => deliver(rig, 2),
      (rig: Group) => rig.pass(ELEMENT_ANSWER_KEPT_MS + 1).apply(),
    ];
    for (const end of ends) {
      const rig = full();
      assert.equal([pop(rig, 3, ["jobs"]), run(rig, "llen", "jobs")], [QUEUED, 1]);
      assert.equal(resultOf(rig, 1), ["jobs", [LARGE]]);

      end(rig);
      assert.equal([resultOf(rig, 2), resultOf(rig, 3)], ["unknown", ["jobs", [LARGE]]]);
    }
  });

  test("a replica that starts from a checkpoint keeps the same elements, and delays the same pops", () => {
    const [rig, disk] = [full(), new Disk()];
    pop(rig, 3, ["jobs"]);
    disk.write(rig.machine);
    const restored = Object.assign(new Group(0), { machine: disk.restore(rig.options) });

    for (const replica of [rig, restored]) {
      assert.is(pop(replica, 4, ["jobs"]), QUEUED);
      deliver(replica, 1);
      assert.equal(resultOf(replica, 3), ["jobs", [LARGE]]);
    }
    assert.is(restored.machine.digest(), rig.machine.digest());
  });

  test("the size of the elements that a pop would take decides whether it waits", () => {
    const cases: readonly (readonly [PopCommand, waits: boolean])[] = [
      [LEFT, false],
      [{ ...LEFT, after: ["right"] }, true],
      [{ ...LEFT, after: ["left", "count", "2"] }, true],
      [{ type: "list", before: ["lmove"], after: ["done", "LEFT", "RIGHT"] }, false],
      [{ type: "list", before: ["lmove"], after: ["done", "RIGHT", "LEFT"] }, true],
      [{ type: "list", before: ["rpoplpush"], after: ["done"] }, true],
      [{ type: "zset", before: ["zmpop", "1"], after: ["min"] }, false],
      [{ type: "zset", before: ["zmpop", "1"], after: ["max"] }, true],
    ];
    for (const [command, waits] of cases) {
      const rig = full();
      run(rig, "rpush", "list", "small", LARGE);
      assert.is(run(rig, "zadd", "zset", "1", "small", "2", LARGE.slice(50_000)), 2);

      assert.is(pop(rig, 3, [command.type], command) === QUEUED, waits, JSON.stringify(command));
    }
  });

  test("a pop that waits for room takes nothing from its later keys", () => {
    const rig = full();
    pop(rig, 3, ["jobs", "later"]);
    run(rig, "rpush", "later", "small");
    assert.is(resultOf(rig, 3), "waiting");

    deliver(rig, 1);
    assert.equal(resultOf(rig, 3), ["jobs", [LARGE]]);
  });

  test("tenants that have used up the group's room do not stop the pops of another", () => {
    const kept = new KeptElements({ limits: { entryBytesMax: SMALL_GROUP.stateBytesMax } });
    const databases = Array.from({ length: 500 }, (_, db) => DATABASES + db);
    const [other = 0, ...greedy] = databases.filter(isTenantDatabase).slice(0, 9);
    for (const db of greedy) {
      while (kept.hasRoom(db, "large")) kept.add(db, LARGE);
      while (kept.hasRoom(db, "small")) kept.add(db, "small");
    }

    assert.equal([kept.hasRoom(other, "small"), kept.hasRoom(other, "large")], [true, true]);
  });

  test("the pops of a tenant wake when other tenants make room in the group", () => {
    const kept = new KeptElements({ limits: { entryBytesMax: SMALL_GROUP.stateBytesMax } });
    const databases = Array.from({ length: 500 }, (_, db) => DATABASES + db);
    const [waiting = 0, other = 0] = databases.filter(isTenantDatabase);
    for (const db of [waiting, other, other]) kept.add(db, LARGE);
    assert.not(kept.hasRoom(waiting, "large"));

    kept.remove(other, LARGE);
    assert.ok(kept.takeFreed()?.has(namespaceOf(waiting)));
  });

  test("neither a full group nor a flood of receipts evicts an element", () => {
    const rig = new Group(0, SMALL_GROUP);
    const named = NamedWait.pop("a", ["jobs"]);
    run(rig, "rpush", "jobs", LARGE, "one", "two");
    named.send(rig, 1);
    pop(rig, 1, ["jobs"]);
    for (let at = 0; typeof run(rig, "rpush", `filler${at}`, LARGE) === "number"; at += 1);
    pop(rig, 2, ["jobs"]);
    for (let at = 0; at < 2_000; at += 1)
      applyNamed(rig, nameOf(10, rig.pass(1).wallMs, { stream: streamId(at) }), increment("n", 1));

    assert.equal(named.send(rig, 2), ["jobs", [LARGE]]);
    assert.equal(resultOf(rig, 1), ["jobs", ["one"]]);
  });

  test("the delivery of a named pop makes room, and no late copy or undo repeats it", () => {
    const rig = new Group(0, SMALL_GROUP);
    const [first, second] = [NamedWait.pop("a", ["jobs"]), NamedWait.pop("b", ["jobs"])];
    run(rig, "rpush", "jobs", LARGE, LARGE, LARGE, "last");
    for (const wait of [first, second]) wait.send(rig, 1);
    assert.is(pop(rig, 3, ["jobs"]), QUEUED);

    deliver(rig, first.asker(1).request);
    first.undo(rig, 1);
    first.send(rig, 2);
    assert.equal(resultOf(rig, 3), ["jobs", [LARGE]]);
    assert.equal(run(rig, "lpop", "jobs", "9"), ["last"]);
  });

  test("the elements of named pops move with their slots, in as many packets as they need", () => {
    const [from, to] = [new Group(0), new Group(1)];
    const element = "x".repeat(1_000_000);
    const waits = [..."abcdefghij"].map((key) => {
      const wait = NamedWait.pop(key, [key]);
      run(from, "rpush", key, element);
      wait.send(from, 1);
      return { key, wait };
    });

    assert.ok(from.move(to) > 1);
    for (const { key, wait } of waits) assert.equal(wait.send(to, 2), [key, [element]]);
  });

  test("elements displace no receipts from a packet", () => {
    const [from, to] = [new Group(0), new Group(1)];
    const name = nameOf(10, from.wallMs);
    applyNamed(from, name, increment("{jobs}count", 1));
    for (const stream of "abc") {
      run(from, "rpush", "jobs", "x".repeat(1_000_000));
      NamedWait.pop(stream, ["jobs"]).send(from, 1);
    }
    from.move(to, slotOf("jobs"));

    assert.is(applyNamed(to, resent(name), increment("{jobs}count", 1)), 1);
  });

  test("a slot whose elements do not fit in a packet stays until they are delivered", () => {
    const [from, to] = [new Group(0), new Group(1)];
    const waits = [..."ab"].map((stream) => NamedWait.pop(stream, ["jobs"]));
    for (const wait of waits) {
      run(from, "rpush", "jobs", "\0".repeat(1_000_000));
      wait.send(from, 1);
    }

    assert.equal(from.leave(to, slotOf("jobs")), { number: 0, tooLarge: KeySlots.NONE });
    deliver(from, ...waits.map((wait) => wait.asker(1).request));
    assert.is(from.move(to, slotOf("jobs")), 1);
  });
});
