/** PAXOS.BALANCE and its reply. `cluster/admin.ts` executes the command on the leader of group 0. */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { MapReply, Reply } from "../../base/reply.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { answer } from "../plans.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";

/** `working` includes waiting, for example for a move to end. */
export type BalanceState = "off" | "working" | "balanced";

export interface BalanceStatus {
  readonly enabled: boolean;
  readonly state: BalanceState;
  readonly detail: string;
  readonly warnings: readonly string[];
  readonly desiredNodes: number | null;
  /** The totals of the groups that each node hosts. */
  readonly nodes: readonly {
    readonly node: NodeId;
    readonly draining: boolean;
    readonly requestsPerSecond: number;
    readonly bytes: number;
  }[];
  /** Oldest first. `move` is the id of the slot move that the action started, or 0. */
  readonly actions: readonly {
    readonly ageMs: Millis;
    readonly action: string;
    readonly reason: string;
    readonly move: number;
  }[];
}

export function balanceReply(status: BalanceStatus): Reply {
  const nodes = status.nodes.map(({ node, draining, requestsPerSecond, bytes }) =>
    map({ node, draining: Number(draining), "requests-per-second": requestsPerSecond, bytes }),
  );
  const actions = status.actions.map(({ ageMs, action, reason, move }) =>
    map({ "age-ms": ageMs, action, reason, move }),
  );
  const { enabled, state, detail, warnings, desiredNodes } = status;
  return map({
    ...{ enabled: Number(enabled), state, detail, warnings },
    ...{ "desired-nodes": desiredNodes, nodes, actions },
  });
}

function map(fields: Readonly<Record<string, Reply>>): MapReply {
  return { kind: "map", entries: Object.entries(fields) };
}

export const balanceSpec: CommandSpec = {
  name: "paxos.balance",
  arity: -1,
  flags: ["admin", "noscript", "loading", "stale"],
  tips: ["nondeterministic_output"],
  group: "paxos",
  since: "0.3.0",
  complexity: "O(N) in the number of nodes",
  level: FEATURES.placement,
  summary:
    "Turns automatic balancing on or off. Without an argument, returns what the balancer is doing, the load of each node, and recent actions with their reasons",
  arguments: [oneOf("state", [token("ON"), token("OFF")], { optional: true })],
  plan: (args) => {
    const [, word, ...rest] = args;
    const isValid = word === undefined || isWord(word, "on") || isWord(word, "off");
    return isValid && rest.length === 0 ? { kind: "paxos", args } : answer(errors.SYNTAX_ERROR);
  },
};
