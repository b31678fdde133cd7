/** Opens the client that the lock commands of the CLI use, and maps its errors to exit codes. */
import { formatEndpoint } from "../base/address.ts";
import { Client } from "../client/client.ts";
import {
  LockLostError,
  NotAcquiredError,
  PaxlockError,
  UnavailableError,
} from "../client/errors.ts";
import { fromBytes, quote } from "../config/values.ts";
import { complain, EXIT } from "./complain.ts";
import { ownNumber, type SplitOptions } from "./own-options.ts";
import { targetOf } from "./target.ts";
import { tlsFailure } from "./tls-failure.ts";

const DATABASE_MAX = 15;

/** Runs `use` with a client for the cluster that the options name. Reports client errors, and closes the client. */
export async function withClient(
  options: SplitOptions,
  name: string,
  use: (client: Client) => Promise<void>,
): Promise<void> {
  const { endpoints, user, password, tls } = targetOf(options);
  const db = ownNumber(options.own, { name: "db", min: 0, max: DATABASE_MAX, otherwise: 0 });
  const client = new Client({
    addresses: endpoints.map(formatEndpoint),
    db,
    name,
    ...(user === undefined ? {} : { username: user }),
    // The configuration stores the password as a byte string.
    ...(password === "" ? {} : { password: fromBytes(password) ?? password }),
    ...(tls === undefined ? {} : { tls }),
  });
  try {
    await use(client);
  } catch (thrown) {
    if (!(thrown instanceof PaxlockError)) throw thrown;
    complain(messageOf(thrown), exitCodeOf(thrown));
  } finally {
    await client.close();
  }
}

/** The client library's messages mention its own options, so they are reworded for the command line. */
function messageOf(error: PaxlockError): string {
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
  return error.message;
}

function exitCodeOf(error: PaxlockError): number {
  if (error instanceof UnavailableError) return EXIT.unavailable;
  if (error instanceof NotAcquiredError) return EXIT.notAcquired;
  return error instanceof LockLostError ? EXIT.lost : EXIT.failed;
}
