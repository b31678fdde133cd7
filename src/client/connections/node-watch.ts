/**
 * Checks the health of the nodes on which requests are waiting, using a separate connection.
 *
 * A waiting request cannot detect by itself that its node is frozen or partitioned, because the connection
 * stays open.
 */
import type { Endpoint } from "../../base/address.ts";
import { pause } from "../clock.ts";
import type { Dialer } from "./dialer.ts";
import { classify } from "../requests/failures.ts";
import type { Requester } from "../requests/requester.ts";
import type { WaitLine } from "../requests/wait-line.ts";

interface Watched {
  readonly lines: Set<WaitLine>;
  readonly stop: AbortController;
}

/** A node counts as partitioned after this many failed reads in a row. An election takes less time. */
const FAILED_READS_MAX = 2;

export class NodeWatch {
  readonly #dialer: Dialer;
  readonly #requester: Requester;
  readonly #nodes = new Map<Endpoint, Watched>();

  constructor(dialer: Dialer, requester: Requester) {
    this.#dialer = dialer;
    this.#requester = requester;
  }

  /** Waits for `reply`. Closes the waiting connection if its node is frozen, down or partitioned. */
  async during<T>(line: WaitLine, reply: Promise<T>): Promise<T> {
    const { endpoint } = line;
    if (endpoint === null) return reply;
    let watched = this.#nodes.get(endpoint);
    if (watched === undefined) {
      watched = { lines: new Set(), stop: new AbortController() };
      this.#nodes.set(endpoint, watched);
      void this.#run(endpoint, watched);
    }
    const { lines } = watched;
    lines.add(line);
    return reply.finally(() => {
      if (lines.delete(line) && lines.size === 0) this.#leave(endpoint, "");
    });
  }

  async #run(endpoint: Endpoint, { lines, stop }: Watched): Promise<void> {
    const { clock, settings } = this.#dialer;
    const timeoutMs = (): number => Math.max(...[...lines].map((line) => line.timeoutMs));
    const fails = async (...args: string[]): Promise<boolean> =>
      this.#requester.probe(endpoint, args, timeoutMs()).then(
        () => false,
        (thrown: unknown) => classify(thrown).retry === "elsewhere",
      );
    for (let failedReads = 0; ;) {
      await pause(clock, settings.attemptTimeoutMs / 2, stop.signal);
      const [line] = lines;
      if (line === undefined) return;
      // A read needs a majority.
      const [isDown, isCutOff] = await Promise.all([fails("PING"), fails("LOCK.TOKEN", line.key)]);
      failedReads = isCutOff ? failedReads + 1 : 0;
      if (stop.signal.aborted) return;
      if (isDown) this.#leave(endpoint, "does not reply");
      else if (failedReads >= FAILED_READS_MAX) this.#leave(endpoint, "is cut off from the others");
    }
  }

  /** Stops watching the node, and closes the connections that still wait there. */
  #leave(endpoint: Endpoint, reason: string): void {
    const watched = this.#nodes.get(endpoint);
    if (watched === undefined) return;
    this.#nodes.delete(endpoint);
    watched.stop.abort();
    for (const line of watched.lines) line.failOver(reason);
    watched.lines.clear();
  }
}
