/** Orders an agent's addresses: by their source, then by clear differences in distance, and then at random. */
import type { Millis } from "../base/ids.ts";
import { marginOf } from "./distance.ts";

/** The fields of a `Target` that decide its place. */
interface Ranked {
  readonly tier: number;
  ring: number;
  readonly rank: number;
  readonly distanceMs: Millis | null;
}

/** One link is in use. The others are ready, because a TLS handshake during a failover would cost the nodes too much. */
export const LINKS_WANTED = 3;

export function inOrderOfPreference<Each extends Ranked>(targets: readonly Each[]): Each[] {
  assignRings(targets);
  const sorted = [...targets].sort(
    (one, other) => one.tier - other.tier || one.ring - other.ring || one.rank - other.rank,
  );
  // The nearest nodes probably share a zone, and can fail together. The last link therefore leads to another ring.
  const [first] = sorted;
  const outer = sorted.findIndex(({ tier, ring }) => tier === first?.tier && ring > first.ring);
  if (outer >= LINKS_WANTED) sorted.splice(LINKS_WANTED - 1, 0, ...sorted.splice(outer, 1));
  return sorted;
}

/** Each ring has the nearest remaining target, and those that are not clearly farther. */
function assignRings(targets: readonly Ranked[]): void {
  let rest = targets
    .flatMap((target) => (target.distanceMs === null ? [] : { target, ms: target.distanceMs }))
    .sort((one, other) => one.ms - other.ms);
  for (let ring = 0; rest[0] !== undefined; ring += 1) {
    const [{ ms: nearestMs, target: nearest }] = rest;
    // A target joins a nearer ring only within half the margin, so that a distance at the margin does not flap.
    const inside = rest.filter(
      ({ target, ms }) =>
        ms - nearestMs <= marginOf(nearestMs) / (target.ring > nearest.ring ? 2 : 1),
    );
    for (const { target } of inside) target.ring = ring;
    rest = rest.filter((each) => !inside.includes(each));
  }
}
