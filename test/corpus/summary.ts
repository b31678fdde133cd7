/** The result of the corpus for the manual. `corpus.test.ts` passes only if the exceptions are exactly the cells that fail. */
import { groupBy } from "../../src/base/collections/group-by.ts";
import type { Part } from "./exceptions.ts";
import { EXCEPTIONS, PARTS } from "./exceptions.ts";
import type { Recording } from "./recording.ts";
import { readRecordings } from "./recording.ts";

type Table = (head: readonly string[], rows: readonly (readonly string[])[]) => string;

/** For a lock, and for a look-alike. */
const RULES: Readonly<Record<Part, readonly [string, string]>> = {
  assess: ["listed, with its overrun", "absent or unsure"],
  import: ["all keys selected", "not selected"],
  statistics: ["crash named among busy locks", "no alert"],
  overload: ["renewal recognised", "TTL unchanged"],
  history: ["holds recorded", "no value recoverable"],
};

const partsOf = (rules: readonly string[]): Part[] =>
  PARTS.filter((part) => rules.some((rule) => rule.startsWith(`${part} `)));

export function corpusResults(table: Table): string {
  const all = readRecordings();
  const classes = [true, false].map((isLock) => all.filter((one) => one.isLock === isLock));
  const passes = (part: Part, { name }: Recording): boolean =>
    !EXCEPTIONS.some(
      ({ recordings, rules }) => recordings.test(name) && partsOf(rules).includes(part),
    );
  const results = PARTS.map((part) => [
    part,
    ...classes.map(
      (some, at) =>
        `${RULES[part][at]}: ${some.filter((one) => passes(part, one)).length}/${some.length}`,
    ),
  ]);
  return table(["part", "locks", "look-alikes"], results);
}

export function corpusExceptions(table: Table): string {
  const all = readRecordings();
  const exceptions = EXCEPTIONS.map(({ recordings, rules, reason }) => [
    listOf(all.filter(({ name }) => recordings.test(name))),
    partsOf(rules).join(", "),
    reason,
  ]);
  return table(["lock", "missed by", "reason"], exceptions);
}

function listOf(recordings: readonly Recording[]): string {
  return [...groupBy(recordings, ({ library }) => library)]
    .map(([library, own]) => `${library} ${[...new Set(own.map(({ kind }) => kind))].join(", ")}`)
    .join("; ");
}
