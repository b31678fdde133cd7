/** What the fair queue promises, checked on the commands of a finished {@link QueueRun}. */
import {
  PAUSE_MS_MAX,
  RESERVED_MS,
  SHARED_WINDOW_MS,
} from "../../../src/server/tenants/command-queue.ts";
import { Violation } from "../checkers/checker.ts";
import type { Load, QueueRun, Sent } from "./queue-run.ts";

/** Estimates and reports have settled after this time. */
export const SETTLED_MS = 1_500;

/** A node notices room within this time. */
const REACTION_MS = 6;

const isLong = ({ workMs }: Load): boolean => workMs > SHARED_WINDOW_MS;

/** Flows that always have commands waiting get the same work, however many clients they have. */
export function checkFairness({ sent, shape }: QueueRun, busy: readonly Load[]): void {
  const isInRange = ({ startedMs }: Sent): boolean =>
    startedMs > SETTLED_MS && startedMs < shape.durationMs;
  const works = busy.map(
    (load) => load.workMs * sent.filter((one) => one.load === load && isInRange(one)).length,
  );
  if (Math.min(...works) < 0.8 * Math.max(...works))
    throw new Violation("busy flows get equal work", `${works.map(Math.round).join(", ")} ms`);
}

/** A node with no unanswered command starts a waiting one, unless its flow pauses after a long command for other flows. */
export function checkNoIdling({ sent, shape }: QueueRun): void {
  const isShared = new Set(shape.loads.map(({ flow }) => flow)).size > 1;
  const pausing = new Set(isShared ? shape.loads.filter(isLong).map(({ flow }) => flow) : []);
  const started = sent.filter(({ startedMs }) => startedMs < Infinity);
  started.sort((one, other) => one.startedMs - other.startedMs);
  const busyUntilMs = new Map<number, number>();
  for (const { load, node, sentMs, startedMs, answeredMs } of started) {
    const untilMs = busyUntilMs.get(node) ?? 0;
    const idleMs = startedMs - Math.max(sentMs, untilMs);
    if (idleMs > REACTION_MS + (pausing.has(load.flow) ? PAUSE_MS_MAX : 0))
      throw new Violation("no node idles while work waits", `node ${node}, ${idleMs} ms`);
    busyUntilMs.set(node, Math.max(untilMs, answeredMs));
  }
}

/**
 * Every command starts unless its client has left, and then it never does. A light load waits at most twice, for its
 * turn and in the log, for each node's window and one further command per load.
 */
export function checkNoStarvation({ sent, shape, nodes }: QueueRun, light: readonly Load[]): void {
  const name = "no command starves";
  const furtherMs = shape.loads.reduce((sum, { workMs }) => sum + RESERVED_MS + workMs, 0);
  const waitMsMax = 2 * (shape.roundTripMs + shape.nodes * (SHARED_WINDOW_MS + furtherMs));
  for (const { load, sentMs, startedMs, answeredMs, leftMs } of sent) {
    if ((startedMs === Infinity) === (leftMs === Infinity))
      throw new Violation(name, `sent at ${sentMs}, started at ${startedMs}, left at ${leftMs}`);
    const waitMs = Math.min(answeredMs, leftMs) - sentMs;
    if (light.includes(load) && sentMs > SETTLED_MS && waitMs > waitMsMax)
      throw new Violation(name, `flow ${load.flow} waited ${waitMs} ms, more than ${waitMsMax}`);
  }
  for (const { flows } of nodes) {
    for (const { id, queued } of flows.all())
      if (queued !== 0) throw new Violation(name, `flow ${id} still has ${queued} queued`);
  }
}
