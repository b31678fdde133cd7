/** The state of a pending administrative command, and the steps that such commands share. `admin.ts` runs them. */
import type { NodeId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { errorReply } from "../base/reply.ts";
import * as errors from "../group/error-replies.ts";
import type { Group } from "../group/group.ts";
import type { ReplySink } from "../group/request.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { AddressProbe } from "./members/address-checks.ts";
import type { LeadershipCheck } from "./leaders/leadership-check.ts";

export const WAIT = Symbol("wait");

/** The result of one attempt to run a command. After `WAIT`, the command is attempted again on the next tick. */
export type Step = Reply | typeof WAIT;

export interface Task {
  readonly id: number;
  /** The command name in lower case. */
  readonly name: string;
  readonly args: readonly string[];
  readonly sink: ReplySink;
  /** The tick from which the timeout counts. */
  sinceTick: number;
  /** True once this node has started the change and only waits for it to take effect. */
  isStarted: boolean;
  /** The node to which the command was forwarded, or 0. */
  forwardedTo: NodeId;
  /** True if a node disconnected after the command was forwarded to it, so the command may have run there. */
  mayHaveRun: boolean;
  /** For PAXOS.REMOVENODE, true once this node has seen the drain in the cluster map. */
  hasSeenDrain: boolean;
  /** True if another node forwarded the command to this one. A command is never forwarded twice. */
  readonly isFromPeer: boolean;
  /** For PAXOS.ADDNODE and PAXOS.UPDATENODE, the probe of the address once it has been started. */
  probe?: AddressProbe;
  /** For an error that is true only if this node is still the leader. */
  leadership?: LeadershipCheck;
}

export function reject(text: string): Step {
  return errorReply(`ERR ${text}`);
}

/**
 * Rejects a command only if the obstacle has outlasted a leadership transfer or a short pause of a node. A new leader, for
 * example, knows nothing about its followers until they have answered its first heartbeat.
 */
export function rejectIfLasting({ tick, timings }: NodeContext, task: Task, text: string): Step {
  return (tick - task.sinceTick) * timings.tickMs < timings.adminPatienceMs ? WAIT : reject(text);
}

export function markStarted(context: NodeContext, task: Task, group: Group): Step {
  task.isStarted = true;
  context.wake(group.id);
  return WAIT;
}

export function forwardToLeader(context: NodeContext, task: Task, { summary }: Group): Step {
  const { leader } = summary;
  return leader === 0 || leader === context.self ? WAIT : forward(context, task, leader);
}

export function forward(context: NodeContext, task: Task, node: NodeId): Step {
  const { outbound } = context;
  if (task.isFromPeer) return errors.ASK_ANOTHER;
  if (outbound.isConnected(node)) {
    task.forwardedTo = node;
    const { id, args } = task;
    const client = task.sink.context?.client;
    if (client === undefined || outbound.featureLevelOf(node) < FEATURES.clientIdentity) {
      outbound.add(node, { kind: "admin", id, args });
    } else outbound.add(node, { kind: "client-admin", id, args, client });
  }
  return WAIT;
}

export function isMember(context: NodeContext, node: NodeId): boolean {
  return context.members.some(({ id }) => id === node);
}
