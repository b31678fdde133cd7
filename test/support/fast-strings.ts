/**
 * Call this after importing ioredis. That package declares a subclass of `String`, which makes V8 turn
 * `String.prototype` into a dictionary. Optimised code then looks up a method such as `charCodeAt` at every call.
 */
export function restoreFastStrings(): void {
  // Enumerating an object makes its prototypes fast again.
  for (const _ in Object("")) return;
}
