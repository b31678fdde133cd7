/** LOCK.HELP, which prints a summary of the lock commands. */
import { status } from "../base/reply.ts";
import { answer } from "./plans.ts";
import type { CommandSpec } from "./spec.ts";

/** The syntax and summary of each lock command. A test compares them with the command definitions. */
export const HELP_LINES: readonly string[] = [
  "Locks with fair queues. All times are in milliseconds. The commands are:",
  "LOCK.ACQUIRE <key> <owner> <ttl-ms> [WAIT <wait-ms>] [EXCLUSIVE|SHARED|PERMITS <permits> OF <limit>] [PRIORITY <priority>] [REENTRANT] [BIND] [DELAY <delay-ms>] [ASYNC [CLAIM <claim-ms>]] [DATA <data>]",
  "    Acquire a lock. Return the token, remaining lease and hold count, or nil if it is not granted.",
  "LOCK.ACQUIREALL <numkeys> <key> [<key> ...] <owner> <ttl-ms> [WAIT <wait-ms>] [EXCLUSIVE|SHARED|PERMITS <permits> OF <limit>] [PRIORITY <priority>] [REENTRANT] [BIND] [DELAY <delay-ms>] [DATA <data>]",
  "    Acquire all of the locks or none. Return the keys with their tokens and the remaining lease.",
  "LOCK.BREAK <key> [REASON <reason>]",
  "    Release a lock by force. Return the number of former holders.",
  "LOCK.CANCEL <ticket>",
  "    Cancel an asynchronous request.",
  "LOCK.CHECK <key> <token>",
  "    Return 1 if the token belongs to a current holder, and 0 otherwise.",
  "LOCK.DEADLOCKS",
  "    Return the current waits between owners and the recent deadlocks.",
  "LOCK.GETOPTIONS <key>",
  "    Return the options of a lock.",
  "LOCK.HELP",
  "    Print this help.",
  "LOCK.INFO <key>",
  "    Return the mode, holders, number of waiters and options of a lock.",
  "LOCK.LIST [CURSOR <cursor>] [MATCH <pattern>] [OWNER <owner>] [HELD|QUEUED] [COUNT <count>]",
  "    Iterate over locks. Return the next cursor (0 at the end) and a list of locks.",
  "LOCK.QUEUE <key> [COUNT <count>]",
  "    Return the waiters of a lock in queue order.",
  "LOCK.RELEASE <key> <owner> [TOKEN <token>] [ALL]",
  "    Release one hold, or every hold with ALL. Return 1, or 0 if the owner does not hold the lock.",
  "LOCK.RENEW <key> <owner> <ttl-ms> [TOKEN <token>]",
  "    Set a new lease. Return the token and remaining lease, or nil if the owner does not hold the lock.",
  "LOCK.REVOKE <key> [REASON <reason>]",
  "    Ask the holders to release a lock. Return the number of holders.",
  "LOCK.SESSION [RESUME <session-id>]",
  "    Return the session ID of this connection, or resume an earlier session.",
  "LOCK.SETOPTIONS <key> [LIMIT <limit>] [POLICY FIFO|PRIORITY] [MAXTTL <maxttl-ms>] [DELAY <delay-ms>] [MAXWAITERS <maxwaiters>]",
  "    Set options of a lock. A value of 0 removes an option.",
  "LOCK.TICKET <ticket> [WAIT <wait-ms>]",
  "    Return the state of an asynchronous request, and claim the lock if it was granted.",
  "LOCK.TOKEN <key> [OWNER <owner>]",
  "    Return the fencing token of an owner, or nil unless it holds the lock. Without OWNER, the newest token.",
  "LOCK.WATCH <key> <version> [WAIT <wait-ms>]",
  "    Wait for a newer version of a lock (start with 0). Return the version and state, or nil on timeout.",
];

export const lockHelpSpec = {
  name: "lock.help",
  arity: 1,
  flags: ["loading", "stale"],
  categories: ["connection"],
  group: "lock",
  summary: "Returns the syntax of the lock commands",
  since: "0.1.0",
  complexity: "O(1)",
  plan: () => answer(HELP_LINES.map(status)),
} as const satisfies CommandSpec;
