/** Tests which users `UserWatch` reports as changed. */
import * as assert from "uvu/assert";
import { UserWatch } from "../../../src/server/connections/user-watch.ts";
import { suite } from "../../support/suite.ts";

type Users = Record<string, Record<string, string>>;

/** Replaces every record with a new object, as a snapshot does. Returns the users that are reported as changed. */
function changedBy(before: Users, after: Users): readonly string[] {
  let users = before;
  let invalidate = (): void => undefined;
  const source = {
    userNames: () => Object.keys(users),
    user: (name: string) => new Map(Object.entries(users[name] ?? {})),
  };
  const subscribe = (_filter: unknown, listener: () => void) => {
    invalidate = listener;
  };
  const watch = new UserWatch(source, { subscribe } as never);
  watch.takeChanged();
  users = after;
  invalidate();
  return watch.takeChanged();
}

suite("server/user-watch", (test) => {
  test("a reloaded user with the same fields has not changed", () => {
    assert.equal(changedBy({ bob: { a: "1", b: "2" } }, { bob: { b: "2", a: "1" } }), []);
  });

  test("a user has changed if a field was changed, added or removed", () => {
    const before = { ann: { a: "1", b: "2" } };
    for (const ann of [{ a: "1", b: "3" }, { a: "1", b: "2", c: "3" }, { a: "1" }]) {
      assert.equal(changedBy(before, { ann }), ["ann"]);
    }
  });

  test("a created or deleted user has changed", () => {
    assert.equal(changedBy({ ann: { a: "1" } }, { bob: { a: "1" } }), ["bob", "ann"]);
  });
});
