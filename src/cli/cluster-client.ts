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
import { complain } from "./complain.ts";
import { ownNumber, type SplitOptions } from "./own-options.ts";
import { targetOf } from "./target.ts";
import { tlsFailure } from "./tls-failure.ts";

/** Exit codes of the commands about locks. Those from 64 to 78 are in the sense of sysexits.h. */
export const EXIT = {
  failed: 1,
  usage: 2,
  /** No node answered, or none had a majority. */
  unavailable: 69,
  /** Somebody else had the lock for as long as was to be waited. */
  notAcquired: 73,
  /** The lock was lost while the command ran. */
  lost: 75,
  /** The command cannot be executed, and is not there, as in a shell. */
  notExecutable: 126,
  notFound: 127,
} as const;

type Options = Extract<SplitOptions, { readonly ok: true }>;

const DATABASE_MAX = 15;

/** A client as the options say, or what is wrong with them. */
export function openClient({ own, serve }: Options, name: string): Client | string {
  const db = ownNumber(own.get("db"), { name: "db", min: 0, max: DATABASE_MAX, otherwise: 0 });
  const target = targetOf(serve, own);
  if (typeof target === "string") return target;
  if (typeof db === "string") return db;
  const { endpoints, user, password, tls } = target;
  return new Client({
    addresses: endpoints.map(formatEndpoint),
    db,
    name,
    ...(user === undefined ? {} : { username: user }),
    // Configuration is kept as bytes.
    ...(password === "" ? {} : { password: fromBytes(password) ?? password }),
    ...(tls === undefined ? {} : { tls }),
  });
}

/** Says what went wrong and sets the exit code; anything but an error of the client is a bug. */
export function failed(thrown: unknown): void {
  if (!(thrown instanceof PaxlockError)) throw thrown;
  complain(messageOf(thrown), exitCodeOf(thrown));
}

/** The client's own advice names its options, which have other names here. */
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
