/** Describes an error with the code `ERR` in the server's own words. The rest of its text may contain a client's data. */
import * as commandErrors from "../../commands/error-replies.ts";
import * as machineErrors from "../../machine/error-replies.ts";

const CAUSE_LENGTH_MAX = 80;

/** The beginnings of the frequent errors that have a variable part. */
const PHRASES = [
  "unknown command",
  "unknown subcommand",
  "wrong number of arguments",
  "syntax error",
  "invalid expire time",
  "max number of clients reached",
  "key exceeds maximum allowed size",
  "timeout is out of range",
  "value is out of range",
  "there is no tenant",
  "Protocol error",
  "Error compiling script",
  "Error running script",
  "Unknown Redis command called from script",
];

/** The variable errors whose beginning does not describe them. */
const PATTERNS: readonly (readonly [RegExp, string])[] = [
  [/^ERR Script \w+ exceeded /, "a script exceeded a limit"],
  [/ script: \w{40}, on @user_script/, "error in a script"],
  [/^ERR Can't execute '/, "command not allowed while subscribed"],
  [/^ERR a lease .* MAXTTL/, "lease longer than the lock's MAXTTL"],
  [/^ERR the owner holds /, "request conflicts with the owner's hold"],
  [/^ERR \d+ permits of /, "more permits than the limit"],
  [/^ERR \S+ has to be from /, "argument out of range"],
];

/** The beginning of a text decides, which limits the time for a long one. */
const EXAMINED_MAX = 512;

/** The texts without a variable part. */
const FIXED_TEXTS: ReadonlySet<string> = new Set(
  [...Object.values(commandErrors), ...Object.values(machineErrors)].flatMap((value) =>
    typeof value === "object" && "text" in value ? value.text : [],
  ),
);

/** Returns an empty string for an unknown text, such as that of a script's own error. */
export function causeOfError(text: string): string {
  const message = text.slice("ERR ".length, EXAMINED_MAX);
  if (FIXED_TEXTS.has(text)) return (message.split(";")[0] ?? "").slice(0, CAUSE_LENGTH_MAX);
  const start = text.slice(0, EXAMINED_MAX);
  return (
    PHRASES.find((phrase) => message.startsWith(phrase)) ??
    PATTERNS.find(([pattern]) => pattern.test(start))?.[1] ??
    ""
  );
}
