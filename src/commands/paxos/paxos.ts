/**
 * PAXOS.STATUS, PAXOS.HEALTH, PAXOS.HANDOVER, PAXOS.UPGRADE, PAXOS.REPLICAS, PAXOS.ADDNODE, PAXOS.UPDATENODE and
 * PAXOS.REMOVENODE.
 *
 * This file validates the arguments, and `cluster/admin.ts` executes the commands.
 */
import { parseEndpoint } from "../../base/address.ts";
import { GROUPS_MAX, NODE_ID_MAX } from "../../base/limits.ts";
import { REPLICA_COUNTS } from "../../base/replica-counts.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { newIdSpec } from "./paxos-new-id.ts";
import { preferSpec } from "./paxos-prefer.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import { healthyReply } from "./restore-status.ts";
import { requiredGroups } from "../redis/server-state.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";
import { BEFORE_STOP } from "./stop-check.ts";

/** Returns an error if the text is not a valid node id, or null. */
function nodeIdError(text: string): ErrorReply | null {
  const id = parseInteger(text);
  if (id !== null && id >= 1 && id <= NODE_ID_MAX) return null;
  return errors.notANodeId(text);
}

function groupError(text: string, groups: number): ErrorReply | null {
  const group = parseInteger(text);
  if (group !== null && group >= 0 && group < Math.min(groups, GROUPS_MAX)) return null;
  return errors.notAGroup(text, groups);
}

/** Returns an error unless the text is `host:port`. An IPv6 address must be in brackets. */
function addressError(text: string): ErrorReply | null {
  const parsed = parseEndpoint(text);
  return parsed.ok ? null : errors.notAnAddress(text, parsed.problem);
}

function replicasError([, text, ...rest]: readonly string[]): ErrorReply | null {
  if (text === undefined) return null;
  if (rest.length > 0) return errors.TOO_MANY_REPLICAS_ARGUMENTS;
  const count = parseInteger(text);
  if (count === 0 || text.toLowerCase() === "off") return errors.PLACEMENT_STAYS_ON;
  return REPLICA_COUNTS.includes(Number(count)) ? null : errors.NOT_A_REPLICA_COUNT;
}

/** Replies with the error, if there is one. Otherwise passes the arguments on unparsed, as they are sent to peers. */
function planUnless(error: ErrorReply | null, args: readonly string[]): Plan {
  return error === null ? { kind: "paxos", args } : answer(error);
}

/** The admin command behind PAXOS.REMOVENODE CHECK and DRAIN. An older leader rejects its name. */
export const REMOVE_SEVERAL = "paxos.remove-several";

function planRemoval(args: readonly string[]): Plan {
  const [, first = "", ...ids] = args;
  if (ids.length === 0) return planUnless(nodeIdError(first), args);
  const mode = ["check", "drain"].find((word) => isWord(first, word));
  if (mode === undefined) return answer(errors.wrongArity("paxos.removenode"));
  const error = ids.map(nodeIdError).find((found) => found !== null) ?? null;
  return planUnless(error, [REMOVE_SEVERAL, mode, ...ids]);
}

const shape = {
  flags: ["admin", "noscript", "loading", "stale"],
  tips: ["nondeterministic_output"],
  group: "paxos",
  since: "0.1.0",
  complexity: "O(1)",
} as const;

const NODE_ID = { name: "node-id", type: "integer" } as const;

