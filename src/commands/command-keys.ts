/** Finds the keys among a command's arguments, using the command's key specifications. */
import { parseInteger } from "./arguments.ts";
import type { KeySpec } from "./metadata.ts";
import type { CommandSpec } from "./spec.ts";

/** A key and what the command does with it. */
export interface FoundKey {
  readonly key: string;
  readonly flags: readonly string[];
}

/** Returns the keys of a call in order, or null if its key count is invalid. */
export function findKeys(spec: CommandSpec, args: readonly string[]): readonly FoundKey[] | null {
  const found: FoundKey[] = [];
  for (const keySpec of spec.keySpecs ?? []) {
    if (keySpec.flags.includes("not_key")) continue;
    const range = rangeOf(keySpec, args);
    if (range === null) return null;
    for (let index = range.first; index <= range.last; index += range.step) {
      const key = args[index];
      if (key === undefined) continue;
      const flags = range.guessed ? [] : (spec.keyFlags?.(args) ?? keySpec.flags);
      found.push({ key, flags });
    }
  }
  return found;
}

/** Returns the position of the key of a command that always has exactly one, and otherwise 0. */
export function soleKeyIndex({ keySpecs = [] }: CommandSpec): number {
  const [sole] = keySpecs;
  if (sole === undefined || keySpecs.length > 1 || sole.flags.includes("not_key")) return 0;
  return sole.find.kind === "range" && sole.find.last === 0 ? sole.begin : 0;
}

const INT32_MAX = 2 ** 31 - 1;
const INT64_MAX = 2n ** 63n - 1n;

interface Range {
  readonly first: number;
  readonly last: number;
  readonly step: number;
  /**
   * True if the key count is not a strict non-negative integer. Redis then uses a fallback parser
   * and reports no key flags.
   */
  readonly guessed: boolean;
}

function rangeOf({ begin, find }: KeySpec, args: readonly string[]): Range | null {
  if (find.kind === "range") {
    const last = find.last >= 0 ? begin + find.last : args.length + find.last;
    return { first: begin, last, step: find.step, guessed: false };
  }
  const countMax = args.length - begin - 1;
  const strict = parseInteger(args[begin] ?? "");
  const guessed = strict === null || strict < 0;
  const isPlain = typeof strict === "number" && Math.abs(strict) <= INT32_MAX;
  const count = isPlain ? strict : leadingInteger(args[begin] ?? "");
  if (count < 1 || count > countMax) return null;
  return { first: begin + 1, last: begin + count, step: 1, guessed };
}

/** Parses like C's `atoi`: stops at the first non-digit and keeps the low 32 bits. */
function leadingInteger(text: string): number {
  const digits = /^[ \t\n\v\f\r]*([+-]?\d{1,40})/.exec(text)?.[1];
  if (digits === undefined) return 0;
  const value = BigInt(digits);
  const clamped = value > INT64_MAX ? INT64_MAX : value < -INT64_MAX ? -INT64_MAX - 1n : value;
  return Number(BigInt.asIntN(32, clamped));
}
