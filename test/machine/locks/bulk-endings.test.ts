/** The deletion and expiry of many hashes with many holders. */
// runner: slow
import * as assert from "uvu/assert";
import { EXPIRED_PER_ENTRY_MAX, LOCK_FLUSH_EVENTS_MAX } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { eventsOf } from "../../support/events.ts";
import { suite } from "../../support/suite.ts";
import { commandOf, CommandRig } from "./command-rig.ts";

const KEYS = ["a", "b", "c", "d"];

/** The events of two hashes reach the limit. */
const FIELDS = LOCK_FLUSH_EVENTS_MAX / 2;

const PAIRS = Array.from({ length: FIELDS }, (_, index) => `${index} 1`).join(" ");

function filled(): CommandRig {
  const rig = new CommandRig(0);
  for (const key of KEYS) rig.run(`hsetex ${key} px 1000 fields ${FIELDS} ${PAIRS}`);
  return rig;
}

/** Counts the last entry's events of one kind for each key. */
function counts({ machine }: CommandRig, kind: "released" | "expired"): number[] {
  const events = eventsOf(machine, kind);
  return KEYS.map((name) => events.filter(({ key }) => key === name).length);
}

suite("machine/locks/bulk-endings", (test) => {
  test("beyond its limit, an entry publishes one end for each deleted hash, and the history has all", () => {
    const rig = filled();
    const options = { sinks: ["a"], keys: [], renewals: false, keepMs: 5, bytesMax: 1e8 };
    rig.apply({ kind: "history-configure", version: 1, id: "id", cluster: "c", ...options });
    const before = rig.machine.inspect.outbox.sequence;

    assert.is(rig.apply(commandOf("del a"), commandOf("del b c d")), 3);
    assert.equal(counts(rig, "released"), [FIELDS, FIELDS, 1, 1]);
    assert.is(rig.machine.inspect.outbox.sequence - before, KEYS.length * FIELDS);
    rig.run("hsetex a px 1000 fields 2 f 1 g 1");
    rig.run("del a");
    assert.equal(counts(rig, "released"), [2, 0, 0, 0]);
  });

  test("large hashes expire in separate entries, with all their events", () => {
    assert.ok(FIELDS > EXPIRED_PER_ENTRY_MAX);
    const rig = filled();
    rig.run(...KEYS.map((key) => `pexpire ${key} 10`));
    rig.pass(11);

    for (const due of KEYS) {
      assert.equal(
        counts(rig.after(0), "expired"),
        KEYS.map((key) => (key === due ? FIELDS : 0)),
      );
    }
  });

  test("DEL of a hash with overdue fields has the reply and the ends that expiring them first would have", () => {
    const random = new Prng("overdue fields");
    for (let round = 0; round < 30; round += 1) {
      const ttls = random.pick([[10], [10, 20], [10, 20, 21], [10, 0]]);
      const fields = Array.from({ length: 40 }, () => random.pick(ttls));
      const [result, expected] = [false, true].map((expiresFirst) => {
        const rig = new CommandRig(0, { limits: { expiredPerEntryMax: 0 } });
        for (const [name, ms] of fields.entries())
          rig.run(ms === 0 ? `hset h ${name} 1` : `hsetex h px ${ms} fields 1 ${name} 1`);
        rig.news();
        rig.pass(21);
        if (expiresFirst) rig.run("hdel h absent");
        const reply = rig.run("del h h");
        const changes = eventsOf(rig.machine, "key-changed").length;
        return {
          reply,
          ends: rig.news().sort(),
          bytes: rig.machine.inspect.counts(0).bytes,
          changes,
        };
      });

      assert.equal({ ...result, changes: 0 }, { ...expected, changes: 0 });
      assert.is(result?.changes, 1, "the fields were not deleted one by one");
    }
  });
});
