/** `paxlock info KEY`: shows the details of one lock. */
import type { Client } from "../../client/client.ts";
import { toBytes } from "../../config/values.ts";
import { escapedText } from "../../history/stored-text.ts";
import { withClient } from "../connection/lock-client.ts";
import { contentionNotes } from "./contention-text.ts";
import { infoText, lockJson, type ShownLock } from "./locks-text.ts";
import { notesText, searchKey } from "./other-namespaces.ts";
import { INFO_COMMAND } from "../commands/info.ts";
import { splitOptions } from "../own-options.ts";

/** The maximum number of waiters to show. */
const QUEUE_SHOWN = 20;

export async function info(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, INFO_COMMAND);
  const [key = ""] = split.operands;
  await withClient(split, "paxlock-info", async (client, namespaces) => {
    const lock = await fetchLock(client, key);
    const coverage = await searchKey(namespaces, key);
    const isJson = split.own.has("json");
    const contention = await namespaces.contention(key);
    const escaped = split.own.has("escaped") ? key : escapedText(toBytes(key));
    const notes = contentionNotes(
      contention && { ...contention, key: escaped },
      namespaces.selected,
    );
    process.stdout.write(
      isJson
        ? lockJson(lock && { ...lock, ...(contention && { contention: { ...contention, key } }) })
        : infoText(key, lock, coverage.where) + notes,
    );
    (isJson ? process.stderr : process.stdout).write(notesText(coverage));
  });
}

/** Fetches a lock and its first waiters. Returns null if the lock is free. */
export async function fetchLock(client: Client, key: string): Promise<ShownLock | null> {
  const found = await client.info(key);
  if (found === null) return null;
  const queue = found.waiters === 0 ? [] : await client.queue(key, { count: QUEUE_SHOWN });
  return { key, ...found, queue };
}
