/** Decides which server errors can be retried, and converts the others to the client's error classes. */
import { NoAnswer, ServerError } from "./connection.ts";
import {
  DeadlockError,
  LimitDiffersError,
  QueueFullError,
  RefusedError,
  WrongModeError,
} from "./errors.ts";

/** Answers after which the same request may succeed, here or at another node. */
const PASSING = new Set(["TRYAGAIN", "CLUSTERDOWN", "UNKNOWN", "MISCONF", "LOADING"]);

/** True when there was no answer, or the cluster only cannot do it now. */
export function canPass(thrown: unknown): thrown is ServerError | NoAnswer {
  if (!(thrown instanceof ServerError)) return thrown instanceof NoAnswer;
  return (
    PASSING.has(thrown.code) ||
    thrown.isMisdirected ||
    /max number of clients/i.test(thrown.message)
  );
}

/** True when the request may have had its effect although it failed. */
export function mayHaveHappened(thrown: ServerError | NoAnswer): boolean {
  return thrown instanceof NoAnswer ? thrown.sent : thrown.code === "UNKNOWN";
}

/** The error that a user gets for a failure that trying again would not change. */
export function refusal(thrown: unknown, doing: string, keys: readonly string[]): unknown {
  if (!(thrown instanceof ServerError)) return thrown;
  const { code, message } = thrown;
  switch (code) {
    case "DEADLOCK":
      return new DeadlockError(keys, message.slice("DEADLOCK ".length).split(" -> "));
    case "QUEUEFULL":
      return new QueueFullError(keys, message);
    case "WRONGTYPE":
      return new WrongModeError(keys, message);
    case "LIMITDIFFERS":
      return new LimitDiffersError(keys, message);
    default:
      return new RefusedError(doing, message);
  }
}
