/**
 * The reference model of hash and sorted-set locks. It knows nothing about changes: after each operation it derives the
 * holders from the whole value, and compares them with those from before.
 */

/** A key as the Redis commands show it. */
export interface Collection {
  readonly type: "hash" | "zset";
  readonly elements: ReadonlyMap<string, string>;
  readonly hasTtl: boolean;
}

export interface ExpectedHolder {
  readonly owner: string;
  readonly mode: string;
  /** False if the holder must have a token that is higher than all earlier ones. */
  readonly keepsToken: boolean;
}

export class CollectionLockTwin {
  #modes = new Map<string, string>();
  #isPersistent = false;

  /** The key was deleted or replaced. With `endsHolds`, it expired or was broken, so no holder can continue. */
  removed(endsHolds: boolean): void {
    this.#isPersistent = false;
    if (endsHolds) this.#modes = new Map();
  }

  /** Returns the holders after an operation, ordered by owner. */
  next(value: Collection | null): ExpectedHolder[] {
    const before = this.#modes;
    const isLock = value !== null && (value.hasTtl || this.#isPersistent);
    this.#modes = new Map(isLock ? modesOf(value, before) : []);
    this.#isPersistent = this.#modes.size > 0;
    return [...this.#modes.keys()].sort().map((owner) => {
      const mode = this.#modes.get(owner) ?? "";
      const isUpgrade = before.get(owner) === "shared" && mode === "exclusive";
      return { owner, mode, keepsToken: before.has(owner) && !isUpgrade };
    });
  }
}

function modesOf(
  { type, elements }: Collection,
  before: ReadonlyMap<string, string>,
): [string, string][] {
  if (type === "zset") {
    const owners = [...elements.keys()].filter((member) => member !== "__write__");
    const isExclusive = owners.length === 1 && elements.has("__write__");
    return owners.map((owner) => [owner, isExclusive ? "exclusive" : "shared"]);
  }
  const fields = [...elements].filter(([field]) => field !== "mode");
  if (fields.some(([, count]) => !Number.isInteger(Number(count)))) return [];
  const held = fields.filter(([, count]) => Number(count) > 0).map(([field]) => field);
  if (!elements.has("mode")) {
    return held.map((owner) => [
      owner,
      fields.length === 1 && before.get(owner) !== "shared" ? "exclusive" : "shared",
    ]);
  }
  return held
    .map((field) => field.replace(/:write$/, ""))
    .map((owner) => [owner, held.includes(`${owner}:write`) ? "exclusive" : "shared"]);
}
