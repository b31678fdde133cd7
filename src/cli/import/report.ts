/** The text that `paxlock import` prints. */
import { fromBytes } from "../../config/values.ts";
import type { Tally } from "./pass.ts";

/** A Redis that holds other data can have millions of keys that cannot be copied. */
const FAILURES_SHOWN = 100;
const KEY_CHARACTERS_SHOWN = 200;

export function keyCount(count: number): string {
  return count === 1 ? "1 key" : `${count} keys`;
}

export function tallyText(tally: Tally, mode: "check" | "copy"): string {
  const { copied, withoutTtl, earlier, other, failures } = tally;
  const forever = withoutTtl === 0 ? "" : `, ${withoutTtl} without a TTL`;
  const lines = [`${mode === "copy" ? "Copied" : "To copy"}: ${keyCount(copied.length)}${forever}`];
  if (earlier > 0) lines.push(`Copied earlier: ${keyCount(earlier)}`);
  if (other > 0 && mode === "check") lines.push(`Not selected: ${keyCount(other)}`);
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

export function undoText(commands: readonly string[]): string {
  return [
    "To undo, first make sure that no client holds or can take a lock in Paxlock. Then run:",
    ...commands.map((command) => `  ${command}`),
    "",
  ].join("\n");
}

/** Quotes a key as redis-cli reads it, with `\xHH` for each byte that is not printable text. */
function keyText(key: string): string {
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
