/**
 * The attempts of one non-blocking request.
 *
 * A timeout cannot tell a dead connection from a slow cluster. An overdue attempt therefore stays in flight while the
 * next one is made, and the first reply to any of them is the result. A newer attempt may thus take effect after the
 * caller has that result, until the acquisition's next request makes it stale.
 */
import { formatEndpoint, type Endpoint } from "../../base/address.ts";
import { within } from "../clock.ts";
import type { Connection } from "../connections/connection.ts";
import type { Dialer } from "../connections/dialer.ts";
import { classify, NoAnswer, TimedOut } from "./failures.ts";
import type { RawReply } from "../connections/link.ts";
import type { SharedConnections } from "../connections/shared-connections.ts";

type Call = (args: readonly string[]) => Promise<RawReply>;

/** Makes one attempt with `call`. Used for requests whose arguments differ between attempts. */
export type Command = (call: Call) => Promise<RawReply>;

export interface Answer {
  readonly reply: RawReply;
  /** The time just before the answered attempt was sent. */
  readonly sentMs: number;
  /** True if an unanswered attempt may have taken effect. */
  readonly doubt: boolean;
  /** True if such an attempt may have been sent before the answered one. */
  readonly isRepeat: boolean;
}

export type TimedReply = Pick<Answer, "reply" | "sentMs">;

interface Attempt {
  readonly sentMs: number;
  /** Fails the call in flight. */
  reject: (error: Error) => void;
}

export class Attempts {
  /** True once the request has its result. No further attempt is sent. */
  isOver = false;
  readonly #dialer: Dialer;
  readonly #connections: SharedConnections;
  readonly #command: Command;
  readonly #inFlight = new Map<Attempt, Promise<Answer>>();
  /** The number of attempts that have taken effect, or may do so. */
  #effective = 0;
  #finish: (result: Promise<Answer>) => void = () => undefined;

  constructor(dialer: Dialer, connections: SharedConnections, command: Command) {
    this.#dialer = dialer;
    this.#connections = connections;
    this.#command = command;
  }

  get mayHaveRun(): boolean {
    return this.#effective > 0;
  }

  /** Runs `retry`, which calls {@link make}. Settles like it, unless an overdue attempt has a final result first. */
  async run(retry: () => Promise<Answer>): Promise<Answer> {
    try {
      return await new Promise<Answer>((resolve, reject) => {
        this.#finish = resolve;
        retry().then(resolve, reject);
      });
    } finally {
      this.isOver = true;
      // The command must count its unanswered attempts before the caller acts on the result.
      if (this.#inFlight.size > 0) {
        for (const attempt of this.#inFlight.keys()) abandon(attempt);
        await Promise.allSettled(this.#inFlight.values());
      }
    }
  }

  /** Makes an attempt, and waits for it for `timeoutMs`. Rejects with `NoAnswer` or `ServerError`. */
  async make(endpoint: Endpoint, timeoutMs: number): Promise<Answer> {
    const { clock, settings } = this.#dialer;
    const startMs = clock.nowMs();
    for (const old of this.#inFlight.keys()) {
      if (startMs - old.sentMs >= settings.requestTimeoutMs) abandon(old);
    }
    const missing = (what: string): string =>
      `${formatEndpoint(endpoint)}: no ${what} within ${Math.round(timeoutMs)} ms`;
    const noConnection = () => new TimedOut(missing("connection"), false);
    const connection =
      this.#connections.find(endpoint) ??
      (await within(clock, this.#connections.open(endpoint), timeoutMs, noConnection));
    if (this.isOver) throw new NoAnswer("the request has ended", false);
    const attempt: Attempt = { sentMs: clock.nowMs(), reject: () => undefined };
    const result = this.#send(connection, attempt);
    this.#inFlight.set(attempt, result);
    return within(clock, result, Math.max(1, startMs + timeoutMs - attempt.sentMs), () => {
      this.#connections.retire(connection);
      void this.#awaitOverdue(result);
      return new TimedOut(missing("reply"), true);
    });
  }

  async #awaitOverdue(result: Promise<Answer>): Promise<void> {
    try {
      await result;
    } catch (thrown) {
      if (classify(thrown).retry !== "never") return;
    }
    this.isOver = true;
    this.#finish(result);
  }

  async #send(connection: Connection, attempt: Attempt): Promise<Answer> {
    const call: Call = (args) =>
      new Promise((resolve, reject) => {
        if (this.isOver) throw new NoAnswer("the attempt was abandoned", false);
        attempt.reject = reject;
        connection.call(args, Infinity).then(resolve, reject);
      });
    const isFirst = this.#effective === 0;
    this.#effective += 1;
    try {
      const reply = await this.#connections.use(connection, this.#command(call));
      const doubt = this.#effective > 1;
      return { reply, sentMs: attempt.sentMs, doubt, isRepeat: doubt && !isFirst };
    } catch (thrown) {
      if (!classify(thrown).mayHaveRun) this.#effective -= 1;
      throw thrown;
    } finally {
      this.#inFlight.delete(attempt);
    }
  }
}

function abandon({ reject }: Attempt): void {
  reject(new NoAnswer("the attempt was abandoned", true));
}
