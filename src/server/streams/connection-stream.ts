/** The interface between a `Connection` and its stream, if it comes through an agent. */
import type { CommandName } from "../../base/identity/command-name.ts";
import type { Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { Command } from "../../commands/table.ts";
import type { LockSession } from "../../router/lock-session.ts";
import type { Message } from "../messages/subscriber.ts";
import type { StreamSocket } from "./stream-socket.ts";

export interface StreamCommand {
  readonly stream: Pick<ConnectionStream, "answered">;
  /** Null if the command is unknown. */
  readonly command: Command | null;
  /** Null if the command is never resent. */
  readonly name: CommandName | null;
  /** The offset in the stream at which the command ends. */
  readonly offset: number;
  /** True if the command only restores the connection, so that its reply is not written. */
  readonly isReplayed: boolean;
}

/** Only an agent that is `switching` is known to have another node. */
export type Departure = "switching" | "link-lost" | "dismissed";

export interface ConnectionStream {
  readonly socket: Pick<StreamSocket, "memoryBytes">;
  /** The command that was decoded last. */
  readonly current: StreamCommand;
  /** True if another node could continue the connection from its last reply. */
  readonly isResumable: boolean;
  /** Why the stream has left this node. Null unless the application's connection may continue on another. */
  readonly departure: Departure | null;
  /** Receives each command instead of the server. */
  dispatch(args: readonly string[]): void;
  /** Corrects a reply to the current command that does not come from a group [S3]. */
  immediate(reply: Reply): Reply;
  /** Called when the complete reply to a command has been added to the output, before that is flushed. */
  answered(command: StreamCommand, reply: Reply): void;
  /** Returns the session of the current command if that is a named wait, and otherwise null. */
  waitSession(): LockSession | null;
  /** Returns the digits with which the ID of the connection's own lock session must start. */
  sessionTag(): string;
  /** Returns how long the current command has waited on other nodes. */
  waitedMs(): Millis;
  /** Calls `task` once the agent has the reply to the named wait that blocks the connection, if it ever does. */
  afterDelivery(task: () => void): void;
  /** Called instead of replying to the blocked command, when this node stops or its grant has ended undelivered. */
  waitStopped(): void;
  /** Returns false if the message must not be sent. */
  accepts(message: Message): boolean;
  /** Called before the node closes the connection so that its client continues elsewhere. */
  dismissed(): void;
}
