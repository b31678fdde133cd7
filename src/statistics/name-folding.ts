/**
 * Merges the patterns of names whose variable part is no ID, such as an e-mail address, a URL or a slug.
 *
 * A *fold* of a pattern keeps a prefix that ends with a separator, and everything from the next colon on. It replaces
 * the text in between with `*`, so `user:ann-lee:cart` has the folds `user:*:cart` and `user:ann-*:cart`.
 */

/** An application may well have a dozen fixed names under one prefix. */
const CHILDREN_MAX = 20;

/** The children in `lock:order:*` and `lock:user:*` are more likely to be different kinds of lock. */
const CHILDREN_WITH_IDS_MAX = 60;

const SEPARATORS = ":/-_.|#= {";

export interface Fold {
  readonly pattern: string;
  readonly prefix: string;
  readonly suffix: string;
}

/** Replaces the e-mail addresses in a pattern, and a URL after its scheme. */
export function withoutAddresses(pattern: string): string {
  const url = pattern.indexOf("://");
  const start = url < 0 ? pattern : `${pattern.slice(0, url)}://*`;
  if (!start.includes("@")) return start;
  return start.replaceAll(/[^:/|{}]+/g, (part) => (/.@.+\.|.@\*/.test(part) ? "*" : part));
}

/** Returns the folds with the longest prefix first. */
export function foldsOf(pattern: string): Fold[] {
  const folds: Fold[] = [];
  let suffix = "";
  for (let at = pattern.length - 1; at > 0; at -= 1) {
    if (pattern[at] === ":") suffix = pattern.slice(at);
    else if (SEPARATORS.includes(pattern.charAt(at - 1))) {
      const prefix = pattern.slice(0, at);
      folds.push({ pattern: `${prefix}*${suffix}`, prefix, suffix });
    }
  }
  return folds;
}

/** Returns a fold of `pattern` that has too many of `patterns` as its children, if there is one. */
export function crowdedFold(
  pattern: string,
  patterns: readonly string[],
): { readonly pattern: string; readonly children: readonly string[] } | null {
  for (const fold of patterns.length < CHILDREN_MAX ? [] : foldsOf(pattern)) {
    const children = patterns.filter((one) => isChild(one, fold));
    if (children.length < (fold.suffix.includes("*") ? CHILDREN_WITH_IDS_MAX : CHILDREN_MAX))
      continue;
    if (!isDominated(children, fold)) return { pattern: fold.pattern, children };
  }
  return null;
}

function isChild(pattern: string, { prefix, suffix }: Fold): boolean {
  if (!pattern.startsWith(prefix) || !pattern.endsWith(suffix)) return false;
  const middle = pattern.slice(prefix.length, pattern.length - suffix.length);
  return middle !== "" && !middle.includes(":");
}

/** True if most children continue with the same word. A longer prefix then folds them without their neighbours. */
function isDominated(children: readonly string[], { prefix }: Fold): boolean {
  const words = children.map((child) => /^.\w*?(?=[\W_]|$)/s.exec(child.slice(prefix.length))?.[0]);
  const median = words.toSorted()[words.length >> 1];
  return 2 * words.filter((word) => word === median).length > words.length;
}
