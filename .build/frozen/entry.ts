/**
 * Implements `src/machine/frozen-machine.ts`. `generate.ts` compiles this file in the tree of the frozen commit, so
 * its imports name the files of that commit, and the checks of this checkout skip it. A change to its code alters the pinned hash.
 */
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { REDIS_VERSION } from "../../src/commands/redis/redis-version.ts";
import type { RowWrite } from "../../src/base/ports.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { type Budget, Machine } from "../../src/machine/machine.ts";
import { createLuaEngine } from "../../src/machine/script/engine.ts";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import { groupStateBytesMax } from "../../src/machine/state-bytes.ts";
import type { StateRow } from "../../src/machine/state.ts";
import { WebAssemblyLua } from "../../src/node/lua/instance.ts";
import type { CompiledModule } from "../../src/node/lua/wasm.ts";
import type { Member } from "../../src/paxos/members.ts";
import { decodeEntry, encodeEntry, entryFault } from "../../src/wire/entry-codec.ts";
import {
  decodeGroupMeta,
  decodeStateRow,
  encodeGroupMeta,
  encodeStateRow,
} from "../../src/wire/state-codec.ts";

/** Returns a script engine, which all groups may share. `lua` returns one of the two interpreters. */
export function newScripts(lua: (isMetered: boolean) => CompiledModule): ScriptEngine {
  return createLuaEngine(
    { instantiate: (library, isMetered) => new WebAssemblyLua(lua(isMetered), library) },
    { redisVersion: REDIS_VERSION },
  );
}

export class FrozenMachine {
  readonly #machine: Machine;

  constructor(group: number, groups: number, scripts: ScriptEngine) {
    const stateBytesMax = groupStateBytesMax(groups);
    this.#machine = new Machine({
      group,
      groups,
      scripts,
      commands: machineCommands,
      stateBytesMax,
    });
  }

  get level(): number {
    return this.#machine.level;
  }

  get isMidEntry(): boolean {
    return this.#machine.isMidEntry;
  }

  restoreMeta(bytes: Uint8Array): boolean {
    const meta = decodeGroupMeta(bytes);
    if (meta !== null) this.#machine.checkpoints.restoreMeta(meta.machine);
    return meta !== null;
  }

  restoreRow(bytes: Uint8Array): boolean {
    const row = decodeStateRow(bytes);
    return row !== null && this.#machine.checkpoints.restoreRow(row);
  }

  finishRestore(appliedIndex: number): string | null {
    return this.#machine.checkpoints.finishRestore(appliedIndex);
  }

  contradicts(value: Uint8Array): boolean {
    const entry = decodeEntry(value);
    return entry !== null && !this.#machine.isVoid(entry) && entry.nowMs < this.#machine.nowMs;
  }

  apply(value: Uint8Array, index: number, mustPause: () => boolean): void {
    const entry = value.length === 0 ? this.#machine.gapEntry() : decodeEntry(value);
    if (entry === null) throw new Error(`it cannot be read: ${entryFault(value)}`);
    this.#machine.apply(entry, index, [], budgetOf(mustPause));
  }

  resume(mustPause: () => boolean): void {
    this.#machine.resume(budgetOf(mustPause));
  }

  changeMembers(before: readonly number[], after: readonly number[]): void {
    this.#machine.changeMembers(before, after);
  }

  raisingEntry(wallMs: number, stampMs: number): Uint8Array {
    const { stateBytesMax, ...gap } = this.#machine.gapEntry();
    const isLimited = (stateBytesMax ?? Infinity) < this.#machine.inspect.stateBytesMax;
    return encodeEntry({
      ...gap,
      level: FEATURE_LEVEL,
      wallMs,
      ...(isLimited && stateBytesMax !== undefined ? { stateBytesMax } : {}),
      ...(stampMs === wallMs ? {} : { stampMs }),
    });
  }

  takeChanges(members: readonly Member[]): { meta: Uint8Array; rows: Iterable<RowWrite> } {
    const { meta, changed, removed } = this.#machine.checkpoints.take(Infinity);
    const rows = { [Symbol.iterator]: () => encoded(changed, removed) };
    return { meta: encodeGroupMeta({ machine: meta, members }), rows };
  }
}

function budgetOf(mustPause: () => boolean): Budget {
  const budget = {
    isSpent: false,
    start: () => undefined,
    charge: () => {
      budget.isSpent ||= mustPause();
    },
  };
  return budget;
}

function* encoded(changed: readonly StateRow[], removed: readonly number[]): Generator<RowWrite> {
  let next = 0;
  function* removedBelow(end: number): Generator<RowWrite> {
    for (let row; (row = removed[next] ?? Infinity) < end; next += 1) yield { row, bytes: null };
  }
  for (const row of changed) {
    yield* removedBelow(row.row);
    yield { row: row.row, bytes: encodeStateRow(row) };
  }
  yield* removedBelow(Infinity);
}
