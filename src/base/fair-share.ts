/**
 * The rule by which tenants share a fixed number of places, such as connections.
 *
 * A tenant may take another place while it holds fewer than are still free. One tenant alone therefore gets half of
 * the places, the next one half of the rest, and a tenant that holds none gets one as long as any is free. The rule
 * needs no configuration, and idle tenants reserve nothing.
 */

/** True when a tenant that holds `held` places may take one of the `free` ones. */
export function isWithinShare(held: number, free: number): boolean {
  return held < free;
}
