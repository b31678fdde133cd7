/** The part of a connection that `LockPlans` uses. `Connection` implements it, and so does the simulator without sockets. */
import type { Reply } from "../../base/reply.ts";
import type { Viewer } from "../../commands/access/visibility.ts";
import type { LockSession } from "../../router/lock-session.ts";
import type { RoutedSink } from "../../router/lane.ts";
import type { Blocker } from "../connections/connection-input.ts";
import type { ConnectionStream } from "../streams/connection-stream.ts";
import type { Frame } from "../messages/subscriber.ts";

export interface LockConnection {
  readonly session: Viewer & {
    readonly address: string;
    readonly name: string;
    readonly user: string;
    /** True while a command blocks the connection. */
    readonly blocked: boolean;
    readonly protocol: 2 | 3;
    /** Null until the first lock request. */
    lockSession: LockSession | null;
  };
  /** Set if the client is behind an agent. */
  readonly stream?: Pick<
    ConnectionStream,
    "waitSession" | "sessionTag" | "waitedMs" | "afterDelivery"
  > | null;
  /** Called once, when the client can no longer receive replies. */
  onGone: (() => void) | null;
  /** Replies to the command at once. */
  reply(reply: Reply, args: readonly string[]): void;
  /** Reserves the position of a later reply. A `fresh` reply counts against the output limit. */
  defer(
    args: readonly string[],
    finish: ((reply: Reply) => Reply) | undefined,
    fresh: boolean,
  ): RoutedSink;
  /** Like {@link defer}, but later commands of the connection do not run until the reply is ready. */
  block(finish: ((reply: Reply) => Reply) | undefined): RoutedSink;
  /** Registers the request that {@link block} waits for. Does nothing if the request has already replied. */
  blockedBy(blocker: Blocker): void;
  /** Sends a push message after the pending replies, except that of a blocked command. */
  pushAfterReplies(frame: Frame): void;
}
