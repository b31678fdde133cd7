/** Decodes the bodies that peers send, and passes each message to the component that handles it. */
import { unreachable } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import type { Transport } from "../base/ports.ts";
import type { Admin } from "../cluster/admin.ts";
import type { ClientService } from "../cluster/clients/client-service.ts";
import type { SentinelMaster } from "../cluster/clients/sentinel-master.ts";
import type { LostNodes } from "../cluster/members/lost-nodes.ts";
import type { PeerContext } from "../group/context.ts";
import type { StampClock } from "../group/stamp-clock.ts";
import { findGroup } from "../group/group.ts";
import type { Replica } from "../replica/replica.ts";
import type { Broadcast } from "../router/broadcast.ts";
import type { GroupClient } from "../router/group-client.ts";
import type { LockService } from "../router/lock-service.ts";
import type { RemoteAccess } from "../router/remote/remote-access.ts";
import type { Routes } from "../router/routes.ts";
import type { SubscriptionQueries } from "../router/subscription-queries.ts";
import { decodePeerBody } from "../wire/peer-codec.ts";
import type { PeerMessage } from "../wire/peer-messages.ts";
import type { Hosting } from "./hosting.ts";
import type { RestartGate } from "./restart-gate.ts";
import type { Separation } from "./separation.ts";
import type { ReplicaChecks } from "../replica/replica-checks.ts";

export interface Recipients extends PeerContext {
  readonly replica: Replica;
  readonly checks: ReplicaChecks;
  readonly groups: readonly GroupClient[];
  readonly routes: Routes;
  readonly remote: RemoteAccess;
  readonly hosting: Hosting;
  readonly separation: Separation;
  readonly restartGate: RestartGate;
  readonly options: { readonly transport: Transport | null };
  readonly health: { hasHeard: boolean };
  readonly clients: ClientService;
  readonly stamps: StampClock;
  readonly master: SentinelMaster;
  readonly locks: LockService;
  readonly lostNodes: LostNodes;
  readonly admin: Admin;
  readonly broadcast: Broadcast;
  readonly subscriptions: SubscriptionQueries;
}

/** The transport has authenticated the sender. The content of the body is not trusted. */
export function receiveBody(node: Recipients, from: NodeId, body: Uint8Array): void {
  const messages = decodePeerBody(body);
  if (typeof messages === "string") {
    node.onEvent({ kind: "bad-body", from, reason: messages });
    return;
  }
  const [first] = messages;
  const { transport } = node.options;
  if (first?.kind === "log-end" && transport?.sawLogEnd?.(from, first.logEnd) === false) return;
  node.health.hasHeard = true;
  node.master.heard(from);
  // Status reports do not count as a sign of life: a peer sends one on connecting, before its delayed group
  // messages.
  if (messages.some(({ kind }) => kind !== "admin" && kind !== "log-end")) {
    node.locks.heard(from);
    node.lostNodes.heard(from);
  }
  const { abandoned } = node.routes;
  for (const message of messages) {
    // Lost replicas may come back, and even form a majority among themselves [A1].
    if (abandoned.length > 0 && "group" in message && abandoned.includes(message.group)) continue;
    if (node.checks.isAlert && "group" in message && node.checks.blocks(from, message)) continue;
    dispatch(node, from, message);
  }
  node.wake();
}

function dispatch(node: Recipients, from: NodeId, message: PeerMessage): void {
  switch (message.kind) {
    case "log-end":
      return;
    case "paxos":
      if (node.restartGate.blocks(message.group)) return;
      if (message.group === 0 && node.separation.intercepts(from, message.message)) return;
      if (node.replica.find(message.group) !== undefined) node.replica.received(from, message);
      else node.hosting.received(from, message.group, message.message);
      return;
    case "forward":
    case "snapshot-request":
    case "snapshot-chunk":
    case "snapshot-ack":
      node.replica.received(from, message);
      return;
    case "forwarded":
      findGroup(node.groups, message.group)?.forwards.received(from, message);
      node.wake(message.group);
      return;
    case "wait-answer":
      if (findGroup(node.groups, message.group) !== undefined)
        node.locks.requests.told(from, message);
      return;
    case "admin":
      if (node.reports.received(from, message, node.clock.monotonicMs())) {
        node.replica.checkDisks();
        node.checks.received(from, node.reports.of(from)?.fingerprints ?? "");
        node.stamps.follow(node.reports.of(from)?.stampMs ?? 0);
        node.clients.reported(from);
        node.master.reported(from);
      } else if (!node.isStopping) node.admin.received(from, message);
      return;
    case "client-admin":
      if (!node.isStopping) node.admin.received(from, message);
      return;
    case "admin-reply":
      node.admin.replied(from, message);
      return;
    case "publish":
    case "shard-publish":
    case "tenant-publish":
      node.broadcast.received(message);
      return;
    case "subscriptions":
      node.subscriptions.asked(from, message);
      return;
    case "subscriptions-reply":
      node.subscriptions.answered(from, message);
      return;
    case "summary":
    case "summary-ack":
    case "query":
    case "query-reply":
    case "feed-demand":
    case "feed-poll":
    case "feed-batch":
      node.remote.received(from, message);
      return;
    default:
      unreachable(message);
  }
}
