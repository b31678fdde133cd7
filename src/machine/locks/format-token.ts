/** Formats fencing tokens for clients. */

/** A token has a 16-bit epoch above a 48-bit grant counter. */
const TOKEN_COUNTER_BITS = 48n;

/** Returns the token as a decimal string, because many clients round integers above 2^53. */
export function formatToken(epoch: number, counter: number): string {
  if (epoch === 0) return String(counter);
  return String((BigInt(epoch) << TOKEN_COUNTER_BITS) + BigInt(counter));
}
