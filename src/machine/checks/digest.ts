/** A 64-bit digest of strings and numbers, used to compare replicas. It is not cryptographically secure. */

export class Digest {
  #high = 0x2545f491;
  #low = 0x4f6cdd1d;
  /** The number of characters and 32-bit words added so far, as a measure of work. */
  words = 0;

  addString(text: string): void {
    this.#mix(text.length);
    this.words += text.length;
    // Local variables stay in registers; the fields would be read and written for every character.
    let high = this.#high;
    let low = this.#low;
    for (let index = 0; index < text.length; index += 1) {
      const code = text.charCodeAt(index);
      high = mixHigh(high, code);
      low = mixLow(low, code);
    }
    this.#high = high;
    this.#low = low;
  }

  /** Adds an integer of up to 53 bits. */
  addNumber(value: number): void {
    this.#mix(value | 0);
    this.#mix(Math.floor(value / 0x1_0000_0000));
  }

  /** The upper 32 bits. */
  toNumber(): number {
    return scramble(this.#high ^ this.#low) >>> 0;
  }

  /** 16 hexadecimal digits. */
  toString(): string {
    const high = scramble(this.#high ^ this.#low);
    const low = scramble(this.#low ^ high);
    return hex(high) + hex(low);
  }

  #mix(word: number): void {
    this.words += 1;
    this.#high = mixHigh(this.#high, word);
    this.#low = mixLow(this.#low, word);
  }
}

function mixHigh(high: number, word: number): number {
  const mixed = Math.imul(high ^ word, 0x85ebca6b);
  return mixed ^ (mixed >>> 13);
}

function mixLow(low: number, word: number): number {
  const mixed = (Math.imul(low ^ word, 0xc2b2ae35) + 0x27d4eb2f) | 0;
  return mixed ^ (mixed >>> 16);
}

function scramble(word: number): number {
  const mixed = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  return Math.imul(mixed ^ (mixed >>> 13), 0xc2b2ae35) ^ (mixed >>> 16);
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, "0");
}
