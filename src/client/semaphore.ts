/** A semaphore: a lock that a limited number of owners can hold at the same time. */
import type { Lock, LossSignal } from "./lock.ts";
import type { AcquireOptions } from "./options.ts";

/** The options of a request for permits. */
export interface PermitOptions extends Omit<AcquireOptions, "mode" | "reentrant"> {
  /** The number of permits to acquire, up to the limit. @default 1 */
  readonly permits?: number;
}

/** The part of a client that a semaphore needs. */
interface Acquirer {
  acquire(key: string, options: AcquireOptions): Promise<Lock>;
  withLock<T>(
    key: string,
    options: AcquireOptions,
    work: (lock: Lock, signal: LossSignal) => Promise<T>,
  ): Promise<T>;
}

/** A semaphore. Create it with `client.semaphore(key, limit)`. */
export class Semaphore {
  readonly key: string;
  /** The total number of permits. */
  readonly limit: number;
  readonly #client: Acquirer;

  constructor(client: Acquirer, key: string, limit: number) {
    this.#client = client;
    this.key = key;
    this.limit = limit;
  }

  /** Like `client.acquire`, for permits. */
  async acquire({ permits = 1, ...options }: PermitOptions = {}): Promise<Lock> {
    return this.#client.acquire(this.key, { ...options, mode: { permits, limit: this.limit } });
  }

  /** Like `client.withLock`, for permits. */
  async withPermits<T>(
    { permits = 1, ...options }: PermitOptions,
    work: (lock: Lock, signal: LossSignal) => Promise<T>,
  ): Promise<T> {
    const mode = { permits, limit: this.limit };
    return this.#client.withLock(this.key, { ...options, mode }, work);
  }
}
