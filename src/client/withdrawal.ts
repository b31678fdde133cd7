/**
 * Cleans up abandoned lock requests in the background: cancels a request that is still queued, and releases a
 * lock that was granted too late.
 *
 * A late grant is released by its token, and only while this client has no other request for the same owner.
 * A frozen node may run a request much later, so the client waits for the reply for as long as the connection
 * stays open.
 */
import { LinkedAbort, unlessAborted, whenAborted } from "./clock.ts";
import type { Late, RawReply } from "./connection.ts";
import { releaseHold, unknownHold } from "./reentrant-holds.ts";
import { ClientClosedError, UnavailableError } from "./errors.ts";
import type { Answer } from "./requester.ts";
import type { Tools } from "./tools.ts";
import { acquireCommand, doing, readReply, type AcquireRequest } from "./acquire-request.ts";

/** The grant of a reentrant request that got no answer; null when the cluster did not count the request. */
export async function counted(
  tools: Tools,
  { keys, settings }: AcquireRequest,
  signal: AbortSignal,
): Promise<Answer | null> {
  const [key = ""] = keys;
  const timeoutMs = tools.settings.requestTimeoutMs;
  const found = await unknownHold(tools, { owner: settings.owner, key }, { timeoutMs, signal });
  if (found === null) return null;
  // The cluster does not know that anybody was told, and may take it back: it is to be renewed first.
  return { reply: [String(found.token), found.remainingMs], sentMs: -Infinity, doubt: true };
}

/**
 * A new request of an owner comes after the end of those that it has given up, which is soon unless no
 * node answers.
 */
export async function turn(
  tools: Tools,
  request: AcquireRequest,
  signal: AbortSignal,
): Promise<void> {
  const { ledger, settings } = tools;
  const { owner } = request.settings;
  // A request that changes the mode comes from a holder, so there is no withdrawal to wait for.
  if (request.settle !== undefined || !ledger.isTaken(owner, request.keys)) return;
  const stop = new LinkedAbort(signal);
  const said = "the previous request has not been withdrawn";
  stop.abortAfter(settings.requestTimeoutMs, new UnavailableError(doing(request), { said }));
  try {
    await ledger.pass(owner, request.keys, stop.signal);
  } finally {
    stop.unlink();
  }
}

/** The result of a request, by whichever attempt. */
export interface Outcome {
  /** The tokens that the caller got, in the order of the keys: the caller releases them. */
  tokens: readonly bigint[];
}

/** The state of a request that was given up. */
interface GivenUp {
  /** Its answer, which may be still to come; undefined where there is none. */
  readonly reply?: Promise<RawReply | undefined>;
  /** True when it may stand in a queue. @default false */
  readonly waits?: boolean;
  /** Set for an answer that may be long in coming, from a node that is frozen. */
  readonly late?: Outcome;
}

/** Gives back what a request that is given up has been granted, or would be; nobody waits for it. */
export async function withdraw(
  tools: Tools,
  request: AcquireRequest,
  given: GivenUp,
): Promise<void> {
  if (request.settle !== undefined) {
    await request.settle();
    return;
  }
  const { ledger } = tools;
  const { keys, settings } = request;
  const { owner, reentrant } = settings;
  const stop = new LinkedAbort();
  // `close()` waits for this, so it has the time of one attempt from then on.
  const unlisten = whenAborted(tools.closing, () => {
    stop.abortAfter(tools.settings.attemptTimeoutMs, new ClientClosedError());
  });
  const { signal } = stop;
  try {
    // Nobody may take what this one has added for what another has, but nor wait for a frozen node.
    const answered =
      reentrant && given.late === undefined ? ledger.ask(owner, keys) : () => undefined;
    let told: RawReply | undefined;
    try {
      told = await unlessAborted(Promise.resolve(given.reply), signal);
      if (reentrant && told !== undefined) await giveBack(tools, request, { told, signal });
    } finally {
      answered();
    }
    if (told === null || (reentrant && told !== undefined)) return;
    const done = await ledger.alone(owner, keys);
    const asked = ledger.ask(owner, keys);
    try {
      const isHeld = keys.every((key) => ledger.count(owner, key) > 0);
      // An owner that holds the lock does not stand in its queue.
      if (told === undefined && given.waits === true && !isHeld) {
        told = await askAgain(tools, request, signal);
      }
      if (reentrant) await giveBack(tools, request, { told: undefined, signal });
      else await giveBack(tools, request, { told, signal, not: given.late?.tokens });
    } finally {
      asked();
      done();
    }
  } finally {
    unlisten();
    stop.end();
  }
}

/**
 * Asks for the same as a request that may stand in the queue of a node that is gone: takes its place
 * there, for a moment only, and is answered with what it was granted. It is not counted.
 */
async function askAgain(
  tools: Tools,
  request: AcquireRequest,
  signal: AbortSignal,
): Promise<RawReply> {
  const once = { ...request, settings: { ...request.settings, reentrant: false } };
  const { reply } = await tools.requester.send("acquiring", acquireCommand(once, 1), {
    keys: request.keys,
    ...leisure(tools, signal),
    late: lateGrant(tools, request, { tokens: [] }),
  });
  return reply;
}

/** How long the cluster is asked when nobody waits, so that a client that is closed asks two nodes. */
function leisure({ settings }: Tools, signal: AbortSignal) {
  const attemptMs = settings.attemptTimeoutMs / 2;
  return { timeoutMs: settings.requestTimeoutMs, attemptMs, signal };
}

/** For the answer to an attempt that was given up: it may be a grant, and the request long over. */
export function lateGrant(
  tools: Tools,
  { keys, together, settings }: AcquireRequest,
  late: Outcome,
): Late {
  return (answer) => {
    const reply = answer.then(
      // The request may have found out by itself that it was counted.
      (told) => (settings.reentrant && told !== null ? undefined : told),
      () => null,
    );
    tools.background(withdraw(tools, { keys, together, settings }, { reply, late }));
  };
}

interface Told {
  /** The answer to the request; undefined where there is none. */
  readonly told: RawReply | undefined;
  readonly signal: AbortSignal;
  /** Tokens that are not given back, in the order of the keys. */
  readonly not?: readonly bigint[] | undefined;
}

/**
 * Releases what the request was granted, and nothing that the owner has by another request of this client: of a
 * reentrant one the one hold that it may have added. The caller must have called `ledger.ask` first.
 */
async function giveBack(
  tools: Tools,
  request: AcquireRequest,
  { told, signal, not }: Told,
): Promise<void> {
  const { ledger, requester, settings } = tools;
  const { owner, reentrant } = request.settings;
  const options = { timeoutMs: settings.requestTimeoutMs, signal };
  const grant = told === undefined ? null : readReply(request, told);
  const tokenOf = async (key: string, index: number): Promise<bigint | undefined> => {
    if (told !== undefined) return grant?.tokens[index];
    if (reentrant) return (await unknownHold(tools, { owner, key }, options))?.token;
    const info = await requester.info(key, leisure(tools, signal));
    return info?.holders.find((holder) => holder.owner === owner)?.token;
  };
  await Promise.all(
    request.keys.map(async (key, index) => {
      if (!reentrant && ledger.count(owner, key) > 0) return;
      const token = await tokenOf(key, index);
      if (token === undefined || token === not?.[index]) return;
      await releaseHold(tools, { owner, key, token, reentrant }, options);
    }),
  );
}
