/**
 * Carries summaries, queries and events between the hosts of a group and the nodes without a replica. The peer protocol
 * has no messages for these, so each one is attached to a placeholder body that crosses the simulated network. It is
 * delayed, lost, duplicated and reordered like any other body, and the receiver gets a structured clone.
 */
import type { GroupId, NodeId, Slot } from "../../../src/base/ids.ts";
import type { Transport, TransportHandler } from "../../../src/base/ports.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { QueryArguments, QueryName } from "../../../src/group/queries.ts";
import type { DeliveredState, GroupSummary } from "../../../src/group/summary.ts";
import type { GroupEvent } from "../../../src/machine/events.ts";

/** `slots` is rebuilt from `ownership`, and the receiver decides `leaderless` from the time since the last summary. */
export type SummaryData = Omit<GroupSummary, "slots" | "leaderless" | "counts">;

/** A position in a group's event stream. */
export interface FeedPosition extends Omit<DeliveredState, "slots"> {
  readonly index: Slot;
}

export interface FeedEntry {
  readonly position: FeedPosition;
  readonly events: readonly GroupEvent[];
}

export type CarriedMessage = { readonly group: GroupId } & (
  | { readonly kind: "summary"; readonly summary: SummaryData }
  /** Shows the leader that the node is alive. Otherwise the leader would end the sessions of a quiet node. */
  | { readonly kind: "summary-ack" }
  | {
      readonly kind: "query";
      readonly id: string;
      readonly name: QueryName;
      readonly args: QueryArguments<QueryName>;
    }
  | { readonly kind: "query-result"; readonly id: string; readonly result: unknown }
  /** Starts or renews a subscription to the group's events. */
  | { readonly kind: "subscribe" }
  /** All events of the log entries from `after + 1` to `through`. */
  | {
      readonly kind: "events";
      readonly after: Slot;
      readonly through: FeedPosition;
      readonly entries: readonly FeedEntry[];
    }
);

export type Receive = (from: NodeId, message: CarriedMessage) => void;

const ATTACHED = new WeakMap<Uint8Array, CarriedMessage>();

export function send(transport: Transport, to: NodeId, message: CarriedMessage): void {
  const body = new Uint8Array(1);
  ATTACHED.set(body, structuredClone(message));
  transport.send(to, body);
}

/** Returns a handler that passes carried messages to `receive` and everything else to the node. */
export function withCarrier(node: NodeCore, receive: Receive): TransportHandler {
  return {
    connected: (peer) => node.connected(peer),
    disconnected: (peer) => node.disconnected(peer),
    received: (from, body) => {
      const message = ATTACHED.get(body);
      if (message === undefined) {
        node.received(from, body);
        return;
      }
      node.locks.heard(from);
      receive(from, message);
    },
  };
}
