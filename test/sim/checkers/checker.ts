/**
 * What a checker is. Checkers know the world from outside: disks, chosen values, applied entries,
 * clients' histories and the true time. They are told of each step, look at the state now and then,
 * and judge the whole history at the end. Each can be wrong without the others being wrong.
 */
import type { Ballot, GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { KeySlots } from "../../../src/base/key-slots.ts";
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
  /** A new leader proposes everything up to here anew. */
  readonly recoveredIndex: LogIndex;
}

export interface NodeView {
  readonly id: NodeId;
  /** Its monotonic clock now. */
  readonly clockMs: number;
  /** Since when that has not stood still. */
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

/** Slots have left a group, or entered one: the old one again, if their packet was refused. */
export interface Transfer {
  readonly way: "out" | "in";
  /** The same on both ways. */
  readonly name: string;
  readonly slots: KeySlots;
  readonly packet: Packet;
}

/** Something that happened. */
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
      /** The same for all members, including learners. */
      readonly members?: readonly NodeId[] | null;
    }
  /** A node applied an entry. */
  | {
      readonly kind: "applied";
      readonly node: NodeId;
      readonly group: GroupId;
      readonly index: LogIndex;
      /** With its operations as they ran: none where it is void, and no guards. */
      readonly entry: Entry;
      readonly isVoid: boolean;
      readonly replies: readonly Reply[];
      /** The waits that came to their end with it. */
      readonly outcomes: readonly LockOutcome[];
      readonly events?: BuiltEvents;
      /** By the index of the operation; only where the entry is applied for the first time. */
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
  /** The same of clients of the lock engine. */
  | { readonly kind: "asked"; readonly call: LockCall; readonly nowMs: number }
  | { readonly kind: "told"; readonly call: LockCall; readonly nowMs: number }
  /** A client of the lock engine has closed its connection. */
  | { readonly kind: "closed"; readonly connection: number; readonly nowMs: number }
  /** A client went through LOCK.LIST from beginning to end. */
  | {
      readonly kind: "walked";
      readonly fromMs: number;
      readonly keys: ReadonlySet<string>;
      readonly nowMs: number;
    };

/** A rule that did not hold. `invariant` is cited in brackets. */
export class Violation extends Error {
  override readonly name = "Violation";
  readonly checker: string;

  constructor(checker: string, message: string) {
    super(`${checker}: ${message}`);
    this.checker = checker;
  }
}

export interface Checker {
  /** With the invariant it holds, in brackets where it has a number. */
  readonly name: string;
  /** Throws a {@link Violation}. */
  onStep?(step: Step): void;
  /** Called now and then. Throws a {@link Violation}. */
  onState?(world: WorldView): void;
  /** Called at the end, when everything is healed and quiet. Throws a {@link Violation}. */
  onHistory?(history: readonly Call[]): void;
}
