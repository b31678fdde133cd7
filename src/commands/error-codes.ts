/**
 * The registry of error codes. The code is the first word of an error, and clients branch on it. Add a row for each
 * new code: `docs/reference/errors.md` is generated from the rows, and a test rejects unregistered codes. The messages
 * are in the `error-replies.ts` of the layer that returns them.
 */

/** The meaning of an error code, and advice for the client that gets it. */
export interface ErrorCode {
  /** The first word of the reply. */
  readonly code: string;
  readonly meaning: string;
  /**
   * `never`: the same request fails again. `after-change`: retry after following the advice. `safe`: the request had
   * no effect, so retry after a delay.
   */
  readonly retry: "never" | "after-change" | "safe";
  readonly advice: string;
}

export const ERROR_CODES: readonly ErrorCode[] = [
  {
    code: "ERR",
    meaning:
      'The command or an argument is invalid, or a script failed. After an "internal error", the node logs a stack trace and closes the connection.',
    retry: "never",
    advice: "Correct the request.",
  },
  {
    code: "WRONGTYPE",
    meaning:
      "The command does not support the key's type, or one key is used as both a semaphore and a lock.",
    retry: "after-change",
    advice: "Check the key with TYPE or LOCK.INFO. Use another key, or wait for the release.",
  },
  {
    code: "NOAUTH",
    meaning: "The connection has not logged in.",
    retry: "after-change",
    advice: "Send AUTH, or HELLO with AUTH.",
  },
  {
    code: "WRONGPASS",
    meaning: "The user name or password is wrong, or the user is disabled.",
    retry: "after-change",
    advice: "Check the credentials.",
  },
  {
    code: "NOPERM",
    meaning: "The user lacks permission for the command, key or channel.",
    retry: "after-change",
    advice: "Find the denial in ACL LOG, and grant the permission with ACL SETUSER.",
  },
  {
    code: "NOPROTO",
    meaning: "HELLO requested an unsupported protocol version.",
    retry: "never",
    advice: "Request version 2 or 3.",
  },
  {
    code: "DENIED",
    meaning:
      "Protected mode rejected a client from another machine, or the node lacks the password that its peers have.",
    retry: "after-change",
    advice: "Set a password.",
  },
  {
    code: "EXECABORT",
    meaning:
      "The transaction had no effect, because a queued command was invalid or exceeded a Paxlock limit.",
    retry: "after-change",
    advice: "Fix the cause, and start again with MULTI.",
  },
  {
    code: "NOSCRIPT",
    meaning: "No script with this SHA-1 is cached.",
    retry: "after-change",
    advice: "Send the script with EVAL or SCRIPT LOAD. Most libraries do this automatically.",
  },
  {
    code: "NOTBUSY",
    meaning: "SCRIPT KILL found no running script.",
    retry: "never",
    advice: "Scripts that run too long are stopped and rolled back automatically.",
  },
  {
    code: "QUEUEFULL",
    meaning: "The lock has its maximum number of waiters.",
    retry: "safe",
    advice: "Retry later, or raise MAXWAITERS with LOCK.SETOPTIONS.",
  },
  {
    code: "STALE",
    meaning:
      "A request with the same SEQ ID and the same or a higher number has been applied, or a migration is at another step.",
    retry: "after-change",
    advice: "If you still need the request, send it with the next number.",
  },
  {
    code: "DEADLOCK",
    meaning: "The request would complete the cycle of waiting owners that the message shows.",
    retry: "after-change",
    advice: "Release your locks and retry. To prevent deadlocks, acquire locks in a fixed order.",
  },
  {
    code: "LIMITDIFFERS",
    meaning: "The request's limit differs from the semaphore's.",
    retry: "after-change",
    advice: "Use the same limit in all clients, or override theirs with LOCK.SETOPTIONS.",
  },
  {
    code: "UNBLOCKED",
    meaning: "Another client interrupted the blocked command with CLIENT UNBLOCK … ERROR.",
    retry: "safe",
    advice: "Retry if the command is still needed.",
  },
  {
    code: "MOVED",
    meaning: "With --cluster-redirect, another node hosts the key.",
    retry: "after-change",
    advice: "Resend the command to the named node.",
  },
  {
    code: "WRONGCLUSTER",
    meaning:
      "A split gave the tenant, user or default databases to another cluster. The command did not run.",
    retry: "after-change",
    advice: "Connect to an address in the message.",
  },
  {
    code: "CLOSED",
    meaning: "The tenant's locks are in Redis during a migration. The command did not run.",
    retry: "after-change",
    advice: "Connect through the agent's relay, or see paxlock migrate status.",
  },
  {
    code: "CROSSSLOT",
    meaning: "The command's keys cannot be moved into one group.",
    retry: "never",
    advice: "Give related keys the same hash tag, as in {order7}:a and {order7}:b.",
  },
  {
    code: "LIMIT",
    meaning:
      "The request or its reply exceeds a fixed limit, or a tenant's limit on leases or request cost.",
    retry: "never",
    advice: "Send or request less. The message names the limit.",
  },
  {
    code: "OOM",
    meaning:
      "The memory limit for keys or subscriptions is reached. Commands that free memory still work.",
    retry: "safe",
    advice: "Release locks, delete keys or unsubscribe.",
  },
  {
    code: "QUOTA",
    meaning:
      "The tenant has reached a configured limit, or has too many subscriptions or waiting HTTP requests on this node, or its script is restricted after reaching the step limit.",
    retry: "safe",
    advice: "The message says when to retry. Check TENANT USAGE, and raise limits with TENANT SET.",
  },
  {
    code: "MISCONF",
    meaning: "The disk rejects writes. The command had no effect.",
    retry: "safe",
    advice: "Free disk space or repair the disk. The node recovers automatically.",
  },
  {
    code: "NOHISTORY",
    meaning:
      "History is off or not in PostgreSQL, or the database has no cluster, or several, with that ID.",
    retry: "after-change",
    advice: "Check the node's --history option.",
  },
  {
    code: "TRYAGAIN",
    meaning:
      "A temporary condition, such as overload or a slot move, prevented the command from taking effect.",
    retry: "safe",
    advice: "Retry after a short delay.",
  },
  {
    code: "UNKNOWN",
    meaning:
      'The leader or the disk did not respond in time, a wait ended without the confirmation that it had no effect, or a command such as FLUSHALL reached only some groups. The command may have taken effect, or may still do so. After an "internal error", a node logs a stack trace and the connection is closed.',
    retry: "after-change",
    advice:
      "Retry if the command is idempotent, or else read the key. A read does not confirm a grant of LOCK.ACQUIRE or LOCK.ACQUIREALL, which may still be withdrawn. Paxlock's own client retries automatically, but Redis libraries do not.",
  },
  {
    code: "CLUSTERDOWN",
    meaning:
      "The key's group has no reachable leader, or this node is not a cluster member. The command did not run.",
    retry: "safe",
    advice: "Retry after a delay, or at another node.",
  },
];
