/** Data directories that real builds wrote under load, with what those builds found in them after `kill -9`. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import type { Query } from "./feature-load.ts";
import type { GroupState } from "./replay.ts";

export const FOLDERS = fileURLToPath(new URL("folders/", import.meta.url));

/** The directory is in `<name>.tar.gz`, and this record in `<name>.found.json.gz`. */
export interface Recording {
  readonly name: string;
  readonly commit: string;
  /** What `replay` returned. */
  readonly groups: readonly GroupState[];
  /** Empty for a member of a cluster, which cannot serve alone. */
  readonly queries: readonly Query[];
  /** The replies to `queries` from a node that was restarted on the directory. */
  readonly replies: readonly string[];
}

export function recordings(): readonly Recording[] {
  return readdirSync(FOLDERS)
    .filter((file) => file.endsWith(".found.json.gz"))
    .sort()
    .map(
      (file) =>
        JSON.parse(gunzipSync(readFileSync(join(FOLDERS, file))).toString("utf8")) as Recording,
    );
}
