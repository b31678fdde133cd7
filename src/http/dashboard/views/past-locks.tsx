/** The locks that match a search in the history, and that the list of held locks does not have. */
import type { VNode } from "preact";
import type { HistoryAnswer, HistoryWarning, StoredEvent } from "../../../base/history-query.ts";
import { HISTORY_WARNINGS } from "../../../base/history-query.ts";
import { DATABASES } from "../../../base/limits.ts";
import { get } from "../api.ts";
import { RECENT } from "../context.ts";
import { lockId, type Scan } from "../lock-scan.ts";
import type { ListedLock } from "../model/responses.ts";
import { escaped, withFullKey } from "../model/search.ts";
import { Card } from "../parts/card.tsx";
import { EventTable } from "../parts/events.tsx";
import { usePoll } from "../poll.ts";

const LOCKS_MAX = 50;

const UNRECORDED = "Some keys or periods were not recorded, so names may be missing.";

/** The notes for the warnings that can explain a missing name. */
const NOTES: Partial<Record<HistoryWarning["code"], string>> = {
  "names-truncated": `${HISTORY_WARNINGS["names-truncated"]}.`,
  "other-cluster": `${HISTORY_WARNINGS["other-cluster"]}.`,
  gap: UNRECORDED,
  "history-off": UNRECORDED,
  "keys-excluded": UNRECORDED,
};

interface Props {
  readonly scan: Scan;
  readonly listed: readonly ListedLock[];
}

export function PastLocks({ scan: { tenant, db, search }, listed }: Props): VNode {
  const query = { tenant, db, search: escaped(search), escaped: true, count: LOCKS_MAX };
  const answer = usePoll(
    JSON.stringify(query),
    async (signal) => get<HistoryAnswer>("v1/history", query, signal),
    ({ warnings }) =>
      warnings.some(({ code }) => code === "names-truncated") ? null : RECENT.everyMs,
  );
  const ids = new Set(listed.map((lock) => lockId({ tenant, ...lock })));
  const isOther = (event: StoredEvent): boolean =>
    !ids.has(lockId({ ...event, db: event.db < DATABASES ? event.db : 0 }));
  return (
    <Card
      title="Other locks in the history"
      source={answer}
      aside={<span class="muted">The latest event of each lock</span>}
    >
      {({ events, warnings }) => (
        <>
          {[...new Set(warnings.flatMap(({ code }) => NOTES[code] ?? []))].map((note) => (
            <p key={note} class="note">
              {note}
            </p>
          ))}
          <EventTable
            events={events
              .map((event) => ({ ...event, key: withFullKey(event.key, query.search) }))
              .filter(isOther)}
            hasKeys
            empty="No other lock was found in the history."
          />
        </>
      )}
    </Card>
  );
}
