/** LOCK.ACQUIREALL, which acquires several locks atomically. */
import { LOCK_KEYS_MAX } from "../../base/limits.ts";
import { NameSet } from "../../base/collections/name-map.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { LockAcquireAllOperation } from "../../machine/locks/lock-operation.ts";
import { acquireAllOperation } from "../../machine/locks/lock-operation.ts";
import type { ScriptCommand } from "../../machine/script/port.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { OWNER, SEQUENCE, TTL } from "./lock-arguments.ts";
import { CLAIM_ARGUMENTS, DATA, switchKindOfClaim, parseClaim } from "./lock-acquire-options.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { countedKeys, KEYS } from "../spec.ts";

/** Parses LOCK.ACQUIREALL. Duplicate keys are ignored. */
function parseAcquireAll(
  args: readonly string[],
  db: number,
  inScript: boolean,
): LockAcquireAllOperation | ErrorReply {
  const count = parseInteger(args[1] ?? "");
  if (count === null) return errors.NOT_AN_INTEGER;
  if (count < 1) return errors.notAboveZero("numkeys");
  if (count > args.length - 2) return errors.TOO_FEW_KEYS;
  if (count > LOCK_KEYS_MAX) return errors.TOO_MANY_LOCKS;
  const ownerIndex = 2 + Number(count);
  if (ownerIndex + 1 >= args.length) return errors.SYNTAX_ERROR;
  const form = { name: "lock.acquireall", db, ownerIndex, tickets: false, inScript };
  const claim = parseClaim(args, form);
  if (claim.kind === "error") return claim;
  const keys = [...new NameSet(args.slice(2, ownerIndex))];
  return acquireAllOperation(claim, { keys, provisional: false, sequence: claim.sequence }, claim);
}

function planAcquireAll(args: readonly string[], session: Session): Plan {
  const operation = parseAcquireAll(args, session.db, false);
  return operation.kind === "error" ? answer(operation) : { kind: "lock-wait", operation };
}

function inScript(args: readonly string[], db: number): ScriptCommand {
  const operation = parseAcquireAll(args, db, true);
  if (operation.kind === "error") return { kind: "reply", reply: operation };
  return { kind: "operation", operation, write: true };
}

export const lockAcquireAllSpec = {
  name: "lock.acquireall",
  arity: -5,
  onSwitch: (args) => switchKindOfClaim(parseAcquireAll(args, 0, false)),
  allowed: ["tenant"],
  flags: ["write", "denyoom", "blocking", "movablekeys"],
  keySpecs: [countedKeys(1, ["RW", "access", "update"])],
  group: "lock",
  summary:
    "Acquires all of the locks or none. Returns each key's fencing token and the remaining lease, or nil if the locks are not granted",
  since: "0.1.0",
  complexity: "O(K log(N)) with K keys and N waiters",
  arguments: [
    { name: "numkeys", type: "integer" },
    KEYS,
    OWNER,
    TTL,
    ...CLAIM_ARGUMENTS,
    DATA,
    SEQUENCE,
  ],
  plan: planAcquireAll,
  script: inScript,
} as const satisfies CommandSpec;
