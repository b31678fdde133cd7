/**
 * Finds out when a restarted node knows the current users. Until then, a permission that was revoked while the node was
 * down would work again; see `commands/access/unconfirmed-users.ts`.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { Group } from "../group/group.ts";
import { READ_VERSION, readLatestVersion, versionOf } from "../router/lock-version.ts";

const CHECK_MS = 5;
const RETRY_MS = 200;

/**
 * Resolves with true once this node has applied all earlier changes to users, or with false if it stops first.
 * `changesUsers` is true if the node's own log may contain such changes.
 */
export async function confirmUsers(core: NodeCore, changesUsers: boolean): Promise<boolean> {
  if (!changesUsers && (core.alone || core.catalog.userNames().length === 0)) return true;
  const group = core.group(0);
  const until = async (isSo: () => boolean): Promise<boolean> => {
    while (!isSo() && !core.isStopping) await sleep(CHECK_MS, null, { ref: false });
    return !core.isStopping;
  };
  if (core.alone) {
    const last = present(group.hosted, "every node hosts group 0").progress.nextIndex - 1;
    return until(() => group.summary.appliedIndex >= last);
  }
  // A request without a leader would only wait for its timeout, and delay a shutdown.
  while (await until(() => hearsLeader(group))) {
    const version = await latestVersion(group);
    if (version !== null) return until(() => group.summary.lockVersion >= version);
    await sleep(RETRY_MS, null, { ref: false });
  }
  return false;
}

export function hearsLeader({ summary }: Group): boolean {
  return summary.leader !== 0 && !summary.leaderless;
}

/**
 * Returns the group's latest log index, or null. A group whose disks are full rejects the write of `readLatestVersion`,
 * but still serves reads.
 */
async function latestVersion(group: Group): Promise<LogIndex | null> {
  return new Promise((resolve) => {
    readLatestVersion(group, (version) => {
      if (version !== null) resolve(version);
      else group.read(READ_VERSION, { resolve: (state) => resolve(versionOf(state)) });
    });
  });
}
