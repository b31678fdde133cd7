/**
 * Test fixture for the state machine: builders for operations and entries, and a fake script engine. Its
 * scripts are lists of operations, so script behaviour can be tested without Lua.
 */
import type { ClientIdentity } from "../../src/base/identity/client-identity.ts";
import { errorReply } from "../../src/base/reply.ts";
import type { ErrorReply, Reply } from "../../src/base/reply.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import type { Entry, OperationOrigin } from "../../src/machine/entry.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { MachineOptions } from "../../src/machine/machine.ts";
import { Machine } from "../../src/machine/machine.ts";
import type {
  CopyOperation,
  EvalOperation,
  ExpireOperation,
  KeyOperation,
  KeysOperation,
  Operation,
  RenameOperation,
  ScanOperation,
  SetOperation,
  TimeToLiveOperation,
} from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import type { LockKeyOperation } from "../../src/machine/locks/lock-operation.ts";
import type { MachineCommands, ScriptEngine } from "../../src/machine/script/port.ts";
import type { Checkpoint, MachineMeta, StateRow } from "../../src/machine/checkpoint/state.ts";
import { HASHES } from "../../src/server/hashes.ts";

/** One command of a test script. */
export type Step = Operation | { readonly kind: "select"; readonly db: number } | { kind: "time" };

/** A step that does not change the state, so the reference models need not support it. */
export interface PublishStep {
  readonly kind: "publish";
  readonly channel: string;
  readonly message: string;
  readonly sharded?: true;
}

/** A test script. It runs its steps, returns their replies, and completes or aborts according to `end`. */
export interface Program {
  readonly steps: readonly Step[];
  readonly end: "done" | "aborted";
}

/** Encodes a program as a script body. Any other body fails to compile. */
export function bodyOf(program: Program): string {
  return encode(program);
}

/** A fake digest, which only needs to be unique per body. */
export function shaOf(body: string): string {
  return `sha:${body}`;
}

function encode(value: unknown): string {
  return JSON.stringify(value, (_, part: unknown) =>
    typeof part === "bigint" ? { bigint: String(part) } : part,
  );
}

function decode(text: string): unknown {
  return JSON.parse(text, (_, part: unknown) => {
    const isBigInt = typeof part === "object" && part !== null && "bigint" in part;
    return isBigInt ? BigInt(String(part.bigint)) : part;
  });
}

export function programOf(body: string): Program {
  return decode(body) as Program;
}

/** Runs programs; counts how often it compiled. */
export class ProgramEngine implements ScriptEngine {
  compiled = 0;

  compile(_sha: string, body: string): ErrorReply | null {
    this.compiled += 1;
    return body.startsWith("{") ? null : errorReply("ERR Error compiling script");
  }

  run: ScriptEngine["run"] = ({ body }, host) => {
    const { steps, end } = programOf(body);
    const replies = steps.map((step) => host.call([encode(step)]));
    if (end === "done") return { kind: "done", reply: replies };
    return { kind: "aborted", reply: { kind: "error", text: "ERR script broke a bound" } };
  };
}

/** "Parses" a step; it runs in the script's db whatever db it names. */
export const programCommands: MachineCommands = {
  execute: machineCommands.execute,
  parse(args, db, level, access) {
    // A program's step is one text. The machine itself parses ordinary commands when it loads a migration's keys.
    if (args.length > 1) return machineCommands.parse(args, db, level, access);
    const [text = ""] = args;
    const step = decode(text) as Step | PublishStep;
    if (step.kind === "select") return { kind: "select", db: step.db };
    if (step.kind === "time") return { kind: "time" };
    if (step.kind === "publish") return step;
    const operation = ("db" in step ? { ...step, db } : step) as Operation;
    return { kind: "operation", operation, write: isWrite(operation) };
  },
};

/** The second of two groups owns the key "a", but not this key. */
export const FOREIGN = "b";
export const SECOND_OF_TWO = { group: 1, groups: 2 } as const;

