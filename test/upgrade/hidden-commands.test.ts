/** The golden bytes of hidden commands: this checkout writes them, and reads them with the recorded result. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { MapChange } from "../../src/machine/cluster-map.ts";
import { commandNamed } from "../../src/commands/table.ts";
import type { Machine } from "../../src/machine/machine.ts";
import { needsGuard } from "../../src/machine/operations/table.ts";
import type { MoveStep } from "../../src/machine/moves/move-steps.ts";
import type { PacketRow } from "../../src/machine/moves/packet.ts";
import { decodePacket } from "../../src/machine/moves/packet.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import { kinds, operationOf as anyOperationOf } from "../wire/samples.ts";
import type { Scenario } from "./hidden-commands.ts";
import { SCENARIOS } from "./hidden-commands.ts";
import type { Step } from "./transcript.ts";
import { emptyGroups, execute, operationOf, Recorder, restore } from "./transcript.ts";

const GOLDEN = fileURLToPath(new URL("../golden/hidden-v1/", import.meta.url));
const SOURCES = fileURLToPath(new URL("../../src/", import.meta.url));
const ADVICE = "add a scenario to test/upgrade/hidden-commands.ts";

/** Files that turn objects into JSON for the log or the state. The scenarios cover each of them. */
const JSON_WRITERS = [
  "commands/map-operations.ts",
  ...["elements", "find-request", "release"].map((name) => `machine/locks/${name}.ts`),
  ...["guard", "move-steps", "ownership", "packet"].map((name) => `machine/moves/${name}.ts`),
];

function record({ level, run }: Scenario): readonly Step[] {
  const recorder = new Recorder(level);
  run(recorder);
  return recorder.steps;
}

/** `REWRITE=1` records a missing file. An existing file is never replaced. */
function goldenSteps(scenario: Scenario): readonly Step[] {
  const path = join(GOLDEN, `${scenario.name}.json`);
  if (process.env["REWRITE"] === "1" && !process.env["CI"] && !existsSync(path)) {
    mkdirSync(GOLDEN, { recursive: true });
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

/** The arguments of each command with this name in the golden files. */
function pinned(name: string): readonly (readonly string[])[] {
  return SCENARIOS.flatMap(goldenSteps)
    .map(operationOf)
    .flatMap((each) => (each.kind === "command" && each.args[0] === name ? [each.args] : []));
}

function distinct(values: readonly string[]): string[] {
  return [...new Set(values)].sort();
}

/** The sources that can create or execute operations. Lua's library has dotted names of its own. */
function sources(): readonly { readonly path: string; readonly text: string }[] {
  return readdirSync(SOURCES, { recursive: true, encoding: "utf8" })
    .filter((path) => /^(machine|commands|cluster|replica|server)\/.*\.ts$/.test(path))
    .filter((path) => !path.startsWith("machine/script/"))
    .map((path) => ({ path, text: readFileSync(join(SOURCES, path), "utf8") }));
}

/** Hidden commands have dotted names, and are not in the table of commands. */
function hiddenNames(text: string): string[] {
  return [...text.matchAll(/"([a-z]+(?:\.[a-z-]+)+)"/g)]
    .map(([, name = ""]) => name)
    .filter((name) => commandNamed(name) === null);
}

suite("upgrade/hidden-commands", (test) => {
  for (const scenario of SCENARIOS) {
    test(`${scenario.name}: entries and state rows are written as in the golden file`, () => {
      assert.equal(record(scenario).map(written), goldenSteps(scenario).map(written));
    });

    test(`${scenario.name}: the golden entries replay with the recorded results`, () => {
      const groups = emptyGroups();
      for (const step of goldenSteps(scenario)) {
        expectResult(present(groups[step.group], "there are two groups"), step);
      }
    });

    test(`${scenario.name}: a restart from the golden rows before any entry gives the same result`, () => {
      const steps = goldenSteps(scenario);
      for (const [index, step] of steps.entries()) {
        expectResult(restore(steps.slice(0, index), step.group), step);
      }
    });
  }

  test("every hidden command in the sources is in a golden file", () => {
    const names = distinct(sources().flatMap(({ text }) => hiddenNames(text)));

    assert.ok(names.includes("slots.guard") && names.includes("lock.element.back"));
    assert.equal(
      names.filter((name) => pinned(name).length === 0),
      [],
      ADVICE,
    );
  });

  test("no other source of the state machine writes JSON", () => {
    const writers = sources()
      .filter(({ path }) => /^(machine|commands|cluster)\//.test(path))
      .filter(({ text }) => text.includes("JSON.stringify("));

    assert.equal(distinct(writers.map(({ path }) => path)), JSON_WRITERS, ADVICE);
  });

  test("every golden file has a scenario", () => {
    assert.equal(readdirSync(GOLDEN).sort(), SCENARIOS.map(({ name }) => `${name}.json`).sort());
  });

  test("every kind of operation that needs a guard is pinned inside one", () => {
    const inside = pinned("slots.guard").map(
      ([, json = ""]) => (JSON.parse(json) as [unknown, Operation])[1].kind,
    );
    const needed = kinds.filter((kind) => fc.sample(anyOperationOf(kind), 1).some(needsGuard));

    assert.equal(
      needed.filter((kind) => !inside.includes(kind)),
      [],
      ADVICE,
    );
  });

  // The type checker rejects these tables when a variant is added.
  test("every step of a move, kind of packet row and change of the map is pinned", () => {
    const steps: Record<MoveStep["step"], 1> = {
      leave: 1,
      enter: 1,
      refuse: 1,
      forget: 1,
      return: 1,
      pause: 1,
    };
    const rows: Record<PacketRow["kind"], 1> = {
      ...{ string: 1, content: 1, lock: 1, holder: 1, waiter: 1, session: 1, ticket: 1 },
      ...{ "moved-waiter": 1, "element-waiter": 1 },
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
    const variants = (name: string, field: string): string[] =>
      pinned(name).flatMap(([, json]) =>
        json === undefined ? [] : [String((JSON.parse(json) as Record<string, unknown>)[field])],
      );
    const packed = pinned("slots.move").flatMap(([, , packet = ""]) =>
      packet === "" ? [] : decodePacket(packet).rows.map(({ kind }) => kind),
    );

    assert.equal(distinct(variants("slots.move", "step")), Object.keys(steps).sort(), ADVICE);
    assert.equal(distinct(packed), Object.keys(rows).sort(), ADVICE);
    assert.equal(distinct(variants("cluster.map", "kind")), Object.keys(changes).sort(), ADVICE);
  });
});
