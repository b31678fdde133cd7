/** Scripts that renew a batch of locks run separately in each group, and move no slots. */
import * as assert from "uvu/assert";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import { evalOperation } from "../../src/machine/operation.ts";
import { dispatch } from "../sim/dispatch.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { Answer } from "../replica/world.ts";

const LOCK = "6a3d31570dc6f4b0bd32bcdc8e75667747c6f635";
const OLD_READ_LOCK = "1affef780a01e1406cb1968c62918f618d10d6a3";
const READ_LOCK = "38d2b478dfbe264ab67c221b7e4be62245f00ba0";
const FAIR_WAITERS = "06daf4d397ae38bffd2c85a2a01394011f537908";

const OWNER = "0b7e2c1a-5d3f-4a8e-9c60-1f2e3d4c5b6a:41";
const UNLISTED = `local held = {} for at = 1, #KEYS do
  if redis.call("pexpire", KEYS[at], ARGV[1]) == 1 and ARGV[at + 1] then table.insert(held, 1)
  else table.insert(held, 0) end
end return held`;

/** Replies for each lock with its name and all arguments of the call. Names are the keys without a hash tag. */
const scripts: ScriptEngine = {
  compile: () => null,
  run: ({ keys, args }) => ({
    kind: "done",
    reply: keys.filter((key) => !key.includes("{")).map((key) => `${key}: ${args.join(" ")}`),
  }),
};

/** With three groups, "b" and "f" are in group 0, "c" in 1 and "a" in 2. */
function run(
  world: ClusterWorld,
  sha: string,
  keys: string,
  args: string,
  body: string | null = "",
) {
  const call = { db: 0, sha, body, keys: keys.split(" "), args: args.split(" ") };
  const operation = evalOperation({ ...call, readOnly: false, access: undefined });
  const answer = new Answer();
  dispatch(world.node(1).core, { kind: "operation", operation }, answer, true);
  return world.answered(answer);
}

const hasMoved = (world: ClusterWorld) => world.node(1).core.routes.hasMoved;

suite("router/batch-scripts", (test) => {
  test("a batch renewal runs in each lock's own group and keeps the reply order, whether or not requests may move slots", () => {
    for (const ties of [true, false]) {
      const world = ClusterWorld.ready({ scripts, ties });

      const reply = run(world, LOCK, "b a f c", "500 B A F C");

      assert.equal(reply, ["b: 500 B F", "a: 500 A", "f: 500 B F", "c: 500 C"]);
      assert.not.ok(hasMoved(world));
    }
  });

  test("splitting a batch renewal keeps each read lock with its key prefix and all of its holders", () => {
    const world = ClusterWorld.ready({ scripts });

    assert.equal(run(world, OLD_READ_LOCK, "a {a} b {b}", "500 A B"), ["a: 500 A", "b: 500 B"]);
    assert.equal(run(world, READ_LOCK, "a {a} b {b}", "500 2 A1 A2 1 B"), [
      "a: 500 2 A1 A2",
      "b: 500 1 B",
    ]);
    assert.not.ok(hasMoved(world));
  });

  test("every part gets all leading arguments, and a batch without a reply returns nil", () => {
    const calls = new Set<string>();
    const world = ClusterWorld.ready({
      scripts: {
        compile: () => null,
        run: ({ args }) => (calls.add(args.join(" ")), { kind: "done", reply: null }),
      },
    });

    assert.is(run(world, FAIR_WAITERS, "x{a} y{a} x{b} y{b}", "5 9 2 A1 A2 1 B"), null);
    assert.equal([...calls].sort(), ["5 9 1 B", "5 9 2 A1 A2"]);
    assert.not.ok(hasMoved(world));
  });

  test("an unlisted revision is split if its text shows a batch and its owners are Redisson's", () => {
    const sha = "1".repeat(40);
    const world = ClusterWorld.ready({ scripts });

    for (const body of [UNLISTED, null]) {
      const reply = run(world, sha, "a b", `500 ${OWNER} ${OWNER}`, body);
      assert.equal(reply, [`a: 500 ${OWNER}`, `b: 500 ${OWNER}`]);
    }
    assert.not.ok(hasMoved(world));

    assert.equal(run(world, sha, "a b", "500 A B", UNLISTED), ["a: 500 A B", "b: 500 A B"]);
    assert.ok(hasMoved(world));
  });

  test("[S1] a late copy of a named batch renews nothing, and gets the replies of all parts", () => {
    const world = ClusterWorld.ready({ scripts });
    // The first entries raise the feature level.
    run(world, LOCK, "a b", "1 A B");
    const { core } = world.node(1);
    const id = {
      user: "default",
      stream: "0123456789abcdef",
      offset: 1,
      stamp: core.stamps.nowMs(),
    };
    // The copies differ in their lease, so that the reply shows which one has run.
    const send = (leaseMs: string, isResent: boolean) => {
      const call = { db: 0, sha: LOCK, body: "", keys: ["a", "b"], args: [leaseMs, "A", "B"] };
      const operation = evalOperation({ ...call, readOnly: false, access: undefined });
      const name = { ...id, isResent, releaseAfter: 0, releaseThrough: 0 };
      const answer = new Answer();
      core.router.send(core.routes.groupOfOperation(operation), operation, "write", {
        context: { name },
        resolve: (reply) => answer.resolve(reply),
      });
      return world.answered(answer);
    };

    assert.equal(send("500", true), ["a: 500 A", "b: 500 B"]);
    assert.equal(send("7", false), ["a: 500 A", "b: 500 B"]);
  });

  test("a batch whose script no group has is rejected with NOSCRIPT", () => {
    const world = ClusterWorld.ready({ scripts });

    assert.match(textOf(run(world, LOCK, "a b", "500 A B", null)), /^NOSCRIPT/);
  });

  test("an unrecognised batch script or argument layout runs unsplit, after its keys are moved to one group", () => {
    for (const [sha, keys, args] of [
      ["0".repeat(40), "a b", "500 A B"],
      [LOCK, "a b", "500 A"],
      [READ_LOCK, "a {a} b {b}", "500 3 A 1 B"],
      [OLD_READ_LOCK, "a {b} b {a}", "500 A B"],
    ] as const) {
      const world = ClusterWorld.ready({ scripts });

      assert.equal(run(world, sha, keys, args), [`a: ${args}`, `b: ${args}`]);
      assert.ok(hasMoved(world));
    }
  });
});
