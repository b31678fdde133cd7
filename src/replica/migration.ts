/**
 * Brings one replica's state up to the replay floor, with the frozen machine. `README.md` has the invariants.
 *
 *     scanning ─▶ loading ── the checkpoint is loaded ─▶ replaying ── an entry raises the level ─▶ installing
 *
 * Installing any snapshot ends the migration. If that of a peer is below the floor too, the replica starts a new one.
 */
import { assert, fail, present } from "../base/assert.ts";
import type { LogIndex, Millis, WallMillis } from "../base/ids.ts";
import type { SnapshotView, Storage, StoredRow } from "../base/ports.ts";
import { mergedRows, rowsOf } from "../base/stored-rows.ts";
import type { PeerContext } from "../group/context.ts";
import { ApplyError } from "../machine/apply-error.ts";
import type { FrozenChanges, FrozenMachine } from "../machine/frozen-machine.ts";
import { REPLAY_FLOOR } from "../machine/frozen-machine.ts";
import type { Machine } from "../machine/machine.ts";
import { isRecordDatabase } from "../machine/namespace.ts";
import type { MachineMeta, StateRow } from "../machine/checkpoint/state.ts";
import type { Member } from "../paxos/members.ts";
import { featureLevelOf } from "../wire/entry-codec.ts";
import { decodeGroupMeta, decodeStateRow, isStringRow } from "../wire/state-codec.ts";
import type { ApplyBacklog, Decided } from "./apply-backlog.ts";
import type { GroupState } from "./group-state.ts";
import type { SliceBudget } from "./slice-budget.ts";

/** One step loads or applies this much. It takes a few milliseconds, so heartbeats stay on time. */
const STEP_BYTES = 128 * 1024;

/** A step also ends after the heavy operation that exceeds this time. */
const STEP_MS: Millis = 10;

/** The pause between two attempts to install the result, which fail only if the disk does. */
const RETRY_MS: Millis = 1_000;

type Stage =
  | { readonly kind: "new" | "closed" }
  | { readonly kind: "scanning"; readonly view: SnapshotView }
  | { readonly kind: "loading"; readonly frozen: FrozenMachine; readonly view: SnapshotView }
  | { readonly kind: "replaying"; readonly frozen: FrozenMachine }
  | { readonly kind: "installing"; readonly changes: FrozenChanges; retryTick: number };

interface MigratedGroup extends Pick<GroupState, "id" | "paxos" | "machine" | "members"> {
  readonly backlog: ApplyBacklog;
}

interface Parts {
  readonly storage: Storage;
  readonly budget: SliceBudget;
  newFrozen(): FrozenMachine;
  /** True if the heap may have no room for a second copy of the node's state. */
  isMemoryShort(): boolean;
  newMachine(): Machine;
  /** Replaces the live machine with one that has the same log index. */
  replaceMachine(machine: Machine): void;
  stampMs(): WallMillis;
  changeMembers(frozen: FrozenMachine, index: LogIndex, members: readonly Member[]): void;
  /** May do nothing, if another snapshot is being installed or the disk has failed. */
  install(open: () => SnapshotView): void;
}

function isCatalogRow(row: StateRow): boolean {
  if (row.kind === "content") return isRecordDatabase(row.db);
  return ["document", "script", "tenant-script", "history", "reply-window"].includes(row.kind);
}

export class Migration {
  /** The last entry that the frozen machine has begun, or the log index at which it starts. */
  appliedIndex: LogIndex;
  /** True once the live machine has only the catalog of the checkpoint, and none of its keys and locks. */
  hasDroppedKeys = false;
  readonly #group: MigratedGroup;
  readonly #context: PeerContext;
  readonly #parts: Parts;
  readonly #hasCheckpoint: boolean;
  #stage: Stage = { kind: "new" };
  /** The entry that precedes the backlog. The frozen machine may have applied a part of it. */
  #current: Decided | null;
  /** The part of the checkpoint that the rest of the node reads: documents, users, tenants and scripts. */
  #catalog: { readonly meta: MachineMeta; readonly rows: StateRow[] } | null = null;

  /** Starts from the stored checkpoint, or with an empty state if `first` is given. */
  constructor(group: MigratedGroup, context: PeerContext, first: Decided | null, parts: Parts) {
    assert(group.machine.level < REPLAY_FLOOR, "[U1] only a state below the floor is migrated");
    this.#group = group;
    this.#context = context;
    this.#parts = parts;
    this.#current = first;
    this.#hasCheckpoint = first === null;
    this.appliedIndex = group.machine.appliedIndex;
  }

  /** True if {@link work} would make progress. */
  get hasWork(): boolean {
    const { kind } = this.#stage;
    if (kind === "replaying") return this.#current !== null || !this.#group.backlog.isEmpty;
    return kind === "new" ? !this.#context.isStopping : kind === "scanning" || kind === "loading";
  }

