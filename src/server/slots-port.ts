/** Where keys are, for commands: by this node's copies of the groups. */
import { randomInt } from "node:crypto";
import { present } from "../base/assert.ts";
import { groupOfKey } from "../base/hash-slot.ts";
import type { SlotsPort } from "../commands/server-port.ts";
import { databaseOf } from "../machine/tenants.ts";
import type { Replica } from "../replica/replica.ts";

export function slotsPort({ groups, routing: { routes } }: Replica): SlotsPort {
  const { foundingGroups } = routes;
  return {
    foundingGroups,
    firstGroupOf: (key) => groupOfKey(key, foundingGroups),
    ownedBy: (group) => routes.ownedBy(group),
    isInOneGroup: (db) => groups.some(({ machine }) => machine.ownership.partOf(db) === 1),
    tenantDatabases: () => {
      const { machine } = present(groups[0], "there is a first group");
      const entry = (name: string): [string, number] => [
        name,
        databaseOf(present(machine.tenant(name), "a tenant has a record")),
      ];
      return new Map(machine.tenantNames().map(entry));
    },
    countsIn: (db, range) => {
      const total = { keys: 0, withDeadline: 0 };
      for (const { machine } of groups) {
        const { keys, withDeadline } = machine.keysBySlot(db).countsIn(range);
        total.keys += keys;
        total.withDeadline += withDeadline;
      }
      return total;
    },
    randomKeyIn: (db, range) => {
      const keys = groups
        .map(({ machine }) => machine.keysBySlot(db).keyIn(range, randomInt(2 ** 32)))
        .filter((key) => key !== null);
      return keys.length === 0 ? null : (keys[randomInt(keys.length)] ?? null);
    },
    pageEnd: (db, cursor, count) => {
      const rows = groups.flatMap(({ machine }) => machine.rowsAfter(db, cursor, count));
      return rows.sort((a, b) => a - b)[count - 1] ?? Number.MAX_SAFE_INTEGER;
    },
  };
}
