/** Parses the command line of `paxlock import`. No error message contains the source URL, which may hold a password. */
import { readFileSync } from "node:fs";
import { isIP } from "node:net";
import { resolve } from "node:path";
import type { ConnectionOptions } from "node:tls";
import { errorMessage } from "../../base/error-message.ts";
import { parseNodeAddress } from "../../client/connections/node-address.ts";
import { patternWarnings } from "../../config/key-patterns.ts";
import { toBytes } from "../../config/values.ts";
import { splitPatterns } from "../../machine/keyspace/pattern-list.ts";
import { readAuthorities, readKeyPair, TlsFileError } from "../../transport/tls-files.ts";
import { UsageError } from "../output/complain.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { IMPORT_COMMAND } from "../commands/import.ts";
import { splitOptions } from "../own-options.ts";
import { addressOf, databaseOf } from "../connection/target.ts";

type Flag = Exclude<(typeof IMPORT_COMMAND.options)[number], { placeholder: string }>["name"];

export interface ImportOptions {
  readonly source: NodeAddress;
  /** The options with which redis-cli connects to the source. They contain no password. */
  readonly sourceLogin: readonly string[];
  /** Null for all databases. */
  readonly sourceDb: number | null;
  readonly target: NodeAddress;
  /** Null if each key keeps its database number. */
  readonly targetDb: number | null;
  /** Glob patterns, as byte strings. Empty for all keys. */
  readonly patterns: readonly string[];
  readonly warnings: readonly string[];
  readonly has: (flag: Flag) => boolean;
}

const TLS_OPTIONS = ["source-ca-cert-file", "source-cert-file", "source-key-file"] as const;

/** Throws a `UsageError` if the arguments are invalid. */
export function importOptions(argv: readonly string[]): ImportOptions {
  const split = splitOptions(argv, IMPORT_COMMAND);
  const { own, operands } = split;
  const parsed = parseNodeAddress(operands[0] ?? "");
  if (!parsed.ok) throw new UsageError(`the source ${parsed.problem}`);
  const { endpoint, login = {} } = parsed;
  const unused = login.tls === true ? undefined : TLS_OPTIONS.find((name) => own.has(name));
  if (unused !== undefined) throw new UsageError(`--${unused} needs a rediss:// source`);
  const sourceDb = login.db ?? null;
  const targetDb = databaseOf(split);
  if (targetDb !== null && sourceDb === null) {
    throw new UsageError(
      `to copy into database ${targetDb}, name one source database, as in redis://host/0`,
    );
  }
  const passwordFile = own.get("source-password-file");
  const match = own.get("match") ?? "";
  const patterns = splitPatterns(toBytes(match));
  if (own.has("match") && patterns.length === 0) throw new UsageError("--match names no pattern");
  const source = {
    ...endpoint,
    user: login.username,
    userMayBePassword: login.userMayBePassword === true && passwordFile === undefined,
    password:
      passwordFile === undefined ? toBytes(login.password ?? "") : readPassword(passwordFile),
    tls: login.tls === true ? sourceTls(own, endpoint.host) : undefined,
  };
  return {
    source,
    sourceLogin: redisCliLogin(source, own),
    sourceDb,
    target: addressOf(split),
    targetDb,
    patterns,
    warnings: patternWarnings(match).map((warning) => `--match: ${warning}`),
    has: (flag) => own.has(flag),
  };
}

function redisCliLogin(
  { user, userMayBePassword, password, tls }: NodeAddress,
  own: ReadonlyMap<string, string>,
): string[] {
  const files = ["--cacert", "--cert", "--key"].flatMap((flag, index) => {
    const path = own.get(TLS_OPTIONS[index] ?? "") ?? "";
    return path === "" ? [] : [flag, resolve(path)];
  });
  return [
    ...(tls === undefined ? [] : ["--tls", ...files]),
    ...(tls?.servername === undefined ? [] : ["--sni", tls.servername]),
    ...(user === undefined || userMayBePassword === true ? [] : ["--user", user]),
    ...(user === undefined && password === "" ? [] : ["--askpass"]),
  ];
}

function readPassword(path: string): string {
  try {
    return readFileSync(path, "latin1").replace(/\r?\n$/, "");
  } catch (thrown) {
    throw new UsageError(`--source-password-file cannot be read: ${errorMessage(thrown as Error)}`);
  }
}

function sourceTls(own: ReadonlyMap<string, string>, host: string): ConnectionOptions {
  const file = (option: string): { option: string; path: string } => ({
    option,
    path: own.get(option) ?? "",
  });
  const [ca, cert, key] = [file(TLS_OPTIONS[0]), file(TLS_OPTIONS[1]), file(TLS_OPTIONS[2])];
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
