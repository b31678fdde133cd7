/** Checks that blocking pops keep their order if elements arrive while their streams switch. */
import type { Agent } from "../../../src/agent/agent.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { Violation } from "../checkers/checker.ts";
import type { SimProcess } from "../host/process.ts";
import type { SimNode } from "../sim-node.ts";
import type { Command, Result } from "./connection.ts";
import { AppConnection } from "./connection.ts";

interface Host {
  readonly agent: Agent;
  readonly process: SimProcess;
}

/** One list gets its elements at each of these times after a switch has begun. */
const PUSH_DELAYS_MS = [0, 1, 2, 4, 8, 50, 300];

const PREFIX = "{jobs}line";
const ELEMENTS = ["first", "second", "third"];

export class PopOrder {
  readonly #hosts: readonly Host[];
  readonly #login: Command;
  readonly #random: Prng;
  #unpushedMs: readonly number[] = [];
  #pending = 0;

  constructor(hosts: readonly Host[], login: Command, random: Prng) {
    this.#hosts = hosts;
    this.#login = login;
    this.#random = random;
  }

  get unrest(): string | null {
    return this.#pending > 0 ? "a queued pop has no element" : null;
  }

  /** Queues the waiters of each list, one after another. */
  queue(nodes: readonly SimNode[], until: (unrest: () => string | null) => void): void {
    const queued = (): number =>
      nodes
        .flatMap(({ core }) => [...(core?.locks.blocked.waits.values() ?? [])])
        .filter(({ key, isQueued }) => isQueued && key.startsWith(PREFIX)).length;
    for (const element of ELEMENTS) {
      for (const key of PUSH_DELAYS_MS.map((ms) => PREFIX + ms)) {
        this.#send(0, ["BLPOP", key, "0"], (result) => {
          if (Array.isArray(result) && result[1] === element) return;
          const what = `the ${element} waiter of ${key} got ${JSON.stringify(result)}`;
          throw new Violation("blocking pops keep their order", what);
        });
      }
      until(() => (queued() === this.#pending ? null : "a pop is not queued"));
    }
    this.#unpushedMs = PUSH_DELAYS_MS;
  }

  /** Only the first call after {@link queue} has an effect. */
  push(): void {
    for (const ms of this.#unpushedMs) this.#send(ms, ["RPUSH", PREFIX + ms, ...ELEMENTS]);
    this.#unpushedMs = [];
  }

  #send(delayMs: number, command: Command, check?: (result: Result) => void): void {
    const { agent, process } = this.#random.pick(this.#hosts);
    const owner = { name: "line", message: () => undefined, closed: () => undefined };
    this.#pending += 1;
    process.post(delayMs * 1000, () => {
      const connection = new AppConnection(owner, agent, process, this.#random);
      connection.send([this.#login, command], ([, result]) => {
        this.#pending -= 1;
        connection.close();
        check?.(result);
      });
    });
  }
}
