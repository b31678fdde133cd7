/** PING, ECHO, SELECT, QUIT, RESET. */
import { DATABASES } from "../../base/limits.ts";
import { OK, status } from "../../base/reply.ts";
import type { ScriptCommand } from "../../machine/script/port.ts";
import { DEFAULT_USER, defaultUser, needsLogin } from "../access/acl-user.ts";
import { noteSelect } from "../access/refused-select.ts";
import { parseDatabase } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { enterDatabase } from "./hello.ts";
import type { Plan } from "../plan.ts";
import { answer, inScript } from "../plans.ts";
import { isRestricted } from "./pubsub.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

const NOT_IN_CLUSTER_MODE = answer(errors.SELECT_IN_CLUSTER_MODE);
const PONG = answer(status("PONG"));

function planPing(args: readonly string[], session?: Session): Plan {
  if (args.length > 2) return answer(errors.wrongArity("ping"));
  // A subscribed RESP2 client expects only message arrays, so the reply has that form.
  if (session !== undefined && isRestricted(session)) return answer(["pong", args[1] ?? ""]);
  return args.length === 1 ? PONG : answer(args[1] ?? "");
}

function planSelect(args: readonly string[], session: Session): Plan {
  noteSelect(args, session);
  if (session.listener === "cluster" && args[1] !== "0") return NOT_IN_CLUSTER_MODE;
  const db = parseDatabase(args[1] ?? "", session.db);
  if (typeof db !== "number") return answer(db);
  session.db = db;
  return answer(OK);
}

/** True if the arguments of a SELECT name a database that the session could use. All nodes agree on this. */
export function isValidSelect(args: readonly string[], { db }: Session): boolean {
  return args.length === 2 && typeof parseDatabase(args[1] ?? "", db) === "number";
}

/** SELECT in a script changes the database only until the script ends. */
function selectInScript(args: readonly string[], current: number): ScriptCommand {
  const db = parseDatabase(args[1] ?? "", current);
  return typeof db === "number" ? { kind: "select", db } : { kind: "reply", reply: db };
}

/** Resets the connection to its initial state. The client library's name and version are kept. */
function planReset(_: readonly string[], session: Session, server: ServerPort): Plan {
  session.protocol = 2;
  enterDatabase(session, 0, server);
  if (session.db < DATABASES) session.db = 0;
  session.isSelectRefused = false;
  session.name = "";
  const user = defaultUser(server);
  session.user = DEFAULT_USER;
  session.access = user.bounds;
  session.authenticated = false;
  session.authenticated = !needsLogin(session, server);
  // As in Redis, a preceding CLIENT REPLY SKIP still suppresses the reply to RESET.
  if (session.replyMode === "off") session.replyMode = "on";
  session.noEvict = false;
  session.noTouch = false;
  session.transaction = null;
  session.watched = null;
  server.tracking.turnOff(session);
  server.pubsub.leaveAll(session);
  server.monitors.stop(session);
  server.locks.endSession(session);
  return answer(status("RESET"));
}

const shape = {
  group: "connection",
  complexity: "O(1)",
} as const;

const early = {
  ...shape,
  flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
} as const;

export const connectionSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "ping",
    arity: -1,
    onSwitch: "plain",
    allowed: [
      "tenant",
      "subscribed",
      "sentinel",
      "discovery",
      "catching-up",
      "no-majority",
      "evacuation",
    ],
    flags: ["fast"],
    tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
    summary: "Returns PONG or the given message",
    since: "1.0.0",
    arguments: [{ name: "message", type: "string", optional: true }],
    plan: planPing,
    script: (args) => inScript(planPing(args)),
  },
  {
    ...shape,
    name: "echo",
    arity: 2,
    onSwitch: "plain",
    allowed: ["tenant", "no-majority"],
    flags: ["loading", "stale", "fast"],
    summary: "Returns the given message",
    since: "1.0.0",
    arguments: [{ name: "message", type: "string" }],
    plan: (args) => answer(args[1] ?? ""),
    script: (args) => inScript(answer(args[1] ?? "")),
  },
  {
    ...shape,
    name: "select",
    arity: 2,
    onSwitch: "setting",
    allowed: ["tenant", "no-majority", "evacuation"],
    traits: ["redirects"],
    flags: ["loading", "stale", "fast"],
    summary: "Selects the database of this connection, from 0 to 15",
    since: "1.0.0",
    arguments: [{ name: "index", type: "integer" }],
    plan: planSelect,
    script: selectInScript,
  },
  {
    ...early,
    name: "quit",
    arity: -1,
    onSwitch: "plain",
    allowed: ["tenant", "subscribed", "sentinel", "catching-up", "no-majority", "evacuation"],
    traits: ["immediate"],
    summary: "Closes the connection",
    since: "1.0.0",
    deprecatedSince: "7.2.0",
    replacedBy: "just closing the connection",
    plan: () => ({ kind: "close", reply: OK }),
  },
  {
    ...early,
    name: "reset",
    arity: 1,
    onSwitch: "setting",
    allowed: ["tenant", "subscribed", "sentinel", "no-majority"],
    traits: ["immediate"],
    summary: "Resets the connection to its initial state",
    since: "6.2.0",
    plan: planReset,
  },
];
