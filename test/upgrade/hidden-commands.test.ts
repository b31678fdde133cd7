/** The golden bytes of hidden commands: this checkout writes them, and reads them with the recorded result. */
// runner: slow
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { MapChange } from "../../src/machine/cluster-map.ts";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import { downgrade, upgrade } from "../../src/machine/legacy/json-commands.ts";
import type { Machine } from "../../src/machine/machine.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { isWrite, levelOf, needsGuard } from "../../src/machine/operations/table.ts";
import type { MoveStep } from "../../src/machine/moves/move-steps.ts";
import type { PacketRow } from "../../src/machine/moves/packet.ts";
import { decodePacket } from "../../src/machine/moves/packet.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { localEntry, newMachine } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import type { Test } from "../support/suite.ts";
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
  ...["outbox", "settings"].map((name) => `machine/history/${name}.ts`),
  "machine/keyspace/tenant-quotas.ts",
  ...["json-commands", "pop-arguments"].map((name) => `machine/legacy/${name}.ts`),
  "machine/locks/pops/elements.ts",
  "machine/member-directories.ts",
  ...["map-operations", "ownership", "packet"].map((name) => `machine/moves/${name}.ts`),
  ...["horizons", "moved-receipts"].map((name) => `machine/receipts/${name}.ts`),
  ...["restore-state", "steps"].map((name) => `machine/restore/${name}.ts`),
  ...["seed", "steps"].map((name) => `machine/split/${name}.ts`),
];

const BINARY_LEVEL = FEATURES.binaryInternalOperations;

function fileOf({ name, level }: Scenario): string {
  return `${level < BINARY_LEVEL ? "hidden-v1" : "hidden-v2"}/${name}.json`;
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

/** The operations in the golden files of one encoding, as they are logged. */
function pinned(encoding: "json" | "binary"): readonly Operation[] {
  return SCENARIOS.filter(({ level }) => level < BINARY_LEVEL === (encoding === "json"))
    .flatMap(goldenSteps)
    .map(operationOf);
}

function typed(operation: Operation): Operation {
  return upgrade(operation, FEATURE_LEVEL);
}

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

const INTERNAL = kindsWhere((operation) => levelOf(operation) === BINARY_LEVEL);

/** Nodes send these only once all of them support the binary encoding. */
const BINARY_ONLY: readonly Operation["kind"][] = ["placement-change", "cluster-nodes"];

const WITH_JSON_FORM = INTERNAL.filter((kind) => !BINARY_ONLY.includes(kind));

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
    const files = ["hidden-v1", "hidden-v2"].flatMap((directory) =>
      readdirSync(join(GOLDEN, directory)).map((file) => `${directory}/${file}`),
    );

    assert.equal(files.sort(), SCENARIOS.map(fileOf).sort());
  });

  test("below feature level 6 no entry has a binary internal operation, and from level 6 none has a JSON one", () => {
    assert.ok(pinned("json").every((operation) => levelOf(operation) < BINARY_LEVEL));
    for (const operation of pinned("binary")) assert.is(typed(operation), operation);
  });

  test("the JSON form of an operation converts back to the same operation, also in a transaction", () => {
    fc.assert(
      fc.property(fc.oneof(...WITH_JSON_FORM.map(anyOperationOf)), (operation) => {
        const transaction = { kind: "transaction", watched: [], operations: [operation] } as const;
        for (const original of [operation, transaction]) {
          const old = downgrade(original, BINARY_LEVEL - 1);
          assert.ok(levelOf(old) < BINARY_LEVEL);
          assert.equal([typed(old), isWrite(old)], [original, isWrite(original)]);
          assert.is(downgrade(original, BINARY_LEVEL), original);
        }
      }),
    );
  });

  test("a leader and a follower store the same map, whatever the order of a member's properties", () => {
    const members = [{ voter: true, id: 1, address: "a:1" }];
    const operation = changeMapOperation({ kind: "found", groups: 2, members });
    const entry = localEntry({ level: BINARY_LEVEL, nowMs: 1, wallMs: 1, operations: [operation] });
    const [leader, follower] = [newMachine(), newMachine()];

    leader.apply(entry, 1);
    follower.apply(present(decodeEntry(encodeEntry(entry)), "the entry is readable"), 1);

    assert.is(leader.digest(), follower.digest());
  });

  for (const encoding of ["json", "binary"] as const) pinsEverything(test, encoding);
});

function pinsEverything(test: Test, encoding: "json" | "binary"): void {
  const operations = (): readonly Operation[] => pinned(encoding).map(typed);

  test(`${encoding}: every internal operation appears in a golden file`, () => {
    const found = operations().map(({ kind }) => kind);

    assert.ok(INTERNAL.includes("guard") && INTERNAL.includes("element-put-back"));
    assert.equal(
      (encoding === "json" ? WITH_JSON_FORM : INTERNAL).filter((kind) => !found.includes(kind)),
      [],
      ADVICE,
    );
  });

  test(`${encoding}: every kind of operation that needs a slot ownership guard appears inside one in a golden file`, () => {
    const inside = operations().flatMap((each) =>
      each.kind === "guard" ? [each.operation.kind] : [],
    );

    // An operation of a later level has no JSON form.
    const isEncodable = (operation: Operation): boolean =>
      encoding === "binary" || levelOf(operation) <= BINARY_LEVEL;

    assert.equal(
      kindsWhere((operation) => needsGuard(operation) && isEncodable(operation)).filter(
        (kind) => !inside.includes(kind),
      ),
      [],
      ADVICE,
    );
  });

  // The type checker rejects these tables when a variant is added.
  test(`${encoding}: every slot move step, kind of moved row and cluster map change appears in a golden file`, () => {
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
    // The JSON encoding ended before collections had holders, requests had numbers and queues had places.
    const rowKinds = Object.keys(rows).filter(
      (kind) =>
        encoding === "binary" ||
        !["collection-lock", "sequence", "polling-waiter", "leased-hash"].includes(kind),
    );
    assert.equal(distinct(packed), rowKinds.sort(), ADVICE);
    assert.equal(distinct(changed), Object.keys(changes).sort(), ADVICE);
  });
}
