/** What the fair queue promises, checked on the commands of a finished {@link QueueRun}. */
import {
  ALONE_WINDOW_MS,
  DELAY_MS_MAX,
  VERY_LONG_MS,
} from "../../../src/server/admission/command-queue.ts";
import { CHEAP_MS, SHARED_WINDOW_MS } from "../../../src/server/admission/measured-work.ts";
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

/** A node notices within this time that it is its turn. */
const TURN_MS = ALONE_WINDOW_MS + 20;

/**
 * A node with no unanswered command starts a waiting one, unless its flow pauses after a long command for other flows. A
 * script that the node has not run yet counts as long, so it also waits for the turns of the other nodes.
 */
export function checkNoIdling({ sent, shape }: QueueRun): void {
  const isShared = new Set(shape.loads.map(({ flow }) => flow)).size > 1;
  const pausing = new Set(isShared ? shape.loads.filter(isLong).map(({ flow }) => flow) : []);
  const started = sent.filter(({ startedMs }) => startedMs < Infinity);
  started.sort((one, other) => one.startedMs - other.startedMs);
  /** When each node has first answered a command of each load. */
  const answers = new Map<Load, Record<number, number>>();
  const busyUntilMs = new Map<number, number>();
  for (const { load, node, sentMs, startedMs, answeredMs } of started) {
    const untilMs = busyUntilMs.get(node) ?? 0;
    const ownAnswers = answers.get(load) ?? {};
    const isNew =
      isShared && (load.isUnique === true || startedMs < (ownAnswers[node] ?? Infinity) + TURN_MS);
    const turnAtMs = isNew ? Math.max(0, ...Object.values(ownAnswers)) + TURN_MS : 0;
    if (isNew) ownAnswers[node] = Math.min(answeredMs, ownAnswers[node] ?? Infinity);
    answers.set(load, ownAnswers);
    const idleMs = startedMs - Math.max(sentMs + (isNew ? TURN_MS : 0), untilMs, turnAtMs);
    if (idleMs > REACTION_MS + (pausing.has(load.flow) ? DELAY_MS_MAX : 0))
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
  const furtherMs = shape.loads.reduce((sum, { workMs }) => sum + CHEAP_MS + workMs, 0);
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

/** A flow has one very long command at a time in the whole cluster, also in its first burst. */
export function checkTurns({ sent }: QueueRun): void {
  const long = sent.filter(
    ({ load, startedMs }) => load.workMs > VERY_LONG_MS && startedMs < Infinity,
  );
  long.sort((one, other) => one.startedMs - other.startedMs);
  for (const [index, { node, startedMs }] of long.entries()) {
    if (startedMs < (long[index - 1]?.answeredMs ?? 0))
      throw new Violation("very long commands take turns", `node ${node} at ${startedMs}`);
  }
}
