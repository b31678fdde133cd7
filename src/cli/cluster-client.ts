/** Opens the client that the lock commands of the CLI use, and maps its errors to exit codes. */
import { formatEndpoint } from "../base/address.ts";
import { Client } from "../client/client.ts";
import {
  LockLostError,
  NotAcquiredError,
  PaxlockError,
  RefusedError,
  UnavailableError,
} from "../client/errors.ts";
import { fromBytes, quote } from "../config/values.ts";
import { complain, EXIT } from "./complain.ts";
import type { SplitOptions } from "./own-options.ts";
import { databaseOf, targetOf } from "./target.ts";
import { tlsFailure } from "./tls-failure.ts";

/**
 * Runs `use` with a client for the cluster and database that the options name. `clientOf` returns a client for another
 * database. Reports client errors, and closes the clients.
 */
export async function withClient(
  options: SplitOptions,
  name: string,
  use: (client: Client, clientOf: (db: number) => Client) => Promise<void>,
): Promise<void> {
  const { endpoints, user, userMayBePassword, password, tls } = targetOf(options);
  const prefix = userMayBePassword ? `redis://${encodeURIComponent(user ?? "")}@` : "";
  const db = databaseOf(options) ?? 0;
  const settings = {
    addresses: endpoints.map((endpoint) => prefix + formatEndpoint(endpoint)),
    name,
    ...(user === undefined || userMayBePassword ? {} : { username: user }),
    // The configuration stores the password as a byte string.
    ...(password === "" ? {} : { password: fromBytes(password) ?? password }),
    ...(tls === undefined ? {} : { tls }),
  };
  const clients = new Map<number, Client>();
  const clientOf = (number: number): Client => {
    const client = clients.get(number) ?? new Client({ ...settings, db: number });
    clients.set(number, client);
    return client;
  };
  const first = clientOf(db);
  try {
    await use(first, clientOf);
  } catch (thrown) {
    if (!(thrown instanceof PaxlockError)) throw thrown;
    complain(messageOf(thrown), exitCodeOf(thrown));
  } finally {
    await Promise.all([...clients.values()].map(async (client) => client.close()));
  }
}

/** The client library's messages mention its own options, so they are reworded for the command line. */
export function messageOf(error: PaxlockError): string {
  if (error instanceof NotAcquiredError) {
    const [key = ""] = error.keys;
    const waited = `${Math.round(error.waitedMs)} ms`;
    return (
      `${quote(key)} could not be acquired (waited ${waited}): raise --wait, or see paxlock ` +
      `info ${quote(key)}`
    );
  }
  if (error instanceof UnavailableError) {
    const failure = tlsFailure(error.message);
    if (failure !== null) return `cannot connect with TLS: ${failure}`;
    return error.message.replace("addresses names them", "--address names them");
  }
  if (error instanceof RefusedError && error.message.includes("has the default databases;")) {
    const advice = "to use the locks of this cluster, pass --user with a tenant's user";
    return error.message.replace(error.advice, advice);
  }
  return error.message;
}

function exitCodeOf(error: PaxlockError): number {
  if (error instanceof UnavailableError) return EXIT.unavailable;
  if (error instanceof NotAcquiredError) return EXIT.notAcquired;
  return error instanceof LockLostError ? EXIT.lost : EXIT.failed;
}
