/**
 * A plan describes the work that a command needs. Commands do no I/O themselves: a command returns a plan, and
 * `server/dispatcher.ts` executes it.
 */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { ElementRequest } from "../machine/locks/pops/elements.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
  LockDeadlocksOperation,
  LockEdgesOperation,
  LockStateOperation,
  LockTicketOperation,
} from "../machine/locks/lock-operation.ts";
import type { CommandOperation, Operation } from "../machine/operation.ts";

export type Plan =
  /** Replies immediately. */
  | { readonly kind: "reply"; readonly reply: Reply }
  /**
   * Executes an operation in the group that owns its keys. Keys in different groups are first moved into one group.
   * `finish` converts the state machine's result into the client's reply.
   */
  | {
      readonly kind: "operation";
      readonly operation: Operation;
      readonly finish?: (reply: Reply) => Reply;
    }
  | GroupPlan
  | EveryGroupPlan
  | StepsPlan
  | ScriptPlan
  /**
   * A pipeline barrier. `plan` is called after the connection's earlier commands have been answered, and later commands
   * wait for this command's reply.
   */
  | {
      readonly kind: "alone";
      readonly plan: () => Plan;
      /** Computes the reply inside a transaction, from local state only. Omit it to forbid the command in transactions. */
      readonly localReply?: () => Reply;
    }
  /** Queries the groups' applied state, after waiting until it includes every write acknowledged before the command. */
  | {
      readonly kind: "local-read";
      readonly read: (done: (reply: Reply) => void) => void;
      /** The plan to use in a transaction, which is executed by a group. */
      readonly inTransaction: EveryGroupPlan;
    }
  /** Gets its reply from a service outside the cluster. */
  | { readonly kind: "external"; readonly run: (done: (reply: Reply) => void) => void }
  /** Sends no reply (CLIENT REPLY SKIP or OFF). */
  | { readonly kind: "silent" }
  /** Writes the reply and then closes the connection (QUIT, or CLIENT KILL of the caller's own connection). */
  | {
      readonly kind: "close";
      readonly reply: Reply | null;
      /** A message to log. If there is a warning and no reply, the connection's unsent replies are discarded. */
      readonly warning?: ClientWarning;
    }
  /** Shuts the node down gracefully, without a reply (SHUTDOWN). */
  | { readonly kind: "shutdown" }
  | SubscriptionPlan
  | PublishPlan
  /** Asks every node about its own subscribers (PUBSUB, see `subscriptionsReply`) and merges the results. */
  | {
      readonly kind: "subscriptions";
      readonly question: readonly string[];
      readonly merge: (answers: readonly Reply[]) => Reply;
    }
  /** Builds the reply from the list of reachable nodes, which is sorted by node id, and from the Sentinel master. */
  | {
      readonly kind: "nodes";
      readonly merge: (nodes: readonly ClientNode[], master: ClientNode | null) => Reply;
    }
  /** Passes a PAXOS.* command to the cluster layer, which may contact other nodes. `args[0]` is the command name. */
  | {
      readonly kind: "paxos";
      readonly args: readonly string[];
      readonly finish?: (reply: Reply) => Reply;
    }
  | LockPlan;

/** Runs a script (EVAL, EVALSHA). The server adds the script's source if the group has not cached it. */
export interface ScriptPlan {
  readonly kind: "script";
  readonly sha: string;
  /** Null for EVALSHA. */
  readonly body: string | null;
  readonly keys: readonly string[];
  readonly args: readonly string[];
  readonly readOnly: boolean;
  /** The user's ACL rules, or undefined if the user is unrestricted. */
  readonly access: string | undefined;
}

/** Executes an operation in a specific group. */
export interface GroupPlan {
  readonly kind: "group";
  readonly group: GroupId;
  readonly operation: Operation;
  readonly finish?: (reply: Reply) => Reply;
  /** The id of the ticket that the operation refers to. If the ticket has moved, the operation follows it. */
  readonly ticket?: number;
  /** Returns the plan to use instead if any hash slot has moved between groups. */
  readonly afterMoves?: () => EveryGroupPlan;
  /** Set if the operation changes a user. The reply is delayed until this node enforces the change. */
  readonly changesAccess?: true;
}

/** Executes an operation in every group. `merge` receives the results in group order. */
export interface EveryGroupPlan {
  readonly kind: "every-group";
  readonly operation: Operation;
  readonly merge: (replies: readonly Reply[]) => Reply;
  /** Queries the groups to build the operation that is sent instead of `operation`. Transactions skip this step. */
  readonly prepare?: (send: (operation: Operation) => void) => void;
  /** Computes the reply inside a transaction, which cannot contact other groups. */
  readonly localReply?: () => Reply;
}

