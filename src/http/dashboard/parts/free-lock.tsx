/** Leads from a search to the history of a lock that is free, and is therefore not listed. */
import type { VNode } from "preact";
import type { Context } from "../context.ts";
import type { Batch, Scan } from "../lock-scan.ts";
import { escaped, isPattern } from "../model/search.ts";
import { lockHref } from "../route.ts";
import { UserText } from "./text.tsx";

const TENANTS_SHOWN = 12;

interface Props {
  readonly context: Context;
  readonly scan: Scan;
  readonly batch: Batch;
}

export function FreeLock({ context, scan, batch }: Props): VNode | null {
  const { search, tenant, db, owner, cursor, onlyQueued } = scan;
  const isLookup = search !== "" && !isPattern(search) && owner + cursor === "" && !onlyQueued;
  if (!isLookup || batch.exact.length > 0 || context.isHistoryOff) return null;
  const key = escaped(search);
  const others = tenant === "" && db === "" ? (context.tenants.data ?? []) : [];
  const places = [tenant, ...others.slice(0, TENANTS_SHOWN).map(({ limits }) => limits.name)];
  return (
    <p class="note">
      No lock named exactly <UserText text={key} /> is held now. See its history in{" "}
      {places.map((name, index) => (
        <span key={name}>
          {index > 0 && ", "}
          <a href={lockHref({ tenant: name, db: Number(db), key }, { range: "24h" })}>
            {name === "" ? `database ${Number(db)}` : `tenant ${name}`}
          </a>
        </span>
      ))}
      {others.length > TENANTS_SHOWN && ", or select another tenant above"}.
    </p>
  );
}
