/** The properties of a command that the server acts on, and that COMMAND does not report. */

/**
 * What happens to an unanswered command when its agent switches to another node.
 *
 * - `plain`: runs again on the next node, where a write finds its receipt.
 * - `setting`: like `plain`, but it changes the connection's state. It starts only when all earlier commands are
 *   answered, so that the state always belongs to the answered offset.
 * - `unrepeatable`: has no receipt, and changes no stored data. A resent one returns UNKNOWN.
 * - `tied`: has no receipt, and a late copy could undo later commands. If its node fails, it returns UNKNOWN.
 * - `pinning`: the connection depends on its node for good, and closes if that node fails.
 * - `blocking`: may wait, and continues its wait on the next node.
 * - `acquiring`: a lock request that does not wait. The next node claims its result.
 * - `queueing`: a lock request that is also `blocking`.
 *
 * `tied` and `pinning` commands start only after the agent has agreed to stay, see `server/streams/stream-ties.ts`. The
 * last three kinds are *named waits*. If the agent or the cluster is too old for them, a lock request is `pinning`, and
 * any other wait depends on its node until it is answered.
 */
export type SwitchKind =
  | "plain"
  | "setting"
  | "unrepeatable"
  | "tied"
  | "pinning"
  | "blocking"
  | "acquiring"
  | "queueing";

/** A situation in which only the commands that list it under `allowed` may run. */
export type Restriction =
  /**
   * The user belongs to a tenant, so the command must be confined to its database, channels or connection. Every
   * replica checks this in scripts, so changing it for a command that scripts may call needs a feature level.
   */
  | "tenant"
  /** A RESP2 connection has subscriptions, so the reply must not look like a message. */
  | "subscribed"
  /** The client uses the Sentinel port. A command lists this for all of its subcommands. */
  | "sentinel"
  /** That client has no login, under `sentinel-auth no`. The command must neither reveal nor change data. */
  | "discovery"
  /** States of `access/unconfirmed-users.ts`. The command must neither read keys nor change the cluster. */
  | "catching-up"
  | "no-majority"
  /**
   * The node is leaving, and serves only health checks and `paxlock member`. A command lists this for all of its
   * subcommands. PAXOS.* commands need not list it.
   */
  | "evacuation";

export type Trait =
  /** Runs at once inside MULTI, instead of being queued. */
  | "immediate"
  /** Decides as which user, in which database or in which transaction the later commands run. */
  | "redirects"
  /** Can change keys or publish messages, although Redis does not flag it as a write. */
  | "may-write";

/** The part of a definition that this file reads. */
export interface Described {
  readonly allowed?: readonly Restriction[];
  readonly traits?: readonly Trait[];
  readonly plan?: unknown;
}

export function isAllowed({ allowed, plan }: Described, restriction: Restriction): boolean {
  if (restriction === "tenant" && plan === undefined) return true;
  return allowed?.includes(restriction) === true;
}

export function hasTrait({ traits }: Described, trait: Trait): boolean {
  return traits?.includes(trait) === true;
}
