/** The page of one lock: its holders, its queue and its history. */
import type { VNode } from "preact";
import { findLock, getLock } from "../api.ts";
import type { Context } from "../context.ts";
import { lockId } from "../lock-scan.ts";
import { brief, clientText, count, duration, plural, remaining } from "../model/format.ts";
import type { Holder, Intervention, LockDetails, LockName, Waiter } from "../model/responses.ts";
import { Card } from "../parts/card.tsx";
import { HolderWarning } from "../parts/holder-warning.tsx";
import { InterveneButtons, useIntervention } from "../parts/intervene.tsx";
import { Table } from "../parts/table.tsx";
import { UserText } from "../parts/text.tsx";
import { FAST_MS, SLOW_MS, usePoll } from "../poll.ts";
import { lockHref } from "../route.ts";
import { LockHistory } from "./lock-history.tsx";

const HOLDERS_SHOWN = 100;

export function LockPage({
  context: { tenant, params, isConfined, me, isHistoryOff },
}: {
  readonly context: Context;
}): VNode {
  const name = { tenant, db: Number(params["db"] ?? 0), key: params["key"] ?? "" };
  const lock = usePoll(JSON.stringify(name), async (signal) => getLock(name, signal), FAST_MS);
  const [ask, intervention] = useIntervention(lock.refresh);
  const { data } = lock;
  const isHeld = (data?.holders.length ?? 0) > 0;
  return (
    <>
      <div class="heading">
        <h1>
          <UserText text={name.key} />
        </h1>
        {data !== undefined && (
          <span class={isHeld && !lock.isStale ? "badge accent" : "badge"}>
            {isHeld ? `held, ${data?.mode ?? ""}` : "free"}
            {lock.isStale && " (stale)"}
          </span>
        )}
        {tenant === "" && (name.db !== 0 || data === null) && (
          <span class="badge">database {name.db}</span>
        )}
        {tenant !== "" && <span class="badge">tenant {tenant}</span>}
        {isHeld && <InterveneButtons name={name} me={me.data} ask={ask} />}
      </div>
      <HolderWarning name={name} holders={data?.holders ?? []} />
      {!isConfined && <OtherLocks name={name} />}
      {!isConfined && data === null && me.data?.seesAllTenants === false && (
        <p class="note">This user may not see whether a tenant has a lock of this name.</p>
      )}
      <div class="columns">
        <Card
          title="Holders"
          source={lock}
          aside={
            data &&
            data.limit > 1 && (
              <span class="muted">
                {count(data.holders.reduce((sum, { permits }) => sum + permits, 0))} of{" "}
                {count(data.limit)} permits
              </span>
            )
          }
        >
          {(found) => <Holders lock={found} />}
        </Card>
        <Card
          title="Queue"
          source={lock}
          aside={
            data && data.waiters > 0 && <span class="muted">{count(data.waiters)} waiting</span>
          }
        >
          {(found) => <Queue lock={found} />}
        </Card>
      </div>
      {!isHistoryOff && <LockHistory name={name} params={params} />}
      {intervention}
    </>
  );
}

/** Points to the locks of the same name in other databases and tenants. */
function OtherLocks({ name }: { readonly name: LockName }): VNode | null {
  const { data = [], error } = usePoll(
    name.key,
    async (signal) => findLock(name.key, signal),
    SLOW_MS,
  );
  if (error !== null)
    return <p class="note">Other databases and tenants were not searched: {error.message}.</p>;
  const others = data.filter((lock) => lockId({ ...lock, key: name.key }) !== lockId(name));
  if (others.length === 0) return null;
  return (
    <p class="note warning">
      A separate lock of this name is in use in{" "}
      {others.map(({ tenant = "", db, holders, waiters }, index) => (
        <span key={`${tenant} ${db}`}>
          {index > 0 && ", "}
          <a href={lockHref({ tenant, db, key: name.key })}>
            {tenant === "" ? `database ${db}` : `tenant ${tenant}`}
          </a>{" "}
          ({plural(holders.length, "holder")}, {plural(waiters, "waiter")})
        </span>
      ))}
      .
    </p>
  );
}

