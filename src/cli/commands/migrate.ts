/** Defines `paxlock migrate`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, SOURCE_OPTIONS, WHERE } from "./shared-options.ts";

/** Redisson renews a lock every 10 seconds. */
export const MIGRATE_WATCH_MS = { min: 0, max: 86_400_000, otherwise: 12_000 } as const;

/** Redisson waits 3 seconds for a reply. */
export const MIGRATE_PAUSE_MS = { min: 100, max: 60_000, otherwise: 2_000 } as const;

export const MIGRATE_COMMAND = {
  name: "migrate",
  summary: "Moves the locks of running applications from Redis, and back.",
  does: "moves the locks of running applications between Redis and a tenant.",
  usage: "paxlock migrate prepare|move|back|finish|status TENANT [URL]",
  paragraphs: [
    "The applications must lock through agents that relay to Redis, see --relay in paxlock help app. URL is the Redis master, with an administrator's login: redis://[user:password@]host[:port][/database], or rediss:// for TLS. The --source-* options apply to Redis, and the other connection options to Paxlock.",
    "prepare closes the empty tenant, and creates the relay's users in Redis. move denies the lock keys to all other users of Redis, pauses the agents, and copies the locks to Paxlock. back reverses that. finish deletes the lock keys from Redis, and rules out going back.",
    "Each action shows its plan first, and can be repeated. If the command is interrupted during the pause, the agents return to the source by themselves.",
    WHERE,
    "Exit codes: 0 done, or the dry run found no problem; 1 refused or failed; 2 invalid option; 69 Redis or Paxlock is unreachable.",
  ],
  operands: ["ACTION", "TENANT", "URL"],
  hasOptionalOperands: true,
  options: [
    {
      name: "match",
      placeholder: "patterns",
      meaning:
        "For prepare: the lock keys, as prefixes such as lock:* or whole names. The keys that their library keeps beside them are included. To give several patterns, repeat the option or separate them with commas.",
      repeats: true,
    },
    {
      name: "managed",
      meaning:
        "For prepare: this and the later actions print and test the ACL rules that they need, because the Redis service lets no client change them.",
    },
    {
      name: "watch",
      placeholder: "time",
      meaning:
        "For move: how long to search with MONITOR for clients that use the lock keys without the relay. 0 skips the search.",
      default: "12s",
    },
    {
      name: "max-pause",
      placeholder: "time",
      meaning:
        "For move and back: the time after which the agents return to the source. Keep it below the libraries' timeouts.",
      default: "2s",
    },
    { name: "dry-run", meaning: "Shows the plan and any problems, and changes nothing." },
    { name: "yes", meaning: "Goes ahead without asking." },
    ...NODE_OPTIONS,
    ...SOURCE_OPTIONS,
    {
      name: "skip-replicas",
      meaning:
        "Continues although some replicas cannot be changed. If one is promoted, the relay cannot log in, and forgotten clients can lock there.",
    },
    {
      name: "rewrite-config",
      meaning:
        "Saves Redis's users with CONFIG REWRITE although there are several. Give it only if no included file and no argument of Redis declares a user.",
    },
    {
      name: "without-redis",
      meaning:
        "For finish, instead of the URL: ends the migration of a Redis that is gone for good. If it returns, only its saved fence keeps clients from locking there.",
    },
    {
      name: "allow-unsaved",
      meaning:
        "Does not save Redis's users. After a restart of Redis, the relay cannot log in and forgotten clients can lock there, until you repeat the last action.",
    },
  ],
} as const satisfies Command;