/** Returns an entry of a single-node group, with no forwarded operations. */
export function localEntry(
  part: Pick<Entry, "nowMs" | "wallMs" | "operations"> & { readonly level?: number },
): Entry {
  return { level: FEATURE_LEVEL, ...part, proposal: null, origins: NO_ORIGINS };
}

/** Assigns each origin to the operation with the same index. */
export function withIndexes(
  origins: readonly Omit<OperationOrigin, "index">[],
): readonly OperationOrigin[] {
  return origins.map((origin, index) => ({ index, ...origin }));
}

export function newMachine(options: Partial<MachineOptions> = {}): Machine {
  return new Machine({
    hashes: HASHES,
    scripts: new ProgramEngine(),
    commands: programCommands,
    ...options,
  });
}

/** Drives a state machine, with one method per kind of input. */
export class Rig {
  readonly machine: Machine;
  readonly machineOptions: Partial<MachineOptions>;
  nowMs = 1_000;
  wallMs = 1_700_000_000_000;
  /** The feature level of the rig's entries. */
  readonly level: number;

  constructor(options: Partial<MachineOptions> & { readonly level?: number } = {}) {
    this.machine = newMachine(options);
    this.machineOptions = options;
    this.level = options.level ?? FEATURE_LEVEL;
  }

  /** Advances both clocks without applying an entry. */
  pass(ms: number): this {
    this.nowMs += ms;
    this.wallMs += ms;
    return this;
  }

  /** Applies one entry, and returns the reply to its last operation. */
  apply(...operations: readonly Operation[]): Reply {
    const { level, nowMs, wallMs, machine } = this;
    const entry = localEntry({ level, nowMs, wallMs, operations });
    return machine.apply(entry, machine.appliedIndex + 1).at(-1) ?? null;
  }

  /** Like {@link apply}, for operations that one client sent. */
  from(client: ClientIdentity, ...operations: readonly Operation[]): Reply {
    const { level, nowMs, wallMs, machine } = this;
    const entry = localEntry({ level, nowMs, wallMs, operations });
    const clients = operations.map(() => client);
    return machine.apply({ ...entry, clients }, machine.appliedIndex + 1).at(-1) ?? null;
  }

  /** Applies one entry of forwarded operations, each with its origin. Returns all replies. */
  forwarded(
    operations: readonly Operation[],
    origins: readonly Omit<OperationOrigin, "index">[],
  ): Reply[] {
    const { level, nowMs, wallMs, machine } = this;
    const local = localEntry({ level, nowMs, wallMs, operations });
    const entry = { ...local, origins: withIndexes(origins) };
    return machine.apply(entry, machine.appliedIndex + 1);
  }

  read(operation: Operation): Reply {
    return this.machine.read(operation, { nowMs: this.nowMs, wallMs: this.wallMs });
  }

  /** Runs a program as a script in db 0. */
  evaluate(steps: readonly Step[], options: Partial<EvalOperation & Program> = {}): Reply {
    return this.apply(evaluation({ steps, end: options.end ?? "done" }, options));
  }

  token(key: string): bigint {
    const token = this.read(one("lock-token", key));
    if (typeof token !== "string") throw new Error(`no token of ${key}`);
    return BigInt(token);
  }
}

export function set(key: string, value: string, more: Partial<SetOperation> = {}): SetOperation {
  return {
    kind: "set",
    db: 0,
    key,
    value,
    when: "always",
    compare: "",
    expireMode: "none",
    expireMs: 0,
    answer: "status",
    ...more,
  };
}

/** SET key value NX PX ms. */
export function lock(key: string, value: string, leaseMs: number): SetOperation {
  return set(key, value, { when: "nx", expireMode: "after", expireMs: leaseMs });
}

export function one<Kind extends KeyOperation["kind"] | LockKeyOperation["kind"]>(
  kind: Kind,
  key: string,
  db = 0,
): { readonly kind: Kind; readonly db: number; readonly key: string } {
  return { kind, db, key };
}

export function get(key: string, db = 0): Operation {
  return one("get", key, db);
}

export function many(kind: KeysOperation["kind"], ...keys: readonly string[]): KeysOperation {
  return { kind, db: 0, keys };
}

