/**
 * Stops using abandoned groups on this node, and retires their surviving replicas [A1].
 *
 *     running ── the map lists the group ─▶ stopped, kept in memory and on disk ── slots restored ─▶ deleted
 *
 * The inbox drops all messages of an abandoned group, so its replica casts no more votes even before it has stopped.
 */
import { BugError } from "../base/assert.ts";
import type { GroupId, LogIndex } from "../base/ids.ts";
import type { DropMark } from "../base/ports.ts";
import type { SurvivingReplica } from "../cluster/abandon/survivors.ts";
import type { AbandonedGroup } from "../machine/cluster-map.ts";
import type { Machine } from "../machine/machine.ts";
import { isMembersValue } from "../paxos/members.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { Replica } from "../replica/replica.ts";
import type { NodeContext } from "../router/node-context.ts";
import { decodeEntry } from "../wire/entry-codec.ts";

interface AbandonHooks {
  /** Removes the group from this node's routes, and ends its requests. */
  close(group: GroupId): void;
  /** Called when the group's replica has stopped. */
  detach(group: GroupId): void;
  /** Closes the connections that may have had a bound lock in an abandoned group. */
  closeSessions(): void;
}

export class AbandonedReplicas {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #hooks: AbandonHooks;
  readonly #stopped = new Map<GroupId, { readonly machine: Machine; readonly mark: DropMark }>();
  /** The records that this node has acted on. */
  #records: readonly AbandonedGroup[] = [];

  constructor(context: NodeContext, replica: Replica, hooks: AbandonHooks) {
    this.#context = context;
    this.#replica = replica;
    this.#hooks = hooks;
  }

  /** Call this at the start, and whenever the cluster map may have changed. */
  follow(): void {
    const { routes, tick, onEvent } = this.#context;
    const { abandoned = [] } = routes.map;
    const before = this.#records;
    this.#records = abandoned;
    for (const { group, stage } of abandoned) {
      const known = before.find((record) => record.group === group)?.stage;
      if (known === stage) continue;
      if (known === undefined) this.#hooks.close(group);
      if (tick === 0) continue;
      // After a restart from an older checkpoint, the replica would vote again.
      if (known === undefined) this.#replica.wantCheckpoint(0);
      // A session that is resumed before the groups are sealed learns of no loss, so it is closed again afterwards.
      if (known !== "loading") this.#hooks.closeSessions();
      const isRestored = stage === "done";
      if (known === undefined || isRestored) onEvent({ kind: "abandoned", group, isRestored });
    }
  }

  tick(): void {
    for (const { group, stage } of this.#records) {
      const running = this.#replica.find(group);
      if (running !== undefined && this.#replica.mayRemove(running)) this.#stop(running);
      const mark = this.#stopped.get(group)?.mark;
      if (stage !== "done" || mark === undefined) continue;
      this.#stopped.delete(group);
      this.#replica.disk.drop(mark, () => this.#context.onEvent({ kind: "dropped", group }));
    }
  }

  /** Describes the local replica of a group, whether it is running or has stopped. */
  find(group: GroupId): SurvivingReplica | null {
    const running = this.#replica.find(group);
    const machine = (running ?? this.#stopped.get(group))?.machine;
    if (machine === undefined) return null;
    const { inspect, appliedIndex } = machine;
    const lastIndex = appliedIndex + (running === undefined ? 0 : acceptedTail(running).length);
    return { isStopped: running === undefined, lastIndex, state: inspect };
  }

  /**
   * Stops a replica and applies the entries that it accepted without learning of their commit, which after a restart is
   * its whole log. An uncommitted entry does no harm, because the slots are frozen [R1].
   */
  #stop(group: GroupReplica): void {
    const { id, paxos, machine } = group;
    const mark = { group: id, promised: paxos.promised, through: paxos.nextIndex - 1 };
    group.close();
    this.#hooks.detach(id);
    this.#replica.stopGroup(group);
    applyAll(machine, acceptedTail(group));
    this.#stopped.set(id, { machine, mark });
  }
}

interface Accepted {
  readonly index: LogIndex;
  readonly value: Uint8Array;
}

function applyAll(machine: Machine, tail: readonly Accepted[]): void {
  try {
    for (const { index, value } of tail) {
      const entry = value.length === 0 || isMembersValue(value) ? null : decodeEntry(value);
      if (entry !== null) machine.apply(entry, index);
    }
  } catch (thrown) {
    // Entries of different leaders may contradict each other if one of them was never committed. The rest is not used.
    if (!(thrown instanceof BugError)) throw thrown;
  }
}

/** Returns the entries that follow the applied state, up to the first gap in the log. */
function acceptedTail({ paxos, machine }: GroupReplica): Accepted[] {
  const tail = [];
  for (let index = machine.appliedIndex + 1; ; index += 1) {
    const value = paxos.acceptedAt(index);
    if (value === undefined) return tail;
    tail.push({ index, value });
  }
}
