/** Derives the rate of client commands at each node from the totals that the nodes report. */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { CommandTotals } from "../../router/node-context.ts";

/** A node has nearly all the clients if it receives this fraction of their commands. Idle connections cost nothing. */
const NEARLY_ALL = 0.8;

/** The node that receives nearly all client commands. */
export interface DominantNode {
  readonly node: NodeId;
  readonly commandsPerSecond: number;
  readonly commandsPercent: number;
}

export class CommandRates {
  readonly #readings: { readonly atMs: Millis; readonly totals: CommandTotals }[] = [];

  /** Adds a reading, and drops the readings that are not needed to cover the last `windowMs`. */
  add(totals: CommandTotals, nowMs: Millis, windowMs: Millis): void {
    const readings = this.#readings;
    while (nowMs - (readings[1]?.atMs ?? Infinity) >= windowMs) readings.shift();
    readings.push({ atMs: nowMs, totals });
  }

  /** Returns null if the commands are spread, or if fewer than two nodes report them. */
  dominantNode(): DominantNode | null {
    const rates = this.#rates();
    const total = [...rates.values()].reduce((sum, rate) => sum + rate, 0);
    if (rates.size < 2 || total === 0) return null;
    for (const [node, rate] of rates) {
      if (rate < NEARLY_ALL * total) continue;
      return { node, commandsPerSecond: rate, commandsPercent: Math.round((100 * rate) / total) };
    }
    return null;
  }

  #rates(): Map<NodeId, number> {
    const rates = new Map<NodeId, number>();
    for (const [node, last] of this.#readings.at(-1)?.totals ?? []) {
      let [first, commands] = [last, 0];
      for (const { totals } of this.#readings.toReversed()) {
        const earlier = totals.get(node);
        if (earlier?.boot !== last.boot) continue;
        // CONFIG RESETSTAT restarts the total.
        commands += first.commands - (earlier.commands > first.commands ? 0 : earlier.commands);
        first = earlier;
      }
      if (last.atMs > first.atMs) rates.set(node, (1_000 * commands) / (last.atMs - first.atMs));
    }
    return rates;
  }
}
