/** Lets a library function that continues from a position pay only for the part of a Lua string that it examines. */

/** The first copy covers a short string, or a few items of a list. */
const FIRST_BYTES = 128;

/** The methods of a string that these functions use. Positions are never negative. */
export interface ScannedText {
  readonly length: number;
  charCodeAt(at: number): number;
  slice(from: number, to: number): string;
  indexOf(text: string, from: number): number;
}

/**
 * Copies a string on demand, starting at the first position that is read. Each copy doubles the window, so no byte is
 * copied twice and the window is at most about twice the examined part.
 */
export class TextWindow implements ScannedText {
  readonly length: number;
  readonly #read: (from: number, length: number) => string;
  #start = 0;
  #text = "";

  /** `read` copies and charges a part of the string, which must stay reachable from Lua. */
  constructor(length: number, read: (from: number, length: number) => string) {
    this.length = length;
    this.#read = read;
  }

  charCodeAt(at: number): number {
    if (at >= this.length) return NaN;
    this.#cover(at, at + 1);
    return this.#text.charCodeAt(at - this.#start);
  }

  slice(from: number, to: number): string {
    const end = Math.min(to, this.length);
    if (from >= end) return "";
    this.#cover(from, end);
    return this.#text.slice(from - this.#start, end - this.#start);
  }

  indexOf(text: string, from: number): number {
    if (text === "") return Math.min(from, this.length);
    for (let at = from; at + text.length <= this.length;) {
      this.#cover(at, at + text.length);
      const found = this.#text.indexOf(text, at - this.#start);
      if (found >= 0) return this.#start + found;
      at = this.#start + this.#text.length - text.length + 1;
    }
    return -1;
  }

  #cover(from: number, to: number): void {
    if (this.#text === "") this.#start = from;
    const size = this.#text.length;
    if (from < this.#start) {
      const start = Math.max(0, Math.min(from, this.#start - size));
      this.#text = this.#read(start, this.#start - start) + this.#text;
      this.#start = start;
    }
    const end = this.#start + this.#text.length;
    if (to <= end) return;
    const wanted = Math.max(to - end, size, FIRST_BYTES);
    this.#text += this.#read(end, Math.min(wanted, this.length - end));
  }
}
