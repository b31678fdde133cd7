/**
 * Parses node addresses: `host:port`, or a URL such as `redis://user:password@host:6379/0`. Error messages never quote
 * the input.
 */
import type { ParsedEndpoint } from "../../base/address.ts";
import { parseEndpoint } from "../../base/address.ts";

/** The parts of a node's URL besides the address. */
export interface Credentials {
  readonly username?: string;
  readonly password?: string;
  /**
   * Set for `redis://word@host`. redis-cli reads the word as a password, and ioredis as a user name. Unless a password is
   * given elsewhere, try `AUTH word` first: unlike `AUTH default word`, it fails if the default user has no password.
   */
  readonly userMayBePassword?: true;
  readonly db?: number;
  /** `rediss://` or `valkeys://` */
  readonly tls?: true;
}

const PORT_DEFAULT = 6379;

const NODE_URL = /^(?:redis|valkey)(s?):\/\/(?:([^/]*)@)?([^/@]+)(?:\/([^/@]*))?$/i;

const NOT_A_URL =
  "is neither host:port nor redis[s]://[user:password@]host[:port][/database]; in a password, write / as %2F and % as %25";

/** Splits a list of addresses at commas and spaces, except for those in the login of a URL. */
export function splitAddresses(list: string): string[] {
  return list.split(/(?:^|[\s,]+)(?=[a-z]+:\/\/)/i).flatMap((part) => {
    const loginEnd = part.lastIndexOf("@") + 1;
    const [first = "", ...others] = part.slice(loginEnd).split(/[\s,]+/);
    return [part.slice(0, loginEnd) + first, ...others].filter((address) => address !== "");
  });
}

export function parseNodeAddress(text: string): ParsedEndpoint & { readonly login?: Credentials } {
  if (!/[/@]/.test(text)) return parseEndpoint(text);
  const [, secure = "", login = "", host = "", path = ""] = NODE_URL.exec(text) ?? [];
  if (host === "") return { ok: false, problem: NOT_A_URL };
  if ((host + path).includes("?") || /\?(?:.*&)?password=/i.test(login)) {
    return { ok: false, problem: "has parameters after ?, which are not supported" };
  }
  const parsed = parseEndpoint(/:\d*$/.test(host) ? host : `${host}:${PORT_DEFAULT}`);
  if (!parsed.ok) return parsed;
  if (!/^\d*$/.test(path)) return { ok: false, problem: "has a database that is not a number" };
  try {
    return {
      ...parsed,
      login: {
        ...parseLogin(login),
        ...(path === "" ? {} : { db: Number(path) }),
        ...(secure === "" ? {} : { tls: true }),
      },
    };
  } catch {
    return { ok: false, problem: "has an invalid percent-encoding; write % as %25" };
  }
}

function parseLogin(login: string): Credentials {
  if (login === "") return {};
  const colon = login.indexOf(":");
  if (colon < 0) return { username: decodeURIComponent(login), userMayBePassword: true };
  const [username, password] = [login.slice(0, colon), login.slice(colon + 1)];
  return {
    ...(username === "" ? {} : { username: decodeURIComponent(username) }),
    ...(password === "" ? {} : { password: decodeURIComponent(password) }),
  };
}
