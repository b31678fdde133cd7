/** Sends the requests for one group to the local replica if that is the leader, and otherwise to the leader's node. */
import type { Ballot, GroupId, NodeId } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { PeerContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import type { Group } from "../group/group.ts";
import type { ReplicaPort } from "../group/ports.ts";
import type { QueryArguments, QueryName, QueryResult } from "../group/queries.ts";
import { runQuery } from "../group/queries.ts";
import type { ReplySink } from "../group/request.ts";
import type { DeliveredState, GroupSummary } from "../group/summary.ts";
import type { Operation } from "../machine/operation.ts";
import type { ForwardQueue } from "./forwarding.ts";
import type { Scripts } from "./scripts.ts";

/** Supplies the state of a group that has no replica on this node. */
export type RemoteGroup = Pick<Group, "id" | "summary" | "delivered" | "query">;

export class GroupClient implements Group {
  readonly id: GroupId;
  readonly summary: GroupSummary;
  readonly delivered: DeliveredState;
  readonly hosted: ReplicaPort | null;
  readonly forwards: ForwardQueue;
  readonly #source: ReplicaPort | RemoteGroup;
  readonly #context: PeerContext;
  readonly #scripts: Scripts;
  /** The leader and ballot that {@link followSummary} last saw. */
  #leader: NodeId = 0;
  #ballot: Ballot = 0;

  constructor(
    context: PeerContext,
    source: ReplicaPort | RemoteGroup,
    parts: { readonly forwards: ForwardQueue; readonly scripts: Scripts },
  ) {
    this.id = source.id;
    this.summary = source.summary;
    this.delivered = "query" in source ? source.delivered : source.summary;
    this.hosted = "query" in source ? null : source;
    this.forwards = parts.forwards;
    this.#source = source;
    this.#context = context;
    this.#scripts = parts.scripts;
  }

  /** The error with which a write would be rejected now, or null. */
  get writeError(): ErrorReply | null {
    const { isStopping, load } = this.#context;
    if (isStopping) return errors.STOPPING;
    if (load.full || this.forwards.full) return errors.TOO_MANY_IN_FLIGHT;
    return this.hosted?.isLeader === true ? this.hosted.diskRefusal : null;
  }

  write(operation: Operation, sink: ReplySink): void {
    const error = this.writeError;
    if (error !== null) {
      sink.resolve(error);
      return;
    }
    const tracked = this.#scripts.track(this.id, operation, sink);
    if (this.hosted?.isLeader === true) this.hosted.write(operation, tracked);
    else this.forwards.add(operation, false, tracked);
    this.#context.wake(this.id);
  }

  read(operation: Operation, sink: ReplySink): void {
    if (this.hosted?.isLeader === true) {
      this.hosted.read(operation, sink);
      this.#context.wake(this.id);
    } else this.#forwardRead(operation, sink);
  }

  readBehindWrites(operation: Operation, sink: ReplySink): void {
    if (this.hosted?.isLeader === true) {
      this.hosted.readBehindWrites(operation, sink);
      this.#context.wake(this.id);
    } else this.#forwardRead(operation, sink);
  }

  tryRead(operation: Operation): Reply | undefined {
    return this.hosted?.tryRead(operation);
  }

  query<Name extends QueryName>(
    name: Name,
    args: QueryArguments<Name>,
    done: (result: QueryResult<Name> | undefined) => void,
  ): void {
    const source = this.#source;
    if ("query" in source) source.query(name, args, done);
    else done(runQuery(source.queries, name, args));
  }

  /**
   * Points the forward queue at the leader in the summary. Returns true if a new leader has been elected. This is only
   * for a group without a local replica: a replica updates the queue itself.
   */
  followSummary(): boolean {
    const { leader, ballot } = this.summary;
    if (leader === this.#leader && ballot === this.#ballot) return false;
    this.#leader = leader;
    this.#ballot = ballot;
    this.forwards.setLeader(leader);
    return leader !== 0;
  }

  /** The leader runs a forwarded read after all writes that this node has forwarded before it. */
  #forwardRead(operation: Operation, sink: ReplySink): void {
    if (this.#context.isStopping) sink.resolve(errors.STOPPING);
    else if (this.forwards.full) sink.resolve(errors.TOO_MANY_IN_FLIGHT);
    else {
      this.forwards.add(operation, true, sink);
      this.#context.wake(this.id);
    }
  }
}
