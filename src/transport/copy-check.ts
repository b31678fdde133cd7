/**
 * Distinguishes a node that has moved from a second node that runs on a copy of its data directory. The original and
 * the copy would vote under one id.
 *
 * Both sides check. A node that starts at a new address makes no links until it has probed its old address and all of
 * its peers. A node that has a link to a peer rejects that peer's directory at any other site. The copy must stop for
 * good, because it lacks the promises that the original has made since.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { NodeId } from "../base/ids.ts";
import type { DialOutcome } from "./dialing.ts";
import type { Identity, Refusal } from "./handshake.ts";
import { duplicateRefusal } from "./handshake.ts";
import type { PeerLink } from "./link.ts";
import type { TransportTiming } from "./timing.ts";

/** Tracks other processes that claim a peer's id while a link to that peer is open. */
export class Rivals {
  readonly #silentTicks: number;
  /** The age of the link when another process first appeared. */
  readonly #since = new WeakMap<PeerLink, { readonly session: string; readonly ticks: number }>();

  constructor({ silentTicks }: TransportTiming) {
    this.#silentTicks = silentTicks;
  }

  /**
   * Returns a refusal if another process with the same data directory is already linked, or else null. An open link may
   * be left over from a crashed machine. Only a link that outlasts its timeout proves a copy.
   */
  refusalOf(self: NodeId, other: Identity, link: PeerLink | null): Refusal | null {
    if (link === null) return null;
    const { session, site, address, incarnation } = link.other;
    // A cloned machine can have the host name and the listening address of the original.
    const isRestart = other.site === site && other.address === address;
    if (other.session === session || isRestart || other.incarnation !== incarnation) return null;
    let since = this.#since.get(link);
    if (since?.session !== other.session) {
      since = { session: other.session, ticks: link.ticks };
      this.#since.set(link, since);
    }
    if (link.ticks - since.ticks > 2 * this.#silentTicks) return duplicateRefusal(link.other);
    return {
      code: "same-id",
      reason: `node ${self} still has a link to another process of node ${other.node}; if that process has stopped, the link closes within seconds`,
    };
  }
}

export interface Probed {
  readonly node: NodeId;
  readonly address: string;
  readonly outcome: DialOutcome;
}

/**
 * Repeats `probeAll` while a peer has a link to another process of this node, and none has proved this node to be a
 * copy. Returns the last probes.
 */
export async function probeUntilSettled(
  self: NodeId,
  probeAll: () => Promise<readonly Probed[]>,
  { retryMs }: TransportTiming,
): Promise<readonly Probed[]> {
  for (;;) {
    const probes = await probeAll();
    if (probes.some((probe) => isRefused(probe, "duplicate"))) return probes;
    // At the old address, "same-id" comes from another data directory, such as that of another cluster.
    if (!probes.some((probe) => probe.node !== self && isRefused(probe, "same-id"))) return probes;
    await sleep(retryMs, undefined, { ref: false });
  }
}

function isRefused({ outcome }: Probed, code: string): boolean {
  return outcome.kind === "refused-there" && outcome.code === code;
}
