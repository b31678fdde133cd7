/**
 * What travels with an operation on its way to a group: a sink for the reply, and the context of the client's request.
 *
 * Code that wants to see a reply first wraps the sink with {@link wrapSink}. The wrapper has its own callback and shares
 * the context, so a new field of the context reaches the group without a change to any wrapper.
 */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { KeyWitness } from "./key-witness.ts";
import type { RequestTrace } from "./request-trace.ts";

/** Facts about one client request. They are the same for every operation that is sent on its behalf. */
export interface RequestContext {
  /** The client that sent the request, as it was when the command was read. A write is logged with it. */
  readonly client?: ClientIdentity | undefined;
  /** Present if the request came through an agent, which may send it to another node too. */
  readonly name?: CommandName | null;
  /** Receives the keys that the operation reads and changes, when this node applies it. */
  readonly witness?: KeyWitness | null;
  /** Receives the progress of the operation, if tracing is enabled. */
  readonly trace?: RequestTrace | null;
  /** True once the client has given up. It may have retried on another node, so a write must no longer be started. */
  readonly isAbandoned?: boolean;
}

/** Receives the reply to one operation. */
export interface ReplySink<Context extends RequestContext = RequestContext> {
  /** Called exactly once, possibly before the call that sent the operation returns. */
  resolve(reply: Reply): void;
  /** Absent for operations that the node sends for its own purposes. */
  readonly context?: Context | undefined;
  /** For a read: true if it could now see a later write of its pipeline, and so must not be retried. */
  readonly isOvertaken?: (() => boolean) | undefined;
  /** For a read: returns the operation with which to retry it if a release follows it [S12], and otherwise null. */
  fencedRepeat?(operation: Operation): Operation | null;
}

/**
 * Receives the result of an operation that another node forwarded. That node resends the operation until it gets
 * a reply, so the leader may also reject the operation or report that its outcome is unknown.
 */
export interface OriginSink extends ReplySink {
  /** This node has not proposed the operation and never will. */
  refused(reason: Reply): void;
  /** This node cannot find out whether the operation was applied. */
  forgotten(): void;
}

/** True if the sink belongs to an operation that this node or another one has forwarded. */
export function isOriginSink(sink: ReplySink): sink is OriginSink {
  return "refused" in sink;
}

/** Returns a sink for the same request as `sink` that passes the reply to `resolve` instead. */
export function wrapSink<Context extends RequestContext>(
  sink: ReplySink<Context>,
  resolve: (reply: Reply) => void,
): ReplySink<Context> {
  return { context: sink.context, resolve };
}

/** Returns a context that names the client of `sink`, for a write that must run even if that client gives up. */
export function onBehalfOf(sink: Pick<ReplySink, "context">): RequestContext {
  return { client: sink.context?.client };
}

/** For an operation whose reply is not needed. */
export const IGNORE_REPLY: ReplySink = { resolve: () => undefined };

/** Receives the replies of all groups in one call, ordered by group id. */
export interface GroupsSink extends Omit<ReplySink, "resolve"> {
  resolve(replies: readonly Reply[]): void;
}
