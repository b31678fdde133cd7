/** The sorted set data type. Members are ordered by score, and then by their bytes. */
import { ChunkedList } from "../../base/collections/chunked-list.ts";
import { ELEMENT_OVERHEAD_BYTES } from "../../base/limits.ts";
import type { CollectionHolds } from "../locks/libraries/collection-hold.ts";
import type { Content, ContentChange } from "./value-type.ts";
import { purgeDeleted } from "./deleted-entries.ts";

/** Above this many members, or this member length, OBJECT ENCODING reports `skiplist`, as Redis does by default. */
const LISTPACK_MEMBERS_MAX = 128;
const LISTPACK_BYTES_MAX = 64;

export interface Scored {
  readonly member: string;
  readonly score: number;
}

export function comesBefore(a: Scored, b: Scored): boolean {
  return a.score === b.score ? a.member < b.member : a.score < b.score;
}

export class SortedSet implements Content {
  readonly type = "zset";
  readonly eventKind = "z";
  holds: CollectionHolds | null = null;
  readonly #scores = new Map<string, number>();
  readonly #sorted = new ChunkedList<Scored>();
  #bytes = 0;
  #removals = 0;

  static from(texts: readonly string[]): SortedSet | null {
    if (texts.length % 2 !== 0) return null;
    const set = new SortedSet();
    for (let index = 0; index < texts.length; index += 2) {
      const score = Number(texts[index + 1]);
      if (Number.isNaN(score)) return null;
      set.put(texts[index] ?? "", score);
    }
    return set;
  }

  /** The members in ascending order of score. */
  get sorted(): Pick<ChunkedList<Scored>, "at" | "slice" | "countWhile"> {
    return this.#sorted;
  }

  get size(): number {
    return this.#sorted.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get encoding(): string {
    if (this.size > LISTPACK_MEMBERS_MAX) return "skiplist";
    const isLong = this.#sorted.slice().some(({ member }) => member.length > LISTPACK_BYTES_MAX);
    return isLong ? "skiplist" : "listpack";
  }

  texts(): readonly string[] {
    const texts: string[] = [];
    for (const { member, score } of this.#sorted) texts.push(member, textOf(score));
    return texts;
  }

  copy(): SortedSet {
    const copy = new SortedSet();
    copy.#sorted.splice(0, 0, this.#sorted.slice());
    for (const [member, score] of this.#scores) copy.#scores.set(member, score);
    copy.#bytes = this.#bytes;
    return copy;
  }

  scoreOf(member: string): number | null {
    return this.#scores.get(member) ?? null;
  }

  /** Returns the zero-based rank of an existing member. */
  placeOf(member: string): number {
    return this.firstFrom({ member, score: this.#scores.get(member) ?? 0 });
  }

  /** Returns the rank of the first member that does not sort before `other`. */
  firstFrom(other: Scored): number {
    return this.#sorted.countWhile((one) => comesBefore(one, other));
  }

  /** Returns the number of bytes by which adding `member` would grow the set. */
  growthOf(member: string): number {
    return this.#scores.has(member) ? 0 : member.length + ELEMENT_OVERHEAD_BYTES;
  }

  /** Sets a member's score, or removes the member if `score` is null. */
  put(member: string, score: number | null): ContentChange {
    const before = this.scoreOf(member);
    const size = member.length + ELEMENT_OVERHEAD_BYTES;
    const growth = (score === null ? 0 : size) - (before === null ? 0 : size);
    if (before !== null) this.#sorted.splice(this.placeOf(member), 1, []);
    if (score === null) {
      this.#scores.delete(member);
      this.#removals += 1;
    } else {
      if (before === null) this.#removals = purgeDeleted(this.#scores, this.#removals);
      this.#scores.set(member, score);
      this.#sorted.splice(this.firstFrom({ member, score }), 0, [{ member, score }]);
    }
    this.#bytes += growth;
    return { growth, element: member, undo: () => void this.put(member, before) };
  }
}

/** Preserves the sign of negative zero, as Redis does. `String` would drop it. */
function textOf(score: number): string {
  return Object.is(score, -0) ? "-0" : String(score);
}
