/** Parses the command line of `paxlock import`. No error message contains the source URL, which may hold a password. */
import { resolve } from "node:path";
import { patternWarnings } from "../../config/key-patterns.ts";
import { toBytes } from "../../config/values.ts";
import { splitPatterns } from "../../machine/keyspace/pattern-list.ts";
import { UsageError } from "../output/complain.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { IMPORT_COMMAND } from "../commands/import.ts";
import { splitOptions } from "../own-options.ts";
import { addressOf, databaseOf } from "../connection/target.ts";
import type { Patterns } from "./selection.ts";
import { sourceOf, TLS_OPTIONS } from "./source-address.ts";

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
  readonly patterns: Patterns;
  /** The patterns to ask about. */
  readonly unsure: readonly string[];
  readonly warnings: readonly string[];
  readonly has: (flag: Flag) => boolean;
}

/** Throws a `UsageError` if the arguments are invalid. */
export function importOptions(argv: readonly string[]): ImportOptions {
  const split = splitOptions(argv, IMPORT_COMMAND);
  const { own, operands } = split;
  const { address: source, db: sourceDb } = sourceOf(operands[0] ?? "", own);
  const targetDb = databaseOf(split);
  if (targetDb !== null && sourceDb === null) {
    throw new UsageError(
      `to copy into database ${targetDb}, name one source database, as in redis://host/0`,
    );
  }
  const lists = ["match", "unsure", "skip"] as const;
  const [match = [], unsure = [], skip = []] = lists.map((name) => {
    const patterns = splitPatterns(toBytes(own.get(name) ?? ""));
    if (own.has(name) && patterns.length === 0) throw new UsageError(`--${name} names no pattern`);
    return patterns;
  });
  const selectsAll = match.length + unsure.length === 0;
  if (selectsAll && skip.length > 0) throw new UsageError("--skip needs --match or --unsure");
  return {
    source,
    sourceLogin: redisCliLogin(source, own),
    sourceDb,
    target: addressOf(split),
    targetDb,
    patterns: { match: selectsAll ? null : match, skip },
    unsure,
    warnings: lists.flatMap((name) =>
      patternWarnings(own.get(name) ?? "").map((warning) => `--${name}: ${warning}`),
    ),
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
