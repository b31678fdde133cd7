/**
 * Reads and extends `released-commands.txt`, which pins what a script sees of each command at each released feature
 * level. A row is `LEVEL NAME ARITY ACCESS`, and applies until a later row has the same name.
 */
import { appendFileSync, readFileSync } from "node:fs";
import { SCRIPT_ARITIES } from "../../src/commands/known-to-scripts.ts";
import type { CommandSpec } from "../../src/commands/spec.ts";
import { ALL } from "../../src/commands/table.ts";

const FILE = new URL("released-commands.txt", import.meta.url);

export const SPECS = ALL.flatMap((spec): readonly CommandSpec[] => [
  spec,
  ...(spec.subcommands ?? []),
]);

/** `ARITY ACCESS` by command name. */
type Commands = Readonly<Record<string, string>>;

const heading = (level: number): string => `# Level ${level}`;
const lines = (): string[] => readFileSync(FILE, "utf8").split(/\r?\n/);

export function isPinned(level: number): boolean {
  return lines().includes(heading(level));
}

export function pinnedCommands(level: number): Commands {
  const rows = lines()
    .filter((line) => line !== "" && Number(line.split(" ")[0]) <= level)
    .map((line) => line.split(" "));
  return Object.fromEntries(rows.map(([, name = "", ...rest]) => [name, rest.join(" ")]));
}

/** Returns the commands that the scripts of this checkout know at `level`. */
export function currentCommands(level: number): Commands {
  return Object.fromEntries(
    SPECS.filter((spec) => SCRIPT_ARITIES.has(spec.name) && (spec.level ?? 0) <= level).map(
      ({ name, flags }) => {
        const access = (["noscript", "write"] as const).find((flag) => flags.includes(flag));
        return [name, `${SCRIPT_ARITIES.get(name)} ${access ?? "read"}`];
      },
    ),
  );
}

/** Appends a newly released level. A level that is already pinned never changes. */
export function pin(level: number): void {
  if (isPinned(level)) return;
  const before = pinnedCommands(level - 1);
  const rows = Object.entries(currentCommands(level))
    .filter(([name, text]) => before[name] !== text)
    .map(([name, text]) => `${level} ${name} ${text}\n`);
  appendFileSync(FILE, `${heading(level)}\n${rows.sort().join("")}`);
}
