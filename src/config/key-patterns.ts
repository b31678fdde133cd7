/** Detects lists of key patterns that were written in another syntax. */
import { splitPatterns } from "../machine/keyspace/pattern-list.ts";
import { quote } from "./values.ts";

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
