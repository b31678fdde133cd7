/** The text that `paxlock import` prints. */
import { fromBytes } from "../../config/values.ts";
import type { Tally } from "./pass.ts";
import { SAMPLE_KEYS_MAX, type Doubt } from "./unselected.ts";

/** A Redis that holds other data can have millions of keys that cannot be copied. */
const FAILURES_SHOWN = 100;
const KEY_CHARACTERS_SHOWN = 200;

export function keyCount(count: number): string {
  return count === 1 ? "1 key" : `${count} keys`;
}

/** Shows what each pattern selects, and what no pattern selects. */
export function selectionText({
  selection: { counts, companions },
  unselected: { sample, otherDatabases },
  other,
}: Tally): string {
  const lines = [...counts].map(
    ([pattern, count]) => `Pattern ${keyText(pattern)}: ${keyCount(count)}`,
  );
  if (companions > 0) lines.push(`Selected because their lock matches: ${keyCount(companions)}`);
  const suspects = [
    ...[...sample.values()].map(({ db, key }) => `  database ${db}, key ${keyText(key)}`).sort(),
    ...(sample.size < SAMPLE_KEYS_MAX ? [] : ["  and possibly keys with other prefixes"]),
    ...[...otherDatabases].map(([db, count]) => `  database ${db}: ${keyCount(count)}`),
  ];
  const heading = suspects.length === 0 ? "" : ". These examples have a TTL, so they may be locks:";
  if (other > 0) lines.push(`Not selected: ${keyCount(other)}${heading}`, ...suspects);
  return lines.map((line) => `${line}\n`).join("");
}

export function tallyText(tally: Tally, mode: "check" | "copy"): string {
  const { copied, withoutTtl, earlier, failures } = tally;
  const forever = withoutTtl === 0 ? "" : `, ${withoutTtl} without a TTL`;
  const lines = [`${mode === "copy" ? "Copied" : "To copy"}: ${keyCount(copied.length)}${forever}`];
  if (earlier > 0) lines.push(`Copied earlier: ${keyCount(earlier)}`);
  if (failures.length > 0) {
    lines.push(`${mode === "copy" ? "Not copied" : "Cannot copy"}: ${keyCount(failures.length)}`);
  }
  for (const { db, key, reason } of failures.slice(0, FAILURES_SHOWN)) {
    lines.push(`  database ${db}, key ${keyText(key)}: ${reason}`);
  }
  if (failures.length > FAILURES_SHOWN)
    lines.push(`  and ${failures.length - FAILURES_SHOWN} more`);
  return `${lines.join("\n")}\n`;
}

export function undoText(commands: readonly (readonly string[])[]): string {
  return [
    "To undo, first make sure that no client holds or can take a lock in Paxlock. Then run:",
    ...commands.map((command) => `  ${command.map(shellWord).join(" ")}`),
    "",
  ].join("\n");
}

function shellWord(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** Writes a pattern, whose only wildcard is `*`, as an item of a list. `?` replaces each byte that cannot be typed. */
export function patternOption(pattern: string): string {
  const text =
    fromBytes(pattern)?.replaceAll(/\p{C}|(?! )\p{Z}/gu, (each) =>
      "?".repeat(Buffer.byteLength(each)),
    ) ?? pattern.replaceAll(/[^ -~]/g, "?");
  // A list does not end an item inside braces, so a brace without its partner is escaped too.
  return text.replaceAll(/\\.|[ ,;|]|^["'“‘-]|\{(?![^{]*\})/g, (each) =>
    each.length === 1 ? `\\${each}` : each,
  );
}

export function doubtText({ pattern, example, reason }: Doubt): string {
  const subject = `Keys that match ${shellWord(patternOption(pattern))} may be locks`;
  return example === null ? subject : `${subject}. One is ${keyText(example)}, and ${reason}`;
}

/** Quotes a key as redis-cli reads it, with `\xHH` for each byte that is not printable text. */
export function keyText(key: string): string {
  const decoded = fromBytes(key);
  const isText = decoded !== null && !/\p{C}/u.test(decoded);
  const characters = [...(isText ? decoded : key)];
  const shown = characters.slice(0, KEY_CHARACTERS_SHOWN).map((character) => {
    if (character === '"' || character === "\\") return `\\${character}`;
    if (isText || /[ -~]/.test(character)) return character;
    return `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
  });
  return `"${shown.join("")}"${characters.length > shown.length ? "…" : ""}`;
}
