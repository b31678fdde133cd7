/**
 * The definition of one kind of operation: a row of the table in `table.ts`.
 *
 * To add an operation, export one `defineOperation(…).implement(…)` from a file that the table lists.
 * Its TypeScript type, encoding, size estimate, keys and limit checks are derived from its fields.
 * Give it an unused code and a feature level, and add a sample to the golden test.
 *
 * ```
 * operation = code:u8  the fields in the order of their definition
 * ```
 * Every later release must replay old logs identically. Never change or reuse a code, and never change
 * the fields of a released operation.
 */
import { assert } from "../../base/assert.ts";
import type { ByteReader, ByteWriter } from "../../base/encoding/bytes.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type {
  EvalOperation,
  ResentReadOperation,
  ScriptLoadOperation,
  TransactionOperation,
} from "../operation.ts";
import type { ReplyWindows } from "../replies/reply-window.ts";
import type { Script } from "../script/script-cache.ts";
import type { MachineCommands } from "../script/port.ts";
import type { Fields, ValuesOf } from "./fields.ts";
import type { RecordField } from "./record.ts";
import { recordOf } from "./record.ts";

/** The parts of the state machine, other than the keyspace, that an operation can use. */
export interface OperationHost {
  readonly commands: MachineCommands;
  readonly replyWindows: ReplyWindows;
  evaluate(operation: EvalOperation): Reply;
  loadScript(operation: ScriptLoadOperation): Reply;
  flushScripts(): Reply;
  hasScript(sha: string): boolean;
  /** Returns the scripts that SCRIPT LOAD has added. */
  loadedScripts(): readonly Script[];
  /** See `state-scan.ts`. */
  scanState(cursor: number): readonly number[];
  runTransaction(operation: TransactionOperation): Reply;
  runResentRead(operation: ResentReadOperation): Reply;
}

/** A property that is either the same for all operations of a kind or depends on their fields. */
type Rule<Shape, Result> = Result | ((operation: Shape) => Result);

interface Codec<Shape> {
  write(writer: ByteWriter, operation: Shape): void;
  read(reader: ByteReader): Shape;
}

/** Everything that a definition states apart from its kind, code and fields. */
interface Implementation<Shape> {
  /** Runs the operation. It must be deterministic. */
  readonly apply: (keyspace: Keyspace, operation: Shape, host: OperationHost) => Reply;
  /** True if the operation may change the state and must therefore go through the log. */
  readonly isWrite: Rule<Shape, boolean>;
  /** The feature level that introduced the operation. Send it only if all nodes support that level. Default: 0. */
  readonly level?: Rule<Shape, number>;
  /** True if the operation reads or changes all keys of a database. Implies {@link needsGuard}. */
  readonly isOverAllKeys?: boolean;
  /**
   * True if the operation affects keys that it does not name, so it needs an explicit ownership check
   * (`moves/guard.ts`).
   */
  readonly needsGuard?: Rule<Shape, boolean>;
  /** True if the work can far exceed the size of the operation, see `tenant-work.ts`. */
  readonly isCostly?: Rule<Shape, boolean>;
  /** An invariant between fields. Encoding asserts it, and decoding rejects input that violates it. */
  readonly isValid?: (operation: Shape) => boolean;
  /** A limit that involves several fields. It is checked after the limits of the individual fields. */
  readonly limitError?: (operation: Shape) => ErrorReply | null;
  /** Replaces the keys that are derived from the fields. */
  readonly keys?: (operation: Shape) => readonly string[];
  /** Returns a key that is not among the operation's keys but must be in the same group, or null. */
  readonly extraKey?: (operation: Shape) => string | null;
  /** Replaces the derived encoding, for a released format that is not a plain sequence of fields. */
  readonly codec?: Codec<Shape>;
  /** Further encodings, for fields that were added after the operation's first release. The first match is used. */
  readonly variants?: readonly {
    readonly code: number;
    readonly isUsed: (operation: Shape) => boolean;
    readonly fields: Fields;
  }[];
}

