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

/** The patterns that have one fold. */
class Children {
  readonly patterns = new Set<string>();
  readonly #start: number;
  /** Most folds have few children, and never need these counts. */
  #words: WordCounts | null = null;

  constructor({ prefix }: Fold) {
    this.#start = prefix.length;
  }

  add(pattern: string): void {
    this.patterns.add(pattern);
    this.#words?.add(this.#wordOf(pattern));
  }

  delete(pattern: string): void {
    this.patterns.delete(pattern);
    this.#words?.delete(this.#wordOf(pattern));
  }

  /** True if most children continue with the same word. A longer prefix then folds them without their neighbours. */
  isDominated(): boolean {
    if (this.#words === null) {
      this.#words = new WordCounts();
      for (const pattern of this.patterns) this.#words.add(this.#wordOf(pattern));
    }
    return 2 * this.#words.highest > this.patterns.size;
  }

  #wordOf(pattern: string): string {
    return /^.\w*?(?=[\W_]|$)/s.exec(pattern.slice(this.#start))?.[0] ?? "";
  }
}

class WordCounts {
  readonly #counts = new Map<string, number>();
  /** Element `n` is the number of words that occur more than `n` times. It is never 0. */
  readonly #above: number[] = [];

  get highest(): number {
    return this.#above.length;
  }

  add(word: string): void {
    const count = this.#counts.get(word) ?? 0;
    this.#counts.set(word, count + 1);
    this.#above[count] = (this.#above[count] ?? 0) + 1;
  }

  delete(word: string): void {
    const count = (this.#counts.get(word) as number) - 1;
    if (count === 0) this.#counts.delete(word);
    else this.#counts.set(word, count);
    if (this.#above[count] === 1) this.#above.pop();
    else this.#above[count] = (this.#above[count] as number) - 1;
  }
}

/** Groups a set of patterns by their folds, so that no operation depends on the number of patterns. */
export class FoldIndex {
  readonly #children = new Map<string, Children>();

  /** The pattern must not be in the set. */
  add(pattern: string): void {
    for (const fold of foldsOf(pattern)) {
      const key = keyOf(fold);
      const children = this.#children.get(key) ?? new Children(fold);
      if (children.patterns.size === 0) this.#children.set(key, children);
      children.add(pattern);
    }
  }

  /** The pattern must be in the set. */
  delete(pattern: string): void {
    for (const key of foldsOf(pattern).map(keyOf)) {
      const children = this.#children.get(key) as Children;
      if (children.patterns.size === 1) this.#children.delete(key);
      else children.delete(pattern);
    }
  }

  /** Returns a fold of `pattern` that has too many children, if there is one. They are in the order of their addition. */
  crowdedFold(
    pattern: string,
  ): { readonly pattern: string; readonly children: readonly string[] } | null {
    for (const fold of foldsOf(pattern)) {
      const children = this.#children.get(keyOf(fold));
      const most = fold.suffix.includes("*") ? CHILDREN_WITH_IDS_MAX : CHILDREN_MAX;
      if (children === undefined || children.patterns.size < most) continue;
      if (!children.isDominated())
        return { pattern: fold.pattern, children: [...children.patterns] };
    }
    return null;
  }
}

/** The pattern alone is ambiguous, because its prefix and suffix may contain `*` too. */
function keyOf({ pattern, prefix }: Fold): string {
  return `${prefix.length} ${pattern}`;
}
