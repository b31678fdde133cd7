/**
 * Groups connections into clients. MONITOR shows no processes, so a client is a set of connections that have the same
 * host and label, and use the same locks. A pool thus counts as one client, even if only some of its connections cache.
 */
import { groupBy } from "../../base/collections/group-by.ts";
import type { Use } from "./call.ts";
import type { Connection } from "./connections.ts";
import type { LockPattern } from "./lock-patterns.ts";

export interface Client {
  /** Those that both lock and keep data come first. */
  readonly connections: readonly Connection[];
  readonly locks: ReadonlySet<LockPattern>;
  /** The commands that serve no lock. */
  readonly uses: ReadonlyMap<string, Use>;
  /** True if other connections with this host and label keep data. They may belong to the same program. */
  readonly hasDataNearby: boolean;
}

type Group = Omit<Client, "hasDataNearby">;

export function clientsOf(
  connections: readonly Connection[],
  locks: readonly LockPattern[],
): Client[] {
  const lockOf = new Map(
    locks.flatMap((lock) => lock.touches.map((touch) => [touch, lock] as const)),
  );
  const groupOf = (connection: Connection): Group => {
    const group = {
      connections: [connection],
      locks: new Set<LockPattern>(),
      uses: new Map(connection.uses),
    };
    for (const touch of connection.touches.values()) {
      const lock = lockOf.get(touch);
      if (lock === undefined) group.uses.set(touch.command, touch.use);
      else group.locks.add(lock);
    }
    return group;
  };
  const alike = groupBy(connections, ({ host, label }) => `${host} ${label.name} ${label.driver}`);
  return [...alike.values()].flatMap((some) => {
    const groups = linked(some.map(groupOf).sort((one, other) => other.uses.size - one.uses.size));
    return groups.map((group) => ({
      ...group,
      hasDataNearby: groups.some((other) => other !== group && other.uses.size > 0),
    }));
  });
}

/** Joins the groups that share a lock, and those that have none. */
function linked(groups: readonly Group[]): Group[] {
  let parts: { readonly locks: ReadonlySet<LockPattern>; readonly groups: Group[] }[] = [];
  const byLocks = groupBy(groups, ({ locks }) =>
    [...locks].map(({ db, pattern }) => `${db} ${pattern}`).join(),
  );
  for (const same of byLocks.values()) {
    const own = [...(same[0]?.locks ?? [])];
    const joined = parts.filter(({ locks }) => own.some((lock) => locks.has(lock)));
    parts = parts.filter((part) => !joined.includes(part));
    parts.push({
      locks: new Set([...joined.flatMap(({ locks }) => [...locks]), ...own]),
      groups: [...joined.flatMap((part) => part.groups), ...same],
    });
  }
  return parts.map(({ locks, groups: members }) => ({
    connections: members.flatMap(({ connections }) => connections),
    locks,
    uses: new Map(members.flatMap(({ uses }) => [...uses])),
  }));
}
