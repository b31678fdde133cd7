/** LOCK.SESSION, which lets a client keep its queued requests and bound locks across a reconnect. */
import * as errors from "../error-replies.ts";
import { readOptions } from "./lock-arguments.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { CommandSpec } from "../spec.ts";

function planSession(args: readonly string[]): Plan {
  const given = readOptions(args, 1, [
    ["resume", 1],
    ["grace", 0],
  ]);
  if ("kind" in given) return answer(given);
  const resume = given.get("resume") ?? null;
  if (given.has("grace"))
    return resume === null
      ? { kind: "lock-session", resume, asksGrace: true }
      : answer(errors.SYNTAX_ERROR);
  if (resume !== null && !/^[0-9a-f]{32}$/.test(resume)) return answer(errors.notASession(resume));
  return { kind: "lock-session", resume };
}

export const lockSessionSpec = {
  name: "lock.session",
  arity: -1,
  onSwitch: "pinning",
  allowed: ["tenant"],
  flags: ["noscript"],
  categories: ["connection"],
  tips: ["nondeterministic_output"],
  group: "lock",
  summary:
    "Returns the connection's session ID. RESUME attaches the connection to an earlier session, at any node. RESUME returns nil if the earlier session lost a BIND lock, or no longer has any lock or queued request. GRACE returns the milliseconds for which a session outlives its connection",
  since: "0.1.0",
  complexity: "O(N) with N groups where a session is resumed",
  arguments: [
    {
      name: "action",
      type: "oneof",
      optional: true,
      arguments: [
        { name: "session-id", type: "string", token: "RESUME" },
        { name: "grace", type: "pure-token", token: "GRACE" },
      ],
    },
  ],
  plan: planSession,
} as const satisfies CommandSpec;
