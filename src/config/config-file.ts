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

const BYTE_ORDER_MARK = "\xEF\xBB\xBF";

/**
 * Converts a file to UTF-8 without a byte-order mark, with one character per byte. Windows editors may save UTF-16, in
 * which every second byte of Latin text is zero.
 */
export function utf8Bytes(file: Uint8Array): string {
  const bytes = Buffer.from(file);
  const encoding = utf16Of(bytes);
  if (encoding !== null) {
    const text = new TextDecoder(encoding).decode(bytes);
    return Buffer.from(text, "utf8").toString("latin1");
  }
  const content = bytes.toString("latin1");
  return content.startsWith(BYTE_ORDER_MARK) ? content.slice(BYTE_ORDER_MARK.length) : content;
}

function utf16Of(bytes: Buffer): "utf-16le" | "utf-16be" | null {
  const [first, second] = bytes;
  // Trust the byte-order mark even if text in another encoding was appended. The error then names the appended line.
  if (first === 0xff && second === 0xfe) return "utf-16le";
  if (first === 0xfe && second === 0xff) return "utf-16be";
  if (bytes.length < 2 || bytes.length % 2 !== 0) return null;
  let even = 0;
  let odd = 0;
  for (const [index, byte] of bytes.entries()) {
    if (byte !== 0) continue;
    if (index % 2 === 0) even += 1;
    else odd += 1;
  }
  if (odd > bytes.length / 4 && even === 0) return "utf-16le";
  return even > bytes.length / 4 && odd === 0 ? "utf-16be" : null;
}

/** Parses the file's text, which has one character per byte (see {@link utf8Bytes}). Accepts all line endings. */
export function parseConfigFile(bytes: string): ParsedFile {
  const lines: FileLine[] = [];
  for (const [index, raw] of bytes.split(/\r\n|\n|\r/).entries()) {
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
