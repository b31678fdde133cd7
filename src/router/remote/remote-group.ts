/** The state of a group as other nodes report it. Requests do not pass through here: `ForwardQueue` sends them. */
import type { GroupId } from "../../base/ids.ts";
import type { PeerContext } from "../../group/context.ts";
import type { GroupSummary } from "../../group/summary.ts";
import { FeedClient } from "./feed-client.ts";
import type { FeedParts } from "./feed-client.ts";
import { QueryClient } from "./query-client.ts";
import type { ClusterFacts } from "./remote-summary.ts";
import { RemoteSummary } from "./remote-summary.ts";

export class RemoteGroup {
  /** Kept current for a hosted group too. The feed and the queries are used only without a local replica. */
  readonly summaries: RemoteSummary;
  readonly summary: GroupSummary;
  readonly feed: FeedClient;
  readonly queries: QueryClient;

  constructor(context: PeerContext, id: GroupId, parts: ClusterFacts & Omit<FeedParts, "summary">) {
    this.summaries = new RemoteSummary(context, id, parts);
    this.summary = this.summaries.current;
    this.feed = new FeedClient(context, id, { ...parts, summary: this.summary });
    this.queries = new QueryClient(context, id, this.summary);
  }
}
