/** Executes the steps of a restore through a port, with several writes in flight and retries after transient errors. */
import type { GroupId, Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { causeOf, isError } from "../base/reply.ts";
import type { RunningTask, Task } from "../base/scheduling/task.ts";
import { all, run, wait } from "../base/scheduling/task.ts";
import type { Operation } from "../machine/operation.ts";
import type { RestoreReport } from "../machine/restore/steps.ts";
import type { Failure, GroupWrite, RestoreRequest, Steps } from "./restore-steps.ts";
import { failed, StepFailed } from "./restore-steps.ts";

const WRITES_IN_FLIGHT = 8;
const RETRY_MS = 100;

/** Enough for a failover even if each attempt fails at once. */
const ATTEMPTS_MAX = 100;

export interface RestorePort {
  /** Runs a linearizable read in every group. */
  readAll(operation: Operation, done: (replies: readonly Reply[]) => void): void;
  write(group: GroupId, operation: Operation, done: (reply: Reply) => void): void;
  after(ms: Millis, run: () => void): void;
}

/** Runs one of the sequences in `restore-steps.ts`. */
export function runSteps<Result>(
  port: RestorePort,
  steps: Steps<Result>,
  done: (outcome: Result | Failure) => void,
): void {
  run(execute(port, steps), done);
}

function* execute<Result>(port: RestorePort, steps: Steps<Result>): Task<Result | Failure> {
  try {
    let step = steps.next([]);
    while (step.done !== true) {
      const result = yield* serve(port, step.value);
      step = result instanceof StepFailed ? steps.throw(result) : steps.next(result);
    }
    return step.value;
  } catch (thrown) {
    if (thrown instanceof StepFailed) return failed(thrown.message);
    throw thrown;
  }
}

function* serve(port: RestorePort, request: RestoreRequest): Task<RestoreReport[] | StepFailed> {
  if (request.kind === "write") return (yield* writeAll(port, request.writes)) ?? [];
  if (request.kind === "pause") {
    yield* pause(port);
    return [];
  }
  const replies = yield* withRetries(port, (done) => port.readAll({ kind: "recovery-read" }, done));
  if (replies instanceof StepFailed) return replies;
  return replies.map((text) => JSON.parse(text as string) as RestoreReport);
}

/** Returns the first failure at once. No write is sent or retried after it. */
function writeAll(port: RestorePort, writes: Iterable<GroupWrite>): Task<StepFailed | null> {
  const queue = writes[Symbol.iterator]();
  let hasFailed = false;
  return wait((finish) => {
    let lanes: RunningTask | null = null;
    function* lane(): Task {
      while (!hasFailed) {
        const next = queue.next();
        if (next.done === true) return;
        const [group, operation] = next.value;
        const result = yield* withRetries(port, (done) =>
          port.write(group, operation, (reply) => done([reply])),
        );
        if (!(result instanceof StepFailed)) continue;
        hasFailed = true;
        lanes?.cancel();
        finish(result);
      }
    }
    lanes = run(all(Array.from({ length: WRITES_IN_FLIGHT }, lane)), () => finish(null));
    // A port may reply synchronously.
    if (hasFailed) lanes.cancel();
  });
}

function* withRetries(
  port: RestorePort,
  send: (done: (replies: readonly Reply[]) => void) => void,
): Task<readonly Reply[] | StepFailed> {
  for (let attempt = 1; ; attempt += 1) {
    const replies = yield* wait(send);
    const error = replies.find(isError);
    if (error === undefined) return replies;
    const cause = causeOf(error)?.type;
    const mayPass = cause === "transient" || cause === "unknown-outcome";
    if (!mayPass || attempt === ATTEMPTS_MAX) return new StepFailed(error.text);
    yield* pause(port);
  }
}

function pause(port: RestorePort): Task {
  return wait((resume) => port.after(RETRY_MS, resume));
}
