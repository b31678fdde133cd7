/** The list data type. */
import { ChunkedList } from "../../base/collections/chunked-list.ts";
import { ELEMENT_OVERHEAD_BYTES, LIST_SCANNED_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { LIST_SCAN_TOO_LONG } from "../error-replies.ts";
import type { Content, ContentChange } from "./value-type.ts";
import type { WorkCounter } from "./work-counter.ts";

export class List implements Content {
  readonly type = "list";
  readonly eventKind = "l";
  readonly encoding = "quicklist";
  readonly #items: ChunkedList<string>;
  #bytes = 0;

  constructor(items: readonly string[] = []) {
    this.#items = new ChunkedList(items);
    this.#bytes = bytesOf(items);
  }

  get items(): Pick<ChunkedList<string>, "at" | "slice"> {
    return this.#items;
  }

  get size(): number {
    return this.#items.length;
  }

  get bytes(): number {
    return this.#bytes;
  }

  texts(): readonly string[] {
    return this.#items.slice();
  }

  /** Returns the ascending indexes of `element`. */
  indexesOf(element: string): number[] {
    const items = this.texts();
    const found: number[] = [];
    for (let at = items.indexOf(element); at >= 0; at = items.indexOf(element, at + 1))
      found.push(at);
    return found;
  }

  copy(): List {
    return new List(this.texts());
  }

  /** Replaces `count` items at index `start` with `items`. */
  splice(start: number, count: number, items: readonly string[]): ContentChange {
    const removed = this.#items.splice(start, count, items);
    const growth = bytesOf(items) - bytesOf(removed);
    this.#bytes += growth;
    return { growth, undo: () => void this.splice(start, items.length, removed) };
  }

  /** Removes `element` at the given ascending indexes. The undo function keeps only the indexes, not the old list. */
  remove(element: string, places: readonly number[]): ContentChange {
    const { growth } = this.splice(0, this.size, without(this.texts(), new Set(places)));
    const undo = (): void => {
      for (const at of places) this.splice(at, 0, [element]);
    };
    return { growth, undo };
  }
}

function without(items: readonly string[], places: ReadonlySet<number>): string[] {
  return items.filter((_, at) => !places.has(at));
}

/** Counts the elements that a command scans, and returns an error if there are too many. */
export function scanError(counter: { scanned: number }, elements: number): ErrorReply | null {
  if (elements > LIST_SCANNED_MAX) return LIST_SCAN_TOO_LONG;
  counter.scanned += Math.max(0, elements);
  return null;
}

/** Like {@link scanError}, for a command that only searches or returns the elements. */
export function searchError(
  counter: { scanned: number; readonly work: WorkCounter },
  elements: number,
  comparedBytes = 0,
): ErrorReply | null {
  const error = scanError(counter, elements);
  if (error === null) counter.work.meter(comparedBytes >> 5);
  if (error === null) counter.work.discountSearch(Math.max(0, elements));
  return error;
}

export function bytesOf(items: readonly string[]): number {
  let bytes = items.length * ELEMENT_OVERHEAD_BYTES;
  for (const item of items) bytes += item.length;
  return bytes;
}
