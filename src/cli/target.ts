/** Derives the node addresses, credentials and TLS settings from the options of a CLI command. */
import type { ConnectionOptions } from "node:tls";
import { formatEndpoint, type Endpoint } from "../base/address.ts";
import { present } from "../base/assert.ts";
import { parseNodeAddress, type Credentials } from "../client/node-address.ts";
import { quote, toBytes } from "../config/values.ts";
import { askedPort, clientTls } from "./client-tls.ts";
import type { NodeAddress } from "./node-client.ts";
import { loadProcessConfiguration } from "./own-options.ts";

export interface Target {
  /** In the order in which they are tried; at least one. */
  readonly endpoints: readonly Endpoint[];
  readonly user: string | undefined;
  /** Byte string; empty if there is none. */
  readonly password: string;
  readonly tls: ConnectionOptions | undefined;
}

/** Returns the target, or what is wrong with the options. An option overrides the login of a URL. */
export function targetOf(
  serve: readonly string[],
  own: ReadonlyMap<string, string>,
): Target | string {
  const loaded = loadProcessConfiguration(serve);
  if (!loaded.ok) return loaded.message;
  const { configuration } = loaded;
  const port = askedPort(configuration);
  const endpoints: Endpoint[] = [];
  const logins: Credentials[] = [];
  for (const text of own.get("address")?.split(",") ?? []) {
    const parsed = parseNodeAddress(text);
    if (!parsed.ok) return addressProblem(text, parsed.problem);
    endpoints.push(parsed.endpoint);
    if (parsed.login !== undefined) logins.push(parsed.login);
  }
  for (const host of own.get("host")?.split(",") ?? []) {
    const text = formatEndpoint({ host: host.replace(/^\[(.*)\]$/, "$1"), port });
    const parsed = parseNodeAddress(text);
    if (!parsed.ok) return addressProblem(text, parsed.problem);
    endpoints.push(parsed.endpoint);
  }
  if (endpoints.length === 0)
    endpoints.push({ host: reachable(configuration.bind[0] ?? ""), port });
  // One rediss:// URL is enough: a password must never fall back to a connection without TLS.
  const isSecure = configuration.tlsPort > 0 || logins.some((login) => login.tls === true);
  const tls = isSecure ? clientTls(configuration, endpoints) : undefined;
  if (typeof tls === "string") return tls;
  const [{ username, password = "" } = {}] = logins;
  return {
    endpoints,
    user: own.get("user") ?? username,
    password: configuration.password === "" ? toBytes(password) : configuration.password,
    tls,
  };
}

/** The same for commands that use a `NodeClient`. */
export function addressOf(
  serve: readonly string[],
  own: ReadonlyMap<string, string>,
): NodeAddress | string {
  const target = targetOf(serve, own);
  if (typeof target === "string") return target;
  const { endpoints, ...login } = target;
  const [first, ...fallbacks] = endpoints;
  return { ...present(first, "a target has an endpoint"), fallbacks, ...login };
}

/** An address to connect to, for one to listen on. */
export function reachable(address: string): string {
  const bound = address.replace(/^-/, "");
  return bound === "*" || bound === "0.0.0.0" || bound === ""
    ? "127.0.0.1"
    : bound === "::"
      ? "::1"
      : bound;
}

function addressProblem(text: string, problem: string): string {
  return `the address ${quote(text.replace(/\/\/.*@/, "//…@"))} ${problem}`;
}
