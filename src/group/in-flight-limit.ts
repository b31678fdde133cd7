/** Counts the operations and bytes in flight, so that excess load is rejected before it exhausts memory. */

/** An amount of work. */
export interface Weight {
  readonly operations: number;
  readonly bytes: number;
}

export class InFlightLimit {
  /** These two are read several times per request. Only this class writes them. */
  operations = 0;
  full = false;
  readonly #max: Weight;
  #bytes = 0;

  constructor(max: Weight) {
    this.#max = max;
  }

  /** True if the work in flight has reached this multiple of the limit. */
  reaches(factor: number): boolean {
    const { operations, bytes } = this.#max;
    return this.operations >= factor * operations || this.#bytes >= factor * bytes;
  }

  add(operations: number, bytes: number): void {
    this.operations += operations;
    this.#bytes += bytes;
    this.full = this.reaches(1);
  }

  remove(operations: number, bytes: number): void {
    this.add(-operations, -bytes);
  }
}
