/**
 * Classifies Redis and Valkey directives that are not Paxlock options as safe or unsafe to ignore.
 *
 * A node logs and ignores directives that only tune Redis. It refuses to start on directives that restrict
 * access or load more configuration or code, because ignoring those could expose the server or change its
 * behaviour.
 */
import { createHash } from "node:crypto";
import type { FileLine } from "./config-file.ts";
import { IGNORED_DIRECTIVES } from "./redis-directives.ts";

/** The directives that are unsafe to ignore, each with the value that disables it, or null if there is none. */
const NEEDED: ReadonlyMap<string, string | null> = new Map([
  ["aclfile", ""],
  ["cluster-enabled", "no"],
  ["include", null],
  ["loadmodule", null],
  ["rdma-port", "0"],
  ["rename-command", null],
  ["replicaof", null],
  ["slaveof", null],
  ["tls-auth-clients-user", "off"],
  ["unixsocket", ""],
  ["user", null],
]);

export const REDIS_DIRECTIVES: readonly string[] = [...NEEDED.keys(), ...IGNORED_DIRECTIVES];

/**
 * True for the `user` line that CONFIG REWRITE, and therefore Sentinel, adds to every file. It only describes the
 * default user, with all permissions and either the password of `requirepass` or no password.
 */
function isUsualUser(values: readonly string[], password: string): boolean {
  const hash = createHash("sha256").update(password, "latin1").digest("hex");
  const entry = password === "" ? "nopass" : `#${hash}`;
  const rules = values.filter((rule) => rule !== "sanitize-payload").join(" ");
  // Redis 6.0 has no rules for channels.
  return ["~* &*", "~*"].some((scope) => rules === `default on ${entry} ${scope} +@all`);
}

/**
 * Classifies a line that is not a Paxlock option: a Redis directive that is unsafe to ignore, one that is safe to
 * ignore, or an unknown name. `password` is the `requirepass` of the same file.
 */
export function judgeRedisLine(
  { name, values }: FileLine,
  password: string,
): "needed" | "ignored" | "unknown" {
  if (name === "user" && isUsualUser(values, password)) return "ignored";
  const nothing = NEEDED.get(name);
  if (nothing !== undefined)
    return values.join(" ").toLowerCase() === nothing ? "ignored" : "needed";
  return IGNORED_DIRECTIVES.has(name) ? "ignored" : "unknown";
}
