/** Derives the node addresses, credentials and TLS settings from the options of a CLI command. */
import type { ConnectionOptions } from "node:tls";
import { formatEndpoint, type Endpoint } from "../base/address.ts";
import { present } from "../base/assert.ts";
import { DATABASES } from "../base/limits.ts";
import { parseNodeAddress, type Credentials } from "../client/node-address.ts";
import { quote, toBytes } from "../config/values.ts";
import { askedPort, clientTls } from "./client-tls.ts";
import { UsageError } from "./complain.ts";
import type { NodeAddress } from "./node-client.ts";
import {
  loadProcessConfiguration,
  ownNumber,
  withoutLogin,
  type SplitOptions,
} from "./own-options.ts";

export interface Target {
  /** At least one endpoint. They are tried in order. */
  readonly endpoints: readonly Endpoint[];
  readonly user: string | undefined;
  /** Byte string; empty if there is none. */
  readonly password: string;
  readonly tls: ConnectionOptions | undefined;
}

/** Throws a `UsageError` if the options are invalid. `--user` and `--requirepass` override the login in a URL. */
export function targetOf({ serve, own }: SplitOptions): Target {
  const configuration = loadProcessConfiguration(serve);
  const port = askedPort(configuration);
  const endpoints: Endpoint[] = [];
  const logins: Credentials[] = [];
  for (const text of own.get("address")?.split(",") ?? []) {
    const parsed = parseNodeAddress(text);
    if (!parsed.ok) throw addressError(text, parsed.problem);
    endpoints.push(parsed.endpoint);
    if (parsed.login !== undefined) logins.push(parsed.login);
  }
  for (const host of own.get("host")?.split(",") ?? []) {
    const text = formatEndpoint({ host: host.replace(/^\[(.*)\]$/, "$1"), port });
    const parsed = parseNodeAddress(text);
    if (!parsed.ok) throw addressError(text, parsed.problem);
    endpoints.push(parsed.endpoint);
  }
  if (endpoints.length === 0)
    endpoints.push({ host: reachable(configuration.bind[0] ?? ""), port });
  // One rediss:// URL is enough: a password must never fall back to a connection without TLS.
  const isSecure = configuration.tlsPort > 0 || logins.some((login) => login.tls === true);
  const tls = isSecure ? clientTls(configuration, endpoints) : undefined;
  const [{ username, password = "" } = {}] = logins;
  return {
    endpoints,
    user: own.get("user") ?? username,
    password: configuration.password === "" ? toBytes(password) : configuration.password,
    tls,
  };
}

/** Like {@link targetOf}, in the form that a `NodeClient` takes. */
export function addressOf(options: SplitOptions): NodeAddress {
  const { endpoints, ...login } = targetOf(options);
  const [first, ...fallbacks] = endpoints;
  return { ...present(first, "a target has an endpoint"), fallbacks, ...login };
}

/** Returns the database that `--db` or else the `--address` URLs name, or null. Throws a `UsageError` if invalid. */
export function databaseOf({ own }: SplitOptions): number | null {
  const max = DATABASES - 1;
  if (own.has("db")) return ownNumber(own, { name: "db", min: 0, max, otherwise: 0 });
  const named = (own.get("address")?.split(",") ?? []).flatMap((text) => {
    const parsed = parseNodeAddress(text);
    return parsed.ok ? (parsed.login?.db ?? []) : [];
  });
  const [db = null, other] = new Set(named);
  if (other !== undefined)
    throw new UsageError(`--address names two databases, ${db} and ${other}`);
  if (db === null || db <= max) return db;
  throw new UsageError(`--address names database ${db}, but the databases are 0 to ${max}`);
}

/** Converts a bind address into an address that a local client can connect to. */
export function reachable(address: string): string {
  const bound = address.replace(/^-/, "");
  return bound === "*" || bound === "0.0.0.0" || bound === ""
    ? "127.0.0.1"
    : bound === "::"
      ? "::1"
      : bound;
}

function addressError(text: string, problem: string): UsageError {
  return new UsageError(`the address ${quote(withoutLogin(text))} ${problem}`);
}
