/**
 * Groups connections into clients. MONITOR shows no processes, so a client is a set of connections that have the same
 * host and label, and use the same locks. A pool thus counts as one client, even if only some of its connections cache.
 */
import { groupBy } from "../../base/collections/group-by.ts";
import type { Use } from "./call.ts";
import type { Connection, Connections } from "./connections.ts";
import type { LockPattern } from "./lock-patterns.ts";
import type { Touch } from "./touches.ts";

export interface Client {
  /** The first one keeps data, if any does. */
  readonly connections: readonly Connection[];
  readonly locks: ReadonlySet<LockPattern>;
  /** The commands that serve no lock. */
  readonly uses: ReadonlyMap<string, Use>;
  /** True if other connections with this host and label keep data. They may belong to the same program. */
  readonly hasDataNearby: boolean;
}

interface Group {
  readonly connections: Connection[];
  readonly locks: Set<LockPattern>;
  readonly uses: Map<string, Use>;
}

export function clientsOf({ all, touches }: Connections, locks: readonly LockPattern[]): Client[] {
  const lockOf = new Map(
    locks.flatMap((lock) => lock.touches.map((touch) => [touch, lock] as const)),
  );
  const groupOf = (connection: Connection): Group => {
    const group: Group = { connections: [connection], locks: new Set(), uses: connection.allUses };
    for (const index of connection.touches.values()) {
      const touch = touches[index] as Touch;
      const lock = lockOf.get(touch);
      if (lock === undefined) group.uses.set(touch.command, touch.use);
      else group.locks.add(lock);
    }
    return group;
  };
  const alike = groupBy(all, ({ host, label }) => `${host} ${label.name} ${label.driver}`);
  return [...alike.values()].flatMap((connections) => {
    let groups: Group[] = [];
    for (const connection of connections) groups = joined(groups, groupOf(connection));
    return groups.map((group) => ({
      ...group,
      hasDataNearby: groups.some((other) => other !== group && other.uses.size > 0),
    }));
  });
}

/** Adds a group. It joins those with which it shares a lock, or, if it has no lock, the one that has none. */
function joined(groups: readonly Group[], added: Group): Group[] {
  const locks = [...added.locks];
  const isLinked = (group: Group): boolean =>
    group.locks.size + locks.length === 0 || locks.some((lock) => group.locks.has(lock));
  const [first = added, ...others] = [...groups.filter(isLinked), added];
  for (const other of others) {
    const keepsData = first.uses.size === 0 && other.uses.size > 0;
    first.connections.splice(keepsData ? 0 : Infinity, 0, ...other.connections);
    for (const lock of other.locks) first.locks.add(lock);
    for (const [command, use] of other.uses) first.uses.set(command, use);
  }
  return first === added ? [...groups, added] : groups.filter((group) => !others.includes(group));
}
