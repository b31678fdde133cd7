/** All readiness checks give the same result in every state of a node. */
import * as assert from "uvu/assert";
import type { ServerPort } from "../../src/commands/server-port.ts";
import type { GroupStatistics } from "../../src/commands/statistics.ts";
import { readiness } from "../../src/http/health.ts";
import { suite } from "../support/suite.ts";
import { fakeServer, fakeSession, replyOf, textOf } from "./fakes.ts";

function withGroup(changes: Partial<GroupStatistics>): Partial<ServerPort> {
  const [group] = fakeServer().groupStatistics() as [GroupStatistics];
  return { groupStatistics: () => [group, { ...group, group: 1, ...changes }] };
}

/** The last element is part of the reason, or null for a ready node. */
const STATES: readonly (readonly [string, Partial<ServerPort>, string | null])[] = [
  ["a healthy node", {}, null],
  ["a node during an election", withGroup({ leader: 0 }), null],
  [
    "a group that is down everywhere",
    withGroup({ leaderless: true, isDownEverywhere: true }),
    null,
  ],
  ["a starting node", { ...withGroup({ leader: 0 }), hasFoundLeaders: () => false }, "no leader"],
  ["a node that is cut off", withGroup({ leader: 0, leaderless: true }), "no leader"],
  ["a degraded node", { unreadiness: () => "it lags" }, "it lags"],
  ["an evacuated node", { isEvacuated: () => true }, "being removed"],
  ["a node with unconfirmed users", { usersState: () => "no-majority" }, "users"],
  ["a new quarantine", withGroup({ isQuarantined: true }), "group 1 has diverged"],
  ["an old quarantine", withGroup({ isQuarantined: true, leaderless: true }), "quarantined"],
];

suite("commands/readiness", (test) => {
  for (const [state, changes, reason] of STATES) {
    test(`/readyz, PAXOS.HEALTH, INFO and ROLE agree about ${state}`, () => {
      const node = fakeServer(changes);
      const ask = (line: string) => replyOf(line, fakeSession(), node);
      const { isReady, text } = readiness("serving", node);

      assert.is(isReady, reason === null);
      assert.match(text, reason ?? "ready");
      assert.match(String(textOf(ask("PAXOS.HEALTH"))), reason ?? "OK");
      assert.is(JSON.stringify(ask("INFO replication")).includes("role:master"), isReady);
      assert.is(JSON.stringify(ask("ROLE")).includes("master"), isReady);
    });
  }
});
