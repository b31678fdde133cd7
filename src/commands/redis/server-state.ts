/** TIME, LASTSAVE, ROLE, WAIT, WAITAOF and SHUTDOWN. */
import type { ErrorReply } from "../../base/reply.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import { isReady } from "../readiness.ts";
import type { ServerPort } from "../server-port.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";

function planTime(server: ServerPort): Plan {
  const microseconds = server.wallMicroseconds();
  return answer([String(microseconds / 1_000_000n), String(microseconds % 1_000_000n)]);
}

/** Returns an error if the text is not a valid timeout in milliseconds, or null. */
function timeoutError(text: string): ErrorReply | null {
  const timeout = parseInteger(text);
  if (timeout === null) return errors.TIMEOUT_NOT_AN_INTEGER;
  return timeout < 0 ? errors.TIMEOUT_NEGATIVE : null;
}

/**
 * Replies immediately, because Paxlock has no Redis replicas to wait for. Every acknowledged write is already durable.
 */
function planWait(args: readonly string[]): Plan {
  if (parseInteger(args[1] ?? "") === null) return answer(errors.NOT_AN_INTEGER);
  return answer(timeoutError(args[2] ?? "") ?? 0);
}

/** Reports a local fsync immediately, because every acknowledged write is already durable. */
function planWaitAof(args: readonly string[]): Plan {
  const local = parseInteger(args[1] ?? "");
  if (local === null) return answer(errors.NOT_AN_INTEGER);
  if (local < 0 || local > 1) return answer(errors.notBetween(0, 1));
  const replicas = parseInteger(args[2] ?? "");
  if (replicas === null || replicas < 0) return answer(errors.NOT_POSITIVE);
  return answer(timeoutError(args[3] ?? "") ?? [1, 0]);
}

/** SAVE and NOSAVE behave the same, because every acknowledged write is already on disk. */
function planShutdown(args: readonly string[]): Plan {
  let save = false;
  let noSave = false;
  let hurried = false;
  let abort = false;
  for (let index = 1; index < args.length; index += 1) {
    const option = args[index] ?? "";
    if (isWord(option, "save")) save = true;
    else if (isWord(option, "nosave")) noSave = true;
    else if (isWord(option, "now") || isWord(option, "force")) hurried = true;
    else if (isWord(option, "abort")) abort = true;
    else return answer(errors.SYNTAX_ERROR);
  }
  if ((save && noSave) || (abort && (save || noSave || hurried))) {
    return answer(errors.SYNTAX_ERROR);
  }
  // ABORT always fails, because a node that is shutting down no longer executes commands.
  return abort ? answer(errors.NO_SHUTDOWN) : { kind: "shutdown" };
}

/** Plans ROLE. Any node can serve any request, so a node reports itself as a master while it is ready. */
function planRole(server: ServerPort): Plan {
  return answer(isReady(server) ? ["master", 0, []] : ["slave", "", 0, "connect", -1]);
}

const shape = { group: "server", complexity: "O(1)" } as const;

const waiting = {
  flags: ["noscript"],
  categories: ["connection"],
  group: "generic",
  complexity: "O(1)",
} as const;

export const serverStateSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "time",
    arity: 1,
    onSwitch: "plain",
    allowed: ["tenant", "no-majority"],
    flags: ["loading", "stale", "fast"],
    tips: ["nondeterministic_output"],
    summary: "Returns the node's Unix time in seconds and microseconds",
    since: "2.6.0",
    plan: (_args, _session, server) => planTime(server),
    script: () => ({ kind: "time" }),
  },
  {
    ...shape,
    name: "lastsave",
    arity: 1,
    onSwitch: "plain",
    flags: ["loading", "stale", "fast"],
    categories: ["admin", "dangerous"],
    tips: ["nondeterministic_output"],
    summary: "Returns the Unix time of the last checkpoint. Later writes are stored in the log",
    since: "1.0.0",
    plan: (_args, _session, server) => answer(server.lastCheckpointSeconds()),
  },
  {
    ...shape,
    name: "role",
    arity: 1,
    onSwitch: "plain",
    allowed: ["tenant", "sentinel", "discovery", "no-majority", "evacuation"],
    flags: ["noscript", "loading", "stale", "fast"],
    categories: ["admin", "dangerous"],
    summary: "Reports a master while this node is ready, and a replica otherwise",
    since: "2.8.12",
    plan: (_args, _session, server) => planRole(server),
  },
  {
    ...waiting,
    name: "wait",
    arity: 3,
    onSwitch: "plain",
    allowed: ["tenant"],
    tips: ["request_policy:all_shards", "response_policy:agg_min"],
    summary: "Returns 0 immediately, because there are no Redis replicas",
    since: "3.0.0",
    arguments: [
      { name: "numreplicas", type: "integer" },
      { name: "timeout", type: "integer" },
    ],
    plan: planWait,
  },
  {
    ...waiting,
    name: "waitaof",
    arity: 4,
    onSwitch: "plain",
    allowed: ["tenant"],
    tips: ["request_policy:all_shards", "response_policy:agg_min"],
    summary: "Confirms that this connection's writes are on disk",
    since: "7.2.0",
    arguments: [
      { name: "numlocal", type: "integer" },
      { name: "numreplicas", type: "integer" },
      { name: "timeout", type: "integer" },
    ],
    plan: planWaitAof,
  },
  {
    ...shape,
    name: "shutdown",
    arity: -1,
    onSwitch: "unrepeatable",
    allowed: ["no-majority", "evacuation"],
    flags: ["admin", "noscript", "loading", "stale", "no_multi", "allow_busy"],
    summary: "Stops the node gracefully after answering the requests in progress",
    since: "1.0.0",
    history: [["7.0.0", "Options NOW, FORCE and ABORT."]],
    arguments: [
      oneOf("nosave_save", [token("NOSAVE"), token("SAVE")], { optional: true }),
      token("NOW", { optional: true, since: "7.0.0" }),
      token("FORCE", { optional: true, since: "7.0.0" }),
      token("ABORT", { optional: true, since: "7.0.0" }),
    ],
    plan: planShutdown,
  },
];
