/** Reads a lock's holders for a history query. A hold whose grant was not recorded is in no sink until it ends. */
import { integer, list, named, record, text } from "../../admin/record.ts";
import type { CurrentHold, HistoryQuestion } from "../../base/history-query.ts";
import type { Millis } from "../../base/ids.ts";
import { causeOf, type Reply } from "../../base/reply.ts";
import { databaseOf } from "../../machine/access/tenants.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { all, wait, type Task } from "../task.ts";

/** The history must stay readable while the lock's group is down. */
const TIMEOUT_MS: Millis = 1_000;

const LOCK_INFO = record({
  holders: list(record({ owner: text, token: text, ageMs: named("since-ms", integer) })),
});

/** Returns null if the lock's group does not reply. */
export function* readCurrentHolds(
  { catalog, router, routes, clock, scheduler }: NodeContext,
  { tenant = "", db: shownDb = 0, key = "" }: HistoryQuestion,
): Task<CurrentHold[] | null> {
  const tenantRecord = tenant === "" ? null : catalog.tenant(tenant);
  if (tenant !== "" && (tenantRecord === null || shownDb !== 0)) return [];
  const db = tenantRecord === null ? shownDb : databaseOf(tenantRecord);
  function* read(): Task<CurrentHold[] | null> {
    const reply = yield* wait<Reply>((resolve) => {
      router.send(routes.groupOf(db, key), { kind: "lock-info", db, key }, "read", { resolve });
    });
    // An error without a cause means that the key is not a lock.
    if (causeOf(reply) !== undefined) return null;
    const nowMs = Math.ceil(clock.wallMs());
    const holders = LOCK_INFO.decode(reply)?.holders ?? [];
    return holders.map(({ owner, token, ageMs }) => ({ owner, token, grantedByMs: nowMs - ageMs }));
  }
  const [holds = null] = yield* all([read()], { scheduler, ms: TIMEOUT_MS });
  return holds;
}
