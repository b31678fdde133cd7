/** PAXOS.BALANCE and its reply. `cluster/admin.ts` executes the command on the leader of group 0. */
import { FEATURES } from "../../machine/feature-level.ts";
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { answer } from "../plans.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";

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
