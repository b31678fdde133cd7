/** Counts the operations and bytes in flight, so that excess load is rejected before it exhausts memory. */

/** An amount of work. */
export interface Weight {
  readonly operations: number;
  readonly bytes: number;
}

export class InFlightLimit {
  readonly #max: Weight;
  #operations = 0;
  #bytes = 0;

  constructor(max: Weight) {
    this.#max = max;
  }

  get operations(): number {
    return this.#operations;
  }

  get full(): boolean {
    return this.reaches(1);
  }

  /** True if the work in flight has reached this multiple of the limit. */
  reaches(factor: number): boolean {
    const { operations, bytes } = this.#max;
    return this.#operations >= factor * operations || this.#bytes >= factor * bytes;
  }

  add(operations: number, bytes: number): void {
    this.#operations += operations;
    this.#bytes += bytes;
  }

  remove(operations: number, bytes: number): void {
    this.#operations -= operations;
    this.#bytes -= bytes;
  }
}
