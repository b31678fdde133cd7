/**
 * Derives the {@link BatchLayout} of a script from its text, so that a new revision of a batch renewal needs no listing.
 *
 * The script must be one loop over its keys whose iterations are independent. An iteration uses only its own keys and
 * arguments and the leading ones, cannot end the loop, and adds exactly one element to the reply. Scripts cannot write
 * globals, so only the variables in front of the loop could carry anything else from one iteration to the next.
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

const FORBIDDEN = /\b(?:redis|return|break|function|repeat|elseif|KEYS|ARGV)\b/;

/** Returns null unless the text shows that the script treats each lock on its own. */
export function batchLayoutOf(source: string): BatchLayout | null {
  const text = normalForm(source.replaceAll(";", " "))?.text ?? "";
  const loop = LOOP.exec(text.replaceAll(RENEWING_CALL, "(").replaceAll(/"[^"]*"/g, '""'));
  if (loop === null) return null;
  const { result, cursor, first, index, step = "1", body = "", returned } = loop.groups ?? {};
  if (result !== returned || !isBalanced(body)) return null;
  const keys = Number(step);
  const ownArgument = new RegExp(String.raw`ARGV \[ ${index} \+ ([1-9]) \]`).exec(body);
  const leadingArgs = cursor === undefined ? Number(ownArgument?.[1]) : Number(first) - 1;
  if (!(leadingArgs > 0) || (cursor === undefined && keys > 1)) return null;

  // Each step removes one permitted use of the loop's variables, or leaves the text as it is.
  let rest = result === undefined ? body : withoutReply(body, result);
  if (rest === null) return null;
  rest =
    cursor === undefined
      ? rest.replaceAll(`ARGV [ ${index} + ${leadingArgs} ]`, "")
      : withoutCountedLoop(rest, cursor);
  if (rest === null) return null;
  rest = rest.replaceAll(`KEYS [ ${index} ]`, "");
  for (let at = 1; at < keys; at += 1) rest = rest.replaceAll(`KEYS [ ${index} + ${at} ]`, "");
  for (let at = 1; at <= leadingArgs; at += 1) rest = rest.replaceAll(`ARGV [ ${at} ]`, "");
  const words = rest.split(" ");
  const variables = [result, cursor, index].filter((name) => name !== undefined);
  const isShadowed = new Set(variables).size < variables.length;
  if (isShadowed || FORBIDDEN.test(rest) || variables.some((name) => words.includes(name)))
    return null;
  return { leadingArgs, keys, isCounted: cursor !== undefined };
}

/** The iteration must end with an `if` whose two branches each end by adding a number to the reply. */
function withoutReply(body: string, result: string): string | null {
  const insert = String.raw`v\d+ \. insert \( ${result} , \d+ \)`;
  const ending = new RegExp(`${insert} else ${insert} end$`);
  return ending.test(body) ? body.replace(ending, "end") : null;
}

/** The iteration must read a count at the cursor, and then pass over that many arguments, all unconditionally. */
function withoutCountedLoop(body: string, cursor: string): string | null {
  const [argument, advance] = [
    String.raw`ARGV \[ ${cursor} \]`,
    String.raw`${cursor} = ${cursor} \+ 1`,
  ];
  const loop = new RegExp(
    String.raw`^(.*?)local (v\d+) = tonumber \( ${argument} \) ${advance} for (v\d+) = 1 , \2 do (.*) ${advance} end(.*)$`,
  );
  const [, before = "", count, variable, inner = "", after = ""] = loop.exec(body) ?? [];
  if (count === undefined || !isBalanced(before) || !isBalanced(inner)) return null;
  return [before, count, variable, inner.replaceAll(`ARGV [ ${cursor} ]`, ""), after].join(" ");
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
