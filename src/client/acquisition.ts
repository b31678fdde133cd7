/**
 * Acquires locks: sends the request, waits for the grant, and retries if the reply is lost.
 *
 * - A request that does not wait uses the shared connection.
 * - A request that waits sends `LOCK.ACQUIRE … WAIT` on a dedicated connection. If the node fails, the
 *   request continues on the next node with the same session and owner.
 * - If all dedicated connections are in use, the request polls until one becomes free.
 *
 * The client knows only that a lock was granted some time after the request was sent. If the reply arrives so
 * late that much of the lease may have passed, the client renews the lock before returning it.
 */
import { LinkedAbort, pause, unlessAborted, within } from "./clock.ts";
import { NoAnswer, ServerError, type Late, type RawReply } from "./connection.ts";
import {
  NotAcquiredError,
  PaxlockError,
  RefusedError,
  TooManyWaitsError,
  UnavailableError,
} from "./errors.ts";
import type { LeaseSpan } from "./lease.ts";
import { canPass, mayHaveHappened, refusal } from "./refusals.ts";
import { longestLease, renewAll } from "./renewal.ts";
import type { Answer } from "./requester.ts";
import type { Tools } from "./tools.ts";
import type { WaitLine } from "./wait-line.ts";
import { acquireCommand, doing, readReply, type AcquireRequest } from "./acquire-request.ts";
import { counted, lateGrant, turn, withdraw, type Outcome } from "./withdrawal.ts";

/** A grant of one lock, or of several together. */
export interface Granted extends LeaseSpan {
  /** In the order of the keys. */
  readonly tokens: readonly bigint[];
  /** The line whose session holds a bound lock; null for others. */
  readonly line: WaitLine | null;
}

/** The longest wait that is asked for at once; the rest is asked for when it is over. */
const WAIT_MS_MAX = 24 * 60 * 60 * 1000;

/** A nil this much before its time is no answer to the wait, as a part of what was asked. */
const EARLY_PART = 0.02;

/**
 * How often those who stand in line for a connection ask whether their lock is free, in ms between one
 * and the next of all of them together; and how often one of them does at most.
 */
const IN_LINE_MS = { together: 10, alone: 100 } as const;

/** A node that has not ended a wait after this part of the time for one attempt is not waited for. */
const UNBLOCK_PART = 4;

/** Acquires, or rejects with a typed error and nothing held. */
export async function acquire(tools: Tools, request: AcquireRequest): Promise<Granted> {
  const { waitMs, bind, signal } = request.settings;
  signal?.throwIfAborted();
  if (waitMs === 0 && !bind) return askOnce(tools, request);
  const startMs = tools.clock.nowMs();
  const found =
    tools.lines.free(request.keys[0] ?? "") ?? (await lineOrGrant(tools, request, startMs));
  return "tokens" in found ? found : new Wait(tools, request, found, startMs).run();
}

/**
 * Every line is in use: stands in line for one, and looks meanwhile whether the lock is free, which
 * passes nobody who waits for it.
 *
 * An owner that holds something does not stand in line, for those before it may be waiting for just
 * that: it gets a line beyond the limit.
 */
async function lineOrGrant(
  tools: Tools,
  request: AcquireRequest,
  startMs: number,
): Promise<WaitLine | Granted> {
  const { clock, lines } = tools;
  const { keys, settings } = request;
  const [key = ""] = keys;
  const endMs = startMs + settings.waitMs;
  const stop = new LinkedAbort(settings.signal, tools.closing);
  let turn: Promise<WaitLine> | null = null;
  try {
    for (;;) {
      // A bound lock belongs to the session of its line.
      const granted = settings.bind ? null : await askInLine(tools, request, endMs);
      if (granted !== null) return granted;
      if ([...tools.holdings].some(({ owner }) => owner === settings.owner))
        return lines.extra(key);
      const leftMs = endMs - clock.nowMs();
      if (leftMs <= 0) {
        if (settings.bind) throw new TooManyWaitsError(lines.used);
        throw new NotAcquiredError(keys, clock.nowMs() - startMs);
      }
      turn ??= lines.take(key, stop.signal);
      const restMs = Math.max(IN_LINE_MS.alone, IN_LINE_MS.together * lines.waiting);
      const rest = pause(Math.min(restMs, leftMs), stop.signal).then(() => null);
      const line = await Promise.race([turn, rest]);
      if (line === null) continue;
      turn = null;
      return line;
    }
  } finally {
    // It may have come in this very moment.
    turn?.then((line) => lines.give(line)).catch(() => undefined);
    stop.end();
  }
}

