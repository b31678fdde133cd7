/** How a node reports that a restore or abandon keeps it from serving keys. */
import type { RestoreStatus } from "../../admin/status.ts";
import type { Reply } from "../../base/reply.ts";
import { OK, status } from "../../base/reply.ts";

/** Returns the OK reply of PAXOS.HEALTH. A node counts as healthy during a restore, so that the operator can reach it. */
export function healthyReply(restore: RestoreStatus | null): Reply {
  if (restore === null) return OK;
  const { state, holdMs } = restore;
  return status(state === "held" ? `OK held for ${holdMs} ms` : `OK restore ${state}`);
}

/** Describes a restore for `paxlock status`. With placement, only some nodes may host a frozen group. */
export function restoreWarnings(nodes: readonly { readonly recovery?: RestoreStatus }[]): string[] {
  const all = nodes.flatMap(({ recovery }) => recovery ?? []);
  if (all.length === 0) return [];
  if (all.some(({ state }) => state === "loading")) {
    return [
      "a restore is loading keys, and none are served; if it was interrupted, run it again, or run paxlock restore --cancel",
    ];
  }
  if (all.some(({ state }) => state === "awaiting")) {
    return ["the cluster serves no keys until paxlock restore has run"];
  }
  const seconds = Math.ceil(Math.max(...all.map(({ holdMs }) => holdMs)) / 1000);
  return [
    `recovered keys are unavailable for up to ${seconds} s more, until all earlier leases have ended`,
  ];
}
