/** The order of urgent items within a flow. `sim/fair-queue.long.ts` tests the shares of the flows. */
import * as assert from "uvu/assert";
import { FairQueue, URGENT_IN_A_ROW_MAX } from "../../../src/server/admission/fair-queue.ts";
import { suite } from "../../support/suite.ts";

function take(queue: FairQueue<number, string>): string | undefined {
  const item = queue.next();
  queue.shift(0);
  return item;
}

suite("server/fair-queue", (test) => {
  test("urgent items go first, in the order of their arrival", () => {
    const queue = new FairQueue<number, string>();
    for (const item of ["a", "U", "b", "V"]) queue.push(0, item, item < "a");
    assert.equal([take(queue), take(queue), take(queue)], ["U", "V", "a"]);
    queue.push(0, "W", true);
    queue.push(0, "c");
    assert.equal([take(queue), take(queue), take(queue), take(queue)], ["W", "b", "c", undefined]);
  });

  test("items can leave from behind the urgent ones, which keep their places", () => {
    const queue = new FairQueue<string, string>();
    queue.push("flow", "old");
    queue.push("flow", "urgent", true);
    const take = (): string | undefined => queue.takeBehindUrgent((item) => item !== "new");
    assert.equal([take(), take()], ["old", undefined]);
    queue.push("flow", "new");
    assert.is(take(), undefined);

    assert.is(queue.next(), "urgent");
    queue.shift("flow");
    assert.is(queue.next(), "new");
  });

  test("an endless series of urgent items does not starve the others", () => {
    const queue = new FairQueue<number, string>();
    queue.push(0, "ordinary");
    const taken = Array.from({ length: 2 * URGENT_IN_A_ROW_MAX }, () => {
      queue.push(0, "urgent", true);
      return take(queue);
    });
    assert.is(taken.indexOf("ordinary"), URGENT_IN_A_ROW_MAX);
  });
});
