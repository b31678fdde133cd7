/** Executes the steps of a restore through a port, with several writes in flight and retries after transient errors. */
import type { GroupId, Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { causeOf, isError } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { RestoreReport } from "../machine/restore/steps.ts";
import type { Failure, GroupWrite, Steps } from "./restore-steps.ts";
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
  new RestoreDriver(port, steps, done).advance([]);
}

class RestoreDriver<Result> {
  readonly #port: RestorePort;
  readonly #steps: Steps<Result>;
  readonly #done: (outcome: Result | Failure) => void;
  /** Counts the requests of the steps. After a failure, the other writes of that request are dropped. */
  #request = 0;

  constructor(port: RestorePort, steps: Steps<Result>, done: (outcome: Result | Failure) => void) {
    this.#port = port;
    this.#steps = steps;
    this.#done = done;
  }

  advance(input: readonly RestoreReport[] | StepFailed): void {
    this.#request += 1;
    const { done, value } = this.#resume(input);
    if (done === true) this.#done(value);
    else if (value.kind === "write") this.#writeAll(value.writes[Symbol.iterator]());
    else if (value.kind === "pause") this.#port.after(RETRY_MS, () => this.advance([]));
    else {
      this.#attempt(
        (resolve) => this.#port.readAll({ kind: "recovery-read" }, resolve),
        (replies) =>
          this.advance(replies.map((text) => JSON.parse(text as string) as RestoreReport)),
      );
    }
  }

  #resume(
    input: readonly RestoreReport[] | StepFailed,
  ): ReturnType<Steps<Result | Failure>["next"]> {
    try {
      return input instanceof StepFailed ? this.#steps.throw(input) : this.#steps.next(input);
    } catch (thrown) {
      if (thrown instanceof StepFailed) return { done: true, value: failed(thrown.message) };
      throw thrown;
    }
  }

  #writeAll(writes: Iterator<GroupWrite>): void {
    const request = this.#request;
    let lanes = WRITES_IN_FLIGHT;
    const sendNext = (): void => {
      if (request !== this.#request) return;
      const next = writes.next();
      if (next.done === true) {
        lanes -= 1;
        if (lanes === 0) this.advance([]);
        return;
      }
      const [group, operation] = next.value;
      this.#attempt(
        (resolve) => this.#port.write(group, operation, (reply) => resolve([reply])),
        sendNext,
      );
    };
    for (let lane = 0; lane < WRITES_IN_FLIGHT; lane += 1) sendNext();
  }

  /** Calls `then` once `send` has produced no error. Otherwise the request fails. */
  #attempt(
    send: (resolve: (replies: readonly Reply[]) => void) => void,
    then: (replies: readonly Reply[]) => void,
  ): void {
    const request = this.#request;
    const sendOnce = (attempt: number): void => {
      if (request !== this.#request) return;
      send((replies) => {
        if (request !== this.#request) return;
        const error = replies.find(isError);
        const cause = causeOf(error ?? null)?.type;
        const mayPass = cause === "transient" || cause === "unknown-outcome";
        if (error === undefined) then(replies);
        else if (!mayPass || attempt === ATTEMPTS_MAX) this.advance(new StepFailed(error.text));
        else this.#port.after(RETRY_MS, () => sendOnce(attempt + 1));
      });
    };
    sendOnce(1);
  }
}
