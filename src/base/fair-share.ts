/**
 * Divides a fixed capacity, such as the connection limit, fairly among tenants.
 *
 * A tenant may take another unit only while it holds fewer units than remain free. The first tenant can
 * therefore take half of the capacity and the next tenant half of the rest. The rule needs no configuration
 * and reserves nothing for idle tenants.
 */

/** True if a tenant that holds `held` units may take one of the `free` units. */
export function isWithinShare(held: number, free: number): boolean {
  return held < free;
}
