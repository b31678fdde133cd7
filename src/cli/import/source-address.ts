/** Parses the URL of a Redis server and the `--source-*` options. No error message contains the URL, which may hold a password. */
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import type { ConnectionOptions } from "node:tls";
import { errorMessage } from "../../base/error-message.ts";
import { parseNodeAddress } from "../../client/connections/node-address.ts";
import { toBytes } from "../../config/values.ts";
import { readAuthorities, readKeyPair, TlsFileError } from "../../transport/tls-files.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { UsageError } from "../output/complain.ts";

export const TLS_OPTIONS = ["source-ca-cert-file", "source-cert-file", "source-key-file"] as const;

/** `db` is null if the URL names no database. Throws a `UsageError` if the URL or an option is invalid. */
export function sourceOf(
  url: string,
  own: ReadonlyMap<string, string>,
): { readonly address: NodeAddress; readonly db: number | null } {
  const parsed = parseNodeAddress(url);
  if (!parsed.ok) throw new UsageError(`the source ${parsed.problem}`);
  const { endpoint, login = {} } = parsed;
  const unused = login.tls === true ? undefined : TLS_OPTIONS.find((name) => own.has(name));
  if (unused !== undefined) throw new UsageError(`--${unused} needs a rediss:// source`);
  const passwordFile = own.get("source-password-file");
  const address = {
    ...endpoint,
    user: login.username,
    userMayBePassword: login.userMayBePassword === true && passwordFile === undefined,
    password:
      passwordFile === undefined ? toBytes(login.password ?? "") : readPassword(passwordFile),
    tls: login.tls === true ? redisTls(TLS_OPTIONS, own, endpoint.host) : undefined,
  };
  return { address, db: login.db ?? null };
}

function readPassword(path: string): string {
  try {
    return readFileSync(path, "latin1").replace(/\r?\n$/, "");
  } catch (thrown) {
    throw new UsageError(`--source-password-file cannot be read: ${errorMessage(thrown as Error)}`);
  }
}

/** Reads the files that `names` select from `own`. Throws a `UsageError` if one is invalid. */
export function redisTls(
  names: readonly [ca: string, cert: string, key: string],
  own: ReadonlyMap<string, string>,
  host: string,
): ConnectionOptions {
  const file = (option: string): { option: string; path: string } => ({
    option,
    path: own.get(option) ?? "",
  });
  const [ca, cert, key] = [file(names[0]), file(names[1]), file(names[2])];
  if ((cert.path === "") !== (key.path === "")) {
    throw new UsageError(`give both --${cert.option} and --${key.option}`);
  }
  try {
    const pair = cert.path === "" ? null : readKeyPair(cert, { ...key, passphrase: "" });
    return {
      // Managed services route connections by the server name.
      ...(isIP(host) === 0 ? { servername: host } : {}),
      ...(ca.path === "" ? {} : { ca: readAuthorities(ca) }),
      ...(pair === null ? {} : { cert: pair.cert, key: pair.key }),
    };
  } catch (thrown) {
    if (!(thrown instanceof TlsFileError)) throw thrown;
    throw new UsageError(thrown.message);
  }
}
