/** A slot move can take places, and the requests that refer to them, to a group that has not reached their level. */
import * as assert from "uvu/assert";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { suite } from "../../support/suite.ts";
import { attempt, PollingRig } from "../locks/polling-rig.ts";

/** Returns a group below `nxPlaces`, which has received all slots of `source`. */
function movedDown(source: PollingRig): PollingRig {
  const target = new PollingRig(1, { level: FEATURES.nxPlaces - 1 });
  source.move(target);
  return target;
}

suite("machine/moves/moved-places", (test) => {
  test("an NX request without a wait is neither granted nor queued at a lower level", () => {
    const rig = movedDown(new PollingRig(0));
    assert.equal([rig.apply(attempt("a", 0)), rig.run("get k")], [null, null]);
    rig.poll("holder");
    assert.equal([rig.apply(attempt("a", 0)), rig.places()], [null, ""]);
  });

  test("a called request takes its lock at a lower level", () => {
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
