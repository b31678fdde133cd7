/** Remembers the agents that have ended without a goodbye, so that an operator learns of a crash or a frozen host. */
import type { ListedAgent } from "../../admin/agents.ts";
import type { Millis } from "../../base/ids.ts";

const KEPT_MS: Millis = 300_000;

/** Further ones replace the oldest. */
const AGENTS_MAX = 1_000;

/** A working agent probes each link at least every ten seconds. */
export const VANISHED_SILENCE_MS: Millis = 15_000;

interface Entry {
  readonly agent: ListedAgent;
  /** When its link last carried anything, and when that link ended. */
  readonly heardAtMs: Millis;
  readonly endedAtMs: Millis;
}

export class VanishedAgents {
  readonly #agents = new Map<string, Entry>();

  add(agent: ListedAgent, heardAtMs: Millis, endedAtMs: Millis): void {
    const agents = this.#agents.set(agent.id, { agent, heardAtMs, endedAtMs });
    const [oldest = ""] = agents.keys();
    if (agents.size > AGENTS_MAX) agents.delete(oldest);
  }

  /** Call this for an agent that has been heard on another link. Only what follows the end of its own proves it alive. */
  heard(id: string | null, atMs: Millis): void {
    if (id !== null && atMs > (this.#agents.get(id)?.endedAtMs ?? Infinity))
      this.#agents.delete(id);
  }

  list(nowMs: Millis): ListedAgent[] {
    for (const [id, { heardAtMs }] of this.#agents)
      if (nowMs - heardAtMs > KEPT_MS) this.#agents.delete(id);
    return Array.from(this.#agents.values(), ({ agent, heardAtMs }) =>
      asVanished(agent, nowMs - heardAtMs),
    );
  }
}

export function asVanished(agent: ListedAgent, silentMs: Millis): ListedAgent {
  return {
    ...agent,
    ...{ node: 0, connections: 0, usableNodes: [], spareAddresses: 0 },
    problem: "it has crashed, frozen or lost its network",
    problemAgeMs: Math.floor(silentMs),
    hasVanished: true,
  };
}
