/**
 * Limits the total buffers of the connections and links that have not logged in.
 *
 * At the limit, those that have buffered for longest are closed. An honest client logs in within a few round trips, so
 * a flood would have to replace the whole limit in that time to reach it. Closing the largest would not protect it,
 * because a flood of many connections can keep each of them smaller than an honest pipeline.
 */

/** An idle link, or a login that arrives in pieces, stays below this size. It never counts, and is never closed. */
export const ANONYMOUS_FREE_BYTES = 2 * 1024;

/** Short replies that wait in a socket take several times their size, because each write has its own objects. */
export const UNSENT_WEIGHT = 8;

/** Closing continues down to this share of the limit, so that not every further chunk needs a new count. */
const LOW_SHARE = 0.75;

export interface AnonymousClient {
  readonly address: string;
  /** The memory that the client has made the node use. It is 0 once the client has logged in, or needs no login. */
  readonly anonymousBytes: number;
  /** Closes the client and releases that memory. */
  destroy(): void;
}

export class AnonymousMemory {
  readonly #bytesMax: number;
  readonly #onClosed: (client: AnonymousClient) => void;
  /** The last reported sizes, in the order in which the clients began to count. */
  readonly #sizes = new Map<AnonymousClient, number>();
  #bytes = 0;

  constructor(bytesMax: number, onClosed: (client: AnonymousClient) => void) {
    this.#bytesMax = bytesMax;
    this.#onClosed = onClosed;
  }

  /** Call this after the client's memory may have grown. It may close any client that has not logged in. */
  update(client: AnonymousClient): void {
    this.#measure(client);
    if (this.#bytes <= this.#bytesMax) return;
    // Clients do not report a login or a shrinking buffer.
    for (const other of this.#sizes.keys()) this.#measure(other);
    for (const oldest of this.#sizes.keys()) {
      if (this.#bytes <= LOW_SHARE * this.#bytesMax) return;
      this.forget(oldest);
      oldest.destroy();
      this.#onClosed(oldest);
    }
  }

  /** Call this when a client has closed. */
  forget(client: AnonymousClient): void {
    this.#bytes -= this.#sizes.get(client) ?? 0;
    this.#sizes.delete(client);
  }

  #measure(client: AnonymousClient): void {
    const bytes = client.anonymousBytes;
    if (bytes <= ANONYMOUS_FREE_BYTES) return this.forget(client);
    this.#bytes += bytes - (this.#sizes.get(client) ?? 0);
    this.#sizes.set(client, bytes);
  }
}
