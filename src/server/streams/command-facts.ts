/** Describes a command in the terms by which `StreamProgress` decides. */
import { isValidSelect } from "../../commands/redis/connection.ts";
import { lacksReceipt } from "../../commands/redis/transaction.ts";
import type { Session } from "../../commands/session.ts";
import type { Command } from "../../commands/table.ts";
import { lookup, switchKindOf } from "../../commands/table.ts";
import { hasTrait } from "../../commands/traits.ts";
import type { CommandFacts } from "./stream-progress.ts";

type Arguments = readonly string[];

export function factsOf(
  offset: number,
  command: Command | null,
  args: Arguments,
  session: Session,
): CommandFacts {
  return {
    offset,
    kind: switchKindOf(command, args, session),
    redirect: redirectOf(command, args, session),
    exec: command?.spec.name === "exec" ? execOf(session) : "none",
  };
}

/** The facts of input that gets a reply without being run. */
export function plainFacts(offset: number): CommandFacts {
  return { offset, kind: "plain", redirect: "none", exec: "none" };
}

function redirectOf(
  command: Command | null,
  args: Arguments,
  session: Session,
): CommandFacts["redirect"] {
  if (command === null || !hasTrait(command.spec, "redirects")) return "none";
  const { name } = command.spec;
  const isAssumed = name === "multi" || (name === "select" && isValidSelect(args, session));
  return isAssumed ? "assumed" : "awaited";
}

/** An EXEC keeps its name, so a node failure leaves only its commands without a receipt in doubt. */
function execOf({ transaction }: Session): CommandFacts["exec"] {
  const queued = transaction?.commands ?? [];
  return queued.some((args) => lacksReceipt(lookup(args)?.spec ?? null, args)) ? "tied" : "plain";
}
