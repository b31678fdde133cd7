/**
 * Runs a PUBSUB query on all nodes.
 *
 * Some libraries take a lock by being the only subscriber of a channel, so a count must never be too low. Every node is
 * asked when the command arrives, which covers all subscriptions that were confirmed before it. If a node cannot be
 * reached, the command fails, because that node may still have subscribers. It also fails while a node hands its
 * subscribers to the others, and until a removed node has had time to disconnect its own: see `server/messages/presence-locks.ts`.
 */
import type { NodeId } from "../base/ids.ts";
import {
  PEER_REPLY_BYTES_MAX,
  SUBSCRIPTION_QUERIES_BYTES_MAX,
  SUBSCRIPTION_QUERIES_MAX,
} from "../base/limits.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { replyBytes } from "../resp/reply-size.ts";
import type { SubscriptionsMessage, SubscriptionsReplyMessage } from "../wire/peer-messages.ts";
import { isFormerMember } from "./former-member.ts";
import type { ReplySink } from "../group/request.ts";
import * as errors from "../group/error-replies.ts";
import { InFlightLimit } from "../group/in-flight-limit.ts";
import { questionBytes } from "../group/outbound.ts";
import type { NodeContext } from "./node-context.ts";

interface Query {
  readonly sink: ReplySink;
  readonly sinceTick: number;
  readonly bytes: number;
  readonly answers: Reply[];
  /** The nodes that have not answered yet. */
  readonly missing: Set<NodeId>;
}

export class SubscriptionQueries {
  readonly #context: NodeContext;
  readonly #answer: (question: readonly string[]) => Reply;
  readonly #load = new InFlightLimit({
    operations: SUBSCRIPTION_QUERIES_MAX,
    bytes: SUBSCRIPTION_QUERIES_BYTES_MAX,
  });
  /** By id, the oldest first. */
  readonly #queries = new Map<number, Query>();
  #nextId = 1;

  /** `answer` runs a query on this node's subscribers. */
  constructor(context: NodeContext, answer: (question: readonly string[]) => Reply) {
    this.#context = context;
    this.#answer = answer;
  }

  /** `sink` receives an array with the reply of each node, or a single error. */
  ask(question: readonly string[], sink: ReplySink): void {
    const { self, members, membership, outbound, tick } = this.#context;
    const nodes = members.map(({ id }) => id);
    const others = nodes.filter((id) => id !== self);
    const unreachable = others.find((id) => !outbound.isConnected(id));
    const leaving = others.length > 0 && this.#isEvacuating ? self : this.#formerMember();
    if (membership !== "member") {
      sink.resolve(membership === "joining" ? errors.STILL_JOINING : errors.NO_MEMBER);
    } else if (unreachable !== undefined) {
      sink.resolve(this.#notAnswered(unreachable));
    } else if (leaving !== undefined) {
      sink.resolve(errors.subscribersLeaving(leaving));
    } else if (this.#load.full) {
      sink.resolve(errors.TOO_MANY_IN_FLIGHT);
    } else if (others.length === 0) {
      sink.resolve([this.#answer(question)]);
    } else {
      const id = this.#nextId;
      this.#nextId += 1;
      const bytes = questionBytes(question);
      this.#load.add(1, bytes);
      const answers = [this.#answer(question)];
      this.#queries.set(id, { sink, sinceTick: tick, bytes, answers, missing: new Set(others) });
      for (const to of others) outbound.add(to, { kind: "subscriptions", id, nodes, question });
      this.#context.wake();
    }
  }

  /** Answers a query from another node. */
  asked(from: NodeId, { id, nodes, question }: SubscriptionsMessage): void {
    const isWhole = this.#context.members.every((member) => nodes.includes(member.id));
    let answer: Reply = errors.MEMBERS_DIFFER;
    if (this.#isEvacuating) answer = errors.subscribersLeaving(this.#context.self);
    else if (isWhole) answer = this.#answer(question);
    const isLong = replyBytes(answer, PEER_REPLY_BYTES_MAX) > PEER_REPLY_BYTES_MAX;
    const reply = isLong ? errors.REPLY_TOO_LONG : answer;
    this.#context.outbound.add(from, { kind: "subscriptions-reply", id, reply });
  }

  answered(from: NodeId, { id, reply }: SubscriptionsReplyMessage): void {
    const query = this.#queries.get(id);
    if (query === undefined || !query.missing.delete(from)) return;
    if (isError(reply)) {
      this.#end(id, query, reply);
      return;
    }
    query.answers.push(reply);
    if (query.missing.size === 0) this.#end(id, query, query.answers);
  }

  /** Fails the queries that `peer` has not answered. */
  disconnected(peer: NodeId): void {
    for (const [id, query] of this.#queries) {
      if (query.missing.has(peer)) this.#end(id, query, this.#notAnswered(peer));
    }
  }

  /** Fails the queries that have timed out. Called once per tick. */
  expire(): void {
    const { tick, requestTicks } = this.#context;
    for (const [id, query] of this.#queries) {
      if (tick - query.sinceTick < requestTicks) return;
      const [silent = 0] = query.missing;
      this.#end(id, query, this.#notAnswered(silent));
    }
  }

  /** An agent's subscriber that this node has dismissed may not have reached its next node yet. */
  get #isEvacuating(): boolean {
    const { state } = this.#context.clients;
    return state === "evacuating" || state === "evacuated";
  }

  /** Returns a node that has left the cluster, and has not been ordered to stop yet. */
  #formerMember(): NodeId | undefined {
    for (const [node, { isRemoved }] of this.#context.catalog.roster.directories)
      if (!isRemoved && isFormerMember(this.#context, node)) return node;
    return undefined;
  }

  #end(id: number, { sink, bytes }: Query, reply: Reply): void {
    this.#queries.delete(id);
    this.#load.remove(1, bytes);
    sink.resolve(reply);
  }

  #notAnswered(node: NodeId): ErrorReply {
    return errors.subscribersUnknown(node, this.#context.self);
  }
}