/** Asks once, for no longer than there is time; null when somebody else has it. */
async function askInLine(
  tools: Tools,
  request: AcquireRequest,
  endMs: number,
): Promise<Granted | null> {
  const { attemptTimeoutMs, requestTimeoutMs } = tools.settings;
  const leftMs = Math.max(endMs - tools.clock.nowMs(), attemptTimeoutMs);
  const settings = { ...tools.settings, requestTimeoutMs: Math.min(leftMs, requestTimeoutMs) };
  try {
    return await askOnce(tools, request, { ...tools, settings });
  } catch (thrown) {
    if (thrown instanceof NotAcquiredError) return null;
    throw thrown;
  }
}

/** `hurried` has the caller's time, which may be short; a withdrawal has all the time of a request. */
async function askOnce(tools: Tools, request: AcquireRequest, hurried = tools): Promise<Granted> {
  const { clock, requester, settings } = hurried;
  const startMs = clock.nowMs();
  const stop = new LinkedAbort(request.settings.signal, tools.closing);
  const { signal } = stop;
  const outcome: Outcome = { tokens: [] };
  let asked: Promise<Answer> | null = null;
  let isTold = false;
  try {
    await turn(hurried, request, signal);
    asked = requester.send("acquiring", acquireCommand(request, 0), {
      keys: request.keys,
      timeoutMs: settings.requestTimeoutMs,
      signal,
      late: lateGrant(tools, request, outcome),
      beforeRepeat: request.settings.reentrant
        ? () => counted(hurried, request, signal)
        : undefined,
    });
    const answer = await unlessAborted(asked, signal);
    isTold = true;
    const granted = await confirmed(hurried, request, { ...answer, line: null });
    outcome.tokens = granted?.tokens ?? [];
    if (granted !== null) return granted;
    // An earlier attempt may still be on its way.
    if (answer.doubt) tools.background(withdraw(tools, request, {}));
  } catch (thrown) {
    if (asked !== null && (signal.aborted || isTold || !isAnswer(thrown))) {
      const reply = asked.then((answer) => answer.reply).catch(() => undefined);
      tools.background(withdraw(tools, request, { reply }));
    }
    throw thrown;
  } finally {
    stop.unlink();
  }
  throw new NotAcquiredError(request.keys, clock.nowMs() - startMs);
}

/** One request that waits, over as many connections as it takes. */
class Wait {
  readonly #tools: Tools;
  readonly #request: AcquireRequest;
  readonly #line: WaitLine;
  /** The caller's signal and the end of the client. */
  readonly #stop: LinkedAbort;
  readonly #startMs: number;
  readonly #endMs: number;
  /** When a node answered last, whatever it said. */
  #heardMs: number;
  readonly #outcome: Outcome = { tokens: [] };
  #attempt = 0;
  #doubt = false;
  /** The last request, unless it is known to have come to nothing. */
  #pending: Promise<RawReply> | null = null;

  /** `startMs` is since when the caller waits. */
  constructor(tools: Tools, request: AcquireRequest, line: WaitLine, startMs: number) {
    this.#tools = tools;
    this.#request = request;
    this.#line = line;
    this.#stop = new LinkedAbort(request.settings.signal, tools.closing);
    this.#startMs = startMs;
    this.#endMs = startMs + request.settings.waitMs;
    this.#heardMs = tools.clock.nowMs();
  }

