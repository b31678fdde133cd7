/**
 * Decides which commands a tenant's users may run: only those confined to the tenant's database, channels or
 * connection.
 *
 * A command with a custom `plan` could reach anything, so it is denied unless it is listed here. Every
 * replica applies these rules to scripts, so changing them for a command that scripts may call needs a new
 * feature level.
 */
import type { CommandSpec } from "../spec.ts";

const OWN: ReadonlySet<string> = new Set([
  ...["keys", "randomkey", "scan", "dbsize", "flushdb", "flushall", "object|help"],
  ...["wait", "waitaof"],
  ...["blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "bzpopmax", "bzpopmin"],
  ...["lock.acquire", "lock.acquireall", "lock.break", "lock.cancel", "lock.help", "lock.list"],
  ...["lock.queue", "lock.revoke", "lock.session", "lock.ticket", "lock.token", "lock.watch"],
  ...["lock.history", "lock.routes"],
  ...["eval", "evalsha", "eval_ro", "evalsha_ro", "script|load", "script|exists", "script|help"],
  ...["psubscribe", "publish", "punsubscribe", "subscribe", "unsubscribe"],
  ...["spublish", "ssubscribe", "sunsubscribe"],
  ...["pubsub|channels", "pubsub|numpat", "pubsub|numsub", "pubsub|help"],
  ...["pubsub|shardchannels", "pubsub|shardnumsub"],
  ...["auth", "echo", "hello", "ping", "quit", "reset", "select", "time", "role", "info"],
  "paxos.health",
  ...["client|caching", "client|getname", "client|getredir", "client|help", "client|id"],
  ...["client|info", "client|no-evict", "client|no-touch", "client|reply", "client|setinfo"],
  ...["client|setname", "client|tracking", "client|trackinginfo", "client|unblock"],
  ...["discard", "exec", "multi", "unwatch", "watch"],
  ...["acl|cat", "acl|genpass", "acl|help", "acl|whoami"],
  ...["command|count", "command|docs", "command|getkeys", "command|getkeysandflags"],
  ...["command|help", "command|info", "command|list"],
  ...["asking", "cluster", "readonly", "readwrite", "sentinel"],
]);

/** True when users of a tenant may call a command. */
export function isForTenants(spec: CommandSpec): boolean {
  return spec.plan === undefined || OWN.has(spec.name);
}
