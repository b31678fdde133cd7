/**
 * Counts the popped elements that a group keeps until their delivery. None is ever evicted, so a pop waits while its
 * namespace has no room. A namespace is a tenant, or all databases without one. Large and small replies are counted
 * separately, so that large ones never delay small ones.
 */
import {
  KEPT_ELEMENT_SMALL_BYTES,
  KEPT_ELEMENTS_BYTES_LEAST,
  KEPT_ELEMENTS_BYTES_MAX,
  KEPT_ELEMENTS_TENANT_SHARE,
  LOCK_WAITER_OVERHEAD_BYTES,
  RECEIPTS_MEMORY_SHARE,
} from "../../../base/limits.ts";
import type { Reply } from "../../../base/reply.ts";
import { namespaceOf } from "../../../base/slots/key-slots.ts";
import { replyBytes } from "../../replies/reply-content.ts";

export type SizeClass = "small" | "large";

/** True if the reply to a blocking pop contains an element. */
export function hasElement(reply: Reply | undefined): boolean {
  return typeof reply === "string" || Array.isArray(reply);
}

export function sizeClassOf(reply: Reply): SizeClass {
  return replyBytes(reply, KEPT_ELEMENT_SMALL_BYTES) > KEPT_ELEMENT_SMALL_BYTES ? "large" : "small";
}

class Usage {
  total = 0;
  readonly byNamespace = new Map<number, number>();
}

export class KeptElements {
  readonly #host: { readonly limits: { readonly entryBytesMax: number } };
  readonly #usage: Readonly<Record<SizeClass, Usage>> = { small: new Usage(), large: new Usage() };
  #freed: Set<number> | null = null;

  constructor(host: { readonly limits: { readonly entryBytesMax: number } }) {
    this.#host = host;
  }

  get #totalMax(): number {
    const share = this.#host.limits.entryBytesMax * RECEIPTS_MEMORY_SHARE;
    return Math.min(share, KEPT_ELEMENTS_BYTES_MAX);
  }

  /** The last reply that is admitted may exceed the limit, so an element of any size can be popped. */
  hasRoom(db: number, size: SizeClass): boolean {
    const { total, byNamespace } = this.#usage[size];
    const bytes = byNamespace.get(namespaceOf(db)) ?? 0;
    if (bytes < KEPT_ELEMENTS_BYTES_LEAST) return true;
    const totalMax = this.#totalMax;
    return total < totalMax && bytes < totalMax * KEPT_ELEMENTS_TENANT_SHARE;
  }

  add(db: number, reply: Reply): void {
    this.#count(db, reply, 1);
  }

  remove(db: number, reply: Reply): void {
    const size = sizeClassOf(reply);
    const hadRoom = this.hasRoom(db, size);
    const usage = this.#usage[size];
    const wasFull = usage.total >= this.#totalMax;
    const [before, after] = this.#count(db, reply, -1);
    if (wasFull && usage.total < this.#totalMax)
      for (const namespace of usage.byNamespace.keys()) (this.#freed ??= new Set()).add(namespace);
    // The namespace may have got room earlier from a higher memory limit, which wakes no pop.
    const isNowLeast = before >= KEPT_ELEMENTS_BYTES_LEAST && after < KEPT_ELEMENTS_BYTES_LEAST;
    if (!hadRoom || isNowLeast) (this.#freed ??= new Set()).add(namespaceOf(db));
  }

  /** Returns the namespaces whose waiting pops may have room now, and forgets them. */
  takeFreed(): ReadonlySet<number> | null {
    const freed = this.#freed;
    this.#freed = null;
    return freed;
  }

  #count(db: number, reply: Reply, sign: 1 | -1): readonly [before: number, after: number] {
    const usage = this.#usage[sizeClassOf(reply)];
    const change = sign * (LOCK_WAITER_OVERHEAD_BYTES + replyBytes(reply, Infinity));
    const namespace = namespaceOf(db);
    const before = usage.byNamespace.get(namespace) ?? 0;
    usage.total += change;
    if (before + change === 0) usage.byNamespace.delete(namespace);
    else usage.byNamespace.set(namespace, before + change);
    return [before, before + change];
  }
}
