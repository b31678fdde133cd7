/** LOCK.ACQUIRE, which acquires a lock immediately or after waiting in its queue. */
import type { ErrorReply } from "../../base/reply.ts";
import type { LockAcquireOperation } from "../../machine/locks/lock-operation.ts";
import { acquireOperation } from "../../machine/locks/lock-operation.ts";
import type { ScriptCommand } from "../../machine/script/port.ts";
import { OWNER, SEQUENCE, TOKEN, TTL } from "./lock-arguments.ts";
import { CLAIM_ARGUMENTS, DATA, switchKindOfClaim, parseClaim } from "./lock-acquire-options.ts";
import { ticketText } from "./lock-ticket.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { KEY, keyAt, token } from "../spec.ts";

function parseAcquire(
  args: readonly string[],
  db: number,
  inScript: boolean,
): LockAcquireOperation | ErrorReply {
  const form = { name: "lock.acquire", db, ownerIndex: 2, tickets: true, inScript };
  const claim = parseClaim(args, form);
  if (claim.kind === "error") return claim;
  const { async, claimMs, sequence, token: held } = claim;
  return acquireOperation(
    claim,
    { key: args[1] ?? "", async, claimMs, sequence, token: held },
    claim,
  );
}

function planAcquire(args: readonly string[], session: Session, server: ServerPort): Plan {
  const operation = parseAcquire(args, session.db, false);
  if (operation.kind === "error") return answer(operation);
  if (!operation.async) return { kind: "lock-wait", operation };
  const group = server.slots.firstGroupOf(operation.key);
  return {
    kind: "lock-wait",
    operation,
    finish: (reply) => (typeof reply === "number" ? ticketText(group, reply) : reply),
  };
}

function inScript(args: readonly string[], db: number): ScriptCommand {
  const operation = parseAcquire(args, db, true);
  if (operation.kind === "error") return { kind: "reply", reply: operation };
  return { kind: "operation", operation, write: true };
}

export const lockAcquireSpec = {
  name: "lock.acquire",
  arity: -4,
  onSwitch: (args) => switchKindOfClaim(parseAcquire(args, 0, false)),
  allowed: ["tenant"],
  flags: ["write", "denyoom", "blocking"],
  keySpecs: [keyAt(1, ["RW", "access", "update"])],
  group: "lock",
  summary:
    "Acquires a lock. Returns the fencing token, remaining lease and hold count, or nil if the lock is not granted. With ASYNC, returns a ticket ID to poll with LOCK.TICKET",
  since: "0.1.0",
  complexity: "O(log(N)) with N waiters",
  arguments: [
    KEY,
    OWNER,
    TTL,
    ...CLAIM_ARGUMENTS,
    {
      name: "ticket",
      type: "block",
      optional: true,
      arguments: [
        token("ASYNC"),
        { name: "claim-ms", type: "integer", token: "CLAIM", optional: true },
      ],
    },
    DATA,
    TOKEN,
    SEQUENCE,
  ],
  plan: planAcquire,
  script: inScript,
} as const satisfies CommandSpec;
