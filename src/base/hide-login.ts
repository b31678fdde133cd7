/**
 * Keeps passwords out of messages that repeat what the user typed.
 *
 * In a malformed URL, a password can be anywhere: the `@` may be missing, or the parts may be in the wrong order.
 * Only a known scheme is therefore shown.
 */

const SERVICE_URL = /\b(?:rediss?|valkeys?|postgres(?:ql)?|mongodb)(?:\+[a-z]+)?(?::\/+|\/\/)/i;

/** For text that may be a key or a path: hides database URLs, other URLs with a login, and the values of `password` and `requirepass`. */
export function withoutUrls(text: string): string {
  const found =
    SERVICE_URL.exec(text) ?? /:\/\/(?=.*@)|\bpassword=|requirepass(?!-file\b|$)/is.exec(text);
  if (found === null) return text;
  return `${text.slice(0, found.index).replace(/.*[@:].*/s, "…")}${found[0]}…`;
}

/** For text that should be an address: hides everything that does not look like a host with an optional port. */
export function withoutLogin(text: string): string {
  if (/^(?:[\w.-]*|\[[\w:.%]*\]|[\da-f:]*::[\da-f:]*)(?::\d{0,5})?$/i.test(text)) return text;
  return `${SERVICE_URL.exec(text)?.[0] ?? ""}…`;
}
