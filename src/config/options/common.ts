/** Units and fields that several options share. */
import type { Syntax } from "../network-values.ts";

export const KB = 1024;
export const MB = 1024 * KB;
export const GB = 1024 * MB;

/** The longest timeout that Redis accepts. */
export const SECONDS_MAX = 2_147_483_647;

export function keyPatterns(bytesMax: number): Syntax {
  return {
    description: `glob patterns separated by commas, up to ${bytesMax} bytes in total`,
    example: "lock:*,mutex:*",
    isPatternList: true,
    parse: (text) =>
      text.length <= bytesMax ? text : { problem: `is longer than ${bytesMax} bytes` },
  };
}

// The fields that options of the same type share.
export const PORT = { kind: "integer", placeholder: "port", min: 0, max: 65_535 } as const;
export const MILLISECONDS = {
  kind: "duration",
  unit: "milliseconds",
  placeholder: "time",
} as const;
export const SECONDS = { kind: "duration", unit: "seconds", placeholder: "time" } as const;
export const SIZE = { kind: "size", placeholder: "size" } as const;
export const YES_OR_NO = { kind: "boolean", placeholder: "yes|no" } as const;
export const FILE = { kind: "path", placeholder: "file", default: "" } as const;
