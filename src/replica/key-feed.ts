/**
 * Tells which keys of a group are read and changed, and by whose command, as this node applies the log:
 * what client side caching needs to know.
 *
 *     machine ─▶ KeyFeed ─┬─▶ the witness of a command that a client of this node has sent
 *                         └─▶ the node's listener, for all that others do
 *
 * The machine knows an operation by its place in the entry. The sink that waits for it is in the batch where
 * this node has proposed the entry, and else in the queue of what was forwarded, by sequence.
 */
import type { NodeId } from "../base/ids.ts";
import type { Entry } from "../machine/entry.ts";
import type { KeyListener } from "../machine/keyspace/key-listener.ts";
import type { Batch } from "./batch.ts";
import type { ForwardQueue } from "../router/forwarding.ts";
import type { KeyWitness } from "../group/key-witness.ts";

/** Hears what is nobody's doing, or that of clients of other nodes. */
export interface KeyFeedListener extends KeyWitness {
  /** An entry was applied, and nobody was answered yet. */
  applied(): void;
  /** A snapshot has taken the place of a group's state: any key may have changed. */
  replaced(): void;
}

export class KeyFeed implements KeyListener {
  readonly #self: { readonly node: NodeId; readonly boot: number };
  readonly #forwards: ForwardQueue;
  listener: KeyFeedListener | null = null;
  /** The entry in work, and its batch where this node has proposed it. */
  #entry: Entry | null = null;
  #batch: Batch | null = null;
  #nextOrigin = 0;
  /** The witness of the running command; null when that is of no client of this node. */
  #witness: KeyWitness | null = null;
  #hasFlushed = false;

  constructor(self: { readonly node: NodeId; readonly boot: number }, forwards: ForwardQueue) {
    this.#self = self;
    this.#forwards = forwards;
  }

  entryBegins(entry: Entry, batch: Batch | null): void {
    this.#entry = entry;
    this.#batch = batch;
    this.#nextOrigin = 0;
  }

  entryEnds(): void {
    this.#entry = null;
    this.#batch = null;
    this.listener?.applied();
  }

  operationBegins(index: number): void {
    this.#hasFlushed = false;
    this.#witness =
      this.#batch === null
        ? this.#forwarded(index)
        : (this.#batch.sinks[index]?.context?.witness ?? null);
  }

  readBegins(index: number): void {
    if (this.#batch !== null)
      this.#witness = this.#batch.readSinks[index]?.context?.witness ?? null;
  }

  commandEnds(): void {
    this.#witness = null;
  }

  looked(keys: readonly string[]): void {
    // Reads of other nodes' clients, and those outside of entries, are of no interest here.
    if (this.#witness === null) return;
    this.#hasFlushed = false;
    this.#witness.looked(keys);
  }

  changed(key: string): void {
    (this.#witness ?? this.listener)?.changed(key);
  }

  /** FLUSHALL tells of each database, of which nobody needs to know. */
  flushed(none: string): void {
    if (this.#hasFlushed) return;
    this.#hasFlushed = true;
    (this.#witness ?? this.listener)?.flushed(none);
  }

  #forwarded(index: number): KeyWitness | null {
    const origins = this.#entry?.origins ?? [];
    const origin = origins[this.#nextOrigin];
    if (origin?.index !== index) return null;
    this.#nextOrigin += 1;
    const { node, boot, sequence } = origin;
    const isOwn = node === this.#self.node && boot === this.#self.boot;
    return isOwn ? this.#forwards.witnessOf(sequence) : null;
  }
}
