/** Parses ACL LIST, which has the same format in Redis and Paxlock. */
import type { ClientReply } from "../../resp/reply-parser.ts";
import { itemsOf, textOf } from "../import/redis.ts";

export interface AclUser {
  readonly name: string;
  /** The rules outside selectors. */
  readonly rules: readonly string[];
  /** The rules that are key patterns, such as `~*` and `%R~cache:*`. */
  readonly patterns: readonly string[];
  readonly selectorPatterns: readonly string[];
}

const KEY_RULE = /^(%[RW]+)?~(.*)$/s;

export function parseUsers(list: ClientReply): AclUser[] {
  return itemsOf(list).map((line) => {
    const [own = "", ...selectors] = textOf(line).split(" (");
    const [, name = "", ...rules] = own.split(" ");
    const patternsIn = (words: string[]): string[] => words.filter((word) => KEY_RULE.test(word));
    const selectorPatterns = selectors.flatMap((one) => patternsIn(one.slice(0, -1).split(" ")));
    return { name, rules, patterns: patternsIn(rules), selectorPatterns };
  });
}

/** Splits a key pattern after its `~`. Returns null if it allows no write. */
export function writable(rule: string): { readonly access: string; readonly glob: string } | null {
  const [, access = "", glob = ""] = KEY_RULE.exec(rule) ?? [];
  return access === "%R" ? null : { access: `${access}~`, glob };
}
