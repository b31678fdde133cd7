/** Parses the options of LOCK.* commands. Options are case-insensitive, may come in any order, and may not repeat. */
import { LOCK_WAIT_MS_MAX, SEQUENCE_ID_BYTES_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Sequence } from "../../machine/locks/lock-operation.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { ArgumentSpec } from "../metadata.ts";

/** A command's options, each with its number of arguments. `PERMITS n OF m` has three. */
export type OptionList<Word extends string> = readonly (readonly [
  word: Word,
  followers: 0 | 1 | 2 | 3,
])[];

/** Maps each given option to its argument, or to an empty string if it takes none. */
export type GivenOptions<Word extends string> = ReadonlyMap<Word, string>;

/** Shared, since most commands come without options. */
const NONE_GIVEN: GivenOptions<never> = new Map<never, string>();

/**
 * Parses the options, starting at the given index. The second value of `PERMITS n OF m` or `SEQ id
 * n` is stored under the option's name followed by ` of`. An unknown, repeated or incomplete option
 * is a syntax error.
 */
export function readOptions<Word extends string>(
  args: readonly string[],
  from: number,
  options: OptionList<Word>,
): GivenOptions<Word | `${Word} of`> | ErrorReply {
  if (from >= args.length) return NONE_GIVEN;
  const given = new Map<Word | `${Word} of`, string>();
  let index = from;
  while (index < args.length) {
    const option = optionNamed(args[index] ?? "", options);
    if (option === null) return errors.SYNTAX_ERROR;
    const [word, followers] = option;
    if (given.has(word)) return errors.SYNTAX_ERROR;
    if (index + followers >= args.length) return errors.SYNTAX_ERROR;
    if (followers === 3 && !isWord(args[index + 2] ?? "", "of")) return errors.SYNTAX_ERROR;
    if (followers > 1) given.set(`${word} of`, args[index + followers] ?? "");
    given.set(word, followers === 0 ? "" : (args[index + 1] ?? ""));
    index += 1 + followers;
  }
  return given;
}

function optionNamed<Word extends string>(
  text: string,
  options: OptionList<Word>,
): OptionList<Word>[number] | null {
  for (const option of options) if (isWord(text, option[0])) return option;
  return null;
}

/** Parses an integer within a range. The out-of-range error states the limits. */
export function parseBounded(
  text: string,
  what: string,
  [least, most]: readonly [number, number],
): number | ErrorReply {
  const value = parseInteger(text);
  if (value === null) return errors.NOT_AN_INTEGER;
  return value < least || value > most ? errors.outOfBounds(what, least, most) : Number(value);
}

/** Parses the WAIT option, in milliseconds. Errors match those of Redis for blocking timeouts. */
export function parseWait(text: string): number | ErrorReply {
  const value = parseInteger(text);
  if (value === null) return errors.TIMEOUT_NOT_AN_INTEGER;
  if (value < 0) return errors.TIMEOUT_NEGATIVE;
  return value > LOCK_WAIT_MS_MAX ? errors.TIMEOUT_TOO_LONG : Number(value);
}

const TOKEN_MAX = 2n ** 64n - 1n;

/** Returns an error if the text is not a decimal fencing token, or null. */
export function tokenError(text: string): ErrorReply | null {
  if (/^(?:0|[1-9][0-9]{0,19})$/.test(text) && BigInt(text) <= TOKEN_MAX) return null;
  return errors.notAToken(text);
}

/** Parses the SEQ option. Returns undefined if it was not given. */
export function parseSequence(given: GivenOptions<string>): Sequence | ErrorReply | undefined {
  const id = given.get("seq");
  if (id === undefined) return undefined;
  if (id === "" || id.length > SEQUENCE_ID_BYTES_MAX) return errors.BAD_SEQUENCE_ID;
  const bounds = [1, Number.MAX_SAFE_INTEGER] as const;
  const number = parseBounded(given.get("seq of") ?? "", "the number of SEQ", bounds);
  return typeof number === "number" ? { id, number } : number;
}

/** Arguments that several commands have, for COMMAND DOCS. */
export const OWNER: ArgumentSpec = { name: "owner", type: "string" };
export const TTL: ArgumentSpec = { name: "ttl-ms", type: "integer" };
export const WAIT: ArgumentSpec = {
  name: "wait-ms",
  type: "integer",
  token: "WAIT",
  optional: true,
};
export const TOKEN: ArgumentSpec = {
  name: "token",
  type: "string",
  token: "TOKEN",
  optional: true,
};
export const SEQUENCE: ArgumentSpec = {
  name: "sequence",
  type: "block",
  token: "SEQ",
  optional: true,
  arguments: [
    { name: "id", type: "string" },
    { name: "number", type: "integer" },
  ],
};
