/**
 * The table of options. The parsers for the command line, the environment and the configuration file use it, and
 * `paxlock help serve` and `docs/reference/options.md` are generated from it. Defaults are defined only here.
 *
 * Each option has three spellings: `--max-things 3`, `PAXLOCK_MAX_THINGS=3`, and the line `max-things 3` in the file.
 * An option that also exists in Redis has the same name, unit and meaning.
 *
 * To add an option:
 *   1. add a row to its section's file in `options/`, including the risk of a bad value;
 *   2. add its field to `Configuration` and `buildConfiguration` in `configuration.ts`;
 *   3. if clients may read or change it at run time, add it to `redis-parameters.ts`;
 *   4. use it: no option may be parsed and then ignored.
 */

import { ACCESS_OPTIONS } from "./options/access.ts";
import { CLUSTER_OPTIONS } from "./options/cluster.ts";
import { DATA_OPTIONS } from "./options/data.ts";
import { HISTORY_OPTIONS } from "./options/history.ts";
import { LIMITS_OPTIONS } from "./options/limits.ts";
import { LOGS_OPTIONS } from "./options/logs.ts";
import { NETWORK_OPTIONS } from "./options/network.ts";
import { FILE } from "./options/common.ts";
import type { Option } from "./options/kinds.ts";

export { DEFAULT_CLUSTER_ID } from "./options/cluster.ts";
export { SECTIONS, type DurationOption, type Option, type Section } from "./options/kinds.ts";
export { LOG_FORMATS, LOG_LEVELS } from "./options/logs.ts";

export const OPTIONS = [
  ...NETWORK_OPTIONS,
  ...DATA_OPTIONS,
  ...CLUSTER_OPTIONS,
  ...ACCESS_OPTIONS,
  ...LIMITS_OPTIONS,
  ...LOGS_OPTIONS,
  ...HISTORY_OPTIONS,
  {
    name: "config",
    section: "Configuration file",
    ...FILE,
    notInFile: true,
    meaning:
      "Configuration file in UTF-8 and redis.conf format: one name and value per line. Quote values that contain spaces. Lines starting with # are comments. With the line paths-relative-to config-file, file and directory options are relative to this file. For commands other than serve, it may also set address and user.",
    zero: "empty: no file",
    danger: "If the file contains a password, make it readable only by the node.",
  },
] as const satisfies readonly Option[];

/** Variables that `paxlock exec` sets for its command, which may be `paxlock` itself. They are not options. */
export const EXEC_VARIABLES = ["PAXLOCK_KEY", "PAXLOCK_OWNER", "PAXLOCK_TOKEN"] as const;

export type OptionName = (typeof OPTIONS)[number]["name"];

const rows: ReadonlyMap<string, Option & { readonly name: OptionName }> = new Map(
  OPTIONS.map((option) => [option.name, option]),
);

/** The row of an option, or undefined when there is none of that name. */
export function findOption(name: string): (Option & { readonly name: OptionName }) | undefined {
  return rows.get(name);
}

/** The environment variable of an option: `PAXLOCK_` and the name in upper case. */
export function environmentName(option: Pick<Option, "name">): string {
  return `PAXLOCK_${option.name.replaceAll("-", "_").toUpperCase()}`;
}
