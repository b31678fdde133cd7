/** The part of a node's report that decides which node clients use. See `cluster/clients/README.md`. */
import type { Ballot, NodeId } from "../base/ids.ts";

/** An `evacuating` node runs no new requests, but still owes replies. An `evacuated` node has delivered them. */
export type ServiceState = (typeof STATES)[number];

/** The node that Sentinel ports report as the master, as one leader of group 0 has decided or a node has in its absence. */
export interface Appointment {
  /** 0 if no master is known. */
  readonly master: NodeId;
  /** The ballot of the last leader that has made or repeated an appointment. */
  readonly ballot: Ballot;
  /** Counts the changes of the master. It orders the appointments of one ballot. */
  readonly version: number;
}

export interface ClientReport extends Appointment {
  readonly state: ServiceState;
  /** True if the sender is about to remove the receiver from the cluster. */
  readonly requestsEvacuation: boolean;
  /** True if the sender has its own evidence that the master works. */
  readonly confirmsMaster: boolean;
}

const STATES = ["starting", "ready", "unready", "evacuating", "evacuated"] as const;

/** A later release may append fields. */
export function encodeClientReport(report: ClientReport): string {
  const { state, master, ballot, version, requestsEvacuation, confirmsMaster } = report;
  return [
    state,
    master,
    ballot,
    version,
    Number(requestsEvacuation),
    Number(confirmsMaster),
  ].join();
}

/** Returns null if the text is missing or malformed. */
export function parseClientReport(text = ""): ClientReport | null {
  const [first, ...rest] = text.split(",");
  const state = STATES.find((each) => each === first);
  const [master = -1, ballot = -1, version = -1, request, confirms] = rest.map(Number);
  const isValid = [master, ballot, version].every((one) => Number.isSafeInteger(one) && one >= 0);
  if (state === undefined || !isValid) return null;
  const flags = { requestsEvacuation: request === 1, confirmsMaster: confirms === 1 };
  return { state, master, ballot, version, ...flags };
}
