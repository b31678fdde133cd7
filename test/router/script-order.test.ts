/** Scripts that use undeclared keys keep their place in a pipeline, or are rejected without having run. */
import * as assert from "uvu/assert";
import { OK } from "../../src/base/reply.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { evalOperation } from "../../src/machine/operation.ts";
import { Lane } from "../../src/router/lane.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { get, set } from "../machine/machine-fixture.ts";
import { dispatch } from "../sim/dispatch.ts";
import { suite } from "../support/suite.ts";
import type { ClusterOptions, TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { Answer } from "../replica/world.ts";

const UNLOCK = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`;

/** A script that declares `key` and runs `command`. With three groups, "b" is in group 0, "c" in 1 and "a" in 2. */
function script(key: string, command: string, body = "body"): Operation {
  const args = command.split(" ");
  const readOnly = args[0] === "get";
  const sha = HASHES.sha1(body);
  return evalOperation({ db: 0, sha, body, keys: [key], args, readOnly, access: undefined });
}

function send(node: TestNode, pipeline: readonly Operation[], lane = new Lane()): Answer[] {
  return pipeline.map((operation, index) => {
    const answer = new Answer();
    const sink = { context: { lane }, resolve: answer.resolve.bind(answer) };
    dispatch(node.core, { kind: "operation", operation }, sink, index === 0);
    return answer;
  });
}

/** The replies to a pipeline at node 1; an error is shown by its code. */
function run(world: ClusterWorld, ...pipeline: readonly Operation[]): string[] {
  return send(world.node(1), pipeline).map((answer) => {
    const reply = world.answered(answer);
    return textOf(reply) === textOf(OK) ? "OK" : (textOf(reply).split(" ")[0] ?? "");
  });
}

/** A cluster whose groups have applied an entry, and so have their feature level. */
function ready(options: ClusterOptions = {}): ClusterWorld {
  const world = ClusterWorld.ready(options);
  run(world, set("a", ""), set("b", ""), set("c", ""));
  world.pass(200);
  return world;
}

suite("router/script-order", (test) => {
  test("a script that waits for its undeclared key to move to its group does not run after a later command on that key", () => {
    for (const later of [set("{b}k", "later"), script("b", "set {b}k later", "another")]) {
      const world = ready();

      assert.equal(run(world, script("a", "set {b}k first"), later), ["TRYAGAIN", "OK"]);

      assert.equal(run(world, get("{b}k")), ['"later"']);
    }
  });

  test("a script that is held as a possible release does not run after a later command on its undeclared key", () => {
    const world = ready();
    const pipeline = [set("{b}data", "v"), script("f", "set {b}k first"), set("{b}k", "later")];

    assert.equal(run(world, ...pipeline), ["OK", "TRYAGAIN", "OK"]);
    assert.equal(run(world, get("{b}k")), ['"later"']);
  });

  test("two scripts keep their order on a key that neither declares", () => {
    const world = ready();

    // "f" is in group 0, so only the first script needs its keys moved to one group.
    const pipeline = [script("a", "append f 1", "one"), script("b", "append f 2", "two")];

    assert.equal(run(world, ...pipeline), ["1", "2"]);
    assert.equal(run(world, get("f")), ['"12"']);
  });

  test("a script with an undeclared key succeeds if later commands use other keys", () => {
    const world = ready();

    assert.equal(run(world, script("a", "set {b}k v"), set("c", "v")), ["OK", "OK"]);
  });

  test("a script that is known to use undeclared keys holds later commands back and never fails", () => {
    const world = ready();
    run(world, script("b", "set f v"));

    const replies = run(world, script("a", "append {c}k 1"), get("{c}k"), set("{c}k", "later"));

    assert.equal(replies, ["1", '"1"', "OK"]);
  });

  test("a pipeline of scripts that run alone may take longer than the request timeout, unless it is stuck", () => {
    const world = ready({ timings: { requestTimeoutMs: 500 } });
    run(world, script("b", "set f v"));
    const pipeline = Array.from({ length: 400 }, () => script("b", "append {b}k x"));
    const beganMs = world.clock.monotonic;

    assert.is(run(world, ...pipeline).at(-1), "400");

    assert.ok(world.clock.monotonic - beganMs > 500);
    for (const id of [2, 3]) world.node(id).kill();
    const stuck = send(world.node(1), pipeline);
    world.pass(1_100);
    assert.ok(stuck.every((answer) => answer.replies.length === 1));
  });

  test("a script over all keys runs in a group that owns them all", () => {
    const world = ready({ groups: 1 });
    const founding = changeMapOperation({ kind: "groups", count: 2, spread: null });
    world.answered(world.node(1).write(0, founding));
    world.until("there are two groups", () => world.node(1).core.replica.groups.length === 2);

    assert.equal(run(world, script("a", "dbsize")), ["3"]);
    assert.equal(run(world, script("a", "dbsize", "new"), set("d", "")), ["TRYAGAIN", "OK"]);
    assert.equal(run(world, script("a", "dbsize", "new"), set("e", "")), ["4", "OK"]);
  });

  test("scripts that use only their keys are all in flight at once", () => {
    for (const [body, options] of [
      ["body", {}],
      ["body", { groups: 1 }],
      [UNLOCK, {}],
    ] as const) {
      const world = ready(options);
      const lane = new Lane();
      const pipeline = [..."abcabc"].map((key) => script(key, `append ${key} x`, body));

      const answers = send(world.node(1), pipeline, lane);

      assert.is(lane.inFlight, pipeline.length);
      assert.equal(
        answers.map((answer) => world.answered(answer)),
        [1, 1, 1, 2, 2, 2],
      );
    }
  });

  test("a read that is sent again does not see a later write if either is a script", () => {
    for (const pipeline of [
      [get("k"), script("other", "set k later")],
      [script("other", "get k"), set("k", "later")],
    ]) {
      const world = ready({ groups: 1 });
      const follower = world.follower(0);
      const answers = send(follower, pipeline);

      world.pass(1);
      world.cut(follower.id, world.leader(0).id);
      world.pass(50);
      world.heal();

      const [read, write] = answers.map((answer) => textOf(world.answered(answer)));
      assert.match(read ?? "", /^TRYAGAIN /);
      assert.is(write, textOf(OK));
    }
  });
});