export function mset(pairs: Readonly<Record<string, string>>, onlyIfNone = false): Operation {
  const keys = Object.keys(pairs);
  return { kind: "mset", db: 0, keys, values: Object.values(pairs), onlyIfNone };
}

export function increment(key: string, by: bigint | number): Operation {
  return { kind: "increment", db: 0, key, by: BigInt(by) };
}

export function append(key: string, value: string): Operation {
  return { kind: "append", db: 0, key, value };
}

export function expire(
  key: string,
  expireMs: number,
  more: Partial<ExpireOperation> = {},
): ExpireOperation {
  return {
    kind: "expire",
    db: 0,
    key,
    expireMode: "after",
    expireMs,
    condition: "always",
    ...more,
  };
}

export function pttl(key: string, more: Partial<TimeToLiveOperation> = {}): TimeToLiveOperation {
  return { kind: "ttl", db: 0, key, unit: "ms", absolute: false, ...more };
}

export function rename(key: string, newKey: string, onlyIfNone = false): RenameOperation {
  return { kind: "rename", db: 0, key, newKey, onlyIfNone };
}

export function copy(
  key: string,
  newKey: string,
  more: Partial<CopyOperation> = {},
): CopyOperation {
  return { kind: "copy", db: 0, key, newDb: 0, newKey, replace: false, ...more };
}

export function scan(cursor: number, count: number, more: Partial<ScanOperation> = {}): Operation {
  return { kind: "scan", db: 0, cursor, count, match: null, type: null, ...more };
}

export function database(kind: "dbsize" | "randomkey", pick = 0, db = 0): Operation {
  return { kind, db, pick };
}

export function evaluation(program: Program, more: Partial<EvalOperation> = {}): EvalOperation {
  const body = bodyOf(program);
  const { db = 0, readOnly = false } = more;
  const operation: EvalOperation = {
    kind: "eval",
    db,
    sha: shaOf(body),
    body,
    keys: [],
    args: [],
    readOnly,
  };
  return "body" in more ? { ...operation, body: more.body ?? null } : operation;
}

/** In-memory storage for checkpoints. */
export class Disk {
  meta: MachineMeta | null = null;
  appliedIndex = 0;
  readonly rows = new Map<number, StateRow>();

  /** The slices of each machine's next checkpoint. */
  readonly #slices = new WeakMap<Machine, StateRow[]>();

  /** Takes a slice, which reaches the disk with the machine's next {@link write}. */
  slice(machine: Machine, rowsMax: number): readonly StateRow[] {
    const slice = machine.checkpoints.takeSlice(rowsMax);
    this.#slices.set(machine, [...(this.#slices.get(machine) ?? []), ...slice]);
    return slice;
  }

  /** Writes a checkpoint of the machine. */
  write(machine: Machine, leftoversMax?: number): Checkpoint {
    const checkpoint = machine.checkpoints.take(leftoversMax);
    this.meta = checkpoint.meta;
    this.appliedIndex = machine.appliedIndex;
    for (const row of this.#slices.get(machine) ?? []) this.rows.set(row.row, row);
    this.#slices.delete(machine);
    for (const row of checkpoint.changed) this.rows.set(row.row, row);
    for (const row of checkpoint.removed) {
      if (!this.rows.delete(row)) throw new Error(`row ${row} was removed but never written`);
    }
    return checkpoint;
  }

  /** Restores a new machine from what was written. */
  restore(options: Partial<MachineOptions> = {}): Machine {
    const machine = newMachine(options);
    if (this.meta === null) return machine;
    machine.checkpoints.restoreMeta(this.meta);
    for (const row of this.sorted()) {
      if (!machine.checkpoints.restoreRow(row)) throw new Error(`row ${row.row} does not fit`);
    }
    const fault = machine.checkpoints.finishRestore(this.appliedIndex);
    if (fault !== null) throw new Error(fault);
    return machine;
  }

  sorted(): StateRow[] {
    return [...this.rows.values()].sort((a, b) => a.row - b.row);
  }
}