  /** Ends with the line given back, unless its session holds what was granted. */
  async run(): Promise<Granted> {
    try {
      await turn(this.#tools, this.#request, this.#stop.signal);
      let granted: Granted | null = null;
      while (granted === null) granted = await this.#ask();
      this.#outcome.tokens = granted.tokens;
      if (granted.line === null) this.#tools.lines.give(this.#line);
      return granted;
    } catch (thrown) {
      if (this.#doubt || this.#pending !== null) this.#tools.background(this.#withdraw());
      else this.#tools.lines.give(this.#line);
      throw thrown;
    } finally {
      this.#stop.unlink();
    }
  }

  /** One attempt; null when there is to be another. */
  async #ask(): Promise<Granted | null> {
    const { clock } = this.#tools;
    const { bind, reentrant } = this.#request.settings;
    const { signal } = this.#stop;
    signal.throwIfAborted();
    try {
      await unlessAborted(this.#line.connect(), signal);
      this.#heardMs = clock.nowMs();
      const askMs = Math.min(WAIT_MS_MAX, Math.max(0, Math.ceil(this.#endMs - clock.nowMs())));
      const again =
        this.#doubt && reentrant ? await counted(this.#tools, this.#request, signal) : null;
      const sentMs = clock.nowMs();
      const answer = again ?? { sentMs, reply: await this.#call(askMs) };
      this.#heardMs = clock.nowMs();
      const line = bind ? this.#line : null;
      const granted = await confirmed(this.#tools, this.#request, { ...answer, line });
      if (granted !== null) return granted;
      this.#pending = null;
      // The wait was ended by something else than its time: the end of the session, say.
      const early = this.#endMs - clock.nowMs() > Math.max(20, askMs * EARLY_PART);
      if (!early) throw new NotAcquiredError(this.#request.keys, clock.nowMs() - this.#startMs);
      await this.#pause();
    } catch (thrown) {
      if (!(thrown instanceof ServerError || thrown instanceof NoAnswer)) throw thrown;
      this.#pending = null;
      if (!canPass(thrown)) throw refusal(thrown, doing(this.#request), this.#request.keys);
      if (thrown instanceof ServerError) this.#line.turnAway(thrown.message);
      this.#doubt ||= mayHaveHappened(thrown);
      await this.#failed(thrown);
    }
    return null;
  }

  /** Sends the request and waits for its end, for as long as the node is there. */
  async #call(askMs: number): Promise<RawReply> {
    const { nodes, settings } = this.#tools;
    const [key = ""] = this.#request.keys;
    // Group time may stand still in a failover, so the answer may come later than it was asked for.
    const patienceMs = askMs + settings.requestTimeoutMs;
    this.#pending = this.#line.call(acquireCommand(this.#request, askMs), patienceMs, this.#late());
    return nodes.during(this.#line, key, unlessAborted(this.#pending, this.#stop.signal));
  }

  /** A node that was left may go on, and let the request wait that it had got: it is ended there, too. */
  #late(): Late {
    const { closing, requester, settings } = this.#tools;
    const { endpoint, clientId } = this.#line;
    const given = lateGrant(this.#tools, this.#request, this.#outcome);
    const command = ["CLIENT", "UNBLOCK", clientId];
    const end = async (signal: AbortSignal): Promise<void> => {
      // A node that answers twice has read the request before; one that has started anew may have given
      // the number to another client.
      for (let answers = 0; answers < 2;) {
        await pause(settings.attemptTimeoutMs, signal);
        if (signal.aborted || endpoint === null) return;
        if ((await requester.probe(endpoint, command).catch(() => null)) !== null) answers += 1;
      }
    };
    return (answer) => {
      given(answer);
      const stop = new LinkedAbort(closing);
      const ended = (): void => stop.end();
      answer.then(ended, ended);
      void end(stop.signal);
    };
  }

  /** No answer, or one that will pass: waits a moment, or gives up. */
  async #failed(thrown: ServerError | NoAnswer): Promise<void> {
    const { clock, settings } = this.#tools;
    const { waitMs } = this.#request.settings;
    const nowMs = clock.nowMs();
    const isLost = thrown instanceof NoAnswer && thrown.sent;
    // A node that kept the request for long before it was lost was there until then.
    if (isLost) this.#heardMs = nowMs;
    // A request for a bound lock waits for an answer even with `waitMs: 0`, but for the time of a request in all.
    const sinceMs = waitMs === 0 ? this.#startMs : this.#heardMs;
    const isSilent = !isLost && nowMs - sinceMs >= settings.requestTimeoutMs;
    const isOver = waitMs > 0 && nowMs >= this.#endMs;
    // Without a node that has looked at it, nobody knows whether the lock is free.
    const isLookedAt = isLost || (thrown instanceof ServerError && thrown.code === "TRYAGAIN");
    if (isSilent || (isOver && !isLookedAt)) {
      throw new UnavailableError(doing(this.#request), { said: thrown.message });
    }
    if (isOver) throw new NotAcquiredError(this.#request.keys, nowMs - this.#startMs);
    await this.#pause();
  }

  async #pause(): Promise<void> {
    const { clock, dialer } = this.#tools;
    const leftMs = Math.max(0, this.#endMs - clock.nowMs());
    const forMs = dialer.pauseMs(this.#attempt);
    this.#attempt += 1;
    const { waitMs } = this.#request.settings;
    await pause(waitMs === 0 ? forMs : Math.min(forMs, leftMs), this.#stop.signal);
  }

  async #withdraw(): Promise<void> {
    const { settle } = this.#request;
    if (settle === undefined) {
      await withdraw(this.#tools, this.#request, { reply: this.#end(), waits: true });
      return;
    }
    await settle();
    this.#line.drop("is no longer used for waiting");
    this.#tools.lines.give(this.#line);
  }

  /** Ends what the node still waits for, and gives back the line. Undefined without an answer. */
  async #end(): Promise<RawReply | undefined> {
    const { lines, requester, settings } = this.#tools;
    const { endpoint, clientId } = this.#line;
    let reply: RawReply | undefined;
    if (this.#pending !== null && endpoint !== null && clientId !== "") {
      const unblocked = requester.probe(endpoint, ["CLIENT", "UNBLOCK", clientId]);
      // The line must not be used again before both have come: the next wait would be ended.
      const both = Promise.all([this.#pending, unblocked]).then(([answer]) => answer);
      const patienceMs = settings.attemptTimeoutMs / UNBLOCK_PART;
      const silence = (): Error => new NoAnswer("the wait could not be cancelled", true);
      reply = await within(both, patienceMs, silence).catch(() => undefined);
    }
    // An answer that is still to come would be taken for that of the next request.
    if (reply === undefined) this.#line.drop("is no longer used for waiting");
    lines.give(this.#line);
    // Nothing came of the last attempt, but one before it may still stand in the queue for a frozen node.
    return reply === null && this.#doubt ? undefined : reply;
  }
}

/**
 * The grant as it may be handed out; null where there is none. One whose lease may be over for the
 * most part is renewed first, and is none if that finds that it has ended.
 */
async function confirmed(
  tools: Tools,
  request: AcquireRequest,
  answer: Pick<Answer, "reply" | "sentMs"> & { readonly line: WaitLine | null },
): Promise<Granted | null> {
  const grant = readReply(request, answer.reply);
  if (grant === null) return null;
  const { sentMs, line } = answer;
  const { tokens, remainingMs } = grant;
  const elapsedMs = tools.clock.nowMs() - sentMs;
  if (elapsedMs <= remainingMs / 3) return { tokens, remainingMs, sentMs, line };
  const { keys } = request;
  const { owner, ttlMs } = request.settings;
  const withinMs = Math.min(tools.settings.requestTimeoutMs, ttlMs || remainingMs);
  const renew = async (leaseMs: number) =>
    renewAll(tools, { keys, tokens, owner, ttlMs: leaseMs }, withinMs);
  const span = await renew(ttlMs).catch(async (thrown: unknown) => {
    const longestMs =
      thrown instanceof RefusedError ? await longestLease(tools, keys, withinMs) : Infinity;
    // It was granted when leases had become shorter than this one.
    if (longestMs === Infinity) throw thrown;
    return renew(longestMs);
  });
  return span === null ? null : { tokens, line, ...span };
}

/** True when the cluster has said that nothing was granted. */
function isAnswer(thrown: unknown): boolean {
  return thrown instanceof PaxlockError && !["UNAVAILABLE", "CLIENT_CLOSED"].includes(thrown.code);
}
