/** Describes an unknown option without revealing a password that a missing space has joined to its name. */
import { closest } from "./closest.ts";
import type { FileLine } from "./config-file.ts";

/** The part of a mistyped word that can be a name. It ends after the name of a secret, whatever follows. */
const NAME = /^(?:[\w-]*?(?:requirepass|password|(?:master|primary)auth|file[-_]pass)|[\w-]*)/i;

const NAME_LENGTH_MAX = 100;

/** The options of earlier releases that no longer exist, with the remedy. */
const REMOVED = new Map([
  ["hold-feature-level", "run PAXOS.UPGRADE HOLD before an upgrade that must stay reversible"],
  ["redlock-quorum", "the first vote on a Redlock port takes the lock"],
]);

/** Returns the part of `typed` that is safe to print, and a suggestion from `names`. */
export function unknownName(typed: string, names: Iterable<string>): string {
  return `${shown(typed)}${adviceOf(typed, names)}`;
}

/** The line may be a password, because the wrong file was named. It is shown only if it resembles a directive. */
export function unknownLine(where: string, line: FileLine, names: readonly string[]): string {
  const { name, values } = line;
  const word = /^[\w-]*/.exec(name)?.[0] ?? "";
  if (word !== name && names.includes(word))
    return `unknown option in ${where}: ${word}… (did you mean ${word}? Only a space may follow a name)`;
  const advice = adviceOf(name, names);
  const isShown = values.length > 0 && (advice !== "" || /^[a-z]+(-[a-z]+)+$/.test(name));
  return `unknown option in ${where}${isShown ? `: ${shown(name)}` : ""}${advice}`;
}

function adviceOf(typed: string, names: Iterable<string>): string {
  const option = typed.replace(/^(--|PAXLOCK_)/, "");
  const remedy = REMOVED.get(option.replaceAll("_", "-").toLowerCase());
  if (remedy !== undefined) return ` (it no longer exists, so delete it: ${remedy})`;
  const guess = guessOf(typed, names);
  return guess === null ? "" : ` (did you mean ${guess}?)`;
}

function shown(typed: string): string {
  const name = (NAME.exec(typed)?.[0] ?? "").slice(0, NAME_LENGTH_MAX);
  return name === typed ? name : `${name}…`;
}

function guessOf(typed: string, names: Iterable<string>): string | null {
  const [word = ""] = /[\w-]+/.exec(typed.slice(0, NAME_LENGTH_MAX)) ?? [];
  const known = [...names];
  return closest(word, known) ?? closest(NAME.exec(word)?.[0] ?? "", known);
}
