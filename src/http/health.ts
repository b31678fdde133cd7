/**
 * Readiness checks. A node that cannot serve the required groups reports the reason, so that
 * clients are routed elsewhere.
 */
import { DEFAULT_USER } from "../commands/access/acl-user.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { requiredGroups } from "../commands/redis/server-state.ts";

export type Phase = "starting" | "serving" | "stopping";

export interface Readiness {
  readonly isReady: boolean;
  /** One line. */
  readonly text: string;
}

/**
 * `node` is null during startup. A node that `wasReady` stays ready during a failover. Any other
 * node must first know a leader of every required group.
 */
export function readiness(
  phase: Phase,
  node: Pick<ServerPort, "groupStatistics" | "usersState" | "unreadiness"> | null,
  wasReady: boolean,
): Readiness {
  if (phase !== "serving" || node === null) {
    return { isReady: false, text: phase === "stopping" ? "stopping" : "starting" };
  }
  const lost = requiredGroups(node).filter(
    ({ leader, leaderless }) => leaderless || (leader === 0 && !wasReady),
  );
  if (lost.length === 0) {
    const unreadiness = node.unreadiness();
    if (unreadiness !== null) return { isReady: false, text: unreadiness };
    const isReady = node.usersState(DEFAULT_USER) === "confirmed";
    return { isReady, text: isReady ? "ready" : "the users are not yet confirmed with a majority" };
  }
  const names = lost.map(({ group }) => group).join(", ");
  const what = lost.length === 1 ? `group ${names} has` : `groups ${names} have`;
  return {
    isReady: false,
    text: `${what} no leader known to this node: an election is in progress, this node is cut off, or a majority of nodes is down`,
  };
}

export const READINESS_QUERY = {
  type: "object",
  properties: {
    voting: {
      type: "boolean",
      description: "Also requires that the node has caught up and votes in its groups",
    },
  },
} as const;

/** The stricter readiness for orchestrators, which stop the next node as soon as this one is ready. */
export function voting(
  serving: Readiness,
  node: Pick<ServerPort, "votingProblem"> | null,
): Readiness {
  const problem = serving.isReady ? (node?.votingProblem() ?? null) : null;
  return problem === null ? serving : { isReady: false, text: problem };
}
