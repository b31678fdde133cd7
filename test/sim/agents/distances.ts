/** Puts each agent on the host of one node, and checks that it uses that node. */
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { Violation } from "../checkers/checker.ts";
import type { Theme } from "./scenario.ts";

/**
 * The time in which an agent reaches its nearest node: from its start, and once a failed node works again.
 *
 * Allowed by failover.md: "returns to it within half a minute"
 */
export const NEAREST_MS = { start: 4_000, back: 30_000 };

export interface Place {
  readonly home: NodeId;
  /** What the way to any other node adds to the round trip. */
  readonly farMs: number;
}

/** Returns null if all nodes are equally near. The limits on pauses in the other themes assume that. */
export function drawPlace(random: Prng, theme: Theme, nodes: readonly NodeId[]): Place | null {
  if (theme !== "nearest" && !(theme === "chaos" && random.chance(1, 4))) return null;
  return { home: random.pick(nodes), farMs: random.pick([2, 30]) };
}

export function addedMs(place: Place | null, node: NodeId): number {
  return place === null || place.home === node ? 0 : place.farMs;
}

interface Placed {
  readonly place: Place | null;
  readonly node: NodeId;
  readonly switches: number;
}

export function strayAgent(hosts: readonly Placed[]): string | null {
  const index = hosts.findIndex(({ place, node }) => node !== place?.home);
  return index < 0 ? null : `agent ${index} uses node ${hosts[index]?.node}`;
}

export function checkNearest(hosts: readonly Placed[], switchesMax: number): void {
  const switches = Math.max(...hosts.map((host) => host.switches));
  const problem =
    switches > switchesMax ? `an agent has switched ${switches} times` : strayAgent(hosts);
  if (problem !== null) throw new Violation("an agent settles on its nearest node", problem);
}
