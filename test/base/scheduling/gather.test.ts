/** Waiting for several callbacks. */
import * as assert from "uvu/assert";
import { gather } from "../../../src/base/scheduling/gather.ts";
import { suite } from "../../support/suite.ts";

suite("base/gather", (test) => {
  test("results keep the order of the items, and arrive after the last callback", () => {
    const replies: (() => void)[] = [];
    const seen: number[][] = [];
    gather<number, number>(
      [1, 2, 3],
      (item, resolve) => (item === 2 ? resolve(20) : replies.push(() => resolve(10 * item))),
      (results) => seen.push(results),
    );
    replies.pop()?.();
    assert.equal(seen, []);
    replies.pop()?.();
    assert.equal(seen, [[10, 20, 30]]);
  });

  test("an empty list completes at once", () => {
    const seen: unknown[] = [];
    gather(
      [],
      () => assert.unreachable(),
      (results) => seen.push(results),
    );
    assert.equal(seen, [[]]);
  });

  test("a request may remove items from the caller's list", () => {
    const items = [1, 2];
    const seen: unknown[] = [];
    gather<number, unknown>(
      items,
      (_, resolve) => resolve(items.shift()),
      (results) => seen.push(results),
    );
    assert.equal(seen, [[1, 2]]);
  });
});
