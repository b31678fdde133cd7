/** Derives the node addresses, credentials and TLS settings from the options of a CLI command. */
import type { ConnectionOptions } from "node:tls";
import { formatEndpoint, type Endpoint } from "../../base/address.ts";
import { present } from "../../base/assert.ts";
import { withoutLogin } from "../../base/hide-login.ts";
import { DATABASES } from "../../base/limits.ts";
import {
  parseNodeAddress,
  splitAddresses,
  type Credentials,
} from "../../client/connections/node-address.ts";
import { quote, toBytes } from "../../config/values.ts";
import { askedPort, clientTls } from "./client-tls.ts";
import { localPorts } from "../local/local-cluster.ts";
import { UsageError } from "../output/complain.ts";
import type { NodeAddress } from "./node-client.ts";
import { loadProcessConfiguration, ownNumber, type SplitOptions } from "../own-options.ts";

export interface Target {
  /** At least one endpoint. They are tried in order. */
  readonly endpoints: readonly Endpoint[];
  readonly user: string | undefined;
  /** See {@link Credentials.userMayBePassword}. */
  readonly userMayBePassword: boolean;
  /** Byte string; empty if there is none. */
  readonly password: string;
  /** The option that supplied the password. Empty if there is none. */
  readonly passwordSource: string;
  readonly tls: ConnectionOptions | undefined;
}

/**
 * Throws a `UsageError` if the options are invalid. `--user` and `--requirepass` override the login in a URL. `--address`
 * and `--host` override the addresses in the configuration file, but keep their TLS.
 */
export function targetOf(
  { serve, own }: SplitOptions,
  configuration = loadProcessConfiguration(serve),
): Target {
  const { client, given } = configuration;
  const configured = parseAddressList(client.address || undefined, "address in --config");
  const [usual] = given.has("port") || given.has("tls-port") ? [] : configured;
  const port = usual?.endpoint.port ?? askedPort(configuration);
  const withPort = (host: string): string =>
    formatEndpoint({ host: host.replace(/^\[(.*)\]$/, "$1"), port });
  const named = [
    ...parseAddressList(own.get("address"), "--address"),
    ...parseAddressList(own.get("host"), "--host", withPort),
  ];
  const nodes = named.length > 0 ? named : configured;
  const endpoints = nodes.map(({ endpoint }) => endpoint);
  const logins = nodes.flatMap(({ login }) => login ?? []);
  if (endpoints.length === 0) {
    // Only a trial cluster's directory shows that the next ports are nodes of the same cluster.
    const isNamed = given.has("port") || given.has("tls-port");
    const host = reachable(configuration.bind[0] ?? "");
    for (const each of isNamed ? [port] : localPorts(configuration.directory, port))
      endpoints.push({ host, port: each });
  }
  // One rediss:// URL is enough: a password must never fall back to a connection without TLS.
  const isSecure =
    configuration.tlsPort > 0 || [...named, ...configured].some(({ login }) => login?.tls === true);
  const tls = isSecure ? clientTls(configuration, endpoints) : undefined;
  const [{ username, password = "", userMayBePassword = false } = {}] = logins;
  const urlSource = named.length > 0 ? "the URL in --address" : "the address in --config";
  const hasUrlPassword = password !== "" || userMayBePassword;
  return {
    endpoints,
    user: own.get("user") ?? username ?? (client.user || undefined),
    userMayBePassword: userMayBePassword && !own.has("user") && configuration.password === "",
    password: configuration.password === "" ? toBytes(password) : configuration.password,
    passwordSource:
      configuration.password === ""
        ? hasUrlPassword
          ? urlSource
          : ""
        : configuration.passwordSource,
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
  const named = parseAddressList(own.get("address"), "--address").flatMap(
    ({ login }) => login?.db ?? [],
  );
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

/** Parses the addresses of an option, after passing each through `complete`. Throws a `UsageError` if one is invalid. */
export function parseAddressList(
  list: string | undefined,
  option: string,
  complete = (text: string): string => text,
): { readonly endpoint: Endpoint; readonly login?: Credentials }[] {
  if (list === undefined) return [];
  const texts = splitAddresses(list);
  if (texts.length === 0) throw new UsageError(`${option} names no address`);
  // A malformed URL may have been split inside its password, so no part of such a list is shown.
  const isPlain = texts.every((text) => withoutLogin(text) === text);
  return texts.map((text, index) => {
    const parsed = parseNodeAddress(complete(text));
    if (parsed.ok) return parsed;
    const name = isPlain ? `the address ${quote(text)}` : `address ${index + 1} of ${option}`;
    throw new UsageError(`${name} ${parsed.problem}`);
  });
}
