/**
 * `paxlock log dump`: prints the log of a stopped node in readable form.
 *
 * The command changes no data. It locks the data directory while reading, so that no node can start on it.
 */
import { statSync } from "node:fs";
import { join, resolve } from "node:path";
import { GROUPS_MAX } from "../base/limits.ts";
import { openFolder } from "../storage/folder.ts";
import { DATA_FILE, LMDB_FILE } from "../storage/format.ts";
import { StorageOpenError } from "../storage/folder-storage.ts";
import { scan } from "../storage/recovery.ts";
import { complain, EXIT, UsageError } from "./output/complain.ts";
import type { DumpRange } from "./log-text.ts";
import { dump, lineText } from "./log-text.ts";
import { LOG_DUMP_COMMAND } from "./commands/log.ts";
import { ownNumber, splitOptions } from "./own-options.ts";

/** Output is buffered and written in chunks of this size. */
const CHUNK_LENGTH = 65_536;

export async function log(argv: readonly string[]): Promise<void> {
  const [what, ...rest] = argv;
  if (what !== "dump") {
    throw new UsageError('missing subcommand: use paxlock log dump; see "paxlock help log"');
  }
  const { own } = splitOptions(rest, LOG_DUMP_COMMAND);
  const group = ownNumber(own, {
    name: "group",
    min: 0,
    max: GROUPS_MAX - 1,
    otherwise: -1,
  });
  const from = ownNumber(own, {
    name: "from",
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
    otherwise: 1,
  });
  const directory = resolve(own.get("dir") ?? "paxlock-data");
  const range = { group: group === -1 ? null : group, from };
  await print(directory, range, own.has("json"));
}

async function print(directory: string, range: DumpRange, json: boolean): Promise<void> {
  // Older formats use the LMDB file. An empty file is left over from an interrupted first start.
  const hasData = [DATA_FILE, LMDB_FILE].some((name) => {
    return (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0) > 0;
  });
  if (!hasData) {
    complain(`${directory} is not a Paxlock data directory: it has no ${DATA_FILE}`, EXIT.failed);
    return;
  }
  try {
    const folder = await openFolder({
      directory,
      // These values are never used, because the directory exists.
      create: {
        clusterId: "none",
        nodeId: 1,
        groups: 1,
        createdBy: "none",
        incarnation: "none",
        initialMembers: "",
      },
    });
    try {
      const { nodeId, clusterId } = folder.meta;
      const { recovery } = scan(folder);
      const { groups } = recovery;
      if (range.group !== null && range.group >= groups) {
        complain(`--group: the data directory has groups 0 to ${groups - 1}`, EXIT.usage);
        return;
      }
      const head = { kind: "folder", cluster: clusterId, node: nodeId, groups };
      let text = json
        ? `${JSON.stringify(head)}\n`
        : `node ${nodeId} of cluster ${clusterId}, ${groups} groups\n`;
      dump(recovery, range, (line) => {
        text += json ? `${JSON.stringify(line)}\n` : lineText(line);
        if (text.length < CHUNK_LENGTH) return;
        process.stdout.write(text);
        text = "";
      });
      process.stdout.write(text);
    } finally {
      folder.close();
    }
  } catch (thrown) {
    if (!(thrown instanceof StorageOpenError)) throw thrown;
    complain(thrown.message, EXIT.failed);
  }
}
