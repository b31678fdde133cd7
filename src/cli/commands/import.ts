/** Defines `paxlock import`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, SOURCE_OPTIONS, WHERE } from "./shared-options.ts";

export const IMPORT_COMMAND = {
  name: "import",
  summary: "Moves live locks from Redis: paxlock import redis://old-host:6379.",
  isAdvanced: true,
  does: "moves live locks from a Redis server to Paxlock.",
  usage: "paxlock import URL [--address host:port] [--match pattern] [--dry-run]",
  paragraphs: [
    "URL is the Redis master: redis://[user:password@]host[:port][/database], or rediss:// for TLS. Without a database, all databases are copied. The --source-* options apply to Redis, and the other connection options to Paxlock.",
    "The command checks the keys, makes Redis and its replicas reject all writes by setting min-replicas-to-write, and copies each key with its remaining TTL. It prints how to undo the block. Let clients use Paxlock only after the command has exited with 0.",
    "You can repeat the command, for example after an interruption. It never overwrites a key in Paxlock, and never brings back a lock that was released there. To import into a tenant, log in to Paxlock as one of its users.",
    WHERE,
    "Exit codes: 0 the import is complete, or the dry run found no problem; 1 writes cannot be blocked, a pattern selects no key, unselected keys may be locks, some keys cannot be copied, or you declined; 2 invalid option; 69 Redis or Paxlock is unreachable; 130 interrupted. If the copy fails or is interrupted, Redis keeps rejecting writes.",
  ],
  operands: ["URL"],
  options: [
    { name: "dry-run", meaning: "Reports what the import would do, and changes nothing." },
    {
      name: "match",
      placeholder: "patterns",
      meaning:
        "Copies only keys that match a glob pattern, such as lock:*, and the keys that their library keeps beside them. To give several patterns, repeat the option or separate them with commas. Write \\, to match a comma.",
      default: "all keys",
      repeats: true,
    },
    {
      name: "unsure",
      placeholder: "patterns",
      meaning:
        "Asks whether to copy the keys that match. paxlock assess names such patterns. Without a terminal, move each to --match or --skip.",
      repeats: true,
    },
    {
      name: "skip",
      placeholder: "patterns",
      meaning:
        "Leaves unselected keys that match in Redis without asking, although they may be locks. It does not override --match.",
      repeats: true,
    },
    ...NODE_OPTIONS,
    {
      name: "db",
      placeholder: "number",
      meaning:
        "Paxlock database that receives the keys, 0 to 15. The URL must then name one source database.",
      default: "the database in the --address URL, otherwise each key's database in Redis",
    },
    ...SOURCE_OPTIONS,
    {
      name: "block-other-data",
      meaning:
        "Continues although Redis has keys that you did not select. They also become read-only.",
    },
    {
      name: "allow-unmatched",
      meaning:
        "Continues although a --match pattern selects no key. If the pattern is mistyped, Paxlock can grant a held lock to a second client.",
    },
    {
      name: "allow-partial",
      meaning:
        "Continues, and exits with 0, although some keys cannot be copied. If such a key is a held lock, Paxlock can grant it to a second client.",
    },
    {
      name: "skip-replicas",
      meaning:
        "Continues although some replicas cannot be blocked. Such a replica grants locks if it is promoted.",
    },
    {
      name: "allow-unsaved-block",
      meaning:
        "Continues although the write block cannot be saved in Redis's configuration file. A restarted Redis then grants locks again, unless you have added the block to its startup settings.",
    },
    {
      name: "already-blocked",
      meaning:
        "Copies the keys without blocking writes, because you have blocked them yourself. The import fails if it notices that a key changed during the copy.",
    },
    { name: "yes", meaning: "Skips the confirmation on a terminal, and asks no other question." },
  ],
} as const satisfies Command;
