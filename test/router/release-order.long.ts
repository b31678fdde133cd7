/** The cost of the order of releases [S12] for a connection. `sim/release-order.long.ts` checks the order itself. */
import * as assert from "uvu/assert";
import { isFailure } from "../sim/agents/ledger.ts";
import { Stage, TAG } from "../sim/schedules/stage.ts";
import { suite } from "../support/suite.ts";

const CALLERS = Array.from({ length: 100 }, (_, caller) => caller);

const acquire = (caller: number): string => `SET lock${caller} me NX PX 60000`;
const release = (caller: number): string => `DELEX lock${caller} IFEQ me`;

/** Sends the pipelines one after another, and counts the fences and the log entries with client commands. */
function costOf(groups: number, way: string, pipelines: readonly (readonly string[])[]) {
  const stage = new Stage(groups);
  const { fleet } = stage;
  const connection =
    way === "directly" ? fleet.connect(stage.node("follower").id) : fleet.startAgent("a").connect();
  const cost = { fences: 0, entries: 0 };
  stage.onEntry = ({ operations }, phase) => {
    if (phase !== "committed") return;
    const kinds = operations.map((one) => (one.kind === "guard" ? one.operation : one).kind);
    cost.fences += kinds.filter((kind) => kind === "release-fence").length;
    if (kinds.includes("delex")) cost.entries += 1;
  };
  for (const commands of pipelines) {
    const replies = fleet.call(connection, ...commands);
    assert.equal([replies.length, replies.filter(isFailure)], [commands.length, []]);
  }
  return cost;
}

suite("router/release order", (test) => {
  for (const groups of [1, 2]) {
    for (const way of ["directly", "through an agent"]) {
      const scene = `${groups === 1 ? "one group" : "two groups"}, ${way}`;

      test(`pairs, answered reads and pipelined writes need no fence: ${scene}`, () => {
        const pipelines = [
          ...[[acquire(0)], ["GET data"], [release(0)]],
          CALLERS.flatMap((caller) => [acquire(caller), release(caller)]),
          CALLERS.flatMap((caller) => [`SET data${caller} x`, release(caller)]),
        ];

        assert.is(costOf(groups, way, pipelines).fences, 0);
      });

      test(`the releases of a shared connection share log entries: ${scene}`, () => {
        const uses = CALLERS.flatMap((at) => [`GET data${at}`, `INCR count${at}`, release(at)]);
        const { entries, fences } = costOf(groups, way, [CALLERS.map(acquire), uses]);

        // Releases that waited for each other would need one entry each.
        assert.ok(entries <= CALLERS.length / 3, `${entries} entries`);
        assert.ok(fences <= CALLERS.length, `${fences} fences`);
      });
    }
  }

  test("a renewal passes a held release, and the commands that wait behind that release", () => {
    const stage = new Stage(2);
    const { fleet } = stage;
    const [lock, other] = ["b", "c", "d", "e", "f"]
      .map((tag) => `{${tag}}`)
      .filter((key) => fleet.core(1).routes.groupOf(0, key) !== stage.group);
    const connection = fleet.connect(stage.node("follower").id);
    const take = `SET ${lock} me NX PX 60000`;
    fleet.call(connection, take, `LOCK.ACQUIRE ${other} me 60000`);
    const kinds: string[] = [];
    stage.onEntry = ({ operations }, phase) => {
      if (phase === "committed") kinds.push(...operations.map(({ kind }) => kind));
    };

    fleet.inject("freeze", stage.node("leader").id, 300);
    const uses = [`INCR ${TAG}`, `DELEX ${lock} IFEQ me`, take, `LOCK.RENEW ${other} me 60000`];
    const replies = fleet.call(connection, ...uses);

    assert.equal(replies.slice(0, 3), [1, 1, "OK"]);
    const order = ["lock-renew", "increment", "delex", "set"];
    assert.equal(
      kinds.filter((kind) => order.includes(kind)),
      order,
    );
  });
});
