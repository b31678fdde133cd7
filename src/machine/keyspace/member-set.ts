/** The set data type. Members are kept in insertion order. */
import { ChunkedList } from "../../base/collections/chunked-list.ts";
import { ELEMENT_OVERHEAD_BYTES } from "../../base/limits.ts";
import type { Content, ContentChange } from "./value-type.ts";
import { parseInteger } from "./integers.ts";
import { purgeDeleted } from "./deleted-entries.ts";

/** OBJECT ENCODING reports `intset` for up to this many integers, otherwise `hashtable`, like a default Redis 7.0. */
const INTSET_MEMBERS_MAX = 512;

export class MemberSet implements Content {
  readonly type = "set";
  readonly eventKind = "s";
  readonly members = new Set<string>();
  /** The cached result of {@link list}. Removing a member by name invalidates it. */
  #list: ChunkedList<string> | null = null;
  #bytes = 0;
  #removals = 0;

  static from(members: readonly string[]): MemberSet {
    const set = new MemberSet();
    for (const member of members) set.put(member, true);
    return set;
  }

  get size(): number {
    return this.members.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get encoding(): string {
    if (this.size > INTSET_MEMBERS_MAX) return "hashtable";
    for (const member of this.members) if (parseInteger(member) === null) return "hashtable";
    return "intset";
  }

  /** The members as an indexable list, so that picking a random member does not scan the whole set. */
  get list(): ChunkedList<string> {
    return (this.#list ??= new ChunkedList(this.members));
  }

  texts(): readonly string[] {
    return [...this.members];
  }

  copy(): MemberSet {
    const copy = new MemberSet();
    for (const member of this.members) copy.members.add(member);
    copy.#bytes = this.#bytes;
    return copy;
  }

  /** Returns the number of bytes by which adding `member` would grow the set. */
  growthOf(member: string): number {
    return this.members.has(member) ? 0 : member.length + ELEMENT_OVERHEAD_BYTES;
  }

  /** Adds an absent member if `isThere` is true. Otherwise removes an existing member. */
  put(member: string, isThere: boolean): ContentChange {
    const size = member.length + ELEMENT_OVERHEAD_BYTES;
    const growth = isThere ? size : -size;
    if (isThere) {
      this.#removals = purgeDeleted(this.members, this.#removals);
      this.members.add(member);
      this.#list?.splice(this.#list.length, 0, [member]);
    } else {
      this.members.delete(member);
      this.#removals += 1;
      this.#list = null;
    }
    this.#bytes += growth;
    return { growth, undo: () => void this.put(member, !isThere) };
  }

  /** Removes the member at an index of {@link list}. */
  takeAt(place: number): ContentChange {
    const { list } = this;
    const [member = ""] = list.splice(place, 1, []);
    const change = this.put(member, false);
    this.#list = list;
    return change;
  }
}
