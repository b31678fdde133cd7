/** The syntax of a command in one line, from its arguments: `SET key value [NX | XX | …]`. */
import type { ArgumentSpec } from "../../src/commands/metadata.ts";
import type { CommandSpec } from "../../src/commands/spec.ts";

/** Returns the command's name, followed by its arguments or the names of its subcommands. */
export function commandSyntax(spec: CommandSpec): string {
  const name = spec.name.replace("|", " ").toUpperCase();
  if (spec.subcommands !== undefined) {
    const names = spec.subcommands.map((sub) =>
      sub.name.slice(sub.name.indexOf("|") + 1).toUpperCase(),
    );
    return `${name} ${names.join(" | ")}`;
  }
  return [name, ...(spec.arguments ?? []).map(argument)].join(" ");
}

function argument(spec: ArgumentSpec): string {
  const one = alone(spec);
  const repeated = spec.multiple === true ? `${one} [${one} ...]` : one;
  if (spec.optional !== true) return repeated;
  return `[${spec.multiple === true ? repeated : bare(spec)}]`;
}

/** Puts a choice in angle brackets if it would otherwise be ambiguous next to other arguments. */
function alone(spec: ArgumentSpec): string {
  return spec.type === "oneof" && spec.token === undefined && spec.optional !== true
    ? `<${bare(spec)}>`
    : bare(spec);
}

function bare(spec: ArgumentSpec): string {
  const token = spec.token === undefined ? "" : `${spec.token} `;
  const parts = spec.arguments ?? [];
  switch (spec.type) {
    case "pure-token":
      return token.trimEnd();
    case "oneof":
      return `${token}${parts.map(argument).join(" | ")}`;
    case "block":
      return `${token}${parts.map(argument).join(" ")}`;
    case "string":
    case "integer":
    case "double":
    case "key":
    case "pattern":
    case "unix-time":
      return `${token}${spec.name}`;
  }
}
