/**
 * Keeps the bodies of scripts that EVAL has cached in groups without a local replica, so that EVALSHA need not fetch
 * them each time. SCRIPT FLUSH runs in every group, so the local replica of group 0 shows when to discard them.
 */
import { EVALUATED_SCRIPT_BYTES_MAX, EVALUATED_SCRIPTS_MAX } from "../base/limits.ts";
import type { Catalog } from "../group/catalog.ts";

export class ScriptCopies {
  readonly #catalog: Catalog;
  /** By SHA-1, oldest first. */
  readonly #bodies = new Map<string, string>();
  #bytes = 0;
  #generation: object | null = null;

  constructor(catalog: Catalog) {
    this.#catalog = catalog;
  }

  body(sha: string): string | null {
    if (this.#bodies.size === 0) return null;
    this.#clearIfFlushed();
    return this.#bodies.get(sha) ?? null;
  }

  /** `generation` is `Catalog.scriptGeneration` at the time of the request that has produced the body. */
  add(sha: string, body: string, generation: object): void {
    this.#clearIfFlushed();
    if (generation !== this.#generation || this.#bodies.has(sha)) return;
    this.#bodies.set(sha, body);
    this.#bytes += body.length;
    for (const [oldest, { length }] of this.#bodies) {
      if (this.#bodies.size <= EVALUATED_SCRIPTS_MAX && this.#bytes <= EVALUATED_SCRIPT_BYTES_MAX)
        return;
      this.#bodies.delete(oldest);
      this.#bytes -= length;
    }
  }

  clear(): void {
    this.#bodies.clear();
    this.#bytes = 0;
  }

  #clearIfFlushed(): void {
    if (this.#generation === this.#catalog.scriptGeneration) return;
    this.#generation = this.#catalog.scriptGeneration;
    this.clear();
  }
}