export const paxosSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "paxos.status",
    arity: -1,
    summary:
      "Returns a node's view of the cluster: members, feature levels, and each group's leader, ballot, log indexes, lag and lease. BEFORE-STOP returns OK if every group keeps its majority without this node and the other nodes that are about to stop, and then counts this node among them for two minutes. Otherwise it returns TRYAGAIN",
    complexity: "O(N) in the number of groups and nodes",
    arguments: [oneOf("subject", [NODE_ID, token("BEFORE-STOP")], { optional: true })],
    plan: (args) => {
      if (args.length > 2) return answer(errors.TOO_MANY_STATUS_ARGUMENTS);
      if (isWord(args[1] ?? "", "before-stop")) return planUnless(null, [BEFORE_STOP]);
      return planUnless(args.length === 2 ? nodeIdError(args[1] ?? "") : null, args);
    },
  },
  /** Needs no login, like `/readyz`: a health check must keep working whatever happens to users and passwords. */
  {
    ...shape,
    name: "paxos.health",
    arity: 1,
    flags: ["noscript", "loading", "stale", "fast", "no_auth"],
    summary:
      "Returns OK if this node knows a leader of every group and accepts writes. Fails with CLUSTERDOWN or MISCONF. With placement, ignores a group that has failed for all nodes. During a restore or its hold, words that describe it follow the OK. Needs no login",
    complexity: "O(N) in the number of groups",
    since: "0.2.0",
    level: FEATURES.healthCommand,
    plan: (_args, session, server) => {
      const groups = requiredGroups(server);
      // Checked first, because failing disks also prevent an election.
      if (groups.some(({ refusesWrites }) => refusesWrites)) return answer(errors.TOO_FEW_DISKS);
      if (groups.some(({ leader }) => leader === 0)) return answer(errors.NO_LEADER_HEARD);
      const isConfirmed = server.usersState(session.user) === "confirmed";
      return answer(isConfirmed ? healthyReply(server.recovery()) : errors.USERS_UNCONFIRMED);
    },
  },
  {
    ...shape,
    name: "paxos.handover",
    arity: 3,
    summary:
      "Transfers the leadership of a group to another node without waiting for an election timeout. The group stays there until its next change of leader, or until PAXOS.PREFER",
    arguments: [{ name: "group", type: "integer" }, NODE_ID],
    plan: (args, _session, server) =>
      planUnless(groupError(args[1] ?? "", server.groups) ?? nodeIdError(args[2] ?? ""), args),
  },
  preferSpec,
  {
    ...shape,
    name: "paxos.upgrade",
    arity: -1,
    summary:
      "Confirms an upgrade that --hold-feature-level holds back, and raises all groups to the new feature level. This cannot be undone",
    complexity: "O(N) in the number of groups",
    since: "0.5.0",
    level: FEATURES.upgradeCommand,
    arguments: [token("CONFIRM")],
    plan: (args) => {
      const isValid = args.length === 2 && isWord(args[1] ?? "", "confirm");
      return planUnless(isValid ? null : errors.UPGRADE_USAGE, args);
    },
  },
  {
    ...shape,
    name: "paxos.replicas",
    arity: -1,
    summary:
      "Keeps each group on 3 or 5 nodes instead of on all nodes, and turns on balancing. This cannot be turned off again. Without an argument, returns the count, or 0 if every node hosts every group",
    since: "0.3.0",
    level: FEATURES.placement,
    arguments: [{ name: "count", type: "integer", optional: true }],
    plan: (args) => planUnless(replicasError(args), args),
  },
  newIdSpec,
  {
    ...shape,
    name: "paxos.addnode",
    arity: 3,
    summary:
      "Adds a node, which counts towards majorities once it has copied the data. Fails with the cause if the node at that address would be rejected. The node need not be running yet",
    arguments: [NODE_ID, { name: "host:port", type: "string" }],
    plan: (args) => planUnless(nodeIdError(args[1] ?? "") ?? addressError(args[2] ?? ""), args),
  },
  {
    ...shape,
    name: "paxos.updatenode",
    arity: 3,
    summary:
      "Changes the peer address of a member. A running member must answer at the new address",
    since: "0.5.0",
    level: FEATURES.addressChanges,
    arguments: [NODE_ID, { name: "host:port", type: "string" }],
    plan: ([name = "", node = "", address = ""]) =>
      planUnless(nodeIdError(node) ?? addressError(address), [name, node, address.toLowerCase()]),
  },
  {
    ...shape,
    name: "paxos.removenode",
    arity: -2,
    arityBelow: { level: FEATURES.severalRemovals, arity: 2 },
    summary:
      "Removes a node. With placement, first moves its replicas to other nodes. A replacement node needs a new ID. CHECK fails if the listed nodes could not all be removed, and changes nothing. With placement, DRAIN starts the removal of all listed nodes together and returns at once",
    arguments: [
      oneOf("mode", [token("CHECK"), token("DRAIN")], { optional: true }),
      { ...NODE_ID, multiple: true },
    ],
    plan: planRemoval,
  },
];
