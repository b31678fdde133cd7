/** Links the key events of an entry to the commands of this node's tracking clients. */
import type { ReplicaContext } from "../group/context.ts";
import type { KeyWitness } from "../group/key-witness.ts";
import type { Witnesses } from "../group/subscriptions.ts";
import type { Entry } from "../machine/entry.ts";
import type { ForwardQueue } from "../router/forwarding.ts";
import type { Batch } from "./batch.ts";

/** For an entry that this node proposed: the witnesses of its operations, then those of its reads. */
export function proposedWitnesses({ sinks, readSinks }: Batch): Witnesses {
  return [...sinks, ...readSinks].map((sink) => sink.context?.witness ?? null);
}

/** For an entry of another leader: the witnesses of the operations that this node forwarded. */
export function forwardedWitnesses(
  { origins }: Entry,
  forwards: ForwardQueue,
  { self, boot }: Pick<ReplicaContext, "self" | "boot">,
): Witnesses {
  const witnesses: (KeyWitness | null)[] = [];
  for (const origin of origins) {
    if (origin.node !== self || origin.boot !== boot) continue;
    witnesses[origin.index] = forwards.witnessOf(origin.sequence);
  }
  return witnesses;
}
