/**
 * Splits a PostgreSQL URL into parameters as libpq does. Its syntax differs from that of a web URL: it can have several
 * hosts, `#` is an ordinary character, and `+` is not a space.
 */
import { unescape } from "node:querystring";

export interface PostgresUrl {
  /** Decoded values by libpq keyword. `host` and `port` are comma-separated lists. */
  readonly parameters: ReadonlyMap<string, string>;
  /** The hosts, the path and the parameters `host` and `port`, as typed. It has no credentials. */
  readonly place: string;
}

const URL_PARTS =
  /^postgres(?:ql)?:\/\/(?:([^:@/?]*)(?::([^@/]*))?@)?([^@/?]*)(\/[^@?]*)?(?:\?(.*))?$/is;
const HOST = /^(?:\[([\da-f:.]+(?:%\w+)?)\]|([^:#]*))(?::(\d{0,5}))?$/i;

/** The URL parameters that may contain `@`. In any other, it probably ends a password that contains `/` or `@`. */
const MAY_CONTAIN_AT = /^(?:user|password|passfile|options|application_name|ssl\w+)=/;

/**
 * The URL parameters that are part of a history sink's name. Adding one would rename existing sinks, which would then
 * lose their position in the event buffer.
 */
const PLACE = /^(?:host|port)=/;

/** Returns null if the URL is malformed, or if part of a password could be taken for a host or a database. */
export function parsePostgresUrl(url: string): PostgresUrl | null {
  const [whole, user = "", password = "", hostList = "", path = "", query = ""] =
    URL_PARTS.exec(url) ?? [];
  const hosts = hostList.split(",").map((host) => HOST.exec(host));
  const pairs = query.split("&").filter((pair) => pair !== "");
  if (whole === undefined || hosts.includes(null) || /^\d+\?\w+=/.test(password)) return null;
  if (pairs.some((pair) => pair.includes("@") && !MAY_CONTAIN_AT.test(pair))) return null;

  const parameters = new Map<string, string>();
  const host = hosts.map((parts) => parts?.[1] ?? parts?.[2]).join(",");
  const port = hosts.map((parts) => parts?.[3]).join(",");
  for (const [name, text] of Object.entries({
    user,
    password,
    host,
    port,
    dbname: path.slice(1),
  })) {
    if (text !== "") parameters.set(name, unescape(text));
  }
  for (const pair of pairs) {
    const [name = "", ...rest] = pair.split("=");
    const text = rest.join("=");
    // URL builders write the spaces between options as plus signs.
    const value = name === "options" ? text.replace(/(?<=-c)\+|\+(?=-)/g, " ") : text;
    parameters.set(unescape(name), unescape(value));
  }
  const replacing = pairs.filter((pair) => PLACE.test(pair)).join("&");
  const place = `${hostList.toLowerCase()}${path}${replacing === "" ? "" : "?"}${replacing}`;
  return { parameters, place };
}
