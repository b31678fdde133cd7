/** Describes an unexpected command-line argument without revealing a password. */
import { withoutLogin } from "../base/hide-login.ts";
import { findOption } from "./options.ts";
import { quote } from "./values.ts";

/**
 * Returns the error text for an unexpected argument. An argument after a URL or a secret is not quoted, because it may
 * be part of a password that the shell has split at a space.
 */
export function strayArgument(argv: readonly string[], index: number): string {
  const [before = "", previous = "", argument = ""] = [2, 1, 0].map((back) => argv[index - back]);
  const name = /^--([^=]+)/.exec(previous.startsWith("--") ? previous : before)?.[1] ?? "";
  const option = findOption(name);
  const isSecret = option?.kind === "secret" || option?.kind === "sinks";
  if (isSecret || previous.includes("://")) {
    return `unexpected argument after ${isSecret ? `the value of --${name}` : "a URL"}`;
  }
  // Other tools take a password as -aPASSWORD or -pPASSWORD.
  if (/^-[ap]./.test(argument) && findOption(argument.slice(1)) === undefined)
    return `unexpected argument "${argument.slice(0, 2)}…"`;
  return `unexpected argument ${quote(/[@:=]/.test(argument) ? withoutLogin(argument) : argument)}`;
}
