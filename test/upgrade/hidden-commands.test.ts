/** The golden bytes of hidden commands: this checkout writes them, and reads them with the recorded result. */
// runner: slow
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import type { MapChange } from "../../src/machine/cluster/cluster-map.ts";
import { upgrade } from "../../src/machine/old-data/json-commands.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import type { Machine } from "../../src/machine/machine.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { isWrite, needsGuard } from "../../src/machine/operations/table.ts";
import type { MoveStep } from "../../src/machine/moves/move-steps.ts";
import type { PacketRow } from "../../src/machine/moves/packet.ts";
import { decodePacket } from "../../src/machine/moves/packet.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { FrozenRig } from "../machine/frozen-rig.ts";
import { Disk, localEntry, newMachine } from "../machine/machine-fixture.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { kinds, operationOf as anyOperationOf } from "../wire/samples.ts";
import type { Scenario } from "./hidden-commands.ts";
import { SCENARIOS } from "./hidden-commands.ts";
import type { Step } from "./transcript.ts";
import { emptyGroups, execute, operationOf, Recorder, restore } from "./transcript.ts";

const GOLDEN = fileURLToPath(new URL("../golden/", import.meta.url));
const SOURCES = fileURLToPath(new URL("../../src/", import.meta.url));
const ADVICE = "add a scenario to test/upgrade/hidden-commands.ts";

/**
 * Files that turn objects into JSON for the log or the state. The scenarios cover each of them, except that
 * `test/wire/receipt-formats.test.ts` covers the receipts.
 */
const JSON_WRITERS = [
  ...["counter-mark", "records"].map((name) => `machine/abandon/${name}.ts`),
  "machine/cluster/member-directories.ts",
  ...["outbox", "secrets", "settings"].map((name) => `machine/history/${name}.ts`),
  "machine/keyspace/tenant-quotas.ts",
  "machine/locks/pops/elements.ts",
  "machine/migration/state.ts",
  ...["map-operations", "ownership", "packet"].map((name) => `machine/moves/${name}.ts`),
  "machine/old-data/pop-arguments.ts",
  ...["horizons", "moved-receipts"].map((name) => `machine/receipts/${name}.ts`),
  ...["restore-state", "steps"].map((name) => `machine/restore/${name}.ts`),
  ...["seed", "steps"].map((name) => `machine/split/${name}.ts`),
  "machine/watch/arrivals.ts",
];

function fileOf({ name }: Scenario): string {
  return `hidden-v3/${name}.json`;
}

function record({ level, run }: Scenario): readonly Step[] {
  const recorder = new Recorder(level);
  run(recorder);
  return recorder.steps;
}

/** `REWRITE=1` records a missing file. An existing file is never replaced. */
function goldenSteps(scenario: Scenario): readonly Step[] {
  const path = join(GOLDEN, fileOf(scenario));
  if (process.env["REWRITE"] === "1" && !process.env["CI"] && !existsSync(path)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, `${JSON.stringify(record(scenario), null, 2)}\n`);
  }
  return JSON.parse(readFileSync(path, "utf8")) as readonly Step[];
}

/** Bytes as escaped text, so that a failure shows the JSON inside them. */
function written({ entry, changedRows }: Step): readonly string[] {
  return [entry, ...changedRows].map((hex) =>
    JSON.stringify(Buffer.from(hex, "hex").toString("latin1")),
  );
}

/** A reply may gain fields in a later release, so only the recorded ones are compared. */
function expectResult(machine: Machine, step: Step): void {
  const { reply, digest } = execute(machine, step.entry);
  const fields = [...step.reply.matchAll(/"([^"]+)":/g)].map(([, name = ""]) => name);
  const known = JSON.stringify(JSON.parse(reply), fields);
  const recorded = JSON.stringify(JSON.parse(step.reply), fields);
  assert.equal([known, digest], [recorded, step.digest], step.title);
}

function operations(): readonly Operation[] {
  return SCENARIOS.flatMap(goldenSteps).map(operationOf);
}

/** Returns the transcripts of a directory that was recorded below feature level 17. */
function oldTranscripts(directory: "hidden-v1" | "hidden-v2"): Step[][] {
  return readdirSync(join(GOLDEN, directory)).map(
    (file) => JSON.parse(readFileSync(join(GOLDEN, directory, file), "utf8")) as Step[],
  );
}

/** The internal operations that have a JSON form. */
const WITH_JSON_FORM: readonly Operation["kind"][] = [
  ...(["element-pop", "element-put-back", "guard", "lock-give-up", "lock-requests"] as const),
  ...([
    "lock-session-clear",
    "lock-ticket-slot",
    "map-change",
    "map-read",
    "move-step",
    "script-exists",
  ] as const),
];

function distinct(values: readonly string[]): string[] {
  return [...new Set(values)].sort();
}

function machineSources(): readonly { readonly path: string; readonly text: string }[] {
  return readdirSync(SOURCES, { recursive: true, encoding: "utf8" })
    .filter((path) => /^(machine|commands)\/.*\.ts$/.test(path))
    .filter((path) => !/^machine\/(script\/|operations\/record)/.test(path))
    .map((path) => ({ path, text: readFileSync(join(SOURCES, path), "utf8") }));
}

/** The kinds of which a sample has this property. */
function kindsWhere(has: (operation: Operation) => boolean): Operation["kind"][] {
  return kinds.filter((kind) => fc.sample(anyOperationOf(kind), 1).some(has));
}

