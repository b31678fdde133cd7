/** A gate on a feature level is deleted as soon as no supported release or stored log needs it. */
import { readdirSync, readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { FEATURES, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import { suite } from "../support/suite.ts";
import type { SourceFile } from "./source-rules.ts";

const SOURCES = new URL("../../src/", import.meta.url);

interface Levels {
  readonly features: Readonly<Record<string, number>>;
  readonly least: number;
  readonly replayFloor: number;
}

/** Commands run inside `apply` when they are logged verbatim or called by a script. */
function isInApply(path: string, line: string): boolean {
  if (path.startsWith("machine/") || path === "commands/machine-commands.ts") return true;
  return path.startsWith("commands/") && /keyspace\.level|\blevel: FEATURES/.test(line);
}

function expiredGates(
  { path, text }: SourceFile,
  { features, least, replayFloor }: Levels,
): string[] {
  return text
    .split("\n")
    .flatMap((line, index) =>
      [...line.matchAll(/\bFEATURES\.(\w+)/g)]
        .filter(
          ([, name = ""]) =>
            (features[name] ?? Infinity) <= (isInApply(path, line) ? replayFloor : least),
        )
        .map(([, name = ""]) => `${path}:${index + 1}: ${name}`),
    );
}

suite("tidy/gates", (test) => {
  test("no gate outside apply is as old as the previous release, and none inside as old as the frozen machine", () => {
    const levels = { features: FEATURES, least: LEAST_FEATURE_LEVEL, replayFloor: REPLAY_FLOOR };
    const expired = readdirSync(SOURCES, { recursive: true, encoding: "utf8" })
      .filter((path) => /\.tsx?$/.test(path))
      .flatMap((path) =>
        expiredGates({ path, text: readFileSync(new URL(path, SOURCES), "utf8") }, levels),
      );

    assert.equal(expired, [], "delete the gate and its old behaviour");
  });

  test("no feature is as old as the frozen machine", () => {
    assert.equal(
      Object.entries<number>(FEATURES).filter(([, level]) => level <= REPLAY_FLOOR),
      [],
    );
  });

  test("the check distinguishes gates by their level and their place", () => {
    const levels = { features: { frozen: 1, previous: 2, next: 3 }, least: 2, replayFloor: 1 };
    const expiredIn = (path: string, level: string): string[] => {
      const text = Object.keys(levels.features)
        .map((name) => `${level} >= FEATURES.${name}`)
        .join("\n");
      return expiredGates({ path, text }, levels).map((gate) => gate.split(" ")[1] ?? "");
    };

    assert.equal(expiredIn("router/a.ts", "level"), ["frozen", "previous"]);
    assert.equal(expiredIn("commands/a.ts", "server.featureLevel()"), ["frozen", "previous"]);
    assert.equal(expiredIn("commands/a.ts", "keyspace.level"), ["frozen"]);
    assert.equal(expiredIn("machine/a.ts", "level"), ["frozen"]);
  });
});
