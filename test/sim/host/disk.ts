/**
 * The disk of one machine, which outlives its processes, and its implementation of the storage port.
 *
 * ```
 * commit ─▶ bytes as the log codec makes them ─▶ in flight ─▶ written ─▶ flushed ─▶ done
 *                    a crash here: written, or nothing ┘          └ a power cut here: flushed, or nothing
 * ```
 * The model assumes that a commit is atomic, which the end-to-end storage tests verify. It also assumes
 * that startup rewrites and fsyncs the data that it finds before relying on it
 * (`test/storage/power-loss.test.ts`). Data is stored in the formats of `wire`, so the production
 * checksums detect flipped bits.
 */
import { assert, present } from "../../../src/base/assert.ts";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import type { Ballot, GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import type {
  AcceptedRecord,
  Commit,
  DropMark,
  Recovery,
  SnapshotInstall,
  SnapshotView,
  StateWrite,
  Storage,
  StorageDamage,
  Stored,
  StoredRow,
} from "../../../src/base/ports.ts";
import { ReadFailure } from "../../../src/base/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { FolderStart } from "../../../src/transport/admission.ts";
import type { VerdictKind } from "../../../src/transport/verdict.ts";
import {
  decodePromise,
  decodeCommitRecord,
  writePromise,
  writeCommitRecord,
} from "../../../src/wire/log-codec.ts";
import { decodeStateRow } from "../../../src/wire/state-codec.ts";
import { LiveDamage } from "./live-damage.ts";
import { PageCache } from "./page-cache.ts";
import type { SimProcess } from "./process.ts";
import { TurnIndex } from "./turn-index.ts";

/** A disk error that prevents a node from starting. If it is `transient`, the next start may succeed. */
export class DiskFault extends Error {
  override readonly name = "DiskFault";
  readonly transient: boolean;

  constructor(message: string, transient: boolean) {
    super(message);
    this.transient = transient;
  }
}

/** How fast a disk is, in microseconds per commit, and how often one takes far longer. */
export interface DiskTiming {
  readonly leastUs: number;
  readonly mostUs: number;
  /** One in this many commits takes {@link slowUs}. 0 means never. */
  readonly slowOdds: number;
  readonly slowUs: number;
}

/** An observer that is notified of durable writes before the process is. */
export interface DiskWitness {
  durable(commit: Commit): void;
  checkpointed(group: GroupId, appliedIndex: LogIndex): void;
  dropped?(mark: DropMark): void;
}

interface DurableState {
  readonly appliedIndex: LogIndex;
  readonly meta: Uint8Array;
  readonly rows: ReadonlyMap<number, Uint8Array>;
}

/** A submitted write that is not durable yet. */
interface DiskWrite {
  /** Writes the data to the page cache. */
  readonly write: () => void;
  readonly flush: () => void;
  /** Simulates a failed fsync, which leaves the data in the page cache. */
  readonly fail: () => void;
}

/** A write that stays invisible until a later write refers to it. */
const STAGED: DiskWrite = { write: nothing, flush: nothing, fail: nothing };

function nothing(): void {
  // Used for steps that have no visible effect.
}

const scratch = new ByteWriter(64 * 1024);

export class SimDisk {
  readonly #groups: number;
  readonly #timing: DiskTiming;
  readonly #random: Prng;
  readonly #witness: DiskWitness;
  readonly #checkMeta: (meta: Uint8Array) => boolean;
  readonly #turns = new Map<number, Uint8Array>();
  readonly #promises = new Map<GroupId, Uint8Array>();
  readonly #states = new Map<GroupId, DurableState>();
  readonly #dropped = new Map<GroupId, DropMark>();
  readonly #cuts: LogIndex[];
  #index: TurnIndex;
  /** The sequence number of the commit that the next commit follows. */
  #sequence = 0;
  #inFlight: DiskWrite[] = [];
  readonly #logCache = new PageCache();
  readonly #stateCache = new PageCache();
  /** A separate random stream for power cuts, so that they do not shift other draws. */
  readonly #power: Prng;
  #boot = 0;
  /** The peer records stored by the handshake. */
  readonly peers = new Map<NodeId, FolderStart>();
  /** The simulator's own record of the log ends that {@link peers} must contain. */
  readonly witnessed = new Map<NodeId, number>();
  readonly incarnation: string;
  /** The permanent rejection by a peer that is stored on this disk, or null. It prevents any further start. */
  verdict: VerdictKind | null = null;
  /** Until this true time every write fails. */
  fullUntilUs = 0;
  /** Until this true time every write takes {@link DiskTiming.slowUs} at least. */
  slowUntilUs = 0;
  /** Every write takes this much longer. */
  addedUs = 0;
  /** The number of upcoming starts that fail with a read error. */
  readErrors = 0;
  /** The number of flipped bits that have not been detected. */
  rotten = 0;
  readonly liveDamage = new LiveDamage();

  constructor(options: {
    /** The maximum number of groups in the run. */
    readonly groups: number;
    readonly timing: DiskTiming;
    readonly random: Prng;
    readonly witness: DiskWitness;
    readonly checkMeta: (meta: Uint8Array) => boolean;
    readonly incarnation?: string;
  }) {
    this.#groups = options.groups;
    this.#timing = options.timing;
    this.#random = options.random;
    this.#power = options.random.split("power");
    this.#witness = options.witness;
    this.#checkMeta = options.checkMeta;
    this.#index = new TurnIndex(options.groups);
    this.#cuts = Array.from({ length: options.groups }, () => 0);
    this.incarnation = options.incarnation ?? options.random.next().toString(16).padStart(8, "0");
  }

  /** The number of times that the data directory has been opened. */
  get boot(): number {
    return this.#boot;
  }

  get logEnd(): number {
    return this.#sequence;
  }

  /** Returns a copy of everything that has been written, as a volume snapshot does. A process may be running. */
  snapshot(random: Prng): SimDisk {
    const copy = new SimDisk({
      ...{ groups: this.#groups, timing: this.#timing, random, witness: this.#witness },
      ...{ checkMeta: this.#checkMeta, incarnation: this.incarnation },
    });
    copyInto(copy.#turns, this.#turns);
    copyInto(copy.#promises, this.#promises);
    copyInto(copy.#states, this.#states);
    copyInto(copy.#dropped, this.#dropped);
    copyInto(copy.peers, this.peers);
    copyInto(copy.witnessed, this.witnessed);
    copy.#cuts.splice(0, Infinity, ...this.#cuts);
    copy.#sequence = Math.max(this.#sequence, this.#logCache.lastPlace);
    copy.#boot = this.#boot;
    return copy;
  }

  /** Call this when the process dies. Each write in flight is either kept or lost as a whole. */
  crashed(): { readonly kept: number; readonly lost: number } {
    const flying = this.#inFlight;
    this.#inFlight = [];
    let kept = 0;
    for (const write of flying) {
      if (this.#random.chance(1, 2)) continue;
      write.write();
      kept += 1;
    }
    return { kept, lost: flying.length - kept };
  }

  /** Simulates a power cut. No process may be running. Returns the number of lost writes. */
  losePower(): number {
    this.#sequence = Math.max(this.#sequence, this.#logCache.lastPlace);
    return this.#logCache.losePower(this.#power) + this.#stateCache.losePower(this.#power);
  }

  /** Makes the stored rows of all groups unreadable for the running process. */
  damageRows(onRepaired: () => void): void {
    this.liveDamage.begin(this.#states.keys(), onRepaired);
  }

  /** Flips one bit of durable data. Returns false if there is no data. */
  rot(): boolean {
    this.#writeAgain();
    const places: Uint8Array[] = [...this.#turns.values(), ...this.#promises.values()];
    for (const { meta, rows } of this.#states.values()) places.push(meta, ...rows.values());
    if (places.length === 0) return false;
    const bytes = this.#random.pick(places);
    const at = this.#random.below(bytes.length);
    bytes[at] = (bytes[at] ?? 0) ^ (1 << this.#random.below(8));
    this.rotten += 1;
    return true;
  }

  /** Opens the data directory for a new process. Throws {@link DiskFault} if it is damaged. */
  open(process: SimProcess, nowUs: () => number): { storage: Storage; recovery: Recovery } {
    assert(this.#inFlight.length === 0, "the process before is dead");
    if (this.readErrors > 0) {
      this.readErrors -= 1;
      throw new DiskFault("a read failed", true);
    }
    this.#sequence = Math.max(this.#sequence, this.#logCache.lastPlace);
    this.#writeAgain();
    const recovery = this.#recover();
    this.#boot += 1;
    this.liveDamage.clear();
    return { recovery, storage: new ProcessStorage(this, process, nowUs) };
  }

  // ── what a process may do ───────────────────────────────────────────────────────────────────

  /** Microseconds until a write of `bytes` bytes is durable. */
  latencyUs(nowUs: number, bytes: number): number {
    const { leastUs, mostUs, slowOdds, slowUs } = this.#timing;
    let drawn = this.#random.between(leastUs, mostUs) + (bytes >> 6) + this.addedUs;
    if (slowOdds > 0 && this.#random.chance(1, slowOdds)) drawn += slowUs;
    return nowUs < this.slowUntilUs ? drawn + slowUs : drawn;
  }

  begin(write: DiskWrite): void {
    this.#inFlight.push(write);
  }

  /** Marks a write as finished, whether it succeeded or failed. */
  end(write: DiskWrite): void {
    this.#inFlight = this.#inFlight.filter((other) => other !== write);
  }

  logBytes(group: GroupId): number {
    return this.#index.bytes(group);
  }

  state(group: GroupId): DurableState | undefined {
    return this.#states.get(group);
  }

  /** Appends a commit after the last successful one, so a retry overwrites the remains of a failed commit. */
  commit(commit: Commit): DiskWrite {
    const write = (): void => {
      this.#logCache.write({
        place: this.#sequence + 1,
        apply: () => this.#append(commit),
        flushed: () => {
          this.#witness.durable(commit);
        },
      });
    };
    return {
      write,
      flush: () => {
        this.#logCache.flush();
        this.#sequence += 1;
        if (commit.log.length > 0) this.#index.add(this.#sequence, commit.log);
        // As in the real log index, records that arrive after their group's drop are not kept.
        for (const { group, through } of this.#dropped.values()) this.#cut(group, through);
      },
      fail: () => {
        write();
        this.#logCache.failFlush();
      },
    };
  }

  /** Writes a checkpoint in one transaction. It is visible only when complete, and never if it fails. */
  checkpoint(write: StateWrite): DiskWrite {
    return this.replace(write, () => {
      const rows = new Map(this.#states.get(write.group)?.rows);
      for (const { row, bytes } of write.rows) {
        if (bytes === null) rows.delete(row);
        else rows.set(row, bytes.slice());
      }
      return rows;
    });
  }

  /** Replaces a group's stored state in one transaction. */
  replace(head: StateHead, rows: () => ReadonlyMap<number, Uint8Array>): DiskWrite {
    const { group, appliedIndex, cutThrough } = head;
    return {
      write: () => {
        this.#stateCache.write({
          place: group,
          apply: () => this.#setState(head, rows()),
          flushed: () => {
            this.#cut(group, cutThrough);
            this.#witness.checkpointed(group, appliedIndex);
          },
        });
      },
      flush: () => {
        this.#stateCache.flush();
      },
      fail: nothing,
    };
  }

  /** One transaction that deletes the state of a group and stores its drop mark. */
  drop(mark: DropMark): DiskWrite {
    const { group, through } = mark;
    const apply = (): (() => void) => {
      const state = this.#states.get(group);
      const cutBefore = this.#cuts[group] ?? 0;
      const undoMark = put(this.#dropped, group, mark);
      this.#states.delete(group);
      this.#cuts[group] = Math.max(cutBefore, through);
      return () => {
        undoMark();
        if (state !== undefined) this.#states.set(group, state);
        this.#cuts[group] = cutBefore;
      };
    };
    const flushed = (): void => {
      this.#cut(group, through);
      this.#witness.dropped?.(mark);
    };
    return {
      write: () => this.#stateCache.write({ place: group, apply, flushed }),
      flush: () => this.#stateCache.flush(),
      fail: nothing,
    };
  }

  #cut(group: GroupId, through: LogIndex): void {
    for (const turn of this.#index.cut(group, through)) this.#turns.delete(turn);
  }

  #append({ log, promises }: Commit): () => void {
    const undo: (() => void)[] = [];
    if (log.length > 0) {
      const sequence = this.#sequence + 1;
      scratch.reset();
      writeCommitRecord(scratch, sequence, log);
      undo.push(put(this.#turns, sequence, scratch.take()));
    }
    for (const promise of promises) {
      scratch.reset();
      writePromise(scratch, promise);
      undo.push(put(this.#promises, promise.group, scratch.take()));
    }
    return () => {
      for (const take of undo.reverse()) take();
    };
  }

  #setState(
    { group, appliedIndex, meta, cutThrough }: StateHead,
    rows: ReadonlyMap<number, Uint8Array>,
  ): () => void {
    const cutBefore = this.#cuts[group] ?? 0;
    const takeBack = put(this.#states, group, { appliedIndex, meta: meta.slice(), rows });
    this.#cuts[group] = Math.max(cutBefore, cutThrough);
    return () => {
      takeBack();
      this.#cuts[group] = cutBefore;
    };
  }

  /** Rewrites and fsyncs data that the previous process may not have synced, as the real storage does at startup. */
  #writeAgain(): void {
    for (const cache of [this.#logCache, this.#stateCache]) {
      cache.writeAgain();
      cache.flush();
    }
  }

  // ── startup ─────────────────────────────────────────────────────────────────────────────────

  #recover(): Recovery {
    const index = new TurnIndex(this.#groups);
    const logs = Array.from({ length: this.#groups }, (): AcceptedRecord[] => []);
    for (const [sequence, bytes] of this.#turns) {
      const turn = decodeCommitRecord(bytes.slice());
      if (typeof turn === "string") throw new DiskFault(`turn ${sequence}: ${turn}`, false);
      if (turn.sequence !== sequence) throw new DiskFault(`turn ${sequence} is another`, false);
      index.add(sequence, turn.records);
      for (const record of turn.records) logs[record.group]?.push(record);
    }
    const promises = new Map<GroupId, Ballot>();
    for (const [group, bytes] of this.#promises) {
      const promise = decodePromise(bytes);
      if (typeof promise === "string") throw new DiskFault(`promise: ${promise}`, false);
      promises.set(group, promise.ballot);
    }
    for (const [group, { meta, rows }] of this.#states) {
      if (!this.#checkMeta(meta)) throw new DiskFault(`the meta of group ${group}`, false);
      for (const [row, bytes] of rows) {
        if (decodeStateRow(bytes) === null) {
          throw new DiskFault(`row ${row} of group ${group}`, false);
        }
      }
    }
    for (const [group, through] of this.#cuts.entries()) index.cut(group, through);
    this.#index = index;
    const logged = logs.findLastIndex((log) => log.length > 0);
    return {
      groups:
        1 +
        Math.max(0, logged, ...promises.keys(), ...this.#states.keys(), ...this.#dropped.keys()),
      dropped: (group) => this.#dropped.get(group) ?? null,
      promise: (group) => promises.get(group) ?? 0,
      checkpoint: (group) => this.#states.get(group) ?? null,
      rows: (group, visit) => {
        const rows = [...(this.#states.get(group)?.rows ?? [])];
        for (const [row, bytes] of rows.sort(([one], [other]) => one - other)) visit(row, bytes);
      },
      log: (group, visit) => {
        for (const record of logs[group] ?? []) {
          if (record.index > (this.#cuts[group] ?? 0)) visit(record);
        }
      },
      damage: (place, reason) => new DiskFault(`${place}: ${reason}`, false),
    };
  }
}

/** The metadata of a stored state. */
interface StateHead {
  readonly group: GroupId;
  readonly appliedIndex: LogIndex;
  readonly meta: Uint8Array;
  readonly cutThrough: LogIndex;
}

function copyInto<Key, Value>(to: Map<Key, Value>, from: ReadonlyMap<Key, Value>): void {
  for (const [key, value] of from) to.set(key, value);
}

/** Sets a value. Returns a function that restores the previous value, unless the key was set again. */
function put<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): () => void {
  const before = map.get(key);
  map.set(key, value);
  return () => {
    if (map.get(key) !== value) return;
    if (before === undefined) map.delete(key);
    else map.set(key, before);
  };
}

/** The storage port of one process. */
class ProcessStorage implements Storage {
  commitMs: number | null = null;
  readonly #disk: SimDisk;
  readonly #process: SimProcess;
  readonly #nowUs: () => number;
  #committing = false;
  #checkpointing = false;
  #failures = 0;
  readonly #installing = new Set<GroupId>();

  constructor(disk: SimDisk, process: SimProcess, nowUs: () => number) {
    this.#disk = disk;
    this.#process = process;
    this.#nowUs = nowUs;
  }

  get logEnd(): number {
    return this.#disk.logEnd;
  }

  get damage(): StorageDamage | null {
    return this.#disk.liveDamage.report;
  }

  commit(commit: Commit, done: Stored): void {
    assert(!this.#committing, "one commit is in flight at a time");
    this.#committing = true;
    const { log, promises } = commit;
    let bytes = 0;
    for (const { value } of log) bytes += value.length;
    const frozen = { log: [...log], promises: [...promises] };
    const settle = (failure: Error | null): void => {
      this.#committing = false;
      if (failure === null) this.#disk.liveDamage.needsCommit = false;
      done(failure);
    };
    this.commitMs = null;
    this.#write(bytes, this.#disk.commit(frozen), settle, (tookMs) => (this.commitMs = tookMs));
  }

  checkpoint(write: StateWrite, done: Stored): void {
    assert(!this.#checkpointing, "one checkpoint is in flight at a time");
    assert(!this.#installing.has(write.group), "no checkpoint during an install");
    this.#checkpointing = true;
    let bytes = write.meta.length;
    for (const row of write.rows) bytes += row.bytes?.length ?? 0;
    const settle = (failure: Error | null): void => {
      this.#checkpointing = false;
      if (failure === null)
        this.#disk.liveDamage.written(write, this.#disk.state(write.group)?.rows);
      done(failure);
    };
    this.#write(4 * bytes, this.#disk.checkpoint(write), settle);
  }

  logBytes(group: GroupId): number {
    return this.#disk.logBytes(group);
  }

  openSnapshot(group: GroupId): SnapshotView | null {
    this.#process.called();
    const state = this.#disk.state(group);
    if (state === undefined) return null;
    if (this.damage?.groups.includes(group) === true) throw new ReadFailure("the rows are damaged");
    const rows = [...state.rows].sort(([one], [other]) => one - other);
    let next = 0;
    return {
      appliedIndex: state.appliedIndex,
      meta: state.meta,
      next: (bytesMax) => {
        const page: StoredRow[] = [];
        let bytes = 0;
        for (; next < rows.length; next += 1) {
          const [row, value] = present(rows[next], "within bounds");
          bytes += value.length;
          if (page.length > 0 && bytes > bytesMax) break;
          page.push({ row, bytes: value });
        }
        return page;
      },
      close: () => {
        next = rows.length;
      },
    };
  }

  install(group: GroupId): SnapshotInstall {
    assert(!this.#installing.has(group), "one install of a group at a time");
    this.#installing.add(group);
    const staged = new Map<number, Uint8Array>();
    return {
      rows: (rows, done) => {
        let bytes = 0;
        for (const row of rows) {
          bytes += row.bytes.length;
          staged.set(row.row, row.bytes.slice());
        }
        this.#write(bytes, STAGED, done);
      },
      finish: (head, done) => {
        const settle = (failure: Error | null): void => {
          if (failure === null) this.#installing.delete(group);
          done(failure);
        };
        this.#write(
          0,
          this.#disk.replace({ group, ...head }, () => staged),
          settle,
        );
      },
      abort: () => {
        this.#installing.delete(group);
      },
    };
  }

  drop(mark: DropMark, done: Stored): void {
    assert(!this.#installing.has(mark.group), "no drop during an install");
    this.#write(0, this.#disk.drop(mark), done);
  }

  #write(
    bytes: number,
    write: DiskWrite,
    done: Stored,
    onDurable?: (tookMs: number) => void,
  ): void {
    this.#process.called();
    const disk = this.#disk;
    const latencyUs = disk.latencyUs(this.#nowUs(), bytes);
    if (this.#nowUs() < disk.fullUntilUs) {
      // A full disk may fail either the write or only the fsync.
      this.#failures += 1;
      if (this.#failures % 2 === 1) write.fail();
      this.#process.post(latencyUs, () => {
        done(new Error("no space left on device"));
      });
      return;
    }
    disk.begin(write);
    // The write becomes durable even while the process is paused. The callback runs when it resumes.
    this.#process.outside(latencyUs, () => {
      write.write();
      write.flush();
      disk.end(write);
      onDurable?.(latencyUs / 1000);
      this.#process.post(0, () => {
        done(null);
        this.#process.called();
      });
    });
  }
}
