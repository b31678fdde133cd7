/**
 * The steps that data costs in a script or transaction , whichever command uses
 * it. Each is charged at one place that all commands pass. `npm run bench:scripts` checks them against CPU time.
 */
import { KEY_BYTES_MAX } from "../../base/limits.ts";
import { HASHED_BYTES_MAX } from "../../base/collections/name-map.ts";
import type { Content, ContentChange } from "./value-type.ts";

/** Returns the extra steps for a write, which also creates events and records for a rollback. */
export function writeSteps({ kind }: { readonly kind: string }): number {
  return kind.startsWith("lock-") ? 480 : 160;
}

const COMMAND_STEPS = 192;
const ARGUMENT_STEPS = 24;
const ORDER_STEPS = 128;
const SHORT_BYTES = 128;

/** The steps for creating a key, and for removing it in a rollback. */
export const KEY_STEPS = 320;

export function isLongName({ length }: string): boolean {
  return length > HASHED_BYTES_MAX && length <= KEY_BYTES_MAX;
}

export function commandSteps(words: readonly string[]): number {
  let steps = COMMAND_STEPS;
  for (const word of words) steps += ARGUMENT_STEPS + nameSteps(word);
  return steps;
}

/** A string that is too long for a name is only copied or parsed, and the fixed steps cover most of a short one. */
function nameSteps(word: string): number {
  if (isLongName(word)) return 2 * word.length;
  return word.length > KEY_BYTES_MAX || word.length < SHORT_BYTES
    ? word.length >> 3
    : word.length >> 1;
}

export function changeSteps(
  key: string,
  value: Content,
  { growth, element = "" }: ContentChange,
): number {
  const bytes = Math.abs(growth);
  if (value.type === "list")
    return (growth < 0 ? 0 : 2 * ORDER_STEPS) + (bytes >> 4) + (value.size >> 8);
  const name = value.type === "set" && bytes > HASHED_BYTES_MAX ? bytes : nameSteps(element);
  // The rollback record of an element lives long, and a member of a sorted set needs two searches.
  const order = growth < 0 ? ORDER_STEPS : 2.5 * ORDER_STEPS;
  return nameSteps(key) + name + (bytes >> 4) + order + (value.leases ? 2 * ORDER_STEPS : 0);
}

/** Returns the steps for copying or combining collections. Their elements are counted separately. */
export function contentSteps(values: readonly Content[]): number {
  let [steps, longNames] = [0, 0];
  for (const value of values) {
    steps +=
      KEY_STEPS + (value.bytes >> 3) + (value.type === "zset" ? (ORDER_STEPS / 2) * value.size : 0);
    if (value.type !== "list" && value.bytes > HASHED_BYTES_MAX)
      longNames += value.texts().filter(isLongName).length;
  }
  return steps + 512 * longNames * longNames;
}

/** Returns the steps for looking up or sorting names that come from a value and not from arguments. */
export function storedNameSteps(names: Iterable<string | null>): number {
  let steps = 0;
  for (const name of names) steps += ARGUMENT_STEPS + nameSteps(name ?? "");
  return steps;
}

/** Returns the steps for checking whether a script is a known one. Only short scripts are checked. */
export function newScriptSteps({ length }: string): number {
  return 64 * Math.min(length, 8 * 1024);
}

/** Returns the steps for listing the holders of a lock. */
export function holderSteps(count: number, content: Content | null): number {
  if (count === 0) return 0;
  return 2 * ORDER_STEPS * count + (content === null ? 0 : contentSteps([content]));
}
