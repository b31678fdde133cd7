/** Runs the database of `paxlock local --history embedded`, and directs the nodes to it. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { Configuration } from "../../config/configuration.ts";
import type { HistoryTarget } from "../../config/history-targets.ts";
import { needsLauncher } from "../../config/history-targets.ts";
import { warn } from "../output/complain.ts";
import { LocalFolderError } from "./local-cluster.ts";

export interface LocalHistory {
  /** The options for the nodes. */
  readonly serve: readonly string[];
  /** Call it after the nodes have stopped, so that they can export their last events. */
  readonly close: () => Promise<void>;
}

/** `serve` holds pairs of an option and its value. Throws a `LocalFolderError` if the database cannot start. */
export async function openLocalHistory(
  { history, directory: parent }: Configuration,
  serve: readonly string[],
): Promise<LocalHistory> {
  if (!history.some(needsLauncher)) return { serve, close: async () => undefined };
  const { ownFolder } = await import("../../storage/folder-owner.ts");
  const { startEmbedded } = await import("../../history/embedded/database.ts");
  const directory = join(parent, "embedded-history");
  let release = (): void => undefined;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    release = await ownFolder(directory);
    const database = await startEmbedded(directory, (failure) => {
      if (failure === null) warn("the embedded history database is running again");
      else
        warn(
          `the embedded history database has stopped: ${failure.message}; it restarts as soon as its disk has room`,
        );
    });
    // Other sinks may have passwords, which must stay out of the nodes' command lines.
    process.env["PAXLOCK_HISTORY"] = history
      .map((target) => sinkText(target, database.socketDirectory))
      .join(" ");
    return {
      serve: serve.filter((_, index) => serve[index - (index % 2)] !== "--history"),
      async close() {
        await database.close();
        release();
      },
    };
  } catch (thrown) {
    release();
    const cause = thrown instanceof Error ? thrown.message : JSON.stringify(thrown);
    throw new LocalFolderError(`cannot start the history database in ${directory}: ${cause}`);
  }
}

function sinkText(target: HistoryTarget, socketDirectory: string): string {
  if (needsLauncher(target)) return `embedded:${encodeURIComponent(socketDirectory)}`;
  if (target.kind === "file") return `file:${target.location.replaceAll(" ", "%20")}`;
  return target.kind === "stdout" ? "stdout" : target.location;
}
