/** Blocked pops in a group's state. `test/differential` compares the client-visible behaviour with Redis. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { ELEMENT_ANSWER_KEPT_MS } from "../../../src/base/limits.ts";
import { planCommand } from "../../../src/commands/table.ts";
import { elementOperation } from "../../../src/machine/locks/pops/elements.ts";
import type { Machine } from "../../../src/machine/machine.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { stateOf } from "../../machine/locks/lock-rig.ts";
import { Disk } from "../../machine/machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { CommandRig } from "../command-rig.ts";
import { fakeServer, fakeSession, textOf } from "../fakes.ts";
import { outcomesOf } from "../../support/events.ts";

class WaitingRig extends CommandRig {
  #requests = 0;

  override apply(...operations: readonly Operation[]): Reply {
    const reply = super.apply(...operations);
    for (const { session, reply: told } of outcomesOf(this.machine)) {
      this.told.push([session, textOf(this.#finish.get(session)?.(told) ?? told)]);
    }
    return reply;
  }

  /** The replies that blocked clients received, in order. */
  told: (readonly [who: string, reply: unknown])[] = [];
  readonly #finish = new Map<string, (reply: Reply) => Reply>();

  /** Sends a command that may block, in the session named `who`. */
  ask(who: string, line: string): unknown {
    const plan = planCommand(line.split(" "), fakeSession(), fakeServer());
    if (plan.kind === "reply") return textOf(plan.reply);
    if (plan.kind !== "element-wait") throw new Error(`${plan.kind} does not wait`);
    this.#requests += 1;
    this.#finish.set(who, plan.finish);
    const place = { node: who === "far" ? 2 : 1, boot: 1, request: this.#requests, address: "" };
    const reply = this.apply(elementOperation(plan.operation, { session: who, ...place }));
    return textOf(plan.finish(reply));
  }

  send(line: string): unknown {
    return textOf(this.run(...line.split(" ")));
  }
}

const QUEUED = "QUEUED";
const NIL_ARRAY = { kind: "nil-array" };