/** A row of the operation table. All rows have the same properties, so that lookups stay monomorphic. */
export interface Definition<Shape> {
  readonly kind: string;
  readonly fields: Fields;
  /** The functions that decode the bytes after a code, by code. */
  readonly readers: ReadonlyMap<number, (reader: ByteReader) => Shape>;
  readonly isOverAllKeys: boolean;
  /** Writes the code and the fields. */
  write(writer: ByteWriter, operation: Shape): void;
  size(operation: Shape): number;
  keys(operation: Shape): readonly string[];
  extraKey(operation: Shape): string | null;
  limitError(operation: Shape): ErrorReply | null;
  isWrite(operation: Shape): boolean;
  level(operation: Shape): number;
  needsGuard(operation: Shape): boolean;
  isCostly(operation: Shape): boolean;
  apply(keyspace: Keyspace, operation: Shape, host: OperationHost): Reply;
}

type ShapeOf<Kind, Set extends Fields> = { readonly kind: Kind } & ValuesOf<Set>;

interface Layout<Kind, Set> {
  readonly kind: Kind;
  /** The first byte of the encoding. */
  readonly code: number;
  readonly fields: Set;
}

/**
 * Defines an operation. The behaviour is supplied in a separate `implement` call, because TypeScript would
 * otherwise report a circular type.
 */
export function defineOperation<Kind extends string, Set extends Fields>(
  layout: Layout<Kind, Set>,
): { implement(row: Implementation<ShapeOf<Kind, Set>>): Definition<ShapeOf<Kind, Set>> } {
  return { implement: (row) => createDefinition(layout, row) };
}

function createDefinition<Shape>(
  { kind, code, fields }: Layout<string, Fields>,
  row: Implementation<Shape>,
): Definition<Shape> {
  const { isValid, limitError, isOverAllKeys = false } = row;
  const record = recordOf(fields, kind) as RecordField<Shape>;
  const codec = validated(row.codec ?? record, isValid);
  const variants = (row.variants ?? []).map((variant) => ({
    ...variant,
    codec: validated(recordOf(variant.fields, kind) as RecordField<Shape>, isValid),
  }));
  const readers = new Map([[code, codec.read]]);
  for (const variant of variants) readers.set(variant.code, variant.codec.read);
  return {
    kind,
    fields,
    readers,
    isOverAllKeys,
    write(writer, operation) {
      for (const variant of variants) {
        if (!variant.isUsed(operation)) continue;
        writer.u8(variant.code);
        return variant.codec.write(writer, operation);
      }
      writer.u8(code);
      codec.write(writer, operation);
    },
    size: record.size,
    keys: row.keys ?? record.keysOf,
    extraKey: row.extraKey ?? (() => null),
    limitError:
      limitError === undefined
        ? record.limitError
        : (operation) => record.limitError(operation) ?? limitError(operation),
    isWrite: functionOf(row.isWrite),
    level: functionOf(row.level ?? 0),
    needsGuard: functionOf(row.needsGuard ?? isOverAllKeys),
    isCostly: functionOf(row.isCostly ?? false),
    apply: row.apply,
  };
}

function functionOf<Shape, Result extends boolean | number>(
  rule: Rule<Shape, Result>,
): (operation: Shape) => Result {
  return typeof rule === "function" ? rule : () => rule;
}

function validated<Shape>(
  codec: Codec<Shape>,
  isValid: ((operation: Shape) => boolean) | undefined,
): Codec<Shape> {
  if (isValid === undefined) return codec;
  return {
    write(writer, operation) {
      assert(isValid(operation), "the fields of an operation are consistent");
      codec.write(writer, operation);
    },
    read(reader) {
      const operation = codec.read(reader);
      if (!isValid(operation)) reader.fail();
      return operation;
    },
  };
}
