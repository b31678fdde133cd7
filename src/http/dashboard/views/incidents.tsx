/** The notable events of the last day. Actions are queried separately, so that no number of expiries can hide a break. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { HistoryAnswer, StoredEvent } from "../../../base/history-query.ts";
import { get } from "../api.ts";
import { RECENT, type Context } from "../context.ts";
import { count, instant, plural } from "../model/format.ts";
import { groupRepeats, ROUTINE_KINDS } from "../model/repeats.ts";
import { Card } from "../parts/card.tsx";
import { EventTable } from "../parts/events.tsx";
import { Segments } from "../parts/segments.tsx";
import { usePoll } from "../poll.ts";
import { changeParams } from "../route.ts";

/** `name` is the URL parameter of the filter. `pageSize` counts events before they are grouped. */
const LISTS = [
  {
    name: "actions",
    title: "Breaks and changes",
    kinds: ["broken", "revoked", "admin"],
    pageSize: 15,
  },
  { name: "losses", title: "Expiries and deadlocks", kinds: ROUTINE_KINDS, pageSize: 200 },
] as const;

export function Incidents({ context }: { readonly context: Context }): VNode {
  return (
    <>
      {LISTS.map((list) => (
        <IncidentList key={list.name} context={context} list={list} />
      ))}
    </>
  );
}

interface ListProps {
  readonly context: Context;
  readonly list: (typeof LISTS)[number];
}

function IncidentList({
  context: { tenant, params },
  list: { name, title, kinds, pageSize },
}: ListProps): VNode {
  const kind = kinds.find((one) => one === params[name]);
  const pagesParam = `${name}-pages`;
  const cursors = params[pagesParam]?.split("_") ?? [];
  const turnTo = (path: readonly string[]): void => changeParams({ [pagesParam]: path.join("_") });
  const query = {
    from: RECENT.from,
    tenant,
    kinds: kind ?? kinds.join(),
    count: pageSize,
    cursor: cursors.at(-1),
  };
  const page = usePoll(
    JSON.stringify(query),
    async (signal) => get<HistoryAnswer>("v1/history", query, signal),
    RECENT.everyMs,
  );
  const filter = (
    <Segments
      label="Event"
      choices={["all", ...kinds]}
      selected={kind ?? "all"}
      select={(one) => changeParams({ [name]: one, [pagesParam]: "" }, "replace")}
    />
  );
  return (
    <Card title={title} source={page} aside={filter}>
      {({ events, cursor }) => (
        <>
          <GroupedEvents
            events={events}
            empty={
              cursor === null
                ? "None in the last 24 hours."
                : "This user may read none of the events on this page."
            }
          />
          {(cursor !== null || cursors.length > 0) && (
            <nav class="pager" aria-label="Pages">
              <span class="muted">Page {cursors.length + 1} of the last 24 hours</span>
              <div class="buttons">
                <button
                  disabled={cursors.length === 0}
                  onClick={() => turnTo(cursors.slice(0, -1))}
                >
                  Newer
                </button>
                <button
                  disabled={cursor === null}
                  onClick={() => turnTo([...cursors, cursor ?? ""])}
                >
                  Older
                </button>
              </div>
            </nav>
          )}
        </>
      )}
    </Card>
  );
}

function GroupedEvents({
  events,
  empty,
}: {
  readonly events: readonly StoredEvent[];
  readonly empty: string;
}): VNode {
  const [expanded, setExpanded] = useState("");
  const groups = [...groupRepeats(events)];
  const note = (event: StoredEvent): VNode | undefined => {
    const [id = "", group = []] = groups.find(([, one]) => one.at(-1) === event) ?? [];
    if (group.length < 2) return undefined;
    const locks = new Set(group.map(({ key }) => key)).size;
    return (
      <div>
        <b>{count(group.length)} times</b>
        {locks > 1 && ` on ${plural(locks, "lock")}`} since {instant(group[0]?.timeMs ?? 0)}{" "}
        <button
          class="small"
          aria-expanded={id === expanded}
          onClick={() => setExpanded(id === expanded ? "" : id)}
        >
          {id === expanded ? "Collapse" : "Expand"}
        </button>
      </div>
    );
  };
  const shown = groups.flatMap(([id, group]) => (id === expanded ? group : group.slice(-1)));
  const covered = (event: StoredEvent): readonly StoredEvent[] =>
    groups.find(([id, group]) => id !== expanded && group.at(-1) === event)?.[1] ?? [];
  return <EventTable events={shown} hasKeys empty={empty} note={note} covered={covered} />;
}
