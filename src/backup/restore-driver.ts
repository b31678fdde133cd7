/** Executes the steps of a restore through a port, with several writes in flight and retries after transient errors. */
import type { GroupId, Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { causeOf, isError } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { RecoveryReport } from "../machine/recovery/steps.ts";
import type { ClusterCopy } from "./copy.ts";
import type { GroupWrite, RestoreOutcome, RestoreTerms } from "./restore-steps.ts";
import { failed, restoreSteps } from "./restore-steps.ts";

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

export function runRestore(
  port: RestorePort,
  copy: ClusterCopy,
  terms: RestoreTerms,
  done: (outcome: RestoreOutcome) => void,
): void {
  new RestoreDriver(port, restoreSteps(copy, terms), done).advance([]);
}

class RestoreDriver {
  readonly #port: RestorePort;
  readonly #steps: ReturnType<typeof restoreSteps>;
  #done: ((outcome: RestoreOutcome) => void) | null;

  constructor(
    port: RestorePort,
    steps: ReturnType<typeof restoreSteps>,
    done: (outcome: RestoreOutcome) => void,
  ) {
    this.#port = port;
    this.#steps = steps;
    this.#done = done;
  }

  advance(reports: readonly RecoveryReport[]): void {
    const { done, value } = this.#steps.next(reports);
    if (done === true) this.#end(value);
    else if (value.kind === "write") this.#writeAll(value.writes[Symbol.iterator]());
    else if (value.kind === "pause") this.#port.after(RETRY_MS, () => this.advance([]));
    else {
      this.#attempt(
        (resolve) => this.#port.readAll({ kind: "recovery-read" }, resolve),
        (replies) =>
          this.advance(replies.map((text) => JSON.parse(text as string) as RecoveryReport)),
      );
    }
  }

  #writeAll(writes: Iterator<GroupWrite>): void {
    let lanes = WRITES_IN_FLIGHT;
    const sendNext = (): void => {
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

  /** Calls `then` once `send` has produced no error. Otherwise the restore ends. */
  #attempt(
    send: (resolve: (replies: readonly Reply[]) => void) => void,
    then: (replies: readonly Reply[]) => void,
    attempt = 1,
  ): void {
    if (this.#done === null) return;
    send((replies) => {
      if (this.#done === null) return;
      const error = replies.find(isError);
      const cause = causeOf(error ?? null)?.type;
      const mayPass = cause === "transient" || cause === "unknown-outcome";
      if (error === undefined) then(replies);
      else if (!mayPass || attempt === ATTEMPTS_MAX) this.#end(failed(error.text));
      else this.#port.after(RETRY_MS, () => this.#attempt(send, then, attempt + 1));
    });
  }

  #end(outcome: RestoreOutcome): void {
    const done = this.#done;
    this.#done = null;
    done?.(outcome);
  }
}
