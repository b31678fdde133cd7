/** Lets a query find out up to which time a database has the events of each group. See `src/history/README.md`. */
import type { GroupMarks, StreamMark } from "../../base/history-sink.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import { readStatus } from "../../commands/paxos/paxos-status.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../split/survey.ts";

/** How long to wait for the leaders. A healthy node replies much sooner. */
const TIMEOUT_MS: Millis = 500;

/**
 * Returns a mark for the newest event, and one before the oldest event that each sink has not confirmed. Only a
 * confirmed leader has marks, because another replica may lack the newest events.
 */
export function marksOf(hosted: HostedGroup): StreamMark[] {
  const { outbox } = hosted;
  const { stream, sequence, sinks } = outbox;
  if (stream === "" || hosted.ageMs === null) return [];
  const pending = sinks.flatMap(({ confirmed }) => outbox.read(confirmed, 1)?.events ?? []);
  return [
    { stream, sequence },
    ...pending.map((event) => ({
      stream,
      sequence: event.sequence - 1,
      untilMs: Math.floor(event.wallMs) - 1,
    })),
  ];
}

/** Asks the leaders of all groups for their marks, and calls `done` once. */
export function collectMarks(
  { groups, scheduler }: NodeContext,
  ask: AskNode,
  done: (marks: GroupMarks) => void,
): void {
  const marks = new Map<GroupId, readonly StreamMark[]>(groups.map(({ id }) => [id, []]));
  const awaited = new Set(groups.map(({ summary }) => summary.leader));
  const cancel = scheduler.after(TIMEOUT_MS, () => {
    awaited.clear();
    done(marks);
  });
  for (const node of [...awaited]) {
    ask(["paxos.status", String(node)], {
      resolve: (reply) => {
        if (!awaited.delete(node)) return;
        for (const { group, historyMarks } of readStatus(reply)?.groups ?? []) {
          if (historyMarks !== undefined) marks.set(group, historyMarks);
        }
        if (awaited.size > 0) return;
        cancel();
        done(marks);
      },
    });
  }
}
