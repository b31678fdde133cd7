/**
 * The repair of one damaged state file. Checkpoints append every row of the damaged groups again, and a merge then
 * leaves out the older rows of those groups. Until that merge, nothing is removed from the file.
 */
import type { GroupId } from "../base/ids.ts";
import { FOLDER_TABLE, groupOfTable } from "./format.ts";
import type { Finding, Salvage, StateFile } from "./state-file.ts";
import { type RowReader, StateDamage } from "./state-rows.ts";
import type { ListNotes } from "./write-list.ts";

/** The rows that one step counts, in a few milliseconds. */
const STEP_ROWS = 8192;

export class StateRepair {
  readonly #id: number;
  readonly #salvage: Salvage;
  /** For each rewritten group, its new rows and the number that its checkpoint records. */
  readonly #rewritten = new Map<
    GroupId,
    { readonly reader: RowReader; readonly rows: number; found: number }
  >();

  constructor(id: number, { tables, before }: Finding) {
    this.#id = id;
    this.#salvage = {
      tables: new Set([...tables].filter((table) => table !== FOLDER_TABLE)),
      before,
    };
  }

  /** Returns the groups that have yet to be rewritten. A snapshot or a drop also disposes of damaged rows. */
  pendingGroups(state: StateFile): GroupId[] {
    const { tables, before } = this.#salvage;
    const damaged = [...tables].filter((table) => state.hasRowsBefore(table, before));
    return [...new Set(damaged.map(groupOfTable))].filter((group) => !this.#rewritten.has(group));
  }

  /** Call this right after each transaction. */
  written(state: StateFile, { rewritten }: ListNotes): void {
    if (rewritten?.damage !== this.#id) return;
    const { table, rows } = rewritten;
    const reader = state.rows(table, { reusesBuffers: true, salvage: this.#salvage });
    this.#rewritten.set(groupOfTable(table), { reader, rows, found: 0 });
  }

  /** Replaces the file, like `StateFile.merge`. No group may be pending. May be repeated after a failure. */
  *finish(
    state: StateFile,
    values: ReadonlyMap<number, Uint8Array> | null,
  ): Generator<void, void, void> {
    for (const [group, count] of this.#rewritten) {
      while (count.reader.next() !== null) {
        count.found += 1;
        if (count.found % STEP_ROWS === 0) yield;
      }
      const { found, rows } = count;
      if (found !== rows)
        throw new StateDamage(`${found} of the ${rows} rows of group ${group} were written again`);
    }
    yield* state.merge(this.#salvage, values);
  }
}
