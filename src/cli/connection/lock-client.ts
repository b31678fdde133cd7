/** Opens the client that the lock commands of the CLI use, and maps its errors to exit codes. */
import { formatEndpoint } from "../../base/address.ts";
import type { Client } from "../../client/client.ts";
import {
  LockLostError,
  NotAcquiredError,
  PaxlockError,
  RefusedError,
  UnavailableError,
} from "../../client/errors.ts";
import { notForTenants } from "../../commands/error-replies.ts";
import { fromBytes, quote } from "../../config/values.ts";
import { originalBytes } from "../../history/stored-text.ts";
import { Namespaces } from "../locks/namespaces.ts";
import { complain, EXIT, UsageError } from "../output/complain.ts";
import type { SplitOptions } from "../own-options.ts";
import { withPasswordSource } from "./node-client.ts";
import { outageCause } from "./outage-cause.ts";
import { databaseOf, targetOf } from "./target.ts";
import { tlsFailure } from "./tls-failure.ts";

/**
 * Runs `use` with a client for the cluster and the database or tenant that the options name. Reports client errors, and
 * closes all clients.
 */
export async function withClient(
  options: SplitOptions,
  name: string,
  use: (client: Client, namespaces: Namespaces) => Promise<void>,
): Promise<void> {
  const { endpoints, user, userMayBePassword, password, passwordSource, tls } = targetOf(options);
  const prefix = userMayBePassword ? `redis://${encodeURIComponent(user ?? "")}@` : "";
  const db = databaseOf(options) ?? 0;
  const tenant = options.own.get("tenant");
  if (tenant === "") throw new UsageError("--tenant needs the name of a tenant");
  if (tenant !== undefined && db !== 0)
    throw new UsageError(
      `--tenant cannot be used with database ${db}, because a tenant has only database 0`,
    );
  const settings = {
    addresses: endpoints.map((endpoint) => prefix + formatEndpoint(endpoint)),
    name,
    ...(user === undefined || userMayBePassword ? {} : { username: user }),
    // The configuration stores the password as a byte string.
    ...(password === "" ? {} : { password: fromBytes(password) ?? password }),
    ...(tls === undefined ? {} : { tls }),
  };
  const namespaces = new Namespaces(settings, tenant ?? db, binaryKeyOf(options));
  const first = namespaces.client(namespaces.selected);
  try {
    await use(first, namespaces);
  } catch (thrown) {
    if (!(thrown instanceof PaxlockError)) throw thrown;
    const [endpoint] = endpoints;
    const mayBeAgent = endpoint !== undefined && endpoints.length === 1 && tls === undefined;
    const isSilent = thrown instanceof UnavailableError && !thrown.message.includes("CLUSTERDOWN");
    const cause = mayBeAgent && isSilent ? await outageCause(endpoint) : "";
    complain(withPasswordSource(messageOf(thrown), passwordSource) + cause, exitCodeOf(thrown));
  } finally {
    await namespaces.close();
  }
}

/** Maps the operand of a command with `--escaped` to the key's bytes. */
function binaryKeyOf({ own, operands: [key = ""] }: SplitOptions): Map<string, Buffer> {
  if (!own.has("escaped")) return new Map();
  const bytes = originalBytes(key);
  if (bytes === null) throw new UsageError("the history has shortened this key; give all of it");
  return new Map([[key, Buffer.from(bytes, "latin1")]]);
}

/** Rewords a client library error for the command line, because the original mentions the library's options. */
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
    const advice =
      "to use the locks of this cluster, give info, locks or break a --tenant, or pass --user with a tenant's user";
    return error.message.replace(error.advice, advice);
  }
  if (error.message.includes(notForTenants("tenant|call").text))
    return "--tenant is for administrators; this user always sees the locks of its own tenant";
  return error.message;
}

function exitCodeOf(error: PaxlockError): number {
  if (error instanceof UnavailableError) return EXIT.unavailable;
  if (error instanceof NotAcquiredError) return EXIT.notAcquired;
  return error instanceof LockLostError ? EXIT.lost : EXIT.failed;
}
