/**
 * Resolves the host names of peers.
 *
 * Results are never cached, because a restarted container may have a new address. Concurrent lookups of one
 * name share a query, so that retries do not pile up while DNS is unavailable.
 */
import type { LookupAddress, LookupOptions } from "node:dns";
import { lookup } from "node:dns";

export type LookupCallback = (
  error: NodeJS.ErrnoException | null,
  address: string | LookupAddress[],
  family?: number,
) => void;

export type Lookup = (name: string, options: LookupOptions, callback: LookupCallback) => void;

/** Returns a lookup function for `net.connect` in which identical concurrent lookups share one call to `ask`. */
export function sharedLookup(ask: Lookup = lookup): Lookup {
  const waiting = new Map<string, LookupCallback[]>();
  return (name, options, callback) => {
    const key = `${name} ${options.family ?? 0} ${String(options.all)} ${options.hints ?? 0}`;
    const waiters = waiting.get(key);
    if (waiters !== undefined) {
      waiters.push(callback);
      return;
    }
    const own = [callback];
    waiting.set(key, own);
    ask(name, options, (error, address, family) => {
      waiting.delete(key);
      for (const waiter of own) waiter(error, address, family);
    });
  };
}