function Holders({ lock }: { readonly lock: LockDetails | null }): VNode {
  const { holders = [], delayMs = 0, revoke = null, lastBreak = null, mode } = lock ?? {};
  return (
    <>
      <div class="limited">
        <Table
          rows={holders.slice(0, HOLDERS_SHOWN)}
          id={({ token }, index) => `${token} ${index}`}
          empty="Nobody holds this lock."
          columns={[
            { title: "Owner", kind: "name", cell: (holder) => <Owner of={holder} /> },
            { title: "Token", kind: "number", cell: ({ token }) => token },
            mode === "permits" && {
              title: "Permits",
              kind: "number",
              cell: ({ permits }) => permits,
            },
            holders.some(({ holds }) => holds > 1) && {
              title: "Holds",
              kind: "number",
              cell: ({ holds }) => holds,
            },
            { title: "Held for", kind: "number", cell: ({ sinceMs }) => duration(sinceMs) },
            {
              title: "Expires in",
              kind: "number",
              cell: ({ remainingMs }) => remaining(remainingMs),
            },
          ]}
        />
      </div>
      {holders.length > HOLDERS_SHOWN && (
        <p class="muted">
          The first {HOLDERS_SHOWN} of {count(holders.length)} holders are shown.
        </p>
      )}
      {delayMs > 0 && (
        <p class="note warning">
          The last lease expired, so the lock stays unavailable for another {duration(delayMs)}.
        </p>
      )}
      {revoke !== null && (
        <p class="note warning">
          <b>Revoked{revoke.tokens && ` for token ${brief(revoke.tokens.join(", "))}`}</b>{" "}
          {interventionText(revoke)}
        </p>
      )}
      {lastBreak !== null && (
        <p class="note">
          <b>Last broken</b> {interventionText(lastBreak)}
        </p>
      )}
    </>
  );
}

function Queue({ lock }: { readonly lock: LockDetails | null }): VNode {
  const { queue = [], waiters = 0 } = lock ?? {};
  return (
    <>
      <div class="limited">
        <Table
          rows={queue}
          id={({ position }) => position}
          empty="Nobody is waiting."
          columns={[
            { title: "Owner", kind: "name", cell: (waiter) => <Owner of={waiter} /> },
            { title: "Position", kind: "number", cell: ({ position }) => position },
            queue.some(({ mode }) => mode !== "exclusive") && {
              title: "Mode",
              cell: ({ mode }) => mode,
            },
            queue.some(({ priority }) => priority > 0) && {
              title: "Priority",
              kind: "number",
              cell: ({ priority }) => priority,
            },
            queue.some(({ polling }) => polling !== undefined) && {
              title: "Polling",
              cell: ({ polling }) => polling ?? "",
            },
            { title: "Waited", kind: "number", cell: ({ waitedMs }) => duration(waitedMs) },
            {
              title: "Times out in",
              kind: "number",
              cell: ({ remainingMs }) => remaining(remainingMs),
            },
          ]}
        />
      </div>
      {waiters > queue.length && queue.length > 0 && (
        <p class="muted">
          The first {queue.length} of {count(waiters)} waiters are shown.
        </p>
      )}
    </>
  );
}

function Owner({ of }: { readonly of: Holder | Waiter }): VNode {
  return (
    <>
      <UserText text={of.owner} />
      <div class="muted">{clientText(of)}</div>
      {of.data !== "" && (
        <div class="muted">
          <UserText text={of.data} />
        </div>
      )}
    </>
  );
}

function interventionText({
  agoMs,
  by,
  byClientName = "",
  byUser = "",
  reason,
}: Intervention): string {
  const client = clientText({ address: by, clientName: byClientName, user: byUser });
  return `${duration(agoMs)} ago${client === "" ? "" : ` by ${client}`}${reason === "" ? "" : `: ${brief(reason)}`}`;
}
