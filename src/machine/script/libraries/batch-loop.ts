/**
 * Derives the {@link BatchLayout} of a script from its text, so that a new revision of a batch renewal needs no listing.
 *
 * The script must be one loop over its keys whose iterations are independent. An iteration uses only its own keys and
 * arguments and the leading ones, cannot end the loop, and adds exactly one element to the reply. It assigns only to
 * plain variables and calls only `tonumber`, so no table or library can carry anything to the next iteration.
 */
import { normalForm } from "../normal-form.ts";
import type { BatchLayout } from "./library.ts";

const LOOP = new RegExp(
  String.raw`^(?:local (?<result>v\d+) = \{ \} )?(?:local (?<cursor>v\d+) = (?<first>[1-9]) )?` +
    String.raw`for (?<index>v\d+) = 1 , # KEYS (?:, (?<step>[1-9]) )?do (?<body>.*) end(?: return (?<returned>v\d+))?$`,
);

/** The reads, and the writes with which a lease is extended. */
const RENEWING_CALL =
  /redis \. call \( "(?:exists|type|p?ttl|get|hget|hexists|zscore|p?expire|zadd)" ,/g;

/**
 * The tokens that may remain of an iteration. The words in upper case represent a renewing call, the lock's first key,
 * one of its further keys, and a permitted argument.
 */
const PERMITTED =
  /^(?:v?\d+|CALL|KEY|FURTHER|ARGUMENT|tonumber|local|if|then|else|for|do|end|and|or|not|true|false|nil|""|\.\.|[=~<>]=|[-+*/%<>=(),])$/;

/** A call of a value, a new meaning for `tonumber`, or an assignment to anything but one variable. */
const INDIRECT = /(?:v\d+|KEY|FURTHER|ARGUMENT|\)) (?:\(|"")|tonumber (?!\()|(?<!(?<!, )v\d+) = /;

/** A further key has the lock's hash tag, and so has every name that starts with it. */
const OWN_KEY = String.raw`(?:KEY|FURTHER(?: \.\. (?:""|ARGUMENT|v\d+))*)`;

/** Returns null unless the text shows that the script treats each lock on its own. */
export function batchLayoutOf(source: string): BatchLayout | null {
  const text = normalForm(source.replaceAll(";", " "))?.text ?? "";
  const loop = LOOP.exec(text.replaceAll(RENEWING_CALL, "CALL (").replaceAll(/"[^"]*"/g, '""'));
  if (loop === null) return null;
  const { result, cursor, first, index, step = "1", body = "", returned } = loop.groups ?? {};
  if (result !== returned || !isBalanced(body)) return null;
  const keys = Number(step);
  const ownArgument = new RegExp(String.raw`ARGV \[ ${index} \+ ([1-9]) \]`).exec(body);
  const leadingArgs = cursor === undefined ? Number(ownArgument?.[1]) : Number(first) - 1;
  if (!(leadingArgs > 0) || (cursor === undefined && keys > 1)) return null;

  // Each step replaces one permitted use of the loop's variables, or leaves the text as it is.
  let rest = result === undefined ? body : withoutReply(body, result);
  if (rest === null) return null;
  rest =
    cursor === undefined
      ? rest.replaceAll(`ARGV [ ${index} + ${leadingArgs} ]`, "ARGUMENT")
      : withoutCountedLoop(rest, cursor);
  if (rest === null) return null;
  rest = rest.replaceAll(`KEYS [ ${index} ]`, "KEY");
  for (let at = 1; at < keys; at += 1)
    rest = rest.replaceAll(`KEYS [ ${index} + ${at} ]`, "FURTHER");
  for (let at = 1; at <= leadingArgs; at += 1) rest = rest.replaceAll(`ARGV [ ${at} ]`, "ARGUMENT");
  const words = rest.split(" ").filter((word) => word !== "");
  const variables = [result, cursor, index].filter((name) => name !== undefined);
  const isShadowed = new Set(variables).size < variables.length;
  if (isShadowed || words.some((word) => variables.includes(word) || !PERMITTED.test(word)))
    return null;
  const iteration = words.join(" ");
  if (INDIRECT.test(iteration) || !usesOwnKeys(iteration)) return null;
  return { leadingArgs, keys, isCounted: cursor !== undefined };
}

/** True if each call names a key in the lock's hash slot, directly or in a variable that is set to nothing else. */
function usesOwnKeys(iteration: string): boolean {
  const isOwn = (variable: string): boolean => {
    const [, ...values] = ` ${iteration}`.split(` ${variable} = `);
    const own = new RegExp(`^${OWN_KEY} (?:local|if|for|CALL) `);
    return values.length > 0 && values.every((value) => own.test(`${value} `));
  };
  const firstArgument = new RegExp(String.raw`^(?:${OWN_KEY}|(v\d+)) [,)]`);
  const [, ...calls] = iteration.split("CALL ( ");
  return calls.every((call) => {
    const match = firstArgument.exec(call);
    return match !== null && (match[1] === undefined || isOwn(match[1]));
  });
}

/** The iteration must end with an `if` whose two branches each end by adding a number to the reply. */
function withoutReply(body: string, result: string): string | null {
  const insert = String.raw`\. insert \( ${result} , \d+ \)`;
  const ending = new RegExp(String.raw` (v\d+) ${insert} else \1 ${insert} end$`);
  const table = ending.exec(body)?.[1];
  const rest = body.replace(ending, " end");
  return table === undefined || rest.split(" ").includes(table) ? null : rest;
}

/** The iteration must read a count at the cursor, and then pass over that many arguments, all unconditionally. */
function withoutCountedLoop(body: string, cursor: string): string | null {
  const [argument, advance] = [
    String.raw`ARGV \[ ${cursor} \]`,
    String.raw`${cursor} = ${cursor} \+ 1`,
  ];
  const loop = new RegExp(
    String.raw`^(.*?)local (v\d+) = tonumber \( ${argument} \) ${advance} for (v\d+) = 1 , \2 do (.*)(?<!local|,) ${advance} end(.*)$`,
  );
  const [, before = "", count, variable, inner = "", after = ""] = loop.exec(body) ?? [];
  if (count === undefined || !isBalanced(before) || !isBalanced(inner)) return null;
  const own = inner.replaceAll(`ARGV [ ${cursor} ]`, "ARGUMENT");
  return `${before}local ${count} = ARGUMENT for ${variable} = 1 , ${count} do ${own} end${after}`;
}

/** True if the text closes exactly the blocks that it opens. */
function isBalanced(text: string): boolean {
  let depth = 0;
  for (const word of text.split(" ")) {
    if (word === "if" || word === "do") depth += 1;
    else if (word === "end" && (depth -= 1) < 0) return false;
  }
  return depth === 0;
}
