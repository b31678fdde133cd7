/** Selects the server and the encryption that libpq would select. The `pg` package knows only one host and one attempt. */
import type { Client } from "pg";
import { addressesOf, hostsOf, type Host } from "./hosts.ts";
import { connectMsOf, logIn, type LoginFailure } from "./login.ts";
import type { ConnectionParameters } from "./parameters.ts";
import { withinDeadline } from "./statement.ts";
import { planTls, tlsAttempts, type Verification } from "./tls.ts";

export interface Session {
  readonly client: Client;
  /** The host and the port. */
  readonly server: string;
  /** Null without TLS. */
  readonly verification: Verification | null;
}

const ATTRIBUTES = `SELECT
  CASE WHEN pg_is_in_recovery() THEN 'standby' ELSE 'primary' END AS role,
  CASE current_setting('transaction_read_only') WHEN 'on' THEN 'read-only' ELSE 'read-write' END AS access`;

/** Throws an error that has the cause for each server. After a rejected login, the remaining hosts are not tried. */
export async function connect(parameters: ConnectionParameters): Promise<Session> {
  const { target_session_attrs: target = "any" } = parameters;
  const causes = new Set<string>();
  const failure = (): Error => new Error([...causes].join("; "));
  for (const wanted of target === "prefer-standby" ? ["standby", "any"] : [target]) {
    for (const host of hostsOf(parameters)) {
      const addresses = await addressesOf(host, parameters).catch((thrown: unknown) => {
        causes.add(`${labelOf(host)}: ${(thrown as Error).message}`);
        return [];
      });
      for (const address of addresses) {
        const opened = await negotiate(parameters, { ...host, address });
        const result = "client" in opened ? await ifSuitable(opened, wanted, parameters) : opened;
        if ("client" in result) return result;
        causes.add(`${labelOf(host)}: ${result.cause}`);
        if (result.isRejected && !host.isDefault) throw failure();
      }
    }
  }
  throw failure();
}

/** Returns once the server has closed its end, or after a second. */
export async function disconnect(client: Client): Promise<void> {
  await withinDeadline(client, 1_000, client.end());
}

function labelOf({ name, port }: Host): string {
  return `${name.includes(":") ? `[${name}]` : name}:${port}`;
}

async function negotiate(
  parameters: ConnectionParameters,
  host: Host,
): Promise<Session | LoginFailure> {
  const causes = new Set<string>();
  const attempts = host.address.startsWith("/") ? [false] : tlsAttempts(parameters);
  for (const usesTls of attempts) {
    const tls = usesTls ? planTls(parameters, host.name) : null;
    const result = await logIn(parameters, host, tls);
    if (!("cause" in result)) {
      return { client: result, server: labelOf(host), verification: tls?.verification ?? null };
    }
    if (!result.isRejected) return result;
    const isHarmless = attempts.length > 1 && result.cause.includes("does not support SSL");
    if (!isHarmless) causes.add(result.cause);
  }
  return { cause: [...causes].join("; "), isRejected: true };
}

/** Closes a session that lacks the wanted value of `target_session_attrs`. */
async function ifSuitable(
  session: Session,
  wanted: string,
  parameters: ConnectionParameters,
): Promise<Session | LoginFailure> {
  if (wanted === "any") return session;
  const { client } = session;
  try {
    const asking = client.query<{ role: string; access: string }>(ATTRIBUTES);
    const [found] = (await withinDeadline(client, connectMsOf(parameters), asking)).rows;
    if (wanted === found?.role || wanted === found?.access) return session;
    throw new Error(`target_session_attrs excludes this ${found?.access} ${found?.role}`);
  } catch (thrown) {
    await disconnect(client);
    return { cause: (thrown as Error).message, isRejected: false };
  }
}
