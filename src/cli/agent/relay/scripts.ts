/** Remembers the application's scripts, so that EVALSHA works on a server that has never seen them. */
import { createHash } from "node:crypto";
import type { Command, Upstream } from "./upstream.ts";

/** Further scripts get NOSCRIPT after a move, as after a restart of Redis. */
const BYTES_MAX = 4 * 1024 * 1024;

export class Scripts {
  readonly #bodies = new Map<string, string>();
  readonly #known = new Set<string>();
  #bytes = 0;

  /** Returns the command to send. `name` is in lower case. */
  forServer(name: string, command: Command, { scripts }: Upstream): Command {
    const [, first = "", second = ""] = command;
    if (name === "eval") this.#add(first);
    else if (name === "script" && first.toLowerCase() === "load") this.#add(second);
    if (name !== "evalsha" || scripts.has(first)) return command;
    const body = this.#bodies.get(first.toLowerCase());
    if (body === undefined) return command;
    scripts.add(first);
    return ["EVAL", body, ...command.slice(2)];
  }

  #add(body: string): void {
    if (this.#known.has(body) || this.#bytes + body.length > BYTES_MAX) return;
    this.#bytes += body.length;
    this.#known.add(body);
    this.#bodies.set(createHash("sha1").update(body, "latin1").digest("hex"), body);
  }
}
