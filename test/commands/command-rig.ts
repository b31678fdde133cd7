/** A single group that runs client commands through the command table. */
import type { Reply } from "../../src/base/reply.ts";
import { planCommand } from "../../src/commands/table.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { Rig } from "../machine/machine-fixture.ts";
import { fakeServer, fakeSession } from "./fakes.ts";

export class CommandRig extends Rig {
  run(...args: readonly string[]): Reply {
    const found = operationOf(args);
    if ("reply" in found) return found.reply;
    const { operation, finish } = found;
    const reply = isWrite(operation) ? this.apply(operation) : this.read(operation);
    return finish === undefined ? reply : finish(reply);
  }

  /** Runs commands in a script that then exceeds a limit, so that all of them are rolled back. */
  runInVain(...commands: readonly (readonly string[])[]): Reply {
    return this.evaluate(operationsOf(commands), { end: "aborted" });
  }

  /** Runs commands as one script, and returns all their replies. */
  runAll(...commands: readonly (readonly string[])[]): Reply {
    return this.evaluate(operationsOf(commands));
  }
}

function operationsOf(commands: readonly (readonly string[])[]): Operation[] {
  return commands.flatMap((args) => {
    const found = operationOf(args);
    return "reply" in found ? [] : [found.operation];
  });
}

function operationOf(
  args: readonly string[],
):
  | { readonly operation: Operation; readonly finish?: (reply: Reply) => Reply }
  | { readonly reply: Reply } {
  const plan = planCommand(args, fakeSession(), fakeServer());
  if (plan.kind === "reply" || plan.kind === "operation") return plan;
  throw new Error(`${plan.kind} is no operation`);
}
