/**
 * Models damage to the stored rows that a running node has found, and checks that the node writes every row again. A
 * crash ends the damage, because `SimDisk.rot` already covers damage that prevents a start.
 */
import { assert } from "../../../src/base/assert.ts";
import type { GroupId } from "../../../src/base/ids.ts";
import type { StateWrite, StorageDamage } from "../../../src/base/ports.ts";

export class LiveDamage {
  /** True until a commit has replaced the damaged log. */
  needsCommit = false;
  #id = 0;
  #onRepaired = (): void => undefined;
  /** For each damaged group, the rows that have been written since. */
  readonly #written = new Map<GroupId, Set<number>>();

  get report(): StorageDamage | null {
    if (this.#written.size === 0) return null;
    return {
      id: this.#id,
      reason: "simulated",
      groups: [...this.#written.keys()],
      needsCommit: this.needsCommit,
    };
  }

  /** `onRepaired` is called for each group. */
  begin(groups: Iterable<GroupId>, onRepaired: () => void): void {
    this.#id += 1;
    this.needsCommit = true;
    this.#onRepaired = onRepaired;
    for (const group of groups) this.#written.set(group, new Set());
  }

  clear(): void {
    this.#written.clear();
  }

  /** `stored` has the group's rows after the checkpoint. */
  written(
    { group, rows, rewritten }: StateWrite,
    stored: ReadonlyMap<number, Uint8Array> = new Map(),
  ): void {
    const written = this.#written.get(group);
    if (written === undefined) return;
    for (const { row } of rows) written.add(row);
    if (rewritten?.damage !== this.#id) return;
    for (const [row, [kind]] of stored) {
      assert(written.has(row), `a repair writes row ${row} of kind ${kind} again`);
    }
    assert(stored.size === rewritten.rows, "a repair reports the number of stored rows");
    this.#written.delete(group);
    this.#onRepaired();
  }
}
