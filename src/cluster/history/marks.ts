/** Lets a query find out up to which time a database has the events of each group. See `src/history/README.md`. */
import type { GroupMarks, StreamMark } from "../../base/history-sink.ts";
import type { GroupId, Millis, NodeId } from "../../base/ids.ts";
import { readStatus } from "../../admin/status.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { all, sleep } from "../task.ts";

/** How long to wait for the leaders. A healthy node replies much sooner. */
const TIMEOUT_MS: Millis = 500;

/** How long, and how often, {@link awaitExport} checks. It must end well within the request timeout. */
const EXPORT_WAIT_MS: Millis = 2_000;
const EXPORT_POLL_MS: Millis = 100;

/**
 * Returns a mark for the newest event, and one before the oldest event that each sink has not confirmed. Only a
 * confirmed leader has marks, because another replica may lack the newest events.
 */
export function marksOf(hosted: HostedGroup): StreamMark[] {
  const { outbox, behindSinceMs } = hosted;
  const { stream, sequence, sinks } = outbox;
  if (stream === "" || hosted.ageMs === null) return [];
  const pending = sinks.flatMap(({ confirmed }) => outbox.read(confirmed, 1)?.events ?? []);
  return [
    behindSinceMs === null
      ? { stream, sequence }
      : { stream, sequence, untilMs: Math.max(0, Math.floor(behindSinceMs) - 1) },
    ...pending.map((event) => ({
      stream,
      sequence: event.sequence - 1,
      untilMs: Math.floor(event.wallMs) - 1,
    })),
  ];
}

/** Asks the leader of each group for the positions of its newest and its oldest unconfirmed history events. */
export function* collectMarks({ groups, scheduler }: NodeContext, ask: AskNode): Task<GroupMarks> {
  const marks = new Map<GroupId, readonly StreamMark[]>(groups.map(({ id }) => [id, []]));
  function* collect(node: NodeId): Task {
    const status = readStatus(yield* ask(["paxos.status", String(node)]));
    for (const { group, historyMarks } of status?.groups ?? []) {
      if (historyMarks !== undefined) marks.set(group, historyMarks);
    }
  }
  const leaders = new Set(groups.map(({ summary }) => summary.leader));
  yield* all([...leaders].map(collect), { scheduler, ms: TIMEOUT_MS });
  return marks;
}

/** Waits until all sinks have stored the events that these groups have now. Returns a group that is behind, or null. */
export function* awaitExport(
  context: NodeContext,
  ask: AskNode,
  groups: readonly GroupId[],
): Task<GroupId | null> {
  const endMs = context.clock.monotonicMs() + EXPORT_WAIT_MS;
  const wanted = new Map<GroupId, number>();
  for (; ; yield* sleep(context.scheduler, EXPORT_POLL_MS)) {
    const marks = yield* collectMarks(context, ask);
    const [behind = null] = groups.filter((group) => {
      const sequences = (marks.get(group) ?? []).map(({ sequence }) => sequence);
      if (sequences.length === 0) return true;
      if (!wanted.has(group)) wanted.set(group, Math.max(...sequences));
      return Math.min(...sequences) < (wanted.get(group) ?? Infinity);
    });
    if (behind === null || context.clock.monotonicMs() >= endMs) return behind;
  }
}
