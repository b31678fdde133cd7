/**
 * The leader's side of forwarding: operations that other nodes send for a group this node leads.
 *
 * An operation in progress is known by its origin and sequence, so that a repeat costs nothing and keeps its
 * place. One that was answered already is known to the group's state: a repeat of it gets the answer that is
 * kept there.
 */
import type { GroupId, NodeId } from "../base/ids.ts";
import { PEER_REPLY_BYTES_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { SequenceMap } from "../base/sequence-map.ts";
import { replyBytes } from "../resp/reply-size.ts";
import type { ForwardMessage } from "../wire/peer-messages.ts";
import type { OriginSink } from "../group/request.ts";
import type { ReplicaContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";

/** One node that sends operations, as of one of its starts. */
interface Origin {
  readonly boot: number;
  readonly working: SequenceMap<Served>;
  /** How many of those are writes. */
  writes: number;
}

/** An operation of another node on its way through the log of this one. */
export class Served implements OriginSink {
  readonly origin: NodeId;
  readonly boot: number;
  readonly sequence: number;
  readonly attempt: number;
  readonly read: boolean;
  readonly #serving: ForwardedOperations;

  constructor(serving: ForwardedOperations, origin: NodeId, message: ForwardMessage) {
    this.#serving = serving;
    this.origin = origin;
    this.boot = message.boot;
    this.sequence = message.sequence;
    this.attempt = message.attempt;
    this.read = message.read;
  }

  resolve(reply: Reply): void {
    this.#serving.answer(this, "reply", reply);
  }

  refused(reason: Reply): void {
    this.#serving.answer(this, "refused", reason);
  }

  forgotten(): void {
    this.#serving.forget(this);
  }
}

export class ForwardedOperations {
  readonly #group: GroupId;
  readonly #context: ReplicaContext;
  readonly #origins = new Map<NodeId, Origin>();
  /** The leader as far as this node knows, named to nodes whose operations it refuses; 0 for none. */
  leader: NodeId = 0;

  constructor(group: GroupId, context: ReplicaContext) {
    this.#group = group;
    this.#context = context;
  }

  /** Where the answer goes, or null when the operation is being worked on, or is of an earlier start. */
  begin(from: NodeId, message: ForwardMessage): Served | null {
    let origin = this.#origins.get(from);
    if (origin === undefined || origin.boot < message.boot) {
      origin = { boot: message.boot, working: new SequenceMap(), writes: 0 };
      this.#origins.set(from, origin);
    }
    if (origin.boot > message.boot || origin.working.has(message.sequence)) return null;
    const served = new Served(this, from, message);
    origin.working.add(message.sequence, served);
    if (!message.read) origin.writes += 1;
    return served;
  }

  /** True when a read of this node must wait for a write that came before it. */
  hasWritesOf(from: NodeId): boolean {
    return (this.#origins.get(from)?.writes ?? 0) > 0;
  }

  /** Answers the origin; nothing more happens here when it has gone. */
  answer(served: Served, outcome: "reply" | "refused", reply: Reply): void {
    if (!this.forget(served)) return;
    const { origin, boot, sequence, attempt } = served;
    const isLong = replyBytes(reply, PEER_REPLY_BYTES_MAX) > PEER_REPLY_BYTES_MAX;
    this.#context.outbound.add(origin, {
      kind: "forwarded",
      group: this.#group,
      boot,
      sequence,
      attempt,
      outcome,
      reply: isLong ? errors.REPLY_TOO_LONG : reply,
      leader: this.leader,
    });
  }

  /** Works on it no more; false when that was so already. */
  forget(served: Served): boolean {
    const origin = this.#origins.get(served.origin);
    if (origin?.working.get(served.sequence) !== served) return false;
    origin.working.delete(served.sequence);
    if (!served.read) origin.writes -= 1;
    return true;
  }
}
