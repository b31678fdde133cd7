/**
 * Finds the locks in the history whose names match a search. No index serves a part of a name, so the work is limited,
 * and the names that begin with the search are read first.
 */
import type { StoredEvent } from "../base/history-query.ts";
import { HISTORY_STORED_BYTES_MAX, PATTERN_BYTES_MAX } from "../base/limits.ts";
import { GLOB_TOKEN, matchesGlob } from "../machine/keyspace/glob.ts";
import type { StoredName } from "./postgres/reader.ts";
import type { Asked } from "./searches.ts";
import { escapedText, originalBytes, storedText } from "./stored-text.ts";

/** The pages of names that one search reads for each prefix. */
const PAGES_MAX = 20;

/** Globs are matched on the node's main thread. This many comparisons take a few milliseconds. */
const COMPARISONS_MAX = 2_000_000;

/** The names that the database selects. Both fields describe stored text. */
interface Candidates {
  readonly prefixes: readonly string[];
  readonly expression: string;
}

/** Returns the newest event of each matching lock that the user may read, oldest first. */
export async function findLocks(
  asked: Asked,
): Promise<{ readonly events: StoredEvent[]; readonly isComplete: boolean }> {
  const { reader, period, question } = asked;
  const { search = "", tenant, db, count, mayRead, mayReadAdmin } = question;
  const isGlob = search.includes("*");
  const { prefixes, expression } = isGlob ? globCandidates(search) : textCandidates(search);
  const budget = { comparisonsLeft: COMPARISONS_MAX };
  const isMatch = ({ key }: StoredName): boolean => {
    const bytes = isGlob ? originalBytes(key) : null;
    return bytes === null || matchesGlob(search, bytes, budget);
  };
  const found = new Map<string, StoredEvent>();
  let start: StoredName | undefined;
  for (const prefix of prefixes) {
    start = undefined;
    for (let page = 0; page < PAGES_MAX && found.size <= count; page += 1) {
      const { names, next } = await reader.names({ ...period, tenant, prefix, expression, start });
      for (const event of await reader.newestEvents({ ...period, db }, names)) {
        // A hidden name must not use up the budget, because the warning would reveal that it exists.
        if (mayRead(event.db, originalBytes(event.key)) && isMatch(event))
          found.set(`${event.tenant} ${event.db} ${event.key}`, event);
      }
      start = next;
      if (start === undefined) break;
    }
  }
  // The last prefix includes all others.
  const hasEnded = start === undefined && found.size <= count && budget.comparisonsLeft >= 0;
  const seesAllNames = mayReadAdmin && mayRead(db ?? 0, null);
  return {
    events: [...found.values()].slice(0, count).sort((a, b) => a.timeMs - b.timeMs),
    isComplete: hasEnded && (seesAllNames || (await fitsEverySearch(asked))),
  };
}

/**
 * True if no search can run out of pages. A limited user is otherwise always warned, because a warning that depended on
 * the search would reveal the common prefixes of hidden names.
 */
async function fitsEverySearch({ reader, period, question: { tenant } }: Asked): Promise<boolean> {
  let start: StoredName | undefined;
  for (let page = 0; page < PAGES_MAX; page += 1) {
    start = (await reader.names({ ...period, tenant, prefix: "", expression: "", start })).next;
    if (start === undefined) return true;
  }
  return false;
}

/** A text that is too long to be stored finds only the lock with exactly that name. */
function textCandidates(search: string): Candidates {
  const text = storedText(search);
  if (search.length > HISTORY_STORED_BYTES_MAX) return { prefixes: [text], expression: "" };
  const inAnyCase = (part: string): string[] => [
    ...new Set([part, part.toLowerCase(), part.toUpperCase()]),
  ];
  // The columns have the C collation, in which PostgreSQL knows the cases of ASCII letters only.
  const expression = quoted(text).replace(/\p{L}/gu, (one) => `(?:${inAnyCase(one).join("|")})`);
  return { prefixes: [...new Set([...inAnyCase(text), ""])], expression };
}

/** A glob compares bytes and the database compares characters, so the database checks only the literal parts. */
function globCandidates(glob: string): Candidates {
  const literals = [""];
  for (const [token] of glob.slice(0, PATTERN_BYTES_MAX).matchAll(GLOB_TOKEN)) {
    if (/^[*?[]/.test(token)) literals.push("");
    else literals.push(`${literals.pop() ?? ""}${token.slice(-1)}`);
  }
  // An escaped byte may be a part of a character in a name.
  const texts = literals.map((bytes) => escapedText(bytes).split("\\", 1)[0] ?? "");
  return {
    prefixes: texts.slice(0, 1),
    expression: texts
      .filter((text) => text !== "")
      .map(quoted)
      .join(".*"),
  };
}

function quoted(text: string): string {
  return text.replace(/[\\^$.|?*+()[\]{}]/g, "\\$&");
}
