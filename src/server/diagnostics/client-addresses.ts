/** Knows by its address whether a client is connected, or when it has left. The lock statistics ask this about holders. */
import type { Millis } from "../../base/ids.ts";
import { CLOSED_CONNECTIONS_KEPT } from "../../base/limits.ts";
import type { ConnectionState } from "../../statistics/contended-lock.ts";

export class ClientAddresses {
  /** The clients of an agent's Unix socket share one address. */
  readonly #open = new Map<string, number>();
  /** When the newer generation is full, it replaces the older one. */
  #closed = new Map<string, Millis>();
  #closedEarlier = new Map<string, Millis>();

  opened(address: string): void {
    this.#open.set(address, (this.#open.get(address) ?? 0) + 1);
  }

  /** `atMs` is null if the connection has used no keys, or continues on another node. */
  closed(address: string, atMs: Millis | null): void {
    const count = this.#open.get(address) ?? 0;
    if (count > 1) this.#open.set(address, count - 1);
    else this.#open.delete(address);
    if (atMs === null) return;
    if (this.#closed.size >= CLOSED_CONNECTIONS_KEPT)
      [this.#closedEarlier, this.#closed] = [this.#closed, new Map()];
    this.#closed.set(address, atMs);
  }

  stateOf(address: string, nowMs: Millis): ConnectionState {
    if (this.#open.has(address)) return "open";
    const atMs = this.#closed.get(address) ?? this.#closedEarlier.get(address);
    return atMs === undefined ? null : nowMs - atMs;
  }
}
