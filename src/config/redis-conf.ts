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

interface Needed {
  /** The value with which the directive has no effect, if there is one. */
  readonly off?: string;
  /** The consequence of ignoring the directive, or its replacement. */
  readonly reason: string;
}

const USERS = "create users with ACL SETUSER";
const REPLICA = "a node is never a replica of Redis";
const ONE_CERTIFICATE = "only tls-cert-file would be offered";

/** The directives that are unsafe to ignore. */
const NEEDED: ReadonlyMap<string, Needed> = new Map([
  ["aclfile", { off: "", reason: USERS }],
  ["cluster-enabled", { off: "no", reason: "Cluster clients use cluster-port" }],
  ["include", { reason: "the other file would not be read" }],
  ["loadmodule", { reason: "the module's commands would be missing" }],
  ["preload-file", { off: "", reason: "its locks would be missing, so use paxlock import" }],
  ["rdma-port", { off: "0", reason: "clients can use only TCP" }],
  [
    "rename-command",
    { reason: "the command would keep its name, so restrict it with ACL SETUSER" },
  ],
  ["replicaof", { reason: REPLICA }],
  ["role", { reason: USERS }],
  ["slaveof", { reason: REPLICA }],
  ["tls-alt-cert-file", { off: "", reason: ONE_CERTIFICATE }],
  ["tls-alt-key-file", { off: "", reason: ONE_CERTIFICATE }],
  ["tls-auth-clients-user", { off: "off", reason: "a certificate would not select a user" }],
  [
    "tls-expected-peer-name",
    { off: "", reason: "any certificate from peer-tls-ca can act as a node" },
  ],
  ["tls-groups", { off: "", reason: "other key exchange groups would be accepted" }],
  ["unixsocket", { off: "", reason: "only an agent listens on a Unix socket" }],
  ["user", { reason: USERS }],
]);

/** CONFIG REWRITE adds these rules, which restrict nothing. */
const IDLE_RULES = ["sanitize-payload", "alldbs"];

export const REDIS_DIRECTIVES: readonly string[] = [...NEEDED.keys(), ...IGNORED_DIRECTIVES];

/**
 * True for the `user` line that CONFIG REWRITE, and therefore Sentinel, adds to every file. It only describes the
 * default user, with all permissions and either the password of `requirepass` or no password.
 */
function isUsualUser(values: readonly string[], password: string): boolean {
  const hash = createHash("sha256").update(password, "latin1").digest("hex");
  const entry = password === "" ? "nopass" : `#${hash}`;
  const rules = values.filter((rule) => !IDLE_RULES.includes(rule)).join(" ");
  // Redis 6.0 has no rules for channels.
  return ["~* &*", "~*"].some((scope) => rules === `default on ${entry} ${scope} +@all`);
}

/**
 * Classifies a line that is not a Paxlock option: a Redis directive that is safe to ignore, an unknown name, or a
 * directive that is unsafe to ignore, with the reason. `password` is the `requirepass` of the same file.
 */
export function judgeRedisLine(
  { name, values }: FileLine,
  password: string,
): "ignored" | "unknown" | Pick<Needed, "reason"> {
  if (name === "user" && isUsualUser(values, password)) return "ignored";
  const needed = NEEDED.get(name);
  if (needed !== undefined)
    return values.join(" ").toLowerCase() === needed.off ? "ignored" : needed;
  return IGNORED_DIRECTIVES.has(name) ? "ignored" : "unknown";
}
