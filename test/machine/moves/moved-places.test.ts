/** A slot move can take the queue positions of polling clients to a group whose feature level does not support them. */
import * as assert from "uvu/assert";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { suite } from "../../support/suite.ts";
import { attempt, PollingRig } from "../locks/polling-rig.ts";

/** Returns a group below the feature level `nxPlaces`, which has received all slots of `source`. */
function movedDown(source: PollingRig): PollingRig {
  const target = new PollingRig(1, { level: FEATURES.nxPlaces - 1 });
  source.move(target);
  return target;
}

suite("machine/moves/moved-places", (test) => {
  test("an NX request without a wait is neither granted nor queued after a move to a group with a lower feature level", () => {
    const rig = movedDown(new PollingRig(0));
    assert.equal([rig.apply(attempt("a", 0)), rig.run("get k")], [null, null]);
    rig.poll("holder");
    assert.equal([rig.apply(attempt("a", 0)), rig.places()], [null, ""]);
  });

  test("a woken SET NX request takes its lock after a move to a group with a lower feature level", () => {
    const source = new PollingRig(0);
    const request = attempt("a", 50);
    source.poll("holder");
    source.apply(request);
    const rig = movedDown(source);
    rig.run("del k");
    assert.is(rig.places(), "a:called");
    rig.apply(request);
    assert.equal([rig.run("get k"), rig.places()], ["a", ""]);
  });
});
