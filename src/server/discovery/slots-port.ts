/** Implements `SlotsPort` with the node's routes and with queries to the groups. */
import { randomInt } from "node:crypto";
import { present } from "../../base/assert.ts";
import { groupOfKey } from "../../base/slots/hash-slot.ts";
import type { SlotsPort } from "../../commands/server-port.ts";
import type { NodeCore } from "../../core/node-core.ts";
import { queryAll } from "../../group/group.ts";
import { databaseOf } from "../../machine/access/tenants.ts";
import * as errors from "../error-replies.ts";

export function slotsPort({ groups, hosted, catalog, routes }: NodeCore): SlotsPort {
  const { foundingGroups } = routes;
  return {
    foundingGroups,
    firstGroupOf: (key) => groupOfKey(key, foundingGroups),
    ownedBy: (group) => routes.ownedBy(group),
    isInOneGroup: (db) => groups.some(({ id }) => routes.ownsDatabase(id, db)),
    tenantDatabases: () => {
      const entry = (name: string): [string, number] => [
        name,
        databaseOf(present(catalog.tenant(name), "a tenant has a record")),
      ];
      return new Map(catalog.tenantNames().map(entry));
    },
    countHostedKeys: (db, ranges) => {
      const total = { keys: 0, withDeadline: 0 };
      for (const { queries } of hosted) {
        const { keys, withDeadline } = queries.countKeys(db, ranges);
        total.keys += keys;
        total.withDeadline += withDeadline;
      }
      return total;
    },
    countKeys: (db, ranges, done) => {
      queryAll(groups, "countKeys", [db, ranges], (counts, isComplete) => {
        done(
          isComplete ? counts.reduce((sum, { keys }) => sum + keys, 0) : errors.GROUP_UNREACHABLE,
        );
      });
    },
    randomKey: (db, ranges, done) => {
      queryAll(groups, "randomKey", [db, ranges, randomInt(2 ** 32)], (results, isComplete) => {
        const keys = results.filter((key) => key !== null);
        if (keys.length > 0) done(keys[randomInt(keys.length)] ?? null);
        else done(isComplete ? null : errors.GROUP_UNREACHABLE);
      });
    },
    pageEnd: (db, cursor, count, done) => {
      // A missing result is harmless: each group also limits its page by `count`.
      queryAll(groups, "rowsAfter", [db, cursor, count], (rows) => {
        done(rows.flat().sort((a, b) => a - b)[count - 1] ?? Number.MAX_SAFE_INTEGER);
      });
    },
  };
}
