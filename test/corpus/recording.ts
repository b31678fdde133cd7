/** Reads the recordings: MONITOR output, with a header and the recorder's notes in lines that begin with `#`. */
import { readdirSync, readFileSync } from "node:fs";
import { present } from "../../src/base/assert.ts";

export type Scene = "healthy" | "overrun" | "crash";

/** One call of the library, with the lines that Redis reported for it. */
export interface Step {
  readonly scene: Scene;
  readonly verb: "start" | "acquire" | "renew" | "release" | "wait";
  readonly hasSucceeded: boolean;
  readonly lines: readonly string[];
}

export interface Recording {
  readonly name: string;
  readonly library: string;
  readonly version: string;
  readonly kind: string;
  readonly isLock: boolean;
  readonly steps: readonly Step[];
  /** The addresses of the connections of the process that was killed. */
  readonly closed: readonly string[];
  /** The keys that Redis had at the end. For a lock, those that were about to expire are left out. */
  readonly keys: readonly string[];
}

const DIRECTORY = new URL("recordings/", import.meta.url);

export function readRecordings(): Recording[] {
  return readdirSync(DIRECTORY)
    .sort()
    .map((file) => parse(file.slice(0, -4), readFileSync(new URL(file, DIRECTORY), "latin1")));
}

function parse(name: string, text: string): Recording {
  const field = (label: string): string =>
    present(new RegExp(`^# ${label}: ?(.*)$`, "m").exec(text)?.[1], `${name} has ${label}`);
  const list = (label: string): string[] => field(label).split(" ").filter(Boolean);
  const steps: Step[] = [];
  const lines: string[] = [];
  for (const line of text.trimEnd().split("\n")) {
    const [, scene, verb, result] = /^# (healthy|overrun|crash) [ab] (\w+) (\w+)$/.exec(line) ?? [];
    if (scene !== undefined)
      steps.push({ scene, verb, hasSucceeded: result === "true", lines: lines.splice(0) } as Step);
    else if (!line.startsWith("#")) lines.push(line);
  }
  return {
    ...{ name, library: field("library"), version: field("version"), kind: field("kind") },
    ...{ isLock: field("class") === "lock", steps, closed: list("closed"), keys: list("keys") },
  };
}