suite("commands/blocking-pop", (test) => {
  test("elements go to the longest-waiting clients, and the rest stay in the list", () => {
    const rig = new WaitingRig();
    assert.is(rig.ask("a", "blpop k 0"), QUEUED);
    assert.is(rig.ask("b", "brpop other k 5"), QUEUED);
    rig.send("rpush k 1 2 3");
    assert.equal(rig.told, [
      ["a", ["k", "1"]],
      ["b", ["k", "3"]],
    ]);
    assert.equal(rig.ask("a", "blpop k 0"), ["k", "2"]);
    assert.is(rig.send("exists k"), 0);
  });

  test("nobody is served before the script or the transaction that brings elements has ended", () => {
    const rig = new WaitingRig();
    rig.ask("a", "blpop k 0");
    rig.runAll(["rpush", "k", "1"], ["lpush", "k", "0"], ["lpush", "k", "first"]);
    assert.equal(rig.told, [["a", ["k", "first"]]]);
    rig.ask("b", "blpop l 0");
    rig.runAll(["rpush", "l", "1"], ["del", "l"]);
    rig.runInVain(["rpush", "l", "1"]);
    assert.is(rig.told.length, 1);
    rig.send("rpush m 1");
    rig.send("rename m l");
    assert.equal(rig.told.at(-1), ["b", ["l", "1"]]);
  });

  test("a blocked pop is served only by a key of its type, and ignores keys of other types", () => {
    const rig = new WaitingRig();
    rig.ask("a", "blpop s k 0");
    rig.ask("b", "bzpopmax k 0");
    rig.send("set s 1");
    rig.send("zadd k 1 x 2 y");
    assert.equal(rig.told, [["b", ["k", "y", { kind: "double", value: 2 }]]]);
    rig.send("del k");
    rig.send("rpush k 1");
    assert.equal(rig.told.at(-1), ["a", ["k", "1"]]);
    assert.match(String(rig.ask("c", "blpop s k 0")), /^WRONGTYPE/);
  });

  test("a moved element serves the next blocked client, and a failed move leaves it for others", () => {
    const rig = new WaitingRig();
    rig.ask("a", "blmove k l left right 0");
    rig.ask("b", "brpoplpush l m 0");
    rig.ask("c", "blmpop 0 2 n m left count 5");
    rig.send("rpush k 1");
    assert.equal(rig.told, [
      ["a", "1"],
      ["b", "1"],
      ["c", ["m", ["1"]]],
    ]);
    rig.told = [];
    rig.ask("a", "blmove k l left left 0");
    rig.ask("b", "blpop k 0");
    rig.send("set l 1");
    rig.send("rpush k 2");
    assert.match(String(rig.told[0]?.[1]), /^WRONGTYPE/);
    assert.equal(rig.told[1], ["b", ["k", "2"]]);
  });

  test("a blocking pop returns nil at its timeout", () => {
    const rig = new WaitingRig();
    rig.ask("a", "blpop k 0.05");
    rig.ask("b", "bzmpop 0.06 1 k min");
    rig.pass(50).apply();
    assert.equal(rig.told, []);
    rig.pass(1).apply();
    assert.equal(rig.told, [["a", NIL_ARRAY]]);
    rig.pass(100).send("zadd k 1 x");
    assert.equal(rig.told.at(-1), ["b", NIL_ARRAY]);
    assert.is(rig.send("zcard k"), 1);
  });

  test("disconnected clients, clients of lost nodes and withdrawn pops are skipped", () => {
    const rig = new WaitingRig();
    for (const who of ["gone", "far", "given up", "here"]) rig.ask(who, "blpop k 0");
    rig.apply({ kind: "lock-session-end", session: "gone", node: 1, boot: 1, graceMs: 100 });
    rig.apply({ kind: "lock-node-lost", node: 2, boot: 1, graceMs: 100 });
    const asked = { session: "given up", node: 1, boot: 1, request: 3 };
    assert.is(rig.apply({ kind: "lock-withdraw", ...asked }), 1);
    const here = { session: "here", node: 1, boot: 1, request: 4 };
    assert.is(stateOf(rig.machine, here), "waiting");
    rig.send("rpush k 1");
    assert.equal(rig.told, [["here", ["k", "1"]]]);
    assert.is(rig.apply({ kind: "lock-withdraw", ...asked }), 0);
    rig.pass(200).apply();
    assert.is(rig.machine.inspect.sessionCount, 0);
  });

  test("a pop from before its session moved to another node takes no element", () => {
    for (const isKnownLost of [true, false]) {
      const rig = new WaitingRig();
      rig.ask("moved", "blpop k 0");
      if (isKnownLost) rig.apply({ kind: "lock-node-lost", node: 1, boot: 1, graceMs: 100 });
      else
        rig.apply({ kind: "lock-session-end", session: "moved", node: 1, boot: 1, graceMs: 100 });
      rig.apply({ kind: "lock-session-attach", session: "moved", node: 2, boot: 1 });
      rig.send("rpush k 1");
      assert.equal(rig.told, []);
      assert.is(rig.send("llen k"), 1);
    }
  });

  test("a blocked pop does not count as a lock waiter", () => {
    const rig = new WaitingRig();
    const before = rig.machine.inspect.stateBytes;
    rig.ask("a", "blpop k 1");
    assert.is(rig.send("set k me nx px 1000"), "OK");
    assert.is(rig.machine.inspect.waiterCount, 0);
    rig.send("del k");
    rig.pass(1_001).apply();
    assert.equal(rig.told, [["a", NIL_ARRAY]]);
    rig.pass(ELEMENT_ANSWER_KEPT_MS + 1).apply();
    assert.is(rig.machine.inspect.stateBytes, before);
  });

  test("the result of a blocking pop is kept for a limited time, also in checkpoints", () => {
    const rig = new WaitingRig();
    for (const who of ["a", "b", "c"]) rig.ask(who, "blpop k 10");
    rig.send("rpush k 1");
    rig.pass(10_001).apply();
    const state = (machine: Machine, session: string, request: number): unknown => {
      const found = stateOf(machine, { session, node: 1, boot: 1, request });
      return typeof found === "object" ? found.reply : found;
    };
    const disk = new Disk();
    disk.write(rig.machine);
    for (const machine of [rig.machine, disk.restore()]) {
      assert.equal(state(machine, "a", 1), ["k", ["1"]]);
      assert.equal([state(machine, "b", 2), state(machine, "d", 4)], [null, "unknown"]);
    }
    rig.pass(ELEMENT_ANSWER_KEPT_MS - 1_000).apply();
    assert.equal([state(rig.machine, "a", 1), state(rig.machine, "b", 2)], ["unknown", null]);
  });

  const key = fc.constantFrom("k", "l", "m");
  const line = fc.oneof(
    fc.tuple(fc.constantFrom("rpush", "lpush"), key, fc.constantFrom("1", "2")),
    fc.tuple(fc.constant("zadd"), key, fc.constant("1"), key),
    fc.tuple(fc.constantFrom("del", "lpop", "zpopmin"), key),
    fc.tuple(fc.constantFrom("rename", "rpoplpush"), key, key),
    fc.tuple(fc.constant("set"), key, fc.constant("x")),
    fc.tuple(fc.constant("pexpire"), key, fc.constant("20")),
    fc.tuple(fc.constantFrom("blpop", "brpop", "bzpopmin"), key, key, fc.constantFrom("0", "0.04")),
    fc.tuple(fc.constantFrom("brpoplpush"), key, key, fc.constantFrom("0", "0.1")),
  ) as fc.Arbitrary<readonly string[]>;

  test("[property] no client stays blocked on an available element, and checkpoints keep all waiters", () => {
    fc.assert(
      fc.property(fc.array(line, { maxLength: 40 }), fc.nat(40), (lines, at) => {
        const rig = new WaitingRig();
        const disk = new Disk();
        for (const [index, args] of lines.entries()) {
          if (index === at) disk.write(rig.machine);
          rig.pass(7);
          if (args[0]?.startsWith("b") === true) rig.ask(`s${index}`, args.join(" "));
          else rig.run(...args);
        }
        disk.write(rig.machine);
        const restored = disk.restore();
        assert.is(restored.digest(), rig.machine.digest());
        assert.is(restored.inspect.stateBytes, rig.machine.inspect.stateBytes);
        for (const row of disk.rows.values()) {
          if (row.kind !== "element-waiter") continue;
          const { type } = JSON.parse(row.data) as { readonly type: string };
          for (const name of row.keys) assert.is.not(rig.send(`type ${name}`), type);
        }
      }),
      { seed: 20261220, numRuns: 300 },
    );
  });
});
