/** Recognises libraries by the names of their keys and channels, and by their owners. */
import { LIBRARIES } from "./all.ts";
import type { Bookkeeping, Companion, Library } from "./library.ts";

export interface CompanionName {
  readonly library: Library;
  readonly kind: Companion["kind"];
  /** True if the name may also be an application's own key. */
  readonly isAmbiguous: boolean;
  /** The keys of the locks that it may belong to. They need not exist. Empty for a name that all locks share. */
  readonly locks: readonly string[];
}

const PLACEHOLDERS: Readonly<Record<string, string>> = {
  "<name>": "(?<name>.+)",
  "<tagged>": "(?<tagged>[^{]*\\{.*)",
  "<part>": "[^:]+",
};

function compile(template: string): RegExp {
  const source = template.replaceAll(/<\w+>|\W/g, (text) => PLACEHOLDERS[text] ?? `\\${text}`);
  return new RegExp(`^${source}$`, "s");
}

const COMPANIONS = LIBRARIES.flatMap((library) =>
  (library.companions ?? []).map((rule) => ({ library, rule, pattern: compile(rule.template) })),
);

/** Rules out most names in one test. `assess` and `import` ask about every key of a cache. */
const ANY_COMPANION = new RegExp(
  COMPANIONS.map(({ pattern }) => pattern.source.replaceAll(/\?<\w+>/g, "?:")).join("|"),
  "s",
);

const lockKeys = (areAmbiguous: boolean): { library: Library; pattern: RegExp }[] =>
  LIBRARIES.flatMap((library) =>
    (library.lockKeys ?? [])
      .filter(({ isAmbiguous = false }) => isAmbiguous === areAmbiguous)
      .map(({ template }) => ({ library, pattern: compile(template) })),
  );

const [LOCK_KEYS, AMBIGUOUS_LOCK_KEYS] = [lockKeys(false), lockKeys(true)];

/** Returns null unless a library may use this key or channel besides a lock. */
export function companionOf(name: string): CompanionName | null {
  if (!ANY_COMPANION.test(name)) return null;
  const matches = COMPANIONS.filter(({ pattern }) => pattern.test(name));
  const first = matches.find(({ rule }) => rule.isAmbiguous !== true) ?? matches[0];
  if (first === undefined) return null;
  const locks = matches.flatMap(({ rule: { lock = "<name>" }, pattern }) =>
    lockNames(pattern.exec(name)?.groups).map((each) => lock.replace("<name>", () => each)),
  );
  const isAmbiguous = first.rule.isAmbiguous === true;
  return { library: first.library, kind: first.rule.kind, isAmbiguous, locks };
}

/** The locks `a` and `{a}` have the same companions. */
function lockNames({ name, tagged }: Partial<Record<string, string>> = {}): string[] {
  if (tagged === undefined) return name === undefined ? [] : [name];
  return /^\{[^{]*\}$/.test(tagged) ? [tagged.slice(1, -1), tagged] : [tagged];
}

const BOOKKEEPING = LIBRARIES.flatMap(({ bookkeeping = [] }) => bookkeeping);

/** Returns the test with which `apply` recognises one kind of {@link Bookkeeping} at a feature level. */
export function bookkeepingTest(
  kind: Bookkeeping["kind"],
): (name: string, level: number) => boolean {
  const rules = BOOKKEEPING.filter((rule) => rule.kind === kind);
  return (name, present) =>
    rules.some(({ names, level = 0 }) => present >= level && names.test(name));
}

/** Returns the library that the key of a lock or one of its possible owners shows beyond doubt. */
export function libraryOfLock(key: string, owners: readonly string[] = []): Library | null {
  const isOwner = (format: RegExp): boolean => owners.some((owner) => format.test(owner));
  return (
    LOCK_KEYS.find(({ pattern }) => pattern.test(key))?.library ??
    LIBRARIES.find(({ owner }) => owner !== undefined && isOwner(owner)) ??
    null
  );
}

/** Returns a library that gives such names to its locks, although applications may use them too. */
export function possibleLibraryOfLock(key: string): Library | null {
  return AMBIGUOUS_LOCK_KEYS.find(({ pattern }) => pattern.test(key))?.library ?? null;
}

const SHORTENING_OWNERS = LIBRARIES.flatMap(({ owner, endings }) =>
  owner !== undefined && endings.includes("shorten") ? [owner] : [],
);

/** True if the owner's library may end a hold with a write that leaves the key to expire. */
export function endsByShortening(owner: string): boolean {
  return SHORTENING_OWNERS.some((format) => format.test(owner));
}

/** Returns the library whose queue or map has this key. */
export function libraryOfData(key: string): Library | null {
  return LIBRARIES.find(({ dataKeys }) => dataKeys?.test(key) === true) ?? null;
}

/** One name, or all names with a prefix. */
export interface KeyRange {
  readonly text: string;
  readonly isPrefix: boolean;
}

/**
 * Returns ranges that include every companion of the given locks, and the names that all locks share. Channels are
 * included, because scripts declare them as keys.
 */
export function companionRanges(locks: readonly KeyRange[]): {
  readonly ranges: KeyRange[];
  readonly shared: string[];
} {
  const ranges = COMPANIONS.flatMap(({ rule: { template, lock = "<name>" } }) => {
    const [, head, kind, tail = ""] = /^(.*?)<(name|tagged)>(.*)$/.exec(template) ?? [];
    if (head === undefined) return [];
    const [literal = "", ...rest] = tail.split("<");
    return locks
      .flatMap((range) => namesIn(range, lock))
      .flatMap((name) => (kind === "tagged" ? taggedNames(name) : [name]))
      .map(({ text, isPrefix }) => ({
        text: head + text + (isPrefix ? "" : literal),
        isPrefix: isPrefix || rest.length > 0,
      }));
  });
  const shared = COMPANIONS.flatMap(({ rule: { template } }) =>
    template.includes("<") ? [] : template,
  );
  return { ranges, shared };
}

/** Returns the application's names for the keys in the range that fit the template. */
function namesIn({ text, isPrefix }: KeyRange, template: string): KeyRange[] {
  if (!isPrefix) {
    const name = compile(template).exec(text)?.groups?.["name"];
    return name === undefined ? [] : [{ text: name, isPrefix }];
  }
  const [head = "", tail = ""] = template.split("<name>");
  if (!text.startsWith(head) && !head.startsWith(text)) return [];
  const rest = text.slice(head.length);
  const end = tail === "" ? -1 : rest.indexOf(tail.charAt(0));
  if (end < 0) return [{ text: rest, isPrefix }];
  // The prefix extends beyond the name.
  return tail.startsWith(rest.slice(end)) ? [{ text: rest.slice(0, end), isPrefix: false }] : [];
}

function taggedNames(name: KeyRange): KeyRange[] {
  if (name.text.includes("{")) return [name];
  if (name.isPrefix) return [name, { text: `{${name.text}`, isPrefix: true }];
  return [{ text: `{${name.text}}`, isPrefix: false }];
}
