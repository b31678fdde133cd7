/** Chooses the database that answers this node's history queries, and reports how current that database is. */
import { clusterIdOf } from "../cluster/status.ts";
import type { Configuration } from "../config/configuration.ts";
import type { NodeCore } from "../core/node-core.ts";
import { HistoryQueries } from "../history/queries.ts";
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
    settings: () => core.history.settings,
    tenantId: (name) => core.catalog.tenant(name)?.get("id") ?? "",
    progress: () => {
      const nowMs = systemClock.wallMs();
      const { isOn, sinks } = core.history.status();
      const status = sinks.find(({ name }) => name === sink?.name);
      const seesAllGroups = core.groups.every(
        ({ hosted, summary }) =>
          hosted !== null && !summary.leaderless && summary.appliedSlot >= summary.chosenSlot,
      );
      return {
        nowMs,
        pendingFromMs: status === undefined || status.pending === 0 ? null : nowMs - status.lagMs,
        isComplete: isOn && historyReplica === null && seesAllGroups,
      };
    },
  });
}
