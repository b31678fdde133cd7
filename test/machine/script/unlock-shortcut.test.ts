/** Two state machines apply the same entries. One takes the shortcut for unlock scripts, and the other runs Lua. */
// runner: slow
import fc from "fast-check";
import * as assert from "uvu/assert";
import { DATABASES, FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { demandFor, EVENT_KINDS } from "../../../src/machine/events.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { createLuaEngine } from "../../../src/machine/script/engine.ts";
import type { ScriptEngine } from "../../../src/machine/script/port.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { commandOf } from "../locks/command-rig.ts";
import { asking, WAIT } from "../locks/lock-rig.ts";
import { FOREIGN, localEntry, lock, newMachine, SECOND_OF_TWO } from "../machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { clientScripts } from "./client-scripts.ts";
import { luaModule, newEngine, shaOf } from "./script-fixture.ts";

const usually = <T>(usual: T, ...others: T[]) =>
  fc.oneof({ weight: 6, arbitrary: fc.constant(usual) }, fc.constantFrom(...others));

const db = usually(0, DATABASES, DATABASES + 1, FIRST_TENANT_DATABASE);
const key = usually("a", FOREIGN);
const owner = usually("1", "other");
const deletingScripts = clientScripts.filter(
  ({ native, body }) => native && /["']del["']/i.test(body),
);

const unlock = fc
  .record({
    db,
    body: fc.constantFrom(...deletingScripts.map(({ body }) => body)),
    keys: usually(["a"], [], [FOREIGN], ["a", "a"]),
    args: usually(["1"], [], ["other"], ["1", "5"]),
    readOnly: usually(false, true),
    access: usually<string | undefined>(undefined, "~* +@all", "~* +@all -del", "~x +@all"),
  })
  .map(({ access, ...call }): Operation => ({
    kind: "eval",
    sha: shaOf(call.body),
    ...call,
    ...(access !== undefined && { access }),
  }));

const acquire = fc
  .tuple(db, key, owner)
  .map(([number, name, value]): Operation => ({ ...lock(name, value, 10), db: number }));

const other = fc.constantFrom<Operation>(
  asking("a", "1"),
  asking("a", "waiter", WAIT),
  ...["hset a 1 1", "incr a", "del a", "flushdb"].map((line) => commandOf(line)),
  { kind: "script-flush" },
);

const WITH_HISTORY: Operation = {
  ...{ kind: "history-configure", version: 1, id: "id", cluster: "c", sinks: ["a"], keys: [] },
  ...{ renewals: false, keepMs: 5, bytesMax: 1e8 },
};

const operation = fc.oneof(
  { weight: 6, arbitrary: unlock },
  { weight: 6, arbitrary: acquire },
  other,
);

const scenario = fc.record({
  hasHistory: usually(true, false),
  part: usually<object>({}, SECOND_OF_TWO),
  kinds: usually<typeof EVENT_KINDS>(
    EVENT_KINDS.filter((kind) => kind !== "keys-read"),
    EVENT_KINDS,
    [],
  ),
  steps: fc.array(fc.tuple(usually(0, 10, 11), operation), { minLength: 60, maxLength: 60 }),
});

suite("script/unlock-shortcut", (test) => {
  test("the shortcut gives the same replies, events and state as Lua", async () => {
    const lua = counted(
      createLuaEngine(await luaModule, { hashes: HASHES, redisVersion: "7.2.4", luaOnly: true }),
    );
    const native = counted(await newEngine());
    fc.assert(
      fc.property(scenario, ({ hasHistory, part, kinds, steps }) => {
        const outcomesWith = (scripts: ScriptEngine) => {
          // Expired keys then stay until a command finds them.
          const limits = { expiredPerEntryMax: 0 };
          const machine = newMachine({ ...part, limits, scripts, commands: machineCommands });
          machine.buildEventsFor(demandFor(kinds));
          return steps.map(([passedMs, next], index) => {
            const operations = index === 10 && hasHistory ? [WITH_HISTORY] : [next];
            const entry = localEntry({
              nowMs: machine.nowMs + passedMs,
              wallMs: 1,
              operations,
            });
            const replies = machine.apply(entry, index + 1);
            const { keyspaceHits, keyspaceMisses } = machine.inspect;
            return [replies, [...machine.events], machine.digest(), keyspaceHits, keyspaceMisses];
          });
        };
        assert.equal(outcomesWith(native), outcomesWith(lua));
      }),
      { numRuns: 150 },
    );
    assert.ok(lua.runs - native.runs > 100, `${lua.runs - native.runs} calls took the shortcut`);
  });
});

function counted(engine: ScriptEngine): ScriptEngine & { runs: number } {
  return {
    runs: 0,
    compile: (sha, body) => engine.compile(sha, body),
    isUnlock: (sha, body) => engine.isUnlock?.(sha, body) === true,
    run(run, host) {
      this.runs += 1;
      return engine.run(run, host);
    },
  };
}
