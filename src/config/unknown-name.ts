/** Describes an unknown option without revealing a password that a missing space has joined to its name. */
import { closest } from "./closest.ts";
import type { FileLine } from "./config-file.ts";

/** The part of a mistyped word that can be a name. It ends after the name of a secret, whatever follows. */
const NAME = /^(?:[\w-]*?(?:requirepass|password|(?:master|primary)auth|file[-_]pass)|[\w-]*)/i;

const NAME_LENGTH_MAX = 100;

/** A name that is hardly the first word of a passphrase, and any name that Redis might use, such as `backupdirname`. */
const PLAIN_DIRECTIVE = /^[a-z]+(-[a-z]+)+$/;
const ANY_DIRECTIVE = /^[a-z]+([-_][a-z]+\d*)*$/;

/** A file with more unknown lines is no configuration file. */
const LINES_MAX = 50;

/** The options of earlier releases that no longer exist, with the remedy. */
const REMOVED = new Map([
  ["hold-feature-level", "run PAXOS.UPGRADE HOLD before an upgrade that must stay reversible"],
  ["redlock-quorum", "the first vote on a Redlock port takes the lock"],
]);

/** Returns the part of `typed` that is safe to print, and a suggestion from `names`. */
export function unknownName(typed: string, names: Iterable<string>): string {
  return `${shown(typed)}${adviceOf(typed, names)}`;
}

interface UnknownLines {
  readonly lines: readonly FileLine[];
  readonly path: string;
  /** True if the file also has known directives. */
  readonly isConfiguration: boolean;
}

/** Returns one clause for each line, up to a limit. */
export function describeUnknownLines(file: UnknownLines, names: readonly string[]): string[] {
  const clauses = file.lines.slice(0, LINES_MAX).map((line, index) => {
    const about = aboutLine(line, names, file.isConfiguration ? ANY_DIRECTIVE : PLAIN_DIRECTIVE);
    return index === 0
      ? `unknown option in line ${line.number} of ${file.path}${about}`
      : `in line ${line.number}${about}`;
  });
  const more = file.lines.length - LINES_MAX;
  return more > 0 ? [...clauses, `and in ${more} more lines`] : clauses;
}

/** The line may be a password, because the wrong file was named. It is shown only if it resembles a directive. */
function aboutLine(line: FileLine, names: readonly string[], directive: RegExp): string {
  const { name, values } = line;
  if (name === "config") return ": config (one file cannot name another)";
  const word = /^[\w-]*/.exec(name)?.[0] ?? "";
  if (word !== name && names.includes(word))
    return `: ${word}… (did you mean ${word}? Only a space may follow a name)`;
  const advice = adviceOf(name, names);
  const isShown = values.length > 0 && (advice !== "" || directive.test(name));
  return `${isShown ? `: ${shown(name)}` : ""}${advice}`;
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
