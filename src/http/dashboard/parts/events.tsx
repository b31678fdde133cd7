/** A table of recorded events, newest first. */
import type { VNode } from "preact";
import { briefOwner, isDigest, type StoredEvent } from "../../../base/history-query.ts";
import { DATABASES } from "../../../base/limits.ts";
import { patternOf } from "../../../statistics/name-pattern.ts";
import { duration, instant, pastClientText, plural } from "../model/format.ts";
import { isShortened } from "../model/search.ts";
import { lockHref } from "../route.ts";
import { Table } from "./table.tsx";
import { LockLink, UserText } from "./text.tsx";

const TONES: Readonly<Record<string, string>> = {
  granted: "accent",
  expired: "warning",
  lost: "warning",
  revoked: "warning",
  broken: "critical",
  deadlock: "critical",
};

/** A link to an event shows this much of the timeline before and after it. */
const AROUND_MS = 5 * 60_000;

const DIGEST_NOTE =
  "A digest stands for the owner, such as the value of a SET NX lock, which the history does not store because it may be a secret. Equal digests mean the same owner.";

interface Props {
  readonly events: readonly StoredEvent[];
  readonly hasKeys: boolean;
  readonly empty: string;
  /** Returns a note to show below the details of an event. */
  readonly note?: (event: StoredEvent) => VNode | undefined;
  /** Returns all events that the row of an event stands for. */
  readonly covered?: (event: StoredEvent) => readonly StoredEvent[];
}

export function EventTable({ events, hasKeys, empty, note, covered }: Props): VNode {
  const distinct = (event: StoredEvent, field: "key" | "owner"): number =>
    new Set((covered?.(event) ?? []).map((one) => one[field])).size;
  const table = (
    <Table
      rows={events.toReversed()}
      id={({ stream, sequence }) => `${stream} ${sequence}`}
      empty={empty}
      columns={[
        { title: "Time", cell: ({ timeMs }) => <span class="time">{instant(timeMs)}</span> },
        {
          title: "Event",
          cell: ({ kind }) => <span class={`badge ${TONES[kind] ?? ""}`}>{kind}</span>,
        },
        hasKeys && {
          title: "Lock",
          kind: "wide",
          cell: (event) => lockCell(event, distinct(event, "key") > 1),
        },
        {
          title: "Owner",
          kind: "wide",
          cell: (event) => ownerCell(event, distinct(event, "owner")),
        },
        !hasKeys && { title: "Token", cell: ({ token }) => token },
        {
          title: "Details",
          kind: "wide",
          cell: (event) => (
            <>
              {details(event)}
              {note?.(event)}
            </>
          ),
        },
      ]}
    />
  );
  return (
    <>
      {table}
      {events.some(({ owner }) => isDigest(owner)) && <p class="muted">{DIGEST_NOTE}</p>}
    </>
  );
}

function ownerCell({ kind, owner, client }: StoredEvent, owners: number): VNode | null {
  if (kind === "admin") return null;
  if (owners > 1) return <span class="muted">{plural(owners, "owner")}</span>;
  if (isDigest(owner)) {
    return (
      <>
        <bdi class="text">{pastClientText(client) || "Unknown client"}</bdi>
        <div class="muted">digest {briefOwner(owner)}</div>
      </>
    );
  }
  return (
    <>
      <UserText text={owner} />
      <div class="muted">{pastClientText(client)}</div>
    </>
  );
}

function lockCell(
  { kind, tenant, db, key, timeMs }: StoredEvent,
  isPattern: boolean,
): VNode | null {
  if (kind === "admin") return null;
  if (isShortened(key)) return <UserText text={key} />;
  // The locks of the Redlock ports are recorded in a database of their own, and looked up in database 0.
  const name = { tenant, db: db < DATABASES ? db : 0, key };
  const to = Date.now() - timeMs < AROUND_MS ? "" : timeMs + AROUND_MS;
  return (
    <>
      {isPattern ? (
        <UserText text={patternOf(key)} />
      ) : (
        <LockLink name={name} to={lockHref(name, { from: timeMs - AROUND_MS, to })} />
      )}
      {tenant !== "" && <span class="badge">tenant {tenant}</span>}
    </>
  );
}

function details({ kind, detail, actor, waitedMs, leaseMs }: StoredEvent): VNode | null {
  const notes = [
    waitedMs === null ? "" : `waited ${duration(waitedMs)}`,
    kind === "granted" && leaseMs !== null ? `lease ${duration(leaseMs)}` : "",
    actor === null ? "" : `by ${pastClientText(actor)}`,
  ].filter((note) => note !== "");
  if (detail === "" && notes.length === 0) return null;
  return (
    <>
      {detail !== "" && (
        <div class="prose">
          <UserText text={detail} />
        </div>
      )}
      <div class="muted">{notes.join(" · ")}</div>
    </>
  );
}
