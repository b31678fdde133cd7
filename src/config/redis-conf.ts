/**
 * Classifies Redis and Valkey directives that are not Paxlock options as safe or unsafe to ignore.
 *
 * A node logs and ignores directives that only tune Redis. It refuses to start on directives that restrict
 * access or load more configuration or code, because ignoring those could expose the server or change its
 * behaviour.
 */
import { createHash } from "node:crypto";
import type { FileLine } from "./config-file.ts";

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

/** The name prefixes of the directives that are safe to ignore. `ALONE` lists the remaining names. */
const FAMILIES =
  /^(acl(-|log)|active-?(defrag|rehash|expire)|ao[f_]|append|auto-aof-|bgsave|bio[-_]|cluster-|commandlog-|enable-|hash-|io-threads|latency-|lazyfree-|lfu-|list-|max-new-|maxmemory|min-(replicas|slaves)-|oom-score-|proc-title-|propagation-|rdb|rdma-|repl(ica)?-|server[-_]cpulist|set-|shutdown-|slave-|slot-migration-|stream-|syslog-|tracking-|unixsocket(group|perm)|zset-)/;
const ALONE: ReadonlySet<string> = new Set(
  (
    "always-show-logo bind-source-addr busy-reply-threshold client-output-buffer-limit crash-log-enabled " +
    "crash-memcheck-enabled daemonize databases dbfilename disable-thp dynamic-hz " +
    "hide-user-data-from-log hll-sparse-max-bytes hz " +
    "ignore-warnings jemalloc-bg-thread locale-collate logfile loglevel lua-time-limit masterauth masteruser " +
    "no-appendfsync-on-rewrite pidfile sanitize-dump-payload save socket-mark-id " +
    "stop-writes-on-bgsave-error supervised tcp-backlog " +
    // Only Valkey has these.
    "availability-zone dual-channel-replication-enabled events-per-io-thread extended-redis-compatibility " +
    "import-mode log-timestamp-format mptcp prefetch-batch-max-size primaryauth primaryuser " +
    // Ignoring these weakens nothing: fewer authorities are trusted, and peers use peer-tls-cert.
    "tls-auto-reload-interval tls-ca-cert-dir tls-client-cert-file tls-client-key-file " +
    "tls-client-key-file-pass tls-session-cache-size"
  ).split(" "),
);

/**
 * True for the `user` line that CONFIG REWRITE, and therefore Sentinel, adds to every file. It only describes the
 * default user, with all permissions and either the password of `requirepass` or no password.
 */
function isUsualUser(values: readonly string[], password: string): boolean {
  const hash = createHash("sha256").update(password, "latin1").digest("hex");
  const entry = password === "" ? "nopass" : `#${hash}`;
  const rules = values.filter((rule) => rule !== "sanitize-payload").join(" ");
  return rules === `default on ${entry} ~* &* +@all`;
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
  return FAMILIES.test(name) || ALONE.has(name) ? "ignored" : "unknown";
}
