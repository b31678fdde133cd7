/**
 * The feature level of a new cluster in which a member has not started yet.
 *
 * The level normally rises only when every member has announced its release. Lock clients need numbered requests, so
 * the leaders of a new cluster soon stop waiting. This is safe, because the handshake rejects a member whose release
 * turns out to be too old. The level rises no further than needed, so that any release since 0.6.0 can still join.
 */
import type { Millis } from "../base/ids.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { PeerContext } from "./context.ts";

export const BOOTSTRAP_LEVEL = FEATURES.numberedRequests;

/** How long a leader waits for the missing members. Clients retry for longer than this. */
export const BOOTSTRAP_WAIT_MS: Millis = 3_000;

/** Returns the level that may be used without the missing members, or 0 if the cluster must wait for them. */
export function bootstrapLevel(
  { self, members, outbound }: PeerContext,
  releaseLevel: number,
): number {
  const { pin } = outbound;
  // Another group may already have taken this step.
  if (!pin.isNewCluster) return pin.isInUse(BOOTSTRAP_LEVEL) ? BOOTSTRAP_LEVEL : 0;
  // `--hold-feature-level` would prevent a second step to the level that it names.
  let level = Math.min(releaseLevel, pin.level === Infinity ? BOOTSTRAP_LEVEL : pin.level);
  for (const { id } of members) {
    if (id !== self && outbound.hasMet(id)) level = Math.min(level, outbound.featureLevelOf(id));
  }
  return level >= BOOTSTRAP_LEVEL ? level : 0;
}
