/**
 * The interface of the *frozen machine*: a generated build of the state machine of 0.14.0, which applies the entries of
 * every state below {@link REPLAY_FLOOR}. It shares no types with the live code, so entries and rows cross as bytes.
 * `.build/frozen/entry.ts` implements it.
 */
import type { GroupId, LogIndex, NodeId, WallMillis } from "../base/ids.ts";
import type { RowWrite } from "../base/ports.ts";

/**
 * The lowest feature level of a state to which the live machine may apply entries, and the highest that the frozen
 * machine knows. It rises only with a new frozen machine, unlike the level that peers must support.
 */
export const REPLAY_FLOOR = 17;

/** The metadata of a state, and its rows that differ from the checkpoint that it started from. */
export interface FrozenChanges {
  readonly meta: Uint8Array;
  /** By ascending ID. It can be iterated again, and does not keep the machine in memory. */
  readonly rows: Iterable<RowWrite>;
}

/** The members without a comment are those of `Machine` and `Checkpoints`. */
export interface FrozenMachine {
  readonly level: number;
  readonly isMidEntry: boolean;
  /** Returns false if the bytes are damaged. */
  restoreMeta(meta: Uint8Array): boolean;
  restoreRow(bytes: Uint8Array): boolean;
  finishRestore(appliedIndex: LogIndex): string | null;
  /** True if the entry would turn group time back. */
  contradicts(value: Uint8Array): boolean;
  /**
   * An empty value is a gap. A slice ends once `mustPause` returns true after a heavy operation. Throws if the entry
   * cannot be applied, after which the machine is unusable.
   */
  apply(value: Uint8Array, index: LogIndex, mustPause: () => boolean): void;
  resume(mustPause: () => boolean): void;
  changeMembers(before: readonly NodeId[], after: readonly NodeId[]): void;
  /** Returns an empty entry that raises the state to {@link REPLAY_FLOOR}, and keeps its time and memory limit. */
  raisingEntry(wallMs: WallMillis, stampMs: WallMillis): Uint8Array;
  /** Call it once, last. */
  takeChanges(
    members: readonly { readonly id: NodeId; readonly voter: boolean; readonly address: string }[],
  ): FrozenChanges;
}

/** Creates an empty frozen machine. The first call loads its code. */
export type NewFrozenMachine = (group: GroupId) => FrozenMachine;
