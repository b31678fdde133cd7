/** Says that a lock is stuck or hot, or that its holder's connection has closed. */
import type { VNode } from "preact";
import { closedText, warningText } from "../../../admin/contended-lock.ts";
import { getContention } from "../api.ts";
import type { Holder, LockName } from "../model/responses.ts";
import { SLOW_MS, usePoll } from "../poll.ts";

interface Props {
  readonly name: LockName;
  readonly holders: readonly Holder[];
}

export function HolderWarning({ name, holders }: Props): VNode | null {
  const { data: lock, isStale } = usePoll(
    JSON.stringify(name),
    holders.length === 0 ? null : async (signal) => getContention(name, signal),
    SLOW_MS,
  );
  // A verdict about an earlier holder must not lead to a break of the present one.
  const isCurrent = holders.some(({ token }) => token === lock?.holder?.token);
  if (!lock?.holder || isStale || !(isCurrent || lock.warning === "hot")) return null;
  const { warning, holder } = lock;
  const subject = holders.length > 1 && ` This concerns the oldest holder, token ${holder.token}.`;
  if (warning !== null) {
    return (
      <p class="note warning">
        <b>This lock is {warning}:</b> {warningText(lock).join(" ")}
        {subject}
      </p>
    );
  }
  if (holder.closedAgoMs === null) return null;
  return (
    <p class="note">
      {closedText(holder.closedAgoMs)}
      {subject}
    </p>
  );
}
