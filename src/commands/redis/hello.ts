/** HELLO and AUTH, which set a connection's protocol version and user. */
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import { askForUser } from "../access/acl.ts";
import { contextOf } from "../access/acl-log.ts";
import type { User } from "../access/acl-user.ts";
import { DEFAULT_USER, defaultUser, findUser, needsLogin } from "../access/acl-user.ts";
import type { Candidate } from "../access/login-candidates.ts";
import { accepts, applicationOf, candidatesOf } from "../access/login-candidates.ts";
import { noteLogin } from "../access/refused-select.ts";
import { isWord, parseInteger } from "../arguments.ts";
import { nameError } from "./client-names.ts";
import * as errors from "../error-replies.ts";
import type { GroupPlan, Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import { REDIS_VERSION } from "./redis-version.ts";
import { isOpenDiscovery } from "./sentinel.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

interface Credentials {
  readonly user: string;
  readonly password: string;
  /** The protocol version in which the reply is encoded. */
  readonly protocol: 2 | 3;
}

/**
 * Logs the session in and replies with `done`. A failed login leaves the session unchanged. This node may not have
 * applied a new user or password yet, so a login that fails locally is checked again in group 0.
 */
function logIn(
  { user: given, password, protocol }: Credentials,
  session: Session,
  server: ServerPort,
  done: () => Reply,
): Plan {
  const candidates = candidatesOf(given, session, server);
  const tryAs = (candidate: Candidate, user: User | null): Reply | null => {
    if (user === null || !accepts(candidate, user, password, server)) return null;
    if (isKeptOut(user, session)) return errors.TENANT_AT_REDLOCK_PORT;
    const db = user.tenant?.db ?? 0;
    if (!server.admit(session.id, db)) return errors.tenantHasClients(user.tenant?.name ?? "");
    enterDatabase(session, db, server);
    session.user = candidate.name;
    session.authenticated = true;
    session.access = user.bounds;
    session.onLogin?.(candidate.name, password);
    return done();
  };
  const refuse = (): Reply => {
    const name = candidates.at(-1)?.name ?? given;
    const object = session.lastCommand.toUpperCase();
    // For redis://password@host, clients may send the password as the user name.
    const user = password === "" && findUser(name, server) === null ? "(redacted)" : name;
    server.aclLog.note(
      { reason: "auth", context: contextOf(session), object, user },
      session,
      server,
    );
    session.refusedLoginDb = findUser(name, server)?.tenant?.db ?? 0;
    return errors.WRONG_PASS;
  };
  for (const candidate of candidates) {
    const foreign = server.foreign.userError(candidate.name);
    // A client that ignored the error would go on as the default user, and take its locks in the wrong database [X1].
    if (foreign !== null) return { kind: "close", reply: foreign };
    const reply = tryAs(candidate, findUser(candidate.name, server));
    if (reply !== null) return answer(reply);
  }
  // Only this node knows its `--requirepass`, so group 0 cannot check that password.
  const [first, second] = candidates.filter(
    ({ name }) => findUser(name, server)?.hasNodePassword !== true,
  );
  if (server.nodes() === 1 || first === undefined) return answer(refuse());
  const before = session.protocol;
  const ask = (candidate: Candidate, otherwise: () => Reply): GroupPlan =>
    askForUser(candidate.name, (user, failure) => {
      session.protocol = before;
      return failure ?? tryAs(candidate, user) ?? otherwise();
    });
  return {
    kind: "alone",
    plan: () => {
      // A deferred reply uses the protocol that is set when its place in the pipeline is reserved.
      session.protocol = protocol;
      if (second === undefined) return ask(first, refuse);
      const next = (reply: Reply): Plan =>
        reply === null
          ? { kind: "steps", first: ask(second, refuse), next: answer }
          : answer(reply);
      return { kind: "steps", first: ask(first, () => null), next };
    },
    localReply: refuse,
  };
}

function isKeptOut(user: User, { listener }: Session): boolean {
  return user.tenant !== null && listener === "redlock";
}

/**
 * Applies the permissions of a queued AUTH or HELLO to `draft`, the session copy with which EXEC plans its commands. As
 * in Redis, the new permissions apply to the rest of the transaction.
 */
export function previewLogin(args: readonly string[], draft: Session, server: ServerPort): void {
  const name = args[0] ?? "";
  if (!isWord(name, "auth") && !isWord(name, "hello")) return;
  const login = isWord(name, "auth") ? parseAuth(args, draft, server) : parseHello(args);
  if ("kind" in login || login.user === null) return;
  const [user] = candidatesOf(login.user, draft, server).flatMap((candidate) => {
    const known = findUser(candidate.name, server);
    return known !== null && accepts(candidate, known, login.password, server) ? [known] : [];
  });
  if (user === undefined || isKeptOut(user, draft)) return;
  if (user.tenant !== null || isTenantDatabase(draft.db)) {
    const db = user.tenant?.db ?? 0;
    noteLogin(draft, db);
    draft.db = db;
  }
  draft.authenticated = true;
  draft.access = user.bounds;
}

/**
 * Moves a session into or out of a tenant's database. Its subscriptions, watched keys, tracking and lock session belong
 * to the previous database, so they end.
 */
export function enterDatabase(session: Session, db: number, server: ServerPort): void {
  if (session.db === db || (!isTenantDatabase(session.db) && !isTenantDatabase(db))) return;
  session.watched = null;
  server.tracking.turnOff(session);
  server.pubsub.leaveAll(session);
  server.monitors.stop(session);
  server.locks.endSession(session);
  noteLogin(session, db);
  session.db = db;
}

function parseAuth(
  args: readonly string[],
  session: Session,
  server: ServerPort,
): Omit<Credentials, "protocol"> | ErrorReply {
  if (args.length > 3) return errors.SYNTAX_ERROR;
  const expectsPassword =
    defaultUser(server).needsPassword(server) || applicationOf(session, server) !== null;
  if (args.length === 2 && !expectsPassword) return errors.NO_PASSWORD_SET;
  const user = args.length === 3 ? (args[1] ?? "") : DEFAULT_USER;
  return { user, password: args[args.length - 1] ?? "" };
}

function planAuth(args: readonly string[], session: Session, server: ServerPort): Plan {
  const login = parseAuth(args, session, server);
  if ("kind" in login) return answer(login);
  return logIn({ ...login, protocol: session.protocol }, session, server, () => OK);
}

interface HelloOptions {
  readonly protocol: 2 | 3 | null;
  readonly user: string | null;
  readonly password: string;
  readonly name: string | null;
}

function parseHello(args: readonly string[]): HelloOptions | ErrorReply {
  let protocol: 2 | 3 | null = null;
  let user: string | null = null;
  let password = "";
  let name: string | null = null;
  if (args.length >= 2) {
    const version = parseInteger(args[1] ?? "");
    if (version === null) return errors.PROTOCOL_NOT_AN_INTEGER;
    if (version !== 2 && version !== 3) return errors.UNSUPPORTED_PROTOCOL;
    protocol = version;
  }
  for (let index = 2; index < args.length; index += 1) {
    const option = args[index] ?? "";
    const left = args.length - 1 - index;
    if (isWord(option, "auth") && left >= 2) {
      user = args[index + 1] ?? "";
      password = args[index + 2] ?? "";
      index += 2;
    } else if (isWord(option, "setname") && left >= 1) {
      name = args[index + 1] ?? "";
      const error = nameError(name);
      if (error !== null) return error;
      index += 1;
    } else {
      return errors.unknownHelloOption(option);
    }
  }
  return { protocol, user, password, name };
}

/** Changes the session only if all options are valid, except that a successful AUTH takes effect first. */
function planHello(args: readonly string[], session: Session, server: ServerPort): Plan {
  const options = parseHello(args);
  if ("kind" in options) return answer(options);
  const { protocol, user, password, name } = options;
  const greet = (): Reply => {
    if (name !== null) session.name = name;
    if (protocol !== null) session.protocol = protocol;
    return helloReply(session);
  };
  if (user !== null) {
    const credentials = { user, password, protocol: protocol ?? session.protocol };
    return logIn(credentials, session, server, greet);
  }
  const isRefused = needsLogin(session, server) && !isOpenDiscovery(session, server);
  return answer(isRefused ? errors.NO_AUTH_BEFORE_HELLO : greet());
}

/** Returns the server mode that HELLO and INFO report on the session's port. */
export function modeOf({ listener }: Session): string {
  return listener === "sentinel" || listener === "cluster" ? listener : "standalone";
}

function helloReply(session: Session): Reply {
  return {
    kind: "map",
    entries: [
      ["server", "redis"],
      ["version", REDIS_VERSION],
      ["proto", session.protocol],
      ["id", session.id],
      ["mode", modeOf(session)],
      ["role", "master"],
      ["modules", []],
    ],
  };
}

const shape = {
  flags: ["noscript", "loading", "stale", "fast", "no_auth", "allow_busy"],
  group: "connection",
  since: "6.0.0",
  complexity: "O(1)",
} as const;

export const loginSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "auth",
    arity: -2,
    onSwitch: "setting",
    allowed: ["tenant", "sentinel", "no-majority", "evacuation"],
    traits: ["redirects"],
    summary: "Authenticates as a user, or as the default user if none is named",
    since: "1.0.0",
    history: [["6.0.0", "A user name before the password."]],
    arguments: [
      { name: "username", type: "string", optional: true, since: "6.0.0" },
      { name: "password", type: "string" },
    ],
    plan: planAuth,
  },
  {
    ...shape,
    name: "hello",
    arity: -1,
    onSwitch: "setting",
    allowed: ["tenant", "sentinel", "discovery", "no-majority", "evacuation"],
    traits: ["redirects"],
    summary:
      "Selects the protocol version, optionally authenticates and names the connection, and returns server details",
    history: [["6.2.0", "The version is optional."]],
    arguments: [
      {
        name: "arguments",
        type: "block",
        optional: true,
        arguments: [
          { name: "protover", type: "integer" },
          {
            name: "username_password",
            type: "block",
            token: "AUTH",
            optional: true,
            arguments: [
              { name: "username", type: "string" },
              { name: "password", type: "string" },
            ],
          },
          { name: "clientname", type: "string", token: "SETNAME", optional: true },
        ],
      },
    ],
    plan: planHello,
  },
];
