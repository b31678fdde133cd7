/** The keys of a migration, and their arithmetic with the key patterns of Redis's ACL. */
import { companionRanges, type KeyRange } from "../../machine/script/libraries/names.ts";
import { UsageError } from "../output/complain.ts";
import { keyText } from "../import/report.ts";

/** A glob that is a {@link KeyRange}, or a prefix followed by at least one character outside `excluded`. */
interface Pattern extends KeyRange {
  readonly excluded?: string;
}

const LITERAL = /^(?:[^\\*?[]|\\.)*/s;
const RANGE_TAIL = /^(?:(\*)|(\?\*)|\[\^((?:[^\\\]-]|\\.)+)\]\*|)$/s;

const unescaped = (text: string): string => text.replaceAll(/\\(.)/gs, "$1");

/** `pattern` is null for any other glob. Every match starts with `head`. */
function parse(glob: string): { readonly head: string; readonly pattern: Pattern | null } {
  const [literal = ""] = LITERAL.exec(glob) ?? [];
  const text = unescaped(literal);
  const [tail, star, any, excluded = ""] = RANGE_TAIL.exec(glob.slice(literal.length)) ?? [];
  if (tail === undefined) return { head: text, pattern: null };
  if (tail === "" || star !== undefined)
    return { head: text, pattern: { text, isPrefix: tail !== "" } };
  return {
    head: text,
    pattern: { text, isPrefix: true, excluded: any ? "" : unescaped(excluded) },
  };
}

function globOf({ text, isPrefix, excluded }: Pattern): string {
  const escaped = text.replaceAll(/[\\*?[]/g, "\\$&");
  if (excluded === undefined) return isPrefix ? `${escaped}*` : escaped;
  return `${escaped}${excluded === "" ? "?" : `[^${excluded.replaceAll(/[\\\]^-]/g, "\\$&")}]`}*`;
}

function covers(outer: Pattern, inner: KeyRange): boolean {
  if (!outer.isPrefix) return !inner.isPrefix && inner.text === outer.text;
  if (!inner.text.startsWith(outer.text)) return false;
  const next = inner.text.charAt(outer.text.length);
  return outer.excluded === undefined || (next !== "" && !outer.excluded.includes(next));
}

export class LockKeys {
  /** No range covers another. */
  readonly #ranges: readonly KeyRange[];
  /** Keys that all users of a library share. They hold no state, so they are neither copied nor fenced. */
  readonly #shared: readonly string[];

  /** Throws a `UsageError` unless each pattern is a prefix or a whole name. */
  constructor(patterns: readonly string[]) {
    const own = patterns.map(rangeOf);
    const { ranges, shared } = companionRanges(own);
    const all = [...new Map([...own, ...ranges].map((one) => [globOf(one), one])).values()];
    this.#ranges = all.filter((one) => !all.some((other) => other !== one && covers(other, one)));
    this.#shared = shared.filter((key) => !this.has(key));
  }

  has(key: string): boolean {
    return this.#ranges.some(({ text, isPrefix }) =>
      isPrefix ? key.startsWith(text) : key === text,
    );
  }

  isShared(key: string): boolean {
    return this.#shared.includes(key);
  }

  get globs(): string[] {
    return this.#ranges.map(globOf);
  }

  /** The patterns of the relay's users. */
  get relayGlobs(): string[] {
    return [...this.globs, ...this.#shared];
  }

  /** One key of each range. */
  get examples(): string[] {
    return this.#ranges.map(({ text, isPrefix }) => (isPrefix ? `${text}1` : text));
  }

  /** Every key starts with exactly one of these. */
  get prefixes(): string[] {
    const texts = [...new Set(this.#ranges.map(({ text }) => text))];
    return texts.filter((one) => !texts.some((other) => other !== one && one.startsWith(other)));
  }

  /**
   * Divides a glob into those that match no lock key and those that match only lock keys. Returns null if that cannot
   * be done. Short globs come first, because Redis tries them in order for each key.
   */
  divide(glob: string): { readonly others: string[]; readonly locks: string[] } | null {
    const { head, pattern } = parse(glob);
    if (pattern === null) {
      if (this.#ranges.some((range) => range.isPrefix && head.startsWith(range.text)))
        return { others: [], locks: [glob] };
      return this.#ranges.some(({ text }) => text.startsWith(head))
        ? null
        : { others: [glob], locks: [] };
    }
    const [others, locks]: [Pattern[], Pattern[]] = [[], []];
    const queue = [pattern];
    for (const one of queue) {
      const inside = this.#ranges.filter((range) => covers(one, range));
      if (this.#ranges.some((range) => covers(range, one))) locks.push(one);
      else if (inside.length === 0) others.push(one);
      else {
        const { text, excluded } = one;
        const next = new Set(inside.flatMap((range) => range.text.charAt(text.length) || []));
        others.push({ text, isPrefix: true, excluded: (excluded ?? "") + [...next].join("") });
        if (excluded === undefined && text !== "") queue.push({ text, isPrefix: false });
        for (const character of next) queue.push({ text: text + character, isPrefix: true });
      }
    }
    if (locks.length === 0) return { others: [glob], locks: [] };
    return { others: others.map(globOf), locks: locks.map(globOf) };
  }
}

function rangeOf(glob: string): KeyRange {
  const { head, pattern } = parse(glob);
  if (pattern === null || pattern.excluded !== undefined) {
    throw new UsageError(
      `--match ${keyText(glob)} is neither a prefix nor a whole name, so Redis's ACL cannot deny it to other users. ` +
        `Use ${keyText(globOf({ text: head, isPrefix: true }))} if only locks have such names, or else paxlock import`,
    );
  }
  if (/[^!-\xff]|["'\x7f]/.test(head))
    throw new UsageError(
      `--match ${keyText(glob)} has a space, quote or control character, which Redis's ACL cannot store; give a shorter prefix`,
    );
  return pattern;
}
