/**
 * The states of one address of an agent, and the decision what to do with it. It does no I/O: `links.ts` carries out
 * the decisions.
 *
 *     idle ──── dial ──▶ dialling ── first status ──▶ answered ◀── the cluster's identity ──▶ own
 *     failed ── dial ──┘
 *
 * A link that fails leads to `failed`. One that the agent closes leads to `idle`, or back to `failed` if it had no status.
 */
import { assert } from "../base/assert.ts";
import { backOff } from "../base/scheduling/backoff.ts";
import type { Millis } from "../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../base/limits.ts";

/** The delay before an address is dialled again. It doubles with each failure, up to one of these factors. */
export const REDIAL_MS: Millis = 100;
const REDIAL_FACTOR_MAX = { withoutNode: 2, usual: 16, tooOld: 64 };

/** The agent no longer counts on a link that has not answered for this long. */
export const DOUBT_MS: Millis = 1_000;

/** The failures of an address since its last status. */
export interface Failures {
  readonly count: number;
  readonly lastAtMs: Millis;
  /** Varies the delay of the next dial, so that the agents of a restarted node do not all return at once. */
  readonly jitter: number;
  /** True if the last link has failed because its node is too old. */
  readonly isTooOld: boolean;
}

/** The properties of a link that decide whether it stays. */
export interface LinkFacts {
  /** True once the node has accepted or refused the link. */
  readonly isAnswered: boolean;
  silentMs(nowMs: Millis): Millis;
}

export type TargetState<Link extends LinkFacts = LinkFacts> =
  /** The address has no link, and is not known to fail. */
  | { readonly kind: "idle"; readonly link: null; readonly failures: null }
  | { readonly kind: "failed"; readonly link: null; readonly failures: Failures }
  /** The link has no status yet. */
  | { readonly kind: "dialling"; readonly link: Link; readonly failures: Failures | null }
  /** The node has no identity or that of another cluster, or the agent has chosen no cluster yet. */
  | { readonly kind: "answered"; readonly link: Link; readonly failures: null }
  /** [S11] The link leads to the agent's cluster. Only such a link carries streams. */
  | { readonly kind: "own"; readonly link: Link; readonly failures: null };

/** The situation of a target among the others when it is decided. */
export interface Situation {
  readonly nowMs: Millis;
  /** True if the agent has a link for new streams. */
  readonly hasNode: boolean;
  /** True if the target's link is that one, or has streams. */
  readonly isInUse: boolean;
  /**
   * How many links the targets before this one have: `too-few`, `enough` if those that are still being dialled or are
   * young count, or `proven` without them.
   */
  readonly preferred: "too-few" | "enough" | "proven";
  /** Whether the search for a nearer node needs a link here. It is `queued` while enough other searches are dialling. */
  readonly search: "none" | "queued" | "due";
  /** True if a node has announced an IP address that the latest dial has not tried. */
  readonly hasUntriedIp: boolean;
  /** When the link should make way for another attempt, or null unless another link leads to the same node. */
  readonly replaceAtMs: Millis | null;
}

export type Decision =
  /** `close` is for a link that the agent does not need, and `replace` for a duplicate. */
  | { readonly action: "keep" | "dial" | "close" | "replace" }
  | { readonly action: "fail"; readonly problem: string };

const KEEP = { action: "keep" } as const;

const FAIL = {
  silent: { action: "fail", problem: `no reply for ${AGENT_PATIENCE_MS / 1000} seconds` },
  staleDns: { action: "fail", problem: "no reply at the IP address in DNS" },
} as const;

export function decide(state: TargetState, situation: Situation): Decision {
  const { nowMs, isInUse, preferred, search, hasUntriedIp, replaceAtMs } = situation;
  assert(!isInUse || state.kind === "own", "[S11] only a link to the agent's cluster is in use");
  if (state.link === null) {
    const isWanted = preferred === "too-few" || search === "due";
    return isWanted && nowMs >= dialAtMs(state.failures, situation) ? { action: "dial" } : KEEP;
  }
  const silentMs = state.link.silentMs(nowMs);
  if (silentMs >= AGENT_PATIENCE_MS) return FAIL.silent;
  if (hasUntriedIp && !state.link.isAnswered && silentMs >= DOUBT_MS) return FAIL.staleDns;
  if (isInUse) return KEEP;
  if (preferred === "proven" && search === "none") return { action: "close" };
  if (preferred !== "too-few" || replaceAtMs === null) return KEEP;
  assert(state.kind !== "dialling", "only a status shows that a link is a duplicate");
  return nowMs >= replaceAtMs || silentMs >= DOUBT_MS ? { action: "replace" } : KEEP;
}

function dialAtMs(failures: Failures | null, { hasNode, hasUntriedIp }: Situation): Millis {
  if (failures === null || hasUntriedIp) return -Infinity;
  const { count, lastAtMs, jitter, isTooOld } = failures;
  const factorMax = REDIAL_FACTOR_MAX[isTooOld ? "tooOld" : hasNode ? "usual" : "withoutNode"];
  return lastAtMs + jitter * backOff(REDIAL_MS, count - 1, factorMax);
}
