/** What `paxlock assess` must report about the programs of `traffic.e2e.ts`. */
import * as assert from "uvu/assert";
import type { Report } from "../../../src/cli/assess/report.ts";

export function assertTraffic({ patterns, clients, missingCommands }: Report): void {
  const rows = patterns.map(
    ({ db, pattern, libraries, grants, refused, leaseMs, released, late }) =>
      [db, pattern, ...libraries, grants, refused, leaseMs, released, late].join(" "),
  );
  assert.equal(rows.sort(), [
    "0 cart:* redis-py 5 5 60000 5 0",
    "0 invoice:* redlock 5 0 60000 5 0",
    "0 order:* Redisson 4 2 60000 4 0",
    "0 price:* Redisson 8 4 60000 8 0",
    "0 seat:* Redisson 4 2 60000 4 0",
    "2 report:* redis-py 2 0 200 0 2",
  ]);
  const withLocks = clients.filter(({ kind }) => kind !== "no-locks");
  assert.equal(
    withLocks
      .map(({ kind, patterns: own, uses }) => [kind, ...own, ...Object.keys(uses)].join(" "))
      .sort(),
    [
      "locks-only invoice:*",
      "locks-only order:* price:* seat:*",
      "locks-only report:*",
      "mixed cart:* cache",
    ],
  );
  assert.ok(clients.some(({ kind, uses }) => kind === "no-locks" && uses.queue?.includes("BRPOP")));
  assert.equal(missingCommands, []);
}
