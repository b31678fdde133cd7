/**
 * Resolves the host names of peers.
 *
 * Results are never cached, because a restarted container may have a new address. Concurrent lookups of one
 * name share a query, so that retries do not pile up while DNS is unavailable.
 */
import type { LookupAddress, LookupOptions } from "node:dns";
import { lookup } from "node:dns";
import { isIP } from "node:net";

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

/** Returns a lookup function that resolves every name to `ip`. TLS still verifies the name. */
export function fixedLookup(ip: string): Lookup {
  const family = isIP(ip);
  return (_name, { all }, callback) => {
    if (all === true) process.nextTick(callback, null, [{ address: ip, family }]);
    else process.nextTick(callback, null, ip, family);
  };
}
