/** EVAL, EVALSHA, EVAL_RO and EVALSHA_RO. A script runs in the group that owns its keys. */
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { countedKeys } from "../spec.ts";

const SHA1_DIGITS = 40;

interface Form {
  readonly byHash: boolean;
  readonly readOnly: boolean;
}

/** As in Redis, the length of the hash is checked before the number of keys. */
function planEval(args: readonly string[], session: Session, server: ServerPort, form: Form): Plan {
  const script = args[1] ?? "";
  if (form.byHash && script.length !== SHA1_DIGITS) return answer(errors.NO_SCRIPT);
  const count = parseInteger(args[2] ?? "");
  if (count === null) return answer(errors.NOT_AN_INTEGER);
  if (count > args.length - 3) return answer(errors.TOO_FEW_KEYS);
  if (count < 0) return answer(errors.belowZero("Number of keys"));
  const keysEnd = 3 + Number(count);
  return {
    kind: "script",
    sha: form.byHash ? lowerCased(script) : server.sha1(script),
    body: form.byHash ? null : script,
    keys: args.slice(3, keysEnd),
    args: args.slice(keysEnd),
    readOnly: form.readOnly,
    access: session.access?.text,
  };
}

let lastSha = "";

/** Returns the same string for repeated calls of one script, so that V8 hashes it only once. */
function lowerCased(sha: string): string {
  if (sha !== lastSha) lastSha = sha.toLowerCase();
  return lastSha;
}

const WORST = "How a script uses its keys is not known, so the worst is assumed";

const EVAL_FLAGS = ["noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"];

const shape = {
  arity: -3,
  group: "scripting",
  complexity: "Depends on the script",
} as const;

const writing = {
  ...shape,
  flags: EVAL_FLAGS,
  keySpecs: [countedKeys(2, ["RW", "access", "update"], WORST)],
} as const;

const reading = {
  ...shape,
  flags: ["readonly", ...EVAL_FLAGS],
  keySpecs: [countedKeys(2, ["RO", "access"], WORST)],
} as const;

const REST = [
  { name: "numkeys", type: "integer" },
  { name: "key", type: "key", keySpecIndex: 0, optional: true, multiple: true },
  { name: "arg", type: "string", optional: true, multiple: true },
] as const;

const SCRIPT = { name: "script", type: "string" } as const;
const SHA1 = { name: "sha1", type: "string" } as const;

export const evalSpecs: readonly CommandSpec[] = [
  {
    ...writing,
    name: "eval",
    onSwitch: "plain",
    allowed: ["tenant"],
    traits: ["may-write"],
    summary: "Runs a Lua 5.1 script",
    since: "2.6.0",
    arguments: [SCRIPT, ...REST],
    plan: (args, session, server) =>
      planEval(args, session, server, { byHash: false, readOnly: false }),
  },
  {
    ...writing,
    name: "evalsha",
    onSwitch: "plain",
    allowed: ["tenant"],
    traits: ["may-write"],
    summary: "Runs a cached Lua script by its SHA-1",
    since: "2.6.0",
    arguments: [SHA1, ...REST],
    plan: (args, session, server) =>
      planEval(args, session, server, { byHash: true, readOnly: false }),
  },
  {
    ...reading,
    name: "eval_ro",
    onSwitch: "plain",
    allowed: ["tenant"],
    summary: "Runs a read-only Lua 5.1 script",
    since: "7.0.0",
    arguments: [SCRIPT, ...REST],
    plan: (args, session, server) =>
      planEval(args, session, server, { byHash: false, readOnly: true }),
  },
  {
    ...reading,
    name: "evalsha_ro",
    onSwitch: "plain",
    allowed: ["tenant"],
    summary: "Runs a cached, read-only Lua script by its SHA-1",
    since: "7.0.0",
    arguments: [SHA1, ...REST],
    plan: (args, session, server) =>
      planEval(args, session, server, { byHash: true, readOnly: true }),
  },
];
