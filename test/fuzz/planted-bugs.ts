/** One deliberate bug for each target, which `npm run fuzz -- --planted` must find. */
import type { Patch } from "./build.ts";

interface PlantedBug extends Patch {
  readonly title: string;
  /** How the search must fail. */
  readonly failure: RegExp;
  /** Shortens the wait for a bug that hangs. */
  readonly hangSeconds?: number;
}

/** The speed of the machine decides which limit such an array reaches first. */
const ENDLESS_ARRAY = /memory|timeout|Invalid array length|invalid size error/;

export const PLANTED_BUGS: ReadonlyMap<string, PlantedBug> = new Map<string, PlantedBug>([
  [
    "command",
    {
      title: "a short bulk string with one particular byte cannot be encoded",
      file: "resp/encoder.ts",
      find: "this.#reserve(text.length + OVERHEAD_BYTES);",
      replace:
        'assert(text.length > 40 || !text.includes("\\xb5"), "planted"); this.#reserve(text.length + OVERHEAD_BYTES);',
      failure: /internal error in the encoding of a (reply|message).*planted/,
    },
  ],
  [
    "script-reply",
    {
      title: "the format of a verbatim string is padded, but not cut",
      file: "resp/encoder.ts",
      find: "cText(format, 3).padEnd(3)",
      replace: "format.padEnd(3)",
      failure: /bulk without its end/,
    },
  ],
  [
    "agent-frames",
    {
      title: "a stream may open with its offsets out of order",
      file: "agent/frames.ts",
      find: "if (!isOrdered || !fits)",
      replace: "if (!fits)",
      failure: /BugError/,
    },
  ],
  [
    "node-frames",
    {
      title: "a list of addresses may announce any length",
      file: "agent/frames.ts",
      find: "Array.from({ length: reader.u8() }, () => reader.text())",
      replace: "Array.from({ length: reader.varint() }, () => reader.text())",
      failure: ENDLESS_ARRAY,
      hangSeconds: 5,
    },
  ],
  [
    "peer",
    {
      title: "an array in a reply may announce any length",
      file: "wire/reply-codec.ts",
      find: "let left = reader.count(1); left > 0 && !reader.failed(); left--",
      replace: "let left = reader.varint(); left > 0; left--",
      failure: ENDLESS_ARRAY,
      hangSeconds: 5,
    },
  ],
  [
    "log",
    {
      title: "a stored number may be infinite",
      file: "base/encoding/bytes.ts",
      find: "if (Number.isFinite(value)) return value;",
      replace: "return value;",
      failure: /finite number/,
    },
  ],
  [
    "checkpoint",
    {
      title: "a malformed document with a valid checksum is not reported",
      file: "node/recovery.ts",
      find: "if (!isMalformed(cause)) throw cause;",
      replace: "throw cause;",
      failure: /SyntaxError|TypeError|BugError/,
    },
  ],
  [
    "backup",
    {
      title: "an invalid tenant with a valid checksum ends in an assertion",
      file: "backup/group-contents.ts",
      find: 'throw this.#damaged("a tenant has no valid database");',
      replace: 'throw new Error("planted");',
      failure: /planted/,
    },
  ],
  [
    "config",
    {
      title: "an unclosed quote makes the parser loop",
      file: "config/config-file.ts",
      find: "if (match === null) return null;",
      replace: "if (match === null) continue;",
      failure: ENDLESS_ARRAY,
      hangSeconds: 5,
    },
  ],
]);
