/**
 * Finds a node that has room for a stream. Only a node knows its limits and the stream's tenant, so the stream tries one
 * node after another. When none is left, it takes the error from the current one.
 */
import type { Millis } from "../base/ids.ts";
import type { NodeLink } from "./link.ts";
import type { Stream } from "./stream.ts";

/** After a node has turned a stream away, other streams try it last for this long. */
const AVOIDED_MS: Millis = 1_000;

/** How long a stream waits for a node that it has not tried. Redisson gives up on a request after three seconds. */
const SEARCH_MS: Millis = 2_000;

export interface Nodes {
  readonly current: NodeLink<Stream>;
  /** Returns the links to ready nodes that respond, in the order of preference. */
  usable(): readonly NodeLink<Stream>[];
  /** Returns the links that may become usable. Null means an address that has not replied yet. */
  possible(): readonly (NodeLink<Stream> | null)[];
}

export interface Placement {
  readonly link: NodeLink<Stream>;
  /** False if a full node must return its error. */
  readonly mayOverflow: boolean;
}

/** Returns null if the stream should wait, and ask again. */
export function place({ search }: Stream, nodes: Nodes, nowMs: Millis): Placement | null {
  const { current } = nodes;
  const isAvoided = ({ fullAtMs }: NodeLink<Stream>): boolean => nowMs - fullAtMs < AVOIDED_MS;
  if (search === null && !isAvoided(current)) return { link: current, mayOverflow: true };
  const isUntried = (link: NodeLink<Stream> | null): boolean =>
    search?.fullNodes.includes(link?.status?.node ?? 0) !== true;
  const untried = [current, ...nodes.usable()].filter(isUntried);
  const link = untried.find((one) => !isAvoided(one)) ?? untried[0];
  if (link !== undefined) return { link, mayOverflow: true };
  const mayWait = nowMs - (search?.sinceMs ?? nowMs) < SEARCH_MS;
  return mayWait && nodes.possible().some(isUntried) ? null : { link: current, mayOverflow: false };
}
