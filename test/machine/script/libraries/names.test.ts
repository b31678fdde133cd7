/** The names of keys, channels and owners show their library. */
import * as assert from "uvu/assert";
import { LIBRARIES } from "../../../../src/machine/script/libraries/all.ts";
import {
  identifyCall,
  mayBeUnownedUpkeep,
} from "../../../../src/machine/script/libraries/catalogue.ts";
import {
  bookkeepingTest,
  companionOf,
  endsByShortening,
  libraryOfData,
  libraryOfLock,
} from "../../../../src/machine/script/libraries/names.ts";
import { normalForm } from "../../../../src/machine/script/normal-form.ts";
import { suite } from "../../../support/suite.ts";

const OWNER = "0b7e2c1a-5d3f-4a8e-9c60-1f2e3d4c5b6a:41";
const SHEDLOCK_OWNER = "ADDED:2026-03-01T10:00:00.123Z@host";

suite("machine/script/libraries/names", (test) => {
  test("a companion names its lock, whether or not the lock has a hash tag", () => {
    for (const lock of ["a", "orders:7", "a$&b", "orders:{7}:total", "{orders}"]) {
      const tagged = lock.includes("{") ? lock : `{${lock}}`;
      for (const name of [
        `${tagged}:${OWNER}:rwlock_timeout:2`,
        `${tagged}:timeout`,
        `redisson_unlock_latch:${tagged}:5f1c`,
        `redisson_lock__channel:${tagged}:${OWNER}`,
        ...["lock_token", "lock_queue", "lock_timeout", "lock_alive", "rwlock", "sc"].map(
          (kind) => `redisson_${kind}:${tagged}`,
        ),
      ])
        assert.ok(companionOf(name)?.locks.includes(lock), name);
    }
    assert.equal(companionOf("lock-signal:report")?.locks, ["lock:report"]);
    assert.equal(companionOf("{pool}:weight")?.locks, ["{pool}:time"]);
  });

  test("a name that an application may also use is ambiguous, and any other name is no companion", () => {
    assert.is(companionOf("{user:1}:timeout")?.isAmbiguous, true);
    assert.is(companionOf("redisson_lock_token:{a}:timeout")?.isAmbiguous, false);
    for (const name of ["user:1:timeout", "lock:a", "redisson__timeout__set:{map}"])
      assert.is(companionOf(name), null, name);
  });

  test("a key or an owner shows its library", () => {
    assert.is(libraryOfLock("a", ["30000", `${OWNER}:write`])?.name, "Redisson");
    assert.is(libraryOfLock("job-lock:default:mail")?.name, "ShedLock");
    assert.is(libraryOfLock("mail", [SHEDLOCK_OWNER])?.name, "ShedLock");
    assert.is(libraryOfLock("mutex:a", [OWNER.slice(0, 36)]), null);
    assert.is(libraryOfData("bull:mail:7:lock")?.name, "BullMQ");
    assert.equal([SHEDLOCK_OWNER, OWNER].map(endsByShortening), [true, false]);
  });

  test("a call without a body is identified by its SHA-1, or else by its names", () => {
    const call = { sha: "0".repeat(40), body: null, keys: ["exports"], args: ["1"] };
    assert.equal(identifyCall(call), { library: null, purpose: null });
    assert.equal(identifyCall({ ...call, sha: "c7dc9d189c1715465a31a06ddbc008585e0c20be" }), {
      library: "Redisson",
      purpose: "acquire",
    });
    const keys = ["exports", "redisson_sc:{exports}"];
    assert.equal(identifyCall({ ...call, keys }), { library: "Redisson", purpose: null });
  });

  test("Redisson's upkeep is recognised without a holder, and its acquisitions are not", () => {
    const isUpkeep = (sha: string, ...keys: string[]) =>
      mayBeUnownedUpkeep({ sha, keys, args: [OWNER] });
    const waiters = ["redisson_lock_alive:{a}", "redisson_lock_timeout:{a}"];
    const fairLock = ["a", ...waiters, "redisson_lock__channel:{a}"];

    assert.ok(isUpkeep("unlisted", ...waiters), "a waiter's renewal");
    assert.ok(isUpkeep("unlisted", ...fairLock), "a script that may wake waiters");
    assert.ok(
      isUpkeep("unlisted", "{a}:timeout", "redisson_sc:{a}:timeout"),
      "the release of a semaphore that is named like a companion key",
    );
    assert.ok(isUpkeep("a037e37e96d5a4a94ecf9120229bd703af1cd7f4", "a"), "a multi-lock's renewal");
    assert.not.ok(
      isUpkeep("40cbdddefd5c54b98e0d3c1181a153d6f8a06a36", ...fairLock),
      "a fair lock's acquisition",
    );
    assert.not.ok(
      isUpkeep("unlisted", "a") || isUpkeep("unlisted", "{a}:timeout") || isUpkeep("unlisted"),
    );
  });

  test("no script is listed twice, so a new description cannot replace a native program", () => {
    const listed = LIBRARIES.flatMap(({ scripts }) => scripts).flatMap(
      ({ shas = [], sources = [] }) => [
        ...shas,
        ...new Set(sources.map((source) => normalForm(source)?.text)),
      ],
    );
    assert.equal(
      listed.filter((each, at) => listed.indexOf(each) !== at),
      [],
    );
  });

  test("the bookkeeping of feature level 18 never changes", () => {
    const rules = LIBRARIES.flatMap(({ bookkeeping = [] }) => bookkeeping);
    assert.equal(
      rules
        .flatMap(({ kind, names, level = 18 }) => (level <= 18 ? `${kind} ${names.source}` : []))
        .sort(),
      [
        String.raw`collection \}:weight$`,
        "collection ^redisson_lock_timeout:",
        "counter-channel ^redisson_(?:sc:|countdownlatch__channel__)",
        "latch ^redisson_unlock_latch:",
        String.raw`marker ^redisson_unlock_latch:|:rwlock_timeout:\d+$`,
        "marker ^symfony_check_support_time$",
        "waiters ^lock-signal:",
        "waiters ^redisson_lock_(?:queue|timeout):",
      ],
    );
    const isCollection = bookkeepingTest("collection");
    assert.equal(
      [18, 19].map((level) => isCollection("redisson_lock_alive:{a}", level)),
      [false, true],
    );
  });
});
