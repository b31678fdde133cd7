/** Sends the queries for one group to its hosts: first to the leader, whose state is the newest, then to each follower. */
import type { GroupId, NodeId } from "../../base/ids.ts";
import { QUERIES_IN_FLIGHT_MAX, QUERY_BYTES_MAX } from "../../base/limits.ts";
import type { PeerContext } from "../../group/context.ts";
import type { QueryArguments, QueryName, QueryResult } from "../../group/queries.ts";
import type { GroupSummary } from "../../group/summary.ts";
import type { QueryAnswer, QueryCall } from "../../wire/query-codec.ts";
import { queryCall } from "../../wire/query-codec.ts";
import type { QueryReplyMessage } from "../../wire/remote-messages.ts";
import { hostsOf } from "./peers.ts";

/** Fails to compile unless the wire format has the arguments and the result of every query. */
type Encoded<Call extends QueryCall & QueryAnswer> = Call;

type AnyQuery = Encoded<
  {
    [Name in QueryName]: { name: Name; args: QueryArguments<Name>; result: QueryResult<Name> };
  }[QueryName]
>;

/** Receives undefined if the query has failed. */
type Done = (result: unknown) => void;

interface PendingQuery {
  readonly call: QueryCall;
  readonly done: Done;
  readonly sinceTick: number;
  readonly asked: NodeId[];
  /** The host whose reply is awaited, or 0 while no host is known. */
  host: NodeId;
  sentTick: number;
}

export class QueryClient {
  readonly #context: PeerContext;
  readonly #group: GroupId;
  readonly #summary: GroupSummary;
  readonly #pending = new Map<number, PendingQuery>();
  #lastId = 0;

  constructor(context: PeerContext, group: GroupId, summary: GroupSummary) {
    this.#context = context;
    this.#group = group;
    this.#summary = summary;
  }

  send(name: AnyQuery["name"], args: AnyQuery["args"], done: Done): void {
    const call = { name, args } as QueryCall;
    const isTooLarge = (queryCall.size?.(call) ?? 0) > QUERY_BYTES_MAX;
    if (isTooLarge || this.#pending.size >= QUERIES_IN_FLIGHT_MAX) {
      done(undefined);
      return;
    }
    const { tick } = this.#context;
    const query: PendingQuery = { call, done, sinceTick: tick, asked: [], host: 0, sentTick: tick };
    this.#lastId += 1;
    this.#pending.set(this.#lastId, query);
    this.#askNextHost(this.#lastId, query);
  }

  received(from: NodeId, { boot, id, answer }: QueryReplyMessage): void {
    const query = this.#pending.get(id);
    if (boot !== this.#context.boot || query === undefined) return;
    if (answer?.name === query.call.name) this.#finish(id, query, answer.result);
    else if (from === query.host) this.#askNextHost(id, query);
  }

  /** Gives each host one lease period to reply. */
  tick(): void {
    if (this.#pending.size === 0) return;
    const { tick, timings, requestTicks, outbound } = this.#context;
    for (const [id, query] of [...this.#pending]) {
      const isLate = (tick - query.sentTick) * timings.tickMs >= this.#summary.leaseMs;
      if (tick - query.sinceTick >= requestTicks) this.#finish(id, query, undefined);
      else if (isLate || !outbound.isConnected(query.host)) this.#askNextHost(id, query);
    }
  }

  /** Fails all pending queries. */
  abandon(): void {
    for (const [id, query] of [...this.#pending]) this.#finish(id, query, undefined);
  }

  #askNextHost(id: number, query: PendingQuery): void {
    const context = this.#context;
    const summary = this.#summary;
    query.host = hostsOf(context, summary).findLast((host) => !query.asked.includes(host)) ?? 0;
    if (query.host === 0) {
      // A node that has just started waits for the first summary, which names the hosts.
      if (summary.leader !== 0 || summary.leaderless) this.#finish(id, query, undefined);
      return;
    }
    query.asked.push(query.host);
    query.sentTick = context.tick;
    const { boot } = context;
    context.outbound.add(query.host, {
      kind: "query",
      group: this.#group,
      boot,
      id,
      call: query.call,
    });
    context.wake();
  }

  #finish(id: number, query: PendingQuery, result: unknown): void {
    this.#pending.delete(id);
    query.done(result);
  }
}
