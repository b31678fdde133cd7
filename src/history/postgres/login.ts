/** Makes one attempt to log in at one address, and enforces `require_auth` and `channel_binding`. */
import { userInfo } from "node:os";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import type { Client } from "pg";
import { POSTGRES_CONNECT_MS } from "../../base/limits.ts";
import { loadPostgres } from "../drivers.ts";
import { readPassword } from "./client-files.ts";
import { SOCKET_DIRECTORY, type Host } from "./hosts.ts";
import type { ConnectionParameters } from "./parameters.ts";
import type { TlsPlan } from "./tls.ts";

/** The SQLSTATE of a server that is starting or stopping. */
const CANNOT_CONNECT_NOW = "57P03";
const KEEPALIVE_SECONDS = 30;

export interface LoginFailure {
  readonly cause: string;
  /** False if the server could not be reached, timed out, or is starting or stopping. */
  readonly isRejected: boolean;
}

interface Authentication {
  /** The method's name in `require_auth`. */
  method: string;
  hasChannelBinding: boolean;
  /** True from the start of a SCRAM exchange until the server has sent its own proof. */
  awaitsProof: boolean;
}

/** Returns the connection timeout in ms. A node never waits without a limit, so 0 selects the default. */
export function connectMsOf({ connect_timeout: seconds }: ConnectionParameters): number {
  return Number(seconds) > 0 ? Math.min(Number(seconds), 3_600) * 1_000 : POSTGRES_CONNECT_MS;
}

/** `host.address` must be an IP address or a directory. */
export async function logIn(
  parameters: ConnectionParameters,
  { name, address, port }: Host,
  tls: TlsPlan | null,
): Promise<Client | LoginFailure> {
  const { Client } = await loadPostgres();
  const user = parameters.user ?? userInfo().username;
  const database = parameters.dbname ?? user;
  const enableChannelBinding = tls !== null && parameters.channel_binding !== "disable";
  const config = {
    ...{ host: address, port, user, database, enableChannelBinding },
    password(): string {
      checkAuthentication(authentication, parameters);
      const file = parameters.passfile ?? join(parameters.home, ".pgpass");
      const host = name === SOCKET_DIRECTORY ? "localhost" : name;
      return parameters.password ?? readPassword(file, [host, String(port), database, user]);
    },
    ssl: tls?.options ?? false,
    sslnegotiation: tls !== null && parameters.sslnegotiation === "direct" ? "direct" : "postgres",
    options: parameters.options,
    application_name:
      parameters.application_name ?? parameters.fallback_application_name ?? "paxlock",
    keepAlive: parameters.keepalives !== "0",
    keepAliveInitialDelayMillis: (Number(parameters.keepalives_idle) || KEEPALIVE_SECONDS) * 1_000,
  } as const;
  const client = new Client(config);
  const parser = { isGuarded: false };
  // With TLS, the driver replaces its stream.
  client.connection.once(tls === null ? "connect" : "sslconnect", () => {
    parser.isGuarded = catchParserErrors(client.connection.stream);
  });
  const authentication = watchAuthentication(client, enableChannelBinding);
  // The running statement, if there is one, fails with the same error.
  client.on("error", () => undefined);
  const server = { isUp: false };
  client.connection.once("connect", () => (server.isUp = true));
  const limitMs = connectMsOf(parameters);
  const timer = setTimeout(() => {
    server.isUp = false;
    client.connection.stream.destroy(new Error(`timeout after ${limitMs} ms`));
  }, limitMs);
  try {
    await client.connect();
    if (!parser.isGuarded) throw new Error("this version of the pg package is not supported");
    checkAuthentication(authentication, parameters);
    if (authentication.awaitsProof)
      throw new Error("the server did not complete the SCRAM exchange");
    return client;
  } catch (thrown) {
    client.connection.stream.destroy();
    const { message, code, syscall } = thrown as NodeJS.ErrnoException;
    // A proxy whose server is down accepts the connection and then closes it.
    const isClosed = syscall !== undefined || message === "Connection terminated unexpectedly";
    return {
      cause: message.trim(),
      isRejected: server.isUp && !isClosed && code !== CANNOT_CONNECT_NOW,
    };
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Keeps the driver from crashing the node by throwing in its `data` listeners, as it does if the server asks for
 * Kerberos. Returns false if the stream has no such listener.
 */
function catchParserErrors(stream: Duplex): boolean {
  const listeners = stream.listeners("data") as ((data: Buffer) => void)[];
  for (const listener of listeners) {
    stream.on("data", (data: Buffer) => {
      try {
        listener(data);
      } catch (thrown) {
        const cause = (thrown as Error).message;
        stream.destroy(
          new Error(`the server's authentication method or protocol is not supported (${cause})`),
        );
      }
    });
    stream.off("data", listener);
  }
  return listeners.length > 0;
}

function watchAuthentication({ connection }: Client, mayBind: boolean): Authentication {
  const seen: Authentication = { method: "none", hasChannelBinding: false, awaitsProof: false };
  const begin = (method: string, mechanisms: readonly string[] = []): void => {
    // The driver asks for the password only once, so it would answer a second request unchecked.
    if (seen.method !== "none")
      connection.stream.destroy(new Error("the server asked for the password twice"));
    seen.method = method;
    seen.hasChannelBinding = mayBind && mechanisms.includes("SCRAM-SHA-256-PLUS");
  };
  connection.on("authenticationCleartextPassword", () => begin("password"));
  connection.on("authenticationMD5Password", () => begin("md5"));
  connection.on("authenticationSASL", ({ mechanisms }: { mechanisms: string[] }) => {
    begin("scram-sha-256", mechanisms);
    seen.awaitsProof = true;
  });
  connection.on("authenticationSASLFinal", () => (seen.awaitsProof = false));
  return seen;
}

function checkAuthentication(
  { method, hasChannelBinding }: Authentication,
  { require_auth: list, channel_binding: binding }: ConnectionParameters,
): void {
  if (binding === "require" && !hasChannelBinding) {
    throw new Error("channel_binding=require needs TLS and SCRAM authentication");
  }
  if (list === undefined) return;
  const isListed = list.replaceAll("!", "").split(",").includes(method);
  if (isListed === list.startsWith("!")) {
    throw new Error(`require_auth excludes the server's authentication method, which is ${method}`);
  }
}
