/** Takes the majority away, and checks that the agents then look like a stopped Redis. */
import type { Agent } from "../../../src/agent/agent.ts";
import { AGENT_OUTAGE_MS } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import { Violation } from "../checkers/checker.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../host/process.ts";
import type { Command, Result } from "./connection.ts";
import { AppConnection } from "./connection.ts";

export const OUTAGE_FAULTS = ["power-loss", "freeze", "isolate", "cut-from-peers"] as const;

/** The time in which an agent must notice an outage, and the time that the cluster may take to recover from it. */
const NOTICE_MS = 4_000;
const RECOVERY_MS = 2_000;

const WRITES = 12;

export interface OutageParts {
  readonly events: EventQueue;
  readonly hosts: readonly { readonly agent: Agent; readonly process: SimProcess }[];
  readonly login: Command;
  readonly random: Prng;
}

export class Outage {
  readonly forMs: number;
  readonly #parts: OutageParts;
  #pending = 0;
  /** The keys of the writes whose connections have closed without a reply. A library would resend those. */
  readonly #unanswered: string[] = [];

  constructor(parts: OutageParts) {
    this.#parts = parts;
    this.forMs = parts.random.pick([2_500, 6_000, 8_000, 8_000, 18_000]);
  }

  get unrest(): string | null {
    return this.#pending > 0 ? "a request of the outage has no result" : null;
  }

  /** Sends requests throughout an outage that begins in `delayMs`. */
  schedule(delayMs: number): void {
    const { events, random } = this.#parts;
    const endMs = events.nowMs + delayMs + this.forMs;
    for (let index = 0; index < WRITES; index += 1) {
      const key = `{outage}${index}`;
      const atMs = random.below(random.pick([NOTICE_MS, this.forMs]));
      const mustSucceed = this.forMs + RECOVERY_MS <= atMs + AGENT_OUTAGE_MS;
      this.#send(delayMs + atMs, ["INCR", key], (result) => {
        if (result === undefined) this.#unanswered.push(key);
        const isAllowed = result === undefined || (atMs < NOTICE_MS && isCode(result, "UNKNOWN"));
        return result === 1 || (!mustSucceed && isAllowed);
      });
    }
    if (this.forMs <= NOTICE_MS) return;
    this.#send(delayMs + NOTICE_MS, ["PING"], (result) =>
      events.nowMs < endMs
        ? result === undefined
        : this.forMs < NOTICE_MS + AGENT_OUTAGE_MS && result === "PONG",
    );
    this.#send(delayMs + NOTICE_MS, ["PAXOS.HEALTH"], (result) => isCode(result, "CLUSTERDOWN"));
  }

  /** Call this once the cluster works again. */
  audit(): void {
    for (const key of this.#unanswered) this.#send(0, ["GET", key], (result) => result === null);
  }

  /** The connection logs in at once, and is then idle for `delayMs`. A health check needs no login. */
  #send(delayMs: number, command: Command, isCorrect: (result: Result) => boolean): void {
    const { hosts, login, random } = this.#parts;
    const { agent, process } = random.pick(hosts);
    const owner = { name: "outage", message: () => undefined, closed: () => undefined };
    const connection = new AppConnection(owner, agent, process, random);
    const send = (): void =>
      connection.send([command], ([result]) => {
        this.#pending -= 1;
        connection.close();
        if (isCorrect(result)) return;
        throw new Violation(
          "an agent without a majority looks like a stopped Redis",
          `${command.join(" ")} after ${delayMs} ms of ${this.forMs} got ${JSON.stringify(result)}`,
        );
      });
    const sendLater = (): void => void process.post(delayMs * 1000, send);
    this.#pending += 1;
    if (command[0] === "PAXOS.HEALTH") sendLater();
    else process.post(0, () => connection.send([login], sendLater));
  }
}

function isCode(result: Result, code: string): boolean {
  return result !== undefined && isErrorReply(result) && result.text.startsWith(code);
}
