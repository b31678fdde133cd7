/** Validates options that take a list of key patterns, and detects lists that were written in another syntax. */
import { splitPatterns } from "../machine/keyspace/pattern-list.ts";
import type { Syntax } from "./network-values.ts";
import { quote } from "./values.ts";

export function keyPatterns(bytesMax: number): Syntax {
  return {
    description: `glob patterns separated by commas, up to ${bytesMax} bytes in total`,
    example: "lock:*,mutex:*",
    isPatternList: true,
    parse: (text) =>
      text.length <= bytesMax ? text : { problem: `is longer than ${bytesMax} bytes` },
  };
}

/** Returns a warning for each pattern with a character that is valid in keys, but was probably meant as syntax. */
export function patternWarnings(list: string): string[] {
  return splitPatterns(list).flatMap((pattern) => {
    const [character] = /^["'“‘]|[ \t;|,]/.exec(pattern.replace(/\\[^]|\[[^\]]*\]/g, "?")) ?? [];
    if (character === undefined) return [];
    return (
      `${quote(pattern)} is one pattern, which matches only keys that contain ${JSON.stringify(character)}; ` +
      "write a list as lock:*,mutex:*, or put a backslash before that character if you mean it"
    );
  });
}
