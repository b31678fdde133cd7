/**
 * The operations that share one log entry, and the sinks for their replies.
 *
 * Operations and sinks are kept in parallel arrays, so adding a command allocates nothing. A read that must see a write
 * of this batch is stored here too, with its position among the writes, because a later write of the same pipeline
 * could change its result.
 */
import { present } from "../base/assert.ts";
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { LogIndex, Millis, WallMillis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { READ_STALLED } from "../group/error-replies.ts";
import { isNoOp, NO_OP } from "../group/no-op.ts";
import type { OperationOrigin } from "../machine/entry.ts";
import type { PlacedRead } from "../machine/machine.ts";
import type { Operation } from "../machine/operation.ts";
import { sizeOf } from "../machine/operations/table.ts";
import type { OriginSink, ReplySink } from "../group/request.ts";
import { isOriginSink } from "../group/request.ts";

/** Identifies a forwarded operation across resends. */
export type OriginName = Omit<OperationOrigin, "index">;

/** Describes a read that joined a batch in flight, and whose confirmation overlaps the commit [P9]. */
export interface Arrival {
  readonly nowMs: Millis;
  readonly wallMs: WallMillis;
  /** The log index of the first entry that is proposed after the read arrived. */
  readonly nextIndex: LogIndex;
  /** A heartbeat round that began after the read arrived, or null until one has. */
  round: number | null;
}

/** The size of an encoded name without its user. */
const NAME_BYTES = 48;

export class Batch {
  readonly operations: Operation[] = [];
  readonly clients: ClientIdentity[] = [];
  /** See `Entry.names`. The list may be shorter than {@link operations}. */
  names: (CommandName | undefined)[] | undefined;
  readonly sinks: ReplySink[] = [];
  readonly reads: (PlacedRead & { arrival: Arrival | null })[] = [];
  readonly readSinks: ReplySink[] = [];
  readonly origins: OperationOrigin[] = [];
  /** The arrival tick of the oldest request. */
  sinceTick: number;
  /** The estimated size of the entry. */
  bytes = 0;
  /** True if an operation may change the script cache. */
  changesScripts = false;
  /** True if an operation may start the grace period of a session. */
  endsSessions = false;
  /** The number of reads that the batch had when it was last proposed. */
  proposedReads = 0;
  #isClaimed = false;
  #abandoned = false;

  constructor(tick: number) {
    this.sinceTick = tick;
  }

  /** Returns the estimated size of the operation. */
  add(operation: Operation, sink: ReplySink): number {
    this.operations.push(operation);
    this.sinks.push(sink);
    const { kind } = operation;
    if (kind === "lock-session-end" || kind === "lock-node-lost") this.endsSessions = true;
    const { context } = sink;
    const client = context?.client ?? "";
    const name = context?.name ?? null;
    this.clients.push(client);
    let bytes = sizeOf(operation) + client.length;
    if (name !== null && !isNoOp(operation)) bytes += this.#nameLast(name);
    this.bytes += bytes;
    return bytes;
  }

  /** Turns an operation into a no-op. It loses its name, because its receipt would hide that the write has not run. */
  cancel(index: number): void {
    this.operations[index] = NO_OP;
    if (this.names?.[index] !== undefined) this.names[index] = undefined;
  }

  #nameLast(name: CommandName): number {
    const names = (this.names ??= []);
    while (names.length < this.operations.length - 1) names.push(undefined);
    names.push(name);
    return NAME_BYTES + name.user.length;
  }

  /** Like {@link add}, for an operation that a node has forwarded. */
  addForwarded(operation: Operation, sink: OriginSink, origin: OriginName): number {
    const { node, boot, sequence, floor } = origin;
    this.origins.push({ index: this.operations.length, node, boot, sequence, floor });
    return this.add(operation, sink);
  }

  addRead(operation: Operation, sink: ReplySink, arrival: Arrival | null = null): void {
    this.reads.push({ operation, after: this.operations.length, arrival, reply: null });
    this.readSinks.push(sink);
  }

  /**
   * True if a client of this node may be waiting for the batch. Only forwarded requests are resent after a
   * failure.
   */
  get hasLocal(): boolean {
    return (
      !this.#abandoned &&
      (this.operations.length > this.origins.length || this.readSinks.length > 0)
    );
  }

  /** True if local clients have had their replies, so a read that was added now would get none. */
  get closedToReads(): boolean {
    return this.#isClaimed || this.#abandoned;
  }

  /**
   * True if this node's own clients have already received an error. Nodes that forwarded requests are still
   * waiting.
   */
  get abandoned(): boolean {
    return this.#abandoned;
  }

  /** Returns true only on the first call. That caller must reply to all requests in the batch. */
  claimReplies(): boolean {
    const isFirst = !this.#isClaimed;
    this.#isClaimed = true;
    return isFirst;
  }

  /** Fails all requests of a batch that will never be proposed. */
  refuse(reply: Reply): void {
    if (!this.claimReplies()) return;
    for (const sinks of [this.sinks, this.readSinks]) {
      for (const sink of sinks) {
        if (isOriginSink(sink)) sink.refused(reply);
        else if (!this.#abandoned) sink.resolve(reply);
      }
    }
  }

  /**
   * Fails the requests of this node's own clients. The batch may still be applied, and forwarded requests then
   * get replies.
   */
  abandon(reply: Reply, readReply: Reply = READ_STALLED): void {
    if (this.#isClaimed || this.#abandoned) return;
    this.#abandoned = true;
    for (const sink of this.sinks) if (!isOriginSink(sink)) sink.resolve(reply);
    for (const sink of this.readSinks) if (!isOriginSink(sink)) sink.resolve(readReply);
  }

  /** Ends all requests of a batch whose outcome this node will never learn. */
  forget(reply: Reply): void {
    if (this.claimReplies()) this.forgetFrom({ write: 0, read: 0 }, reply);
  }

  /** Like {@link forget}, for the caller that has claimed the replies and sent those before these positions. */
  forgetFrom(first: { readonly write: number; readonly read: number }, reply: Reply): void {
    const end = (sink: ReplySink, error: Reply): void => {
      if (isOriginSink(sink)) sink.forgotten();
      else if (!this.#abandoned) sink.resolve(error);
    };
    for (const sink of this.sinks.slice(first.write)) end(sink, reply);
    for (const sink of this.readSinks.slice(first.read)) end(sink, READ_STALLED);
  }

  /** Returns a new batch with only the forwarded requests, to retry an abandoned batch. */
  forOrigins(): Batch {
    const rest = new Batch(this.sinceTick);
    let next = 0;
    this.drain((operation, read, sink) => {
      if (!isOriginSink(sink)) return;
      if (read) rest.addRead(operation, sink);
      else {
        rest.addForwarded(operation, sink, present(this.origins[next], "each was forwarded"));
        next += 1;
      }
    });
    return rest;
  }

  /** Passes the requests that are still waiting to `visit` in their original order. `visit` takes over their sinks. */
  drain(visit: (operation: Operation, read: boolean, sink: ReplySink) => void): void {
    if (!this.claimReplies()) return;
    let nextRead = 0;
    for (let index = 0; index <= this.operations.length; index += 1) {
      for (; this.reads[nextRead]?.after === index; nextRead += 1) {
        const read = present(this.reads[nextRead], "within bounds");
        const sink = present(this.readSinks[nextRead], "each read has a sink");
        if (!this.#abandoned || isOriginSink(sink)) visit(read.operation, true, sink);
      }
      if (index === this.operations.length) return;
      const operation = present(this.operations[index], "within bounds");
      const sink = present(this.sinks[index], "each operation has a sink");
      if (!this.#abandoned || isOriginSink(sink)) visit(operation, false, sink);
    }
  }
}