  /** Takes one short step. If work remains, the other groups wait for the next cycle. */
  work(): void {
    if (this.#stage.kind === "new" && !this.#context.isStopping) this.#begin();
    if (this.#stage.kind === "scanning") this.#scan(this.#stage.view);
    else if (this.#stage.kind === "loading") this.#load(this.#stage.frozen, this.#stage.view);
    else if (this.#stage.kind === "replaying") this.#replay(this.#stage.frozen);
    if (this.hasWork) this.#parts.budget.spend();
  }

  /** Proposes the entry that raises the level, once this leader has applied its whole log [U2]. */
  lead(): void {
    const { paxos } = this.#group;
    if (this.#stage.kind !== "replaying" || !paxos.canPropose()) return;
    if (paxos.appliedIndex < paxos.nextIndex - 1) return;
    const wallMs = this.#context.clock.wallMs();
    paxos.propose(this.#stage.frozen.raisingEntry(wallMs, this.#parts.stampMs()));
  }

  /** Starts to install the result, or repeats an attempt that has failed. */
  tick(): void {
    const stage = this.#stage;
    const { tick, timings } = this.#context;
    if (stage.kind !== "installing" || tick < stage.retryTick) return;
    this.#parts.install(() => {
      stage.retryTick = tick + RETRY_MS / timings.tickMs;
      return this.#result(stage.changes);
    });
  }

  /** Releases the frozen machine and the checkpoint. Idempotent. */
  close(): void {
    if ("view" in this.#stage) this.#stage.view.close();
    this.#stage = { kind: "closed" };
  }

  #begin(): void {
    const { id, machine } = this.#group;
    const detail = `feature level ${machine.level}, log index ${this.appliedIndex}`;
    this.#context.onEvent({ kind: "migration", group: id, state: "begun", detail });
    const view = this.#openCheckpoint();
    if (view === null) {
      this.#stage = { kind: "replaying", frozen: this.#parts.newFrozen() };
      return;
    }
    const { machine: meta } = present(decodeGroupMeta(view.meta), "the live machine has read it");
    this.#catalog = { meta, rows: [] };
    this.#stage = { kind: "scanning", view };
  }

  /** Collects the catalog. */
  #scan(scanned: SnapshotView): void {
    const rows = scanned.next(STEP_BYTES);
    for (const { bytes } of rows) {
      const row = isStringRow(bytes) ? null : decodeStateRow(bytes);
      if (row !== null && isCatalogRow(row)) this.#catalog?.rows.push(row);
    }
    if (rows.length > 0) return;
    scanned.close();
    if (this.#parts.isMemoryShort()) this.#dropKeys();
    const frozen = this.#parts.newFrozen();
    const view = present(this.#openCheckpoint(), "it has just been scanned");
    assert(frozen.restoreMeta(view.meta), "the frozen machine reads old metadata");
    this.#stage = { kind: "loading", frozen, view };
  }

  /** The live machine has loaded the same rows, so they are not damaged. */
  #load(frozen: FrozenMachine, view: SnapshotView): void {
    const rows = view.next(STEP_BYTES);
    for (const { bytes } of rows)
      assert(frozen.restoreRow(bytes), "the frozen machine reads old rows");
    if (rows.length > 0) return;
    view.close();
    const fault = frozen.finishRestore(view.appliedIndex);
    assert(fault === null, `the frozen machine rejects the checkpoint: ${fault}`);
    this.#stage = { kind: "replaying", frozen };
  }

  #replay(frozen: FrozenMachine): void {
    const { clock } = this.#context;
    const { id, paxos, backlog } = this.#group;
    const endMs = clock.monotonicMs() + STEP_MS;
    const mustPause = (): boolean => clock.monotonicMs() > endMs;
    let bytes = 0;
    do {
      this.#current ??= backlog.shift() ?? null;
      if (this.#current === null) return;
      const { index, value, members } = this.#current;
      if (index > this.appliedIndex && featureLevelOf(value) >= REPLAY_FLOOR) this.#dropKeys();
      try {
        if (frozen.isMidEntry) frozen.resume(mustPause);
        else if (index > this.appliedIndex) frozen.apply(value, index, mustPause);
        else {
          // Paxos reported the entry before a snapshot that includes it was installed.
          this.#current = null;
          continue;
        }
      } catch (thrown) {
        fail(new ApplyError(id, index, "in the frozen machine", thrown));
      }
      this.appliedIndex = index;
      if (frozen.isMidEntry) return;
      this.#current = null;
      bytes += value.length;
      paxos.applied(index);
      if (members !== null) this.#parts.changeMembers(frozen, index, members);
    } while (frozen.level < REPLAY_FLOOR && bytes < STEP_BYTES && !mustPause());
    if (frozen.level < REPLAY_FLOOR) return;
    // Dropping the frozen machine here leaves room for the new live one.
    const changes = frozen.takeChanges(this.#group.members);
    this.#stage = { kind: "installing", changes, retryTick: 0 };
    this.tick();
  }

  /** Makes room in the heap, at the latest for the raising entry, which may give every key a token and a new row. */
  #dropKeys(): void {
    if (this.#catalog === null || this.hasDroppedKeys) return;
    const machine = this.#parts.newMachine();
    machine.checkpoints.restoreMeta(this.#catalog.meta);
    for (const row of this.#catalog.rows) machine.checkpoints.restoreRow(row);
    // This reports the missing rows.
    machine.checkpoints.finishRestore(this.#group.machine.appliedIndex);
    this.#parts.replaceMachine(machine);
    this.hasDroppedKeys = true;
  }

  #openCheckpoint(): SnapshotView | null {
    if (!this.#hasCheckpoint) return null;
    const { id, machine } = this.#group;
    const view = this.#parts.storage.openSnapshot(id);
    assert(view?.appliedIndex === machine.appliedIndex, "[U3] the old checkpoint is still stored");
    return view;
  }

  /** Returns the stored checkpoint with the frozen machine's changes. */
  #result({ meta, rows: changes }: FrozenChanges): SnapshotView {
    const stored = this.#openCheckpoint();
    const rows = mergedRows(stored === null ? [] : rowsOf(stored), changes);
    return {
      appliedIndex: this.appliedIndex,
      meta,
      next: (bytesMax) => {
        const page: StoredRow[] = [];
        for (let bytes = 0; bytes < bytesMax;) {
          const { done, value } = rows.next();
          if (done === true) break;
          page.push(value);
          bytes += value.bytes.length;
        }
        return page;
      },
      close: () => stored?.close(),
    };
  }
}
