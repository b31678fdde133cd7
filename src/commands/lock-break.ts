/** LOCK.REVOKE, which asks the holders to release a lock, and LOCK.BREAK, which releases it by force. */
import type { ErrorReply } from "../base/reply.ts";
import type { LockBreakOperation } from "../machine/locks/lock-operation.ts";
import type { ScriptCommand } from "../machine/script/port.ts";
import { readOptions } from "./lock-arguments.ts";
import type { Plan } from "./plan.ts";
import { answer } from "./plans.ts";
import type { Session } from "./session.ts";
import type { CommandSpec } from "./spec.ts";
import { KEY, keyAt } from "./spec.ts";

type Kind = LockBreakOperation["kind"];

function parseBreak(
  args: readonly string[],
  from: { readonly db: number; readonly address: string },
  kind: Kind,
): LockBreakOperation | ErrorReply {
  const given = readOptions(args, 2, [["reason", 1]]);
  if ("kind" in given) return given;
  const { db, address } = from;
  return { kind, db, key: args[1] ?? "", reason: given.get("reason") ?? "", address };
}

function planBreak(args: readonly string[], session: Session, kind: Kind): Plan {
  const operation = parseBreak(args, session, kind);
  return operation.kind === "error" ? answer(operation) : { kind: "operation", operation };
}

/** A script does not know its client, so the operation has no address. */
function inScript(args: readonly string[], db: number, kind: Kind): ScriptCommand {
  const operation = parseBreak(args, { db, address: "" }, kind);
  if (operation.kind === "error") return { kind: "reply", reply: operation };
  return { kind: "operation", operation, write: true };
}

const shape = {
  arity: -2,
  flags: ["write"],
  categories: ["keyspace", "dangerous"],
  group: "lock",
  since: "0.1.0",
  complexity: "O(N) with N holders",
  arguments: [KEY, { name: "reason", type: "string", token: "REASON", optional: true }],
} as const;

export const lockBreakSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "lock.revoke",
    keySpecs: [keyAt(1, ["RW", "access", "update"])],
    summary: "Asks the holders to release a lock. Returns the number of holders",
    plan: (args, session) => planBreak(args, session, "lock-revoke"),
    script: (args, db) => inScript(args, db, "lock-revoke"),
  },
  {
    ...shape,
    name: "lock.break",
    keySpecs: [keyAt(1, ["RW", "access", "delete"])],
    summary: "Releases a lock by force. Returns the number of former holders",
    plan: (args, session) => planBreak(args, session, "lock-break"),
    script: (args, db) => inScript(args, db, "lock-break"),
  },
];
