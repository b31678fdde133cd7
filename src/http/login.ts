/** Authenticates a request by its Authorization header, and records denials in ACL LOG. */
import type { FastifyRequest } from "fastify";
import { formatEndpoint } from "../base/address.ts";
import { present } from "../base/assert.ts";
import type { HistoryStatus } from "../base/history-sink.ts";
import { DATABASES } from "../base/limits.ts";
import { Access } from "../commands/access/access.ts";
import type { User } from "../commands/access/acl-user.ts";
import { DEFAULT_USER, defaultUser, findUser } from "../commands/access/acl-user.ts";
import { notPermitted } from "../commands/error-replies.ts";
import type { Refusal, ServerPort } from "../commands/server-port.ts";
import type { CommandSpec } from "../commands/spec.ts";
import { commandNamed } from "../commands/table.ts";
import { visibleHistory } from "../commands/access/visibility.ts";
import { problemOf, type Problem } from "./problem.ts";

type Credentials = readonly [name: string, password: string];

const USERS = new WeakMap<FastifyRequest, string>();

/** The name of the user of an authenticated request. */
export function userOf(request: FastifyRequest): string {
  return USERS.get(request) ?? DEFAULT_USER;
}

/**
 * Returns the user of a request, or null if authentication fails. A request without credentials belongs to the default
 * user, if that user needs no password. The dashboard sends `None` before a login, so that the browser does not add a
 * password that it has cached.
 */
export function logIn(request: FastifyRequest, server: ServerPort): User | null {
  const { authorization } = request.headers;
  if (authorization === undefined || authorization === "None") {
    const user = defaultUser(server);
    return user.isOn && !user.needsPassword(server) ? user : null;
  }
  const candidates = credentials(authorization, server);
  for (const [name, password] of candidates) {
    const user = findUser(name, server);
    if (user?.accepts(password, server) !== true) continue;
    USERS.set(request, name);
    return user;
  }
  logDenial(request, { reason: "auth", object: "AUTH", user: candidates[0][0] }, server);
  return null;
}

/** A browser would answer a Basic challenge to a page's request with its own dialog, which has no logout. */
export function challengeFor({ headers }: FastifyRequest): string {
  return `${headers["x-requested-with"] === undefined ? "Basic" : "Bearer"} realm="paxlock"`;
}

/** For a failed login. Returns the problem if a split has given the user to another cluster, or null. */
export function foreignUserProblem(request: FastifyRequest, server: ServerPort): Problem | null {
  const error = server.foreign.userError(parse(request.headers.authorization ?? "").name);
  return error === null ? null : problemOf(error);
}

/** For routes that need the permission for a command but do not run it. Returns null if the user may run it. */
export function permissionProblem(
  request: FastifyRequest,
  { spec, args }: { readonly spec: CommandSpec; readonly args: readonly string[] },
  server: ServerPort,
): Problem | null {
  const user = userOf(request);
  const denial = findUser(user, server)?.access.denial(spec, args) ?? null;
  if (denial === null) return null;
  logDenial(request, { ...denial, user }, server);
  return problemOf(notPermitted(denial));
}

/** Returns database 0, and the others that the user may select. */
export function selectableDatabases(request: FastifyRequest, server: ServerPort): number[] {
  const { spec } = present(commandNamed("select"), "there is such a command");
  const access = findUser(userOf(request), server)?.access;
  return Array.from({ length: DATABASES }, (_, db) => db).filter(
    (db) => db === 0 || access?.denial(spec, ["select", String(db)]) === null,
  );
}

/** True if the user may read the locks of every tenant, and list the tenants' names. */
export function seesAllTenants(request: FastifyRequest, server: ServerPort): boolean {
  return mayRunOnTenants(request, server, "get") && mayRunOnTenants(request, server, "list");
}

/** True if the user belongs to no tenant, and may run this subcommand of TENANT. */
export function mayRunOnTenants(
  request: FastifyRequest,
  server: ServerPort,
  name: "get" | "list" | "set",
): boolean {
  const user = findUser(userOf(request), server);
  const { spec } = present(commandNamed(`tenant|${name}`), "there is such a command");
  return user?.tenant === null && user.access.denial(spec, ["tenant", name]) === null;
}

/** Returns the user's permissions. A user that was just deleted has none. */
export function accessFor(request: FastifyRequest, server: ServerPort): Access {
  return findUser(userOf(request), server)?.access ?? new Access();
}

/** Returns the status of the history as the user may see it. */
export function historyFor(request: FastifyRequest, server: ServerPort): HistoryStatus {
  return visibleHistory(server.history(), findUser(userOf(request), server)?.bounds ?? null);
}

/**
 * Adds an entry to ACL LOG. The request has no session yet, so this writes the CLIENT INFO fields that client libraries
 * parse.
 */
function logDenial(
  request: FastifyRequest,
  denial: Omit<Refusal, "context">,
  server: ServerPort,
): void {
  const { remoteAddress = "", remotePort = 0, localAddress = "", localPort = 0 } = request.socket;
  const client = [
    `id=0 addr=${formatEndpoint({ host: remoteAddress, port: remotePort })}`,
    `laddr=${formatEndpoint({ host: localAddress, port: localPort })}`,
    `name= age=0 idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 cmd=http user=${userOf(request)}`,
  ].join(" ");
  server.aclLog.note({ ...denial, context: "toplevel" }, client, server);
}

/**
 * The possible readings of the header, as latin-1 like stored passwords. A bearer token is the default user's password,
 * unless it starts with the name of a user and a colon. A token that starts with `default:` may be either.
 */
function credentials(
  authorization: string,
  server: ServerPort,
): readonly [Credentials, ...Credentials[]] {
  const { isBearer, text, name, password } = parse(authorization);
  if (isBearer && name === DEFAULT_USER) {
    return [
      [name, password],
      [name, text],
    ];
  }
  // The default user may accept any password. A user of another cluster must not get its locks that way [X1].
  const isUser = server.user(name) !== null || server.foreign.userError(name) !== null;
  if (isBearer && !isUser) return [[DEFAULT_USER, text]];
  return [[name === "" ? DEFAULT_USER : name, password]];
}

function parse(authorization: string): {
  isBearer: boolean;
  text: string;
  name: string;
  password: string;
} {
  const [, scheme = "", value = ""] = /^(basic|bearer) +(.+)$/i.exec(authorization) ?? [];
  const isBearer = scheme.toLowerCase() === "bearer";
  const text = isBearer ? value : Buffer.from(value, "base64").toString("latin1");
  const [, name = "", password = ""] = /^([^:]*):([^]*)$/.exec(text) ?? [];
  return { isBearer, text, name, password };
}
