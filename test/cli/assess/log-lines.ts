/** Writes lines as MONITOR does. */

/** The beginning of a call of an unknown script with one key. */
export const SCRIPT = `EVALSHA ${"a".repeat(40)} 1`;

/** `from` is a database and an address. Arguments are separated by spaces. `calls` are those of a script. */
export function line(
  ms: number,
  from: string,
  command: string,
  ...calls: readonly string[]
): string {
  const time = `${1_700_000_000 + Math.floor(ms / 1_000)}.${String(ms % 1_000).padStart(3, "0")}000`;
  const one = (source: string, text: string): string =>
    `${time} [${source}] "${text.replaceAll(" ", '" "')}"\n`;
  return one(from, command) + calls.map((call) => one(from.replace(/ .*/, " lua"), call)).join("");
}
