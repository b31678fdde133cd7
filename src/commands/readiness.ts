/** The definition of readiness. `/readyz`, PAXOS.HEALTH, the reported role and the Sentinel master all derive from it. */
import { quarantineReason } from "../admin/divergence.ts";
import { DEFAULT_USER } from "./access/acl-user.ts";
import { LACKS_PASSWORD } from "./access/protection.ts";
import type { ServerPort } from "./server-port.ts";
import type { GroupStatistics } from "./statistics.ts";

export interface ReadinessProblem {
  readonly cause: "quarantined" | "no-leader" | "leaving" | "degraded" | "users";
  /** One line. */
  readonly text: string;
}

/** Returns the reason why clients should use another node, or null. An ordinary election is no such reason. */
export function readinessProblem(server: ServerPort, user = DEFAULT_USER): ReadinessProblem | null {
  if (server.usersState(user) === "no-password")
    return { cause: "users", text: `this node ${LACKS_PASSWORD}` };
  const groups = requiredGroups(server);
  const quarantined = groups.find(({ isQuarantined }) => isQuarantined);
  if (quarantined !== undefined)
    return { cause: "quarantined", text: quarantineReason(quarantined.group) };
  const isStarting = !server.hasFoundLeaders();
  const lost = groups.filter(
    ({ leader, leaderless }) => leaderless || (isStarting && leader === 0),
  );
  if (lost.length > 0) {
    const names = lost.map(({ group }) => group).join(", ");
    const what = lost.length === 1 ? `group ${names} has` : `groups ${names} have`;
    return {
      cause: "no-leader",
      text: `${what} no leader known to this node: an election is in progress, this node is cut off, or a majority of nodes is down`,
    };
  }
  if (server.isEvacuated())
    return { cause: "leaving", text: "this node is stopping or being removed" };
  const degradation = server.unreadiness();
  if (degradation !== null) return { cause: "degraded", text: degradation };
  if (server.usersState(user) === "confirmed") return null;
  return { cause: "users", text: "the users are not yet confirmed with a majority" };
}

export function isReady(server: ServerPort): boolean {
  return readinessProblem(server) === null;
}

/** True if this node's view of the cluster may be outdated, so that it must not direct clients to other nodes either. */
export function isCutOff(server: ServerPort): boolean {
  return requiredGroups(server).some(
    ({ leaderless, isQuarantined }) => leaderless || isQuarantined,
  );
}

/** Returns the groups that this node must be able to serve in order to be ready for clients. */
export function requiredGroups(server: ServerPort): readonly GroupStatistics[] {
  return server.groupStatistics().filter(({ isDownEverywhere }) => !isDownEverywhere);
}
