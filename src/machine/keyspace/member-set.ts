/** The set data type. Members are kept in insertion order. */
import { ChunkedList } from "../../base/chunked-list.ts";
import { ELEMENT_OVERHEAD_BYTES } from "../../base/limits.ts";
import type { Content, ContentChange } from "./value-type.ts";
import { parseInteger } from "./integers.ts";

/** As in an untouched Redis 7.0, a set of more integers, or of something else, is a hash table. */
const INTSET_MEMBERS_MAX = 512;

export class MemberSet implements Content {
  readonly type = "set";
  readonly eventKind = "s";
  readonly members = new Set<string>();
  /** The members in their order, from the first {@link list} until one is taken away by name. */
  #list: ChunkedList<string> | null = null;
  #bytes = 0;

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

  /** The members by place. Drawing one from a large set so costs no look through all of them each time. */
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

  /** By how much a new member changes the bytes. */
  growthOf(member: string): number {
    return this.members.has(member) ? 0 : member.length + ELEMENT_OVERHEAD_BYTES;
  }

  /** Adds a member that is not there, or takes one away that is. */
  put(member: string, isThere: boolean): ContentChange {
    const size = member.length + ELEMENT_OVERHEAD_BYTES;
    const growth = isThere ? size : -size;
    if (isThere) {
      this.members.add(member);
      this.#list?.splice(this.#list.length, 0, [member]);
    } else {
      this.members.delete(member);
      this.#list = null;
    }
    this.#bytes += growth;
    return { growth, undo: () => void this.put(member, !isThere) };
  }

  /** Takes away the member at a place of {@link list}. */
  takeAt(place: number): ContentChange {
    const { list } = this;
    const [member = ""] = list.splice(place, 1, []);
    const change = this.put(member, false);
    this.#list = list;
    return change;
  }
}
