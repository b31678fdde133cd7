/**
 * The interface of a checker. Checkers observe the cluster from outside: disks, chosen values, applied
 * entries, client histories and the true time. They receive each step, inspect the state periodically, and
 * check the whole history at the end. A bug in one checker need not affect the others.
 */
import type { Ballot, GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { Commit, DropMark } from "../../../src/base/ports.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Entry } from "../../../src/machine/entry.ts";
import type { EventDemand, GroupEvent } from "../../../src/machine/events.ts";
import type { LockOutcome } from "../../support/events.ts";
import type { Packet } from "../../../src/machine/moves/packet.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { Call } from "../history.ts";
import type { LockCall } from "../lock-history.ts";

/** What checkers read of a group's machine. */
export interface MachineView {
  readonly nowMs: number;
  readonly appliedIndex: LogIndex;
  readonly isMidEntry?: boolean;
  readonly level?: number;
  readonly inspect?: {
    readonly lockVersion: number;
    readonly stateBytes?: number;
    readonly ownership: { readonly ownsEverything: boolean };
  };
  digest(): string;
  read(operation: Operation, context: { readonly nowMs: number; readonly wallMs: number }): Reply;
}

/** The events of an entry, and the kinds that the replica was asked to build. */
export interface BuiltEvents {
  readonly demand: Readonly<EventDemand>;
  readonly list: readonly GroupEvent[];
}

/** What checkers read of a group's consensus. */
export interface ConsensusView {
  readonly isLeader: boolean;
  hasLease(nowMs: number, awakeSinceMs: number): boolean;
  readonly promised: Ballot;
  readonly chosenIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly nextIndex: LogIndex;
  /** A new leader proposes all entries up to this log index again. */
  readonly recoveredIndex: LogIndex;
}

export interface NodeView {
  readonly id: NodeId;
  /** The current time on the node's monotonic clock. */
  readonly clockMs: number;
  /** The time since which that clock has run without a suspend. */
  readonly awakeSinceMs: number;
  /** The replicas on this node; empty while the node is down. */
  readonly groups: readonly {
    readonly id: GroupId;
    readonly paxos: ConsensusView;
    readonly machine: MachineView;
  }[];
}

export interface WorldView {
  readonly nowMs: number;
  readonly nodes: readonly NodeView[];
}

/** Slots have left or entered a group. If the destination rejects them, they re-enter the source group. */
export interface Transfer {
  readonly way: "out" | "in";
  /** Identifies the transfer in both the "out" and the "in" record. */
  readonly name: string;
  readonly slots: KeySlots;
  readonly packet: Packet;
}

/** An event in the simulation that is reported to the checkers. */
export type Step =
  /** A commit reached the disk of `node`. */
  | { readonly kind: "durable"; readonly node: NodeId; readonly commit: Commit }
  /** A leader proposed a value for a log index. */
  | {
      readonly kind: "proposed";
      readonly node: NodeId;
      readonly group: GroupId;
      readonly index: LogIndex;
      readonly value: Uint8Array;
      readonly nowMs: number;
    }
  /** A node learned that a log index is decided. `voters` are those after this log index. */
  | {
      readonly kind: "committed";
      readonly node: NodeId;
      readonly life: number;
      readonly group: GroupId;
      readonly index: LogIndex;
      readonly value: Uint8Array;
      /** The voters from the next log index on when this one changes them, else null. */
      readonly voters: readonly NodeId[] | null;
      /** All members, including learners, from the next log index on if this entry changes them, else null. */
      readonly members?: readonly NodeId[] | null;
    }
  /** A node applied an entry. */
  | {
      readonly kind: "applied";
      readonly node: NodeId;
      readonly group: GroupId;
      readonly index: LogIndex;
      /** The entry with only the operations that ran. Guards are omitted, and a void entry has no operations. */
      readonly entry: Entry;
      readonly isVoid: boolean;
      readonly replies: readonly Reply[];
      /** The outcomes of the waits that this entry ended. */
      readonly outcomes: readonly LockOutcome[];
      readonly events?: BuiltEvents;
      /** The slot transfers in the entry, by operation index. Set only on the first replica that applies the entry. */
      readonly transfers?: ReadonlyMap<number, Transfer>;
      readonly machine: MachineView;
      readonly nowMs: number;
    }
  /** A node rebuilt a group from its disk, or from another node's snapshot. */
  | {
      readonly kind: "restored";
      /** The node has started on an empty disk instead of its own. */
      readonly isEmptied?: boolean;
      readonly node: NodeId;
      readonly life: number;
      readonly group: GroupId;
      readonly appliedIndex: LogIndex;
      readonly promised: Ballot;
      readonly members?: readonly NodeId[];
      /** The last log index that the replica has an entry for. */
      readonly loggedIndex?: LogIndex;
      readonly machine: MachineView;
    }
  /** The deletion of a replica has become durable. */
  | { readonly kind: "dropped"; readonly node: NodeId; readonly mark: DropMark }
  /** A node has sent a Paxos message for a group of which it has no replica. */
  | {
      readonly kind: "sent-without-replica";
      readonly node: NodeId;
      readonly group: GroupId;
      readonly message: string;
    }
  /** A write that a node has forwarded has its reply. Reported only in runs with placement. */
  | {
      readonly kind: "forward-settled";
      readonly node: NodeId;
      readonly boot: number;
      readonly group: GroupId;
      readonly sequence: number;
      readonly reply: Reply;
    }
  | { readonly kind: "invoked"; readonly call: Call; readonly nowMs: number }
  /** A client has its answer, or has given up (`outcome` is then `unknown`). */
  | { readonly kind: "returned"; readonly call: Call; readonly nowMs: number }
  /** The equivalents of "invoked" and "returned" for clients of the lock engine. */
  | { readonly kind: "asked"; readonly call: LockCall; readonly nowMs: number }
  | { readonly kind: "told"; readonly call: LockCall; readonly nowMs: number }
  /** A client of the lock engine has closed its connection. */
  | { readonly kind: "closed"; readonly connection: number; readonly nowMs: number }
  /** A connection has ended with its node. */
  | { readonly kind: "reset"; readonly connection: number; readonly nowMs: number }
  /** A client went through LOCK.LIST from beginning to end. */
  | {
      readonly kind: "walked";
      readonly fromMs: number;
      readonly keys: ReadonlySet<string>;
      readonly nowMs: number;
    };

/** The error that a checker throws when its rule is broken. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly checker: string;

  constructor(checker: string, message: string) {
    super(`${checker}: ${message}`);
    this.checker = checker;
  }
}

/** True if the checker must receive steps of this kind. */
export function examines({ stepKinds }: Checker, kind: Step["kind"]): boolean {
  return stepKinds?.includes(kind) ?? true;
}

export interface Checker {
  /** Includes the tag of the checked invariant in brackets, if there is one. */
  readonly name: string;
  /** The kinds of steps that {@link onStep} examines. It need not be called for others. The default is all kinds. */
  readonly stepKinds?: readonly Step["kind"][];
  /** Called for each step. Throws a {@link Violation} if the rule is broken. */
  onStep?(step: Step): void;
  /** Called periodically. Throws a {@link Violation} if the rule is broken. */
  onState?(world: WorldView): void;
  /** Called at the end, when everything is healed and quiet. Throws a {@link Violation}. */
  onHistory?(history: readonly Call[]): void;
}

/** Passes a step to a checker as a simulation does, so that the checker's tests also cover its `stepKinds`. */
export function feed(checker: Checker, step: Step): void {
  if (examines(checker, step.kind)) checker.onStep?.(step);
}
