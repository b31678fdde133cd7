/**
 * The codes of all errors: the first word of each, on which clients branch. When you add one: a row
 * here; a test compares the rows with the table of this folder's README and asks each to be returned
 * by some test. The texts stand in the `error-replies.ts` of the layer that answers them.
 */

/** The meaning of an error code, and advice for the client that gets it. */
export interface ErrorCode {
  /** The first word of the reply. */
  readonly code: string;
  readonly meaning: string;
  /**
   * `never`: the same request fails again · `after-change`: once something outside the request has
   * changed, as the advice says · `safe`: the request had no effect, send it again after a pause.
   */
  readonly retry: "never" | "after-change" | "safe";
  readonly advice: string;
}

export const ERROR_CODES: readonly ErrorCode[] = [
  {
    code: "ERR",
    meaning: "The request is not understood: unknown command, wrong arguments, wrong syntax.",
    retry: "never",
    advice: "Correct the request; the text names the argument.",
  },
  {
    code: "WRONGTYPE",
    meaning:
      "The key is a lock with several holders and the command is for strings, or it counts permits and the request does not, or the reverse.",
    retry: "after-change",
    advice: "Use another key, or wait until the lock is free.",
  },
  {
    code: "NOAUTH",
    meaning: "The connection has not logged in.",
    retry: "after-change",
    advice: "Send AUTH or HELLO … AUTH first.",
  },
  {
    code: "WRONGPASS",
    meaning: "User name or password are wrong.",
    retry: "after-change",
    advice:
      "Check both: --requirepass has the password of the user default, ACL LIST shows who else there is.",
  },
  {
    code: "NOPERM",
    meaning: "The user of the connection may not run the command, or not with this key or channel.",
    retry: "after-change",
    advice: "Use another user, or allow it with ACL SETUSER; ACL LOG names what was refused.",
  },
  {
    code: "NOPROTO",
    meaning: "HELLO asked for a protocol other than 2 or 3.",
    retry: "never",
    advice: "Ask for 2 or 3.",
  },
  {
    code: "DENIED",
    meaning: "Protected mode: no password is set and the client is not on the same machine.",
    retry: "after-change",
    advice: "Set a password, or bind to the loopback address only.",
  },
  {
    code: "EXECABORT",
    meaning:
      "A command since MULTI was refused, and told why; nothing of the transaction was done.",
    retry: "after-change",
    advice: "Mend that command, and begin again with MULTI.",
  },
  {
    code: "NOSCRIPT",
    meaning: "No script with this SHA-1 is loaded.",
    retry: "after-change",
    advice: "Send EVAL or SCRIPT LOAD with the script; client libraries do it by themselves.",
  },
  {
    code: "NOTBUSY",
    meaning: "There is no script to kill.",
    retry: "never",
    advice: "None needed: a script that passes its bounds ends by itself, without effects.",
  },
  {
    code: "QUEUEFULL",
    meaning: "As many requests wait for the lock as may.",
    retry: "safe",
    advice: "Retry after a pause, or raise the lock's MAXWAITERS with LOCK.SETOPTIONS.",
  },
  {
    code: "DEADLOCK",
    meaning:
      "The owner would wait for itself: it waits for an owner that waits for it, as the text shows.",
    retry: "after-change",
    advice: "Release the locks that the owner holds, then acquire them again in one order for all.",
  },
  {
    code: "LIMITDIFFERS",
    meaning: "PERMITS n OF m names another limit m than the lock goes by.",
    retry: "after-change",
    advice: "Name the same limit in all clients; LOCK.SETOPTIONS … LIMIT changes it for good.",
  },
  {
    code: "UNBLOCKED",
    meaning: "The command was waiting, and CLIENT UNBLOCK with ERROR has ended that.",
    retry: "safe",
    advice: "Ask the one who has done it, then wait again.",
  },
  {
    code: "CROSSSLOT",
    meaning: "The keys of one request belong to different groups, and cannot be tied.",
    retry: "never",
    advice: "Give keys that belong together one hash tag: {order7}:a and {order7}:b.",
  },
  {
    code: "LIMIT",
    meaning: "A key, a value, a whole request or its reply is larger than this server takes.",
    retry: "never",
    advice: "Send less or ask for less; the text names the bound.",
  },
  {
    code: "OOM",
    meaning:
      "A bound on the memory of keys, values, scripts or subscriptions is reached; what frees memory still works.",
    retry: "safe",
    advice: "Wait until locks are freed; where scripts are too many, SCRIPT FLUSH makes room.",
  },
  {
    code: "QUOTA",
    meaning: "The tenant of the user is at one of its limits, which the text names.",
    retry: "safe",
    advice:
      "Come back when the text says; TENANT SET changes limits, TENANT USAGE shows what is used.",
  },
  {
    code: "MISCONF",
    meaning: "The disk does not take writes; the text says why. Nothing was changed.",
    retry: "safe",
    advice: "Free space or repair the disk; the node goes on by itself.",
  },
  {
    code: "TRYAGAIN",
    meaning: "The request was not taken, for a reason that will pass. It had no effect.",
    retry: "safe",
    advice: "Retry after a short pause.",
  },
  {
    code: "UNKNOWN",
    meaning:
      "Nobody knows yet whether the request took effect: the disk, or the leader that it was sent to, has not answered in time, and it may still happen. Or it is for all groups, and some have done it.",
    retry: "after-change",
    advice:
      "Read the key first: it tells. Clients do not retry this code by themselves, as they do TRYAGAIN.",
  },
  {
    code: "CLUSTERDOWN",
    meaning: "No node leads the group of the key, so it cannot be read or written now.",
    retry: "safe",
    advice: "Retry after a pause; the request was not taken.",
  },
];
