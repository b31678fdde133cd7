/**
 * Keeps an agent running that cannot start behind a socket unit. If it exited, the unit would keep accepting
 * connections, and the application would wait without an error.
 */
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { errorMessage } from "../../base/error-message.ts";
import type { Millis } from "../../base/ids.ts";
import { pipeOf } from "../../client/connector/sockets.ts";
import { hasInheritedSockets, type Listeners } from "./listeners.ts";

const RETRY_MS: Millis = 1_000;

/** Repeats `prepare` until it succeeds, and meanwhile answers every connection with the cause. */
export async function prepareOrRefuse<Prepared>(
  listeners: Listeners,
  prepare: () => Promise<Prepared>,
  report: (problem: string) => void,
): Promise<Prepared> {
  if (!hasInheritedSockets()) return prepare();
  let problem = "";
  const refuse = (socket: Socket): void => {
    const pipe = pipeOf(socket.on("error", () => undefined));
    pipe.write(Buffer.from(`-ERR ${problem.replace(/[\r\n]+/g, " ")}\r\n`));
    pipe.close();
  };
  // A reload must not end the process.
  process.on("SIGHUP", () => undefined);
  for (; ; await sleep(RETRY_MS)) {
    try {
      return await prepare();
    } catch (thrown) {
      const before = problem;
      problem = `the agent cannot start: ${errorMessage(thrown as Error)}`;
      if (problem !== before) report(problem);
      await listeners.inherit(refuse);
    }
  }
}
