/** Describes an unknown option without revealing a password that a missing space has joined to its name. */
import { closest } from "./closest.ts";
import type { FileLine } from "./config-file.ts";

/** The part of a mistyped word that can be a name. It ends after the name of a secret, whatever follows. */
const NAME = /^(?:[\w-]*?(?:requirepass|password|(?:master|primary)auth|file[-_]pass)|[\w-]*)/i;

const NAME_LENGTH_MAX = 100;

/** Returns the part of `typed` that is safe to print, and a suggestion from `names`. */
export function unknownName(typed: string, names: Iterable<string>): string {
  const guess = guessOf(typed, names);
  return `${shown(typed)}${guess === null ? "" : ` (did you mean ${guess}?)`}`;
}

/** The line may be a password, because the wrong file was named. It is shown only if it resembles a directive. */
export function unknownLine(where: string, line: FileLine, names: readonly string[]): string {
  const { name, values } = line;
  const word = /^[\w-]*/.exec(name)?.[0] ?? "";
  if (word !== name && names.includes(word))
    return `unknown option in ${where}: ${word}… (did you mean ${word}? Only a space may follow a name)`;
  const guess = guessOf(name, names);
  const isShown = values.length > 0 && (guess !== null || /^[a-z]+(-[a-z]+)+$/.test(name));
  const advice = guess === null ? "" : ` (did you mean ${guess}?)`;
  return `unknown option in ${where}${isShown ? `: ${shown(name)}` : ""}${advice}`;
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
