/** When EVALSHA carries the script's body to a group on other nodes. */
import * as assert from "uvu/assert";
import { RemoteScripts } from "../../src/router/remote-scripts.ts";
import { suite } from "../support/suite.ts";

suite("router/remote-scripts", (test) => {
  test("only the group that has run a script is known to have it, until a flush", () => {
    const scripts = new RemoteScripts();
    scripts.ran(1, "a", 0);
    assert.equal(
      [
        scripts.mayOmitBody(1, "a", 0),
        scripts.mayOmitBody(2, "a", 0),
        scripts.mayOmitBody(1, "b", 0),
      ],
      [true, false, false],
    );
    scripts.clear();
    assert.not(scripts.mayOmitBody(1, "a", 0));
  });

  test("one call renews the knowledge, which expires without its reply", () => {
    const scripts = new RemoteScripts();
    scripts.ran(1, "a", 0);
    assert.equal(
      [1, 1, 2, 3, 3].map((tick) => scripts.mayOmitBody(1, "a", tick)),
      [false, true, true, false, false],
    );
  });
});
