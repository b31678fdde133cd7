/** The user that sends a request, by the header `authorization`. */
import type { FastifyRequest } from "fastify";
import type { User } from "../commands/acl-user.ts";
import { DEFAULT_USER, defaultUser, findUser } from "../commands/acl-user.ts";
import type { ServerPort } from "../commands/contract.ts";

/** The parts of the node that a login needs. */
export type Directory = Pick<ServerPort, "user" | "password" | "sha256">;

const USERS = new WeakMap<FastifyRequest, string>();

/** The user of a request that was let in. */
export function userOf(request: FastifyRequest): string {
  return USERS.get(request) ?? DEFAULT_USER;
}

/**
 * The user that a request names, with its password; {@link userOf} tells from then on. One without credentials is of the
 * default user, if that needs no password. Null where nobody is let in.
 */
export function logIn(request: FastifyRequest, directory: Directory): User | null {
  const { authorization } = request.headers;
  if (authorization === undefined) {
    const user = defaultUser(directory);
    return user.isOn && !user.needsPassword(directory) ? user : null;
  }
  for (const [name, password] of credentials(authorization, directory)) {
    const user = findUser(name, directory);
    if (user?.accepts(password, directory) !== true) continue;
    USERS.set(request, name);
    return user;
  }
  return null;
}

/**
 * One character per byte, as passwords are kept. A bearer token is the password of the default user, unless it begins with
 * the name of a user. One that begins with `default:` may be either.
 */
function credentials(authorization: string, directory: Directory): (readonly [string, string])[] {
  const [, scheme = "", value = ""] = /^(basic|bearer) +(.+)$/i.exec(authorization) ?? [];
  const isBearer = scheme.toLowerCase() === "bearer";
  const text = isBearer ? value : Buffer.from(value, "base64").toString("latin1");
  const [, name = "", password = ""] = /^([^:]*):([^]*)$/.exec(text) ?? [];
  if (isBearer && name === DEFAULT_USER) return [password, text].map((one) => [name, one]);
  if (isBearer && directory.user(name) === null) return [[DEFAULT_USER, text]];
  return [[name === "" ? DEFAULT_USER : name, password]];
}
