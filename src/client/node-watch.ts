/**
 * Checks the health of the nodes on which requests are waiting, using a separate connection.
 *
 * A waiting request cannot detect by itself that its node is frozen or partitioned, because the connection
 * stays open.
 */
import type { Endpoint } from "../base/address.ts";
import { pause } from "./clock.ts";
import type { ClientSettings } from "./options.ts";
import type { Requester } from "./requester.ts";
import type { WaitLine } from "./wait-line.ts";

interface Watched {
  /** The lines that wait at the node, each with a key that it waits for: reading it takes a majority. */
  readonly keys: Map<WaitLine, string>;
  readonly stop: AbortController;
}

/** Times in a row that a node cannot read a key before it counts as cut off: an election is shorter. */
const CUT_OFF_AFTER = 2;

export class NodeWatch {
  readonly #settings: ClientSettings;
  readonly #requester: Requester;
  readonly #nodes = new Map<Endpoint, Watched>();

  constructor(settings: ClientSettings, requester: Requester) {
    this.#settings = settings;
    this.#requester = requester;
  }

  /** The answer that `line` waits for; the line is dropped when its node is frozen, gone or cut off. */
  async during<T>(line: WaitLine, key: string, answer: Promise<T>): Promise<T> {
    const { endpoint } = line;
    if (endpoint === null) return answer;
    let watched = this.#nodes.get(endpoint);
    if (watched === undefined) {
      watched = { keys: new Map(), stop: new AbortController() };
      this.#nodes.set(endpoint, watched);
      void this.#run(endpoint, watched);
    }
    const { keys } = watched;
    keys.set(line, key);
    return answer.finally(() => {
      if (keys.delete(line) && keys.size === 0) this.#leave(endpoint, "");
    });
  }

  async #run(endpoint: Endpoint, { keys, stop }: Watched): Promise<void> {
    const { attemptTimeoutMs } = this.#settings;
    let cutOff = 0;
    for (;;) {
      await pause(attemptTimeoutMs / 2, stop.signal);
      if (stop.signal.aborted) return;
      const [key = ""] = keys.values();
      const [pulse, read] = await Promise.allSettled([
        this.#requester.probe(endpoint, ["PING"]),
        this.#requester.probe(endpoint, ["LOCK.TOKEN", key]),
      ]);
      cutOff = read.status === "fulfilled" ? 0 : cutOff + 1;
      if (pulse.status === "rejected") this.#leave(endpoint, "does not reply");
      else if (cutOff >= CUT_OFF_AFTER) this.#leave(endpoint, "is cut off from the other nodes");
    }
  }

  /** Watches the node no more, and drops the lines that still wait there. */
  #leave(endpoint: Endpoint, why: string): void {
    const watched = this.#nodes.get(endpoint);
    if (watched === undefined) return;
    this.#nodes.delete(endpoint);
    watched.stop.abort();
    for (const line of watched.keys.keys()) line.drop(why);
    watched.keys.clear();
  }
}
