/** [S4] The keys that a script does not declare keep their order when an agent resends its commands. */
import * as assert from "uvu/assert";
import { HASH_SLOTS } from "../../../src/base/slots/hash-slot.ts";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import { OVERTAKEN } from "../../../src/machine/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { inStreamOrder } from "../../../src/router/resends.ts";
import { suite } from "../../support/suite.ts";
import { evaluation, get, programCommands, Rig, set } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { applyNamed, nameOf, resent } from "./named.ts";

const EARLIER = resent(nameOf(10, new Rig().wallMs));
const LATER = nameOf(20, EARLIER.stamp);

function script(keys: readonly string[], ...steps: Operation[]): Operation {
  const readOnly = steps.every(({ kind }) => kind === "get");
  return { ...evaluation({ steps, end: "done" }, { readOnly }), keys };
}

const transaction = (...operations: Operation[]): Operation => ({
  kind: "transaction",
  watched: [],
  operations,
});

/** Each way to write `value` to the key "k". */
const WRITES: Readonly<Record<string, (value: string) => Operation>> = {
  SET: (value) => set("k", value),
  "a script with other keys": (value) => script([value], set(value, "1"), set("k", value)),
  "a script without keys": (value) => script([], set("k", value)),
  "a script in a transaction": (value) => transaction(set(value, "1"), script([], set("k", value))),
};

/** Returns a group that has all slots of database 0. An only group would refuse every write that a later one has passed. */
function oneOfSeveral(): Group {
  const options = { commands: programCommands };
  const rig = new Group(0, options);
  rig.move(new Group(1, options), KeySlots.of([HASH_SLOTS]));
  return rig;
}

suite("machine/undeclared-keys", (test) => {
  for (const [title, later] of Object.entries(WRITES)) {
    test(`no earlier write runs after ${title}`, () => {
      for (const earlier of Object.values(WRITES)) {
        const rig = oneOfSeveral();
        applyNamed(rig, LATER, later("later"));

        for (const copy of [EARLIER, { ...EARLIER, isResent: false }])
          assert.equal(applyNamed(rig, copy, earlier("earlier")), OVERTAKEN);
        assert.equal([rig.read(get("k")), rig.read(get("earlier"))], ["later", null]);
      }
    });

    test(`no resent read sees ${title}`, () => {
      const rig = new Rig();
      applyNamed(rig, LATER, later("later"));

      for (const read of [get("k"), script(["other"], get("k")), script([], get("k"))])
        assert.is(rig.read(inStreamOrder({ name: EARLIER }, read)), OVERTAKEN);
    });

    test(`a script on other keys still runs after ${title}, and each runs once`, () => {
      const rig = oneOfSeveral();
      const reply = applyNamed(rig, LATER, later("later"));
      rig.apply(set("k", "foreign"));

      applyNamed(rig, EARLIER, script([], set("other", "1")));

      assert.equal(applyNamed(rig, resent(LATER), later("later")), reply);
      assert.equal([rig.read(get("k")), rig.read(get("other"))], ["foreign", "1"]);
    });
  }

  test("the order of an undeclared key follows its slot", () => {
    const options = { commands: programCommands };
    const [from, to] = [new Group(0, options), new Group(1, options)];
    applyNamed(from, LATER, script(["other"], set("k", "later")));
    from.move(to, KeySlots.of([keySlot(0, "k")]));

    assert.is(applyNamed(to, EARLIER, set("k", "earlier")), OVERTAKEN);
  });

  test("below the feature level, only declared keys are ordered", () => {
    const rig = new Rig({ level: FEATURES.undeclaredKeyOrder - 1 });
    applyNamed(rig, LATER, set("k", "later"));
    applyNamed(rig, EARLIER, script([], set("k", "earlier")));

    assert.is(rig.read(get("k")), "earlier");
  });
});
