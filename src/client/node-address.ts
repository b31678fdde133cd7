/** Parses a node address: `host:port`, or a URL such as `redis://user:password@host:6379/0`. */
import type { ParsedEndpoint } from "../base/address.ts";
import { parseEndpoint } from "../base/address.ts";

/** The parts of a node's URL besides the address. */
export interface Credentials {
  readonly username?: string;
  readonly password?: string;
  readonly db?: number;
  /** `rediss://` */
  readonly tls?: true;
}

const PORT_DEFAULT = 6379;

export function parseNodeAddress(text: string): ParsedEndpoint & { readonly login?: Credentials } {
  const [, secure = "", login = "", host = "", path = ""] =
    /^redis(s?):\/\/(?:([^/]*)@)?([^/@]*)(?:\/([^/]*))?$/i.exec(text) ?? [];
  if (host === "") return parseEndpoint(text);
  const parsed = parseEndpoint(/:\d*$/.test(host) ? host : `${host}:${PORT_DEFAULT}`);
  if (!parsed.ok) return parsed;
  if (!/^\d*$/.test(path)) return { ok: false, problem: "has a database that is not a number" };
  const colon = login.indexOf(":");
  const [username, password] =
    colon < 0 ? [login, ""] : [login.slice(0, colon), login.slice(colon + 1)];
  try {
    return {
      ...parsed,
      login: {
        ...(username === "" ? {} : { username: decodeURIComponent(username) }),
        ...(password === "" ? {} : { password: decodeURIComponent(password) }),
        ...(path === "" ? {} : { db: Number(path) }),
        ...(secure === "" ? {} : { tls: true }),
      },
    };
  } catch {
    return { ok: false, problem: "has an invalid percent-encoding; write % as %25" };
  }
}
