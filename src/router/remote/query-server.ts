/** Answers the queries of other nodes from the local replicas. */
import type { GroupId, Millis, NodeId } from "../../base/ids.ts";
import { QUERY_BYTES_MAX } from "../../base/limits.ts";
import { findGroup } from "../../group/group.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import { runQuery } from "../../group/queries.ts";
import type { SessionView } from "../../machine/locks/lock-views.ts";
import type { QueryAnswer, QueryCall } from "../../wire/query-codec.ts";
import { queryAnswer } from "../../wire/query-codec.ts";
import type { QueryMessage } from "../../wire/remote-messages.ts";
import type { NodeContext } from "../node-context.ts";

/** Every node asks for its sessions periodically, so one scan of a group's sessions serves all nodes for this long. */
const SESSIONS_KEPT_MS: Millis = 250;

export class QueryServer {
  readonly #context: NodeContext;
  readonly #sessions = new Map<GroupId, readonly SessionView[]>();
  #sessionsTick = 0;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  received(from: NodeId, { group, boot, id, call }: QueryMessage): void {
    const hosted = findGroup(this.#context.groups, group)?.hosted ?? null;
    const found = hosted === null ? null : this.#run(hosted, call);
    const fits = found !== null && (queryAnswer.size?.(found) ?? 0) <= QUERY_BYTES_MAX;
    const answer = fits ? found : null;
    this.#context.outbound.add(from, { kind: "query-reply", group, boot, id, answer });
  }

  tick(): void {
    const { tick, timings } = this.#context;
    if ((tick - this.#sessionsTick) * timings.tickMs < SESSIONS_KEPT_MS) return;
    this.#sessionsTick = tick;
    this.#sessions.clear();
  }

  #run({ id, queries }: HostedGroup, { name, args }: QueryCall): QueryAnswer {
    if (name !== "sessions") return { name, result: runQuery(queries, name, args) } as QueryAnswer;
    const all = this.#sessions.get(id) ?? queries.sessions(0);
    this.#sessions.set(id, all);
    const [wanted] = args;
    return { name, result: all.filter(({ node }) => wanted === 0 || node === wanted) };
  }
}
