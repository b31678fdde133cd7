/**
 * Parses the configuration file, which has the same syntax as `redis.conf`:
 *
 *     # comment
 *     port 7000
 *     bind 127.0.0.1 ::1
 *     requirepass "with spaces and \x22quotes\x22"
 *
 * This format is familiar to Redis operators and, unlike JSON, allows comments. Double-quoted strings support
 * `\n \r \t \b \a \xHH` and a backslash before any other byte. Single-quoted strings support only `\'`.
 */

/** One directive of the file. Values are byte strings. */
export interface FileLine {
  /** The line number, starting at 1. */
  readonly number: number;
  readonly name: string;
  readonly values: readonly string[];
}

export type ParsedFile =
  | { readonly ok: true; readonly lines: readonly FileLine[] }
  | { readonly ok: false; readonly number: number; readonly problem: string };

const LINE_END = /\r\n|\n|\r/;

/** Returns the words that follow the name of a file for which {@link utf8Bytes} has returned null. */
export function notUtf8(file: Uint8Array): string {
  const bytes = Buffer.from(file).toString("latin1");
  if (/^(\xff\xfe|\xfe\xff|[^\0]\0|\0[^\0])/.test(bytes))
    return "is not UTF-8 text; save it as UTF-8, and not as UTF-16, which Windows also calls Unicode";
  const lines = bytes.split(LINE_END);
  const number = 1 + lines.findIndex((line) => utf8Bytes(Buffer.from(line, "latin1")) === null);
  return `is not UTF-8 text: line ${number} has an invalid byte; correct that line, or save the file as UTF-8`;
}

/** Returns the file without a byte-order mark, with one character per byte, or null if it is not UTF-8 text. */
export function utf8Bytes(file: Uint8Array): string | null {
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(file);
    // ASCII text in UTF-16 is valid UTF-8, with zero bytes.
    return text.includes("\0") ? null : Buffer.from(text).toString("latin1");
  } catch {
    return null;
  }
}

/** Parses the file's text, which has one character per byte (see {@link utf8Bytes}). Accepts all line endings. */
export function parseConfigFile(bytes: string): ParsedFile {
  const lines: FileLine[] = [];
  for (const [index, raw] of bytes.split(LINE_END).entries()) {
    // `trim` alone would remove the byte A0, which ends UTF-8 characters such as à.
    const line = raw.trimStart().replace(/(?!(?<=[\x80-\xff])\xa0)\s+$/, "");
    if (line === "" || line.startsWith("#")) continue;
    const words = splitWords(line);
    const number = index + 1;
    if (words === null) {
      return {
        ok: false,
        number,
        problem: "has an unclosed quote, or text directly after a closing quote",
      };
    }
    const [name = "", ...values] = words;
    lines.push({ number, name: name.toLowerCase(), values });
  }
  return { ok: true, lines };
}

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ["n", "\n"],
  ["r", "\r"],
  ["t", "\t"],
  ["b", "\b"],
  ["a", "\x07"],
]);

/** Matches one word: double-quoted, single-quoted or unquoted. */
const WORD =
  /[ \t\r\f\v\0]*(?:"((?:[^"\\]|\\[^])*)"|'((?:[^'\\]|\\[^])*)'|([^ \t\r\f\v\0"']+))(?=[ \t\r\f\v\0]|$)/y;

/** The words of a line, or null when its quotes are not balanced. */
export function splitWords(line: string): string[] | null {
  const words: string[] = [];
  const trimmed = line.replace(/[ \t\r\f\v\0]+$/, "");
  WORD.lastIndex = 0;
  while (WORD.lastIndex < trimmed.length) {
    const match = WORD.exec(trimmed);
    if (match === null) return null;
    const [, double, single, bare] = match;
    if (double !== undefined) words.push(unescapeDouble(double));
    else if (single !== undefined) words.push(single.replaceAll("\\'", "'"));
    else words.push(bare ?? "");
  }
  return words;
}

function unescapeDouble(text: string): string {
  return text.replace(/\\(?:x([0-9a-fA-F]{2})|([^]))/g, (_, hex?: string, other = "") =>
    hex === undefined ? (ESCAPES.get(other) ?? other) : String.fromCharCode(parseInt(hex, 16)),
  );
}
