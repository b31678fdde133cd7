/** Reads the current lock version of a group. Comparing it with the summary shows whether this node has caught up. */
import type { LogIndex } from "../base/ids.ts";
import { USERS_DATABASE } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { Group } from "../group/group.ts";
import { NO_OP } from "../group/no-op.ts";
import type { Operation } from "../machine/operation.ts";

/** An operation that returns only the lock version. It targets the users database, so every group accepts it. */
export const READ_VERSION: Operation = { kind: "lock-state", db: USERS_DATABASE, key: "" };

/** Calls `done` with a lock version that includes every write committed before this call, or with null on failure. */
export function readLatestVersion(group: Group, done: (version: LogIndex | null) => void): void {
  group.write(NO_OP, {
    resolve: (reply) => {
      if (isError(reply)) done(null);
      else group.read(READ_VERSION, { resolve: (state) => done(versionOf(state)) });
    },
  });
}

/** Extracts the lock version from a reply to `lock-state`. Returns null for an error. */
export function versionOf(state: Reply): LogIndex | null {
  if (!Array.isArray(state)) return null;
  const [version] = state as readonly Reply[];
  return typeof version === "number" ? version : null;
}
