/** Chooses the database that answers this node's history queries, and reports how current that database is. */
import type { GroupMarks } from "../base/history-sink.ts";
import { readCurrentHolds } from "../cluster/history/current-holds.ts";
import { collectMarks } from "../cluster/history/marks.ts";
import { clusterIdOf } from "../cluster/status/status.ts";
import { run } from "../cluster/task.ts";
import type { Configuration } from "../config/configuration.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { ExportProgress } from "../history/answers.ts";
import { HistoryQueries } from "../history/queries.ts";
import { allSecrets } from "../machine/history/secrets.ts";
import { systemClock } from "./clock.ts";

export function openHistoryQueries(
  { history, historyReplica }: Configuration,
  core: NodeCore,
): HistoryQueries {
  const sink = history.find(({ kind }) => kind === "postgres");
  return new HistoryQueries({
    target: historyReplica ?? sink ?? null,
    isOn: history.length > 0,
    clusterId: () => clusterIdOf(core),
    isSplitOff: () => core.routes.map.origin !== undefined,
    settings: () => core.history.settings,
    secrets: () => allSecrets(core.catalog),
    tenantId: (name) => core.catalog.tenant(name)?.get("id") ?? "",
    currentHolds: async (question) =>
      new Promise((resolve) => {
        run(readCurrentHolds(core, question), resolve);
      }),
    progress: sharedProgress(core),
  });
}

/**
 * Returns a function that asks the leaders for the progress of the history export. Concurrent calls share one round of
 * requests, which always starts after each of those calls.
 */
function sharedProgress(core: NodeCore): () => Promise<ExportProgress> {
  let last: Promise<unknown> = Promise.resolve();
  let next: Promise<ExportProgress> | null = null;
  return async () => {
    next ??= last.then(async () => {
      next = null;
      const [nowMs, isRecording] = [systemClock.wallMs(), core.history.isOn];
      const groups = await new Promise<GroupMarks>((resolve) => {
        run(collectMarks(core, core.admin.ask), resolve);
      });
      return { nowMs, isRecording, groups };
    });
    last = next;
    return next;
  };
}