/** Executes `first` and passes its result to `next`, which returns either the final reply or more steps. */
export interface StepsPlan {
  readonly kind: "steps";
  readonly first: GroupPlan | EveryGroupPlan;
  readonly next: (reply: Reply) => Plan;
  /** Set if the steps change a tenant. The reply is delayed until this node enforces the change. */
  readonly changesAccess?: true;
}

/** Plans for commands that block or need the connection's lock session. `finish` converts the result into the reply. */
export type LockPlan =
  /**
   * Requests locks (LOCK.ACQUIRE, LOCK.ACQUIREALL) and replies when the request is granted or fails. The operation's
   * client fields hold placeholders (`NOBODY` in `lock-acquire-options.ts`), which the server replaces.
   */
  | {
      readonly kind: "lock-wait";
      readonly operation: LockAcquireOperation | LockAcquireAllOperation;
      readonly finish?: (reply: Reply) => Reply;
    }
  /** Runs a blocking pop such as BLPOP, and replies when an element is available or the timeout expires. */
  | {
      readonly kind: "element-wait";
      readonly operation: ElementRequest;
      readonly finish: (reply: Reply) => Reply;
      /** The reply if no element is available inside a transaction, where commands never block. */
      readonly none: Reply;
    }
  /**
   * LOCK.WATCH: replies with `[version, state]` as soon as the lock's version exceeds `version`, or with nil after
   * `waitMs`. Version 0 gets an immediate reply.
   */
  | {
      readonly kind: "lock-watch";
      readonly operation: LockStateOperation;
      readonly version: number;
      readonly waitMs: Millis;
      readonly finish?: (reply: Reply) => Reply;
    }
  /** LOCK.TICKET: reads a ticket. A pending ticket is read again after each change, for up to `waitMs`. */
  | {
      readonly kind: "lock-ticket";
      readonly group: GroupId;
      readonly operation: LockTicketOperation;
      readonly waitMs: Millis;
      /** Runs before the operation. Omitted if the user may access every key and the cluster has no tenants. */
      readonly check?: TicketCheck;
    }
  /**
   * LOCK.SESSION: replies with the session id, or with the grace period if it `asksGrace`. `resume` is the id of a session
   * to take over, or null.
   */
  | { readonly kind: "lock-session"; readonly resume: string | null; readonly asksGrace?: true }
  /** LOCK.DEADLOCKS: runs both operations in every group. `merge` receives the results in group order. */
  | {
      readonly kind: "lock-deadlocks";
      readonly edges: LockEdgesOperation;
      readonly cycles: LockDeadlocksOperation;
      readonly merge: (edges: readonly Reply[], cycles: readonly Reply[]) => Reply;
    };

/** The permission check for a ticket: the user must be allowed to access the ticket's key. */
export interface TicketCheck {
  /** A read that returns the ticket's key. */
  readonly operation: CommandOperation;
  /** Returns undefined if access is allowed. Otherwise returns the reply: an error, or nil for an unknown ticket. */
  readonly refusal: (key: Reply) => Reply | undefined;
}

/** Subscribes or unsubscribes, with one confirmation per name. Unsubscribing without names removes all subscriptions. */
export interface SubscriptionPlan {
  readonly kind: "subscription";
  /** The command name, which is also the first element of each confirmation. */
  readonly verb:
    | "subscribe"
    | "unsubscribe"
    | "psubscribe"
    | "punsubscribe"
    | "ssubscribe"
    | "sunsubscribe";
  /** Channels or patterns, as latin-1 strings. */
  readonly names: readonly string[];
}

/** Publishes a message after the connection's earlier commands have completed. Both strings are latin-1. */
export interface PublishPlan {
  readonly kind: "publish";
  readonly channel: string;
  readonly message: string;
  /** Set for SPUBLISH. */
  readonly sharded?: true;
}

/** A node's address for clients, as Sentinel and Cluster commands report it. */
export interface ClientNode {
  readonly node: NodeId;
  readonly host: string;
  readonly ports: ReadonlyMap<string, number>;
  /** Set if the node is not ready. */
  readonly isUnready?: true;
}

/** A log message that a client's command has caused. Each kind is throttled separately. */
export interface ClientWarning {
  readonly kind: "http" | "internal-error" | "overload";
  readonly text: string;
}