suite("upgrade/hidden-commands", (test) => {
  for (const scenario of SCENARIOS) {
    test(`${fileOf(scenario)}: entries and state rows are written as in the golden file`, () => {
      assert.equal(record(scenario).map(written), goldenSteps(scenario).map(written));
    });

    test(`${fileOf(scenario)}: the golden entries replay with the recorded results`, () => {
      const groups = emptyGroups();
      for (const step of goldenSteps(scenario)) {
        expectResult(present(groups[step.group], "there are two groups"), step);
      }
    });

    test(`${fileOf(scenario)}: a restart from the golden rows before any entry gives the same result`, () => {
      const steps = goldenSteps(scenario);
      for (const [index, step] of steps.entries()) {
        expectResult(restore(steps.slice(0, index), step.group), step);
      }
    });
  }

  test("only the listed source files of the state machine write JSON", () => {
    const writers = machineSources().filter(({ text }) => text.includes("JSON.stringify"));

    assert.equal(distinct(writers.map(({ path }) => path)), JSON_WRITERS, ADVICE);
  });

  test("every golden file has a scenario", () => {
    const files = readdirSync(join(GOLDEN, "hidden-v3")).map((file) => `hidden-v3/${file}`);

    assert.equal(files.sort(), SCENARIOS.map(fileOf).sort());
  });

  test("a leader and a follower store the same map, whatever the order of a member's properties", () => {
    const members = [{ voter: true, id: 1, address: "a:1" }];
    const operation = changeMapOperation({ kind: "found", groups: 2, members });
    const entry = localEntry({ nowMs: 1, wallMs: 1, operations: [operation] });
    const [leader, follower] = [newMachine(), newMachine()];

    leader.apply(entry, 1);
    follower.apply(present(decodeEntry(encodeEntry(entry)), "the entry is readable"), 1);

    assert.is(leader.digest(), follower.digest());
  });

  test("the rows that older feature levels have stored can be restored", () => {
    for (const steps of [...oldTranscripts("hidden-v1"), ...oldTranscripts("hidden-v2")]) {
      for (const [index, step] of steps.entries())
        assert.not.throws(() => restore(steps.slice(0, index + 1), step.group), step.title);
    }
  });

  test("JSON commands, which a restarted leader of 0.14.0 logs, have the same effect as in that release", async () => {
    const parts = { groups: 1, scripts: await newEngine(), commands: machineCommands };
    const found = new Set<Operation["kind"]>();
    for (const steps of oldTranscripts("hidden-v1")) {
      const groups = [0, 1].map((group) => {
        const [frozen, live, disk] = [
          new FrozenRig(group),
          newMachine({ group, ...parts }),
          new Disk(),
        ];
        const first = localEntry({ level: REPLAY_FLOOR, nowMs: 0, wallMs: 0, operations: [] });
        frozen.apply(first);
        live.apply(first, 1);
        return { frozen, live, disk };
      });
      for (const step of steps) {
        const { frozen, live, disk } = present(groups[step.group], "there are two groups");
        const entry = present(decodeEntry(Buffer.from(step.entry, "hex")), "the entry is readable");
        found.add(upgrade(operationOf(step)).kind);
        if (!isWrite(operationOf(step))) continue;
        frozen.apply(entry);
        live.apply(entry, live.appliedIndex + 1);
        disk.write(live, Infinity);
        const expected = frozen.checkpoint();
        assert.equal([disk.meta, disk.sorted()], [expected.meta, expected.sorted()], step.title);
      }
    }

    assert.equal(
      WITH_JSON_FORM.filter((kind) => !found.has(kind)),
      [],
    );
  });

  test("every internal operation appears in a golden file", () => {
    const found = operations().map(({ kind }): string => kind);

    assert.equal(
      [...WITH_JSON_FORM, "placement-change", "cluster-nodes"].filter(
        (kind) => !found.includes(kind),
      ),
      [],
      ADVICE,
    );
  });

  test("every kind of operation that needs a slot ownership guard appears inside one in a golden file", () => {
    const inside = operations().flatMap((each) =>
      each.kind === "guard" ? [each.operation.kind] : [],
    );

    assert.equal(
      kindsWhere(needsGuard).filter((kind) => !inside.includes(kind)),
      [],
      ADVICE,
    );
  });

  // The type checker rejects these tables when a variant is added.
  test("every slot move step, kind of moved row and cluster map change appears in a golden file", () => {
    const steps: Record<MoveStep["step"], 1> = {
      leave: 1,
      enter: 1,
      refuse: 1,
      forget: 1,
      return: 1,
      pause: 1,
      fence: 1,
    };
    const rows: Record<PacketRow["kind"], 1> = {
      ...{ string: 1, content: 1, lock: 1, holder: 1, waiter: 1, session: 1, ticket: 1 },
      ...{ "moved-waiter": 1, "element-waiter": 1, "collection-lock": 1, sequence: 1 },
      ...{ "polling-waiter": 1, "leased-hash": 1 },
    };
    const changes: Record<MapChange["kind"], 1> = {
      groups: 1,
      found: 1,
      move: 1,
      memory: 1,
      cancel: 1,
      arrived: 1,
      paused: 1,
      stuck: 1,
    };
    const moves = operations().filter((each) => each.kind === "move-step");
    const changed = operations().flatMap((each) =>
      each.kind === "map-change" ? [each.change.kind] : [],
    );
    const packed = moves.flatMap(({ packet }) =>
      packet === "" ? [] : decodePacket(packet).rows.map(({ kind }) => kind),
    );

    assert.equal(distinct(moves.map(({ step }) => step.step)), Object.keys(steps).sort(), ADVICE);

    assert.equal(distinct(packed), Object.keys(rows).sort(), ADVICE);
    assert.equal(distinct(changed), Object.keys(changes).sort(), ADVICE);
  });
});
