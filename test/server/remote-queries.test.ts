/** Commands that query a group's state also work when the results arrive later, from another node, or not at all. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import type { NodeCore } from "../../src/core/node-core.ts";
import type { GroupQueries, QueryName } from "../../src/group/queries.ts";
import { runQuery } from "../../src/group/queries.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { Lane } from "../../src/router/lane.ts";
import { Scripts } from "../../src/router/scripts.ts";
import type { Connection } from "../../src/server/connections/connection.ts";
import { Dispatcher } from "../../src/server/dispatcher.ts";
import { GROUP_UNREACHABLE } from "../../src/server/error-replies.ts";
import { slotsPort } from "../../src/server/discovery/slots-port.ts";
import { Counters } from "../../src/server/diagnostics/statistics.ts";
import { fakeServer, fakeSession, words } from "../commands/fakes.ts";
import { suite } from "../support/suite.ts";

const SHA = "a".repeat(40);
const RANGE = { first: 0, last: 100 };

/** A node without replicas. Each element of `states` answers the queries of one group; null is unreachable. */
function remoteNode(states: readonly (Partial<GroupQueries> | null)[]) {
  const inFlight: (() => void)[] = [];
  const sent: Operation[] = [];
  const groups = states.map((state, id) => ({
    id,
    hosted: null,
    query: (name: QueryName, args: never, done: (result: unknown) => void) =>
      inFlight.push(() =>
        done(state === null ? undefined : runQuery(state as GroupQueries, name, args)),
      ),
  }));
  const node = {
    groups,
    hosted: [],
    history: { gate: { isClosed: false } },
    remote: { isEnabled: false },
    health: { refusesRequests: false },
    catalog: { scriptGeneration: 0 },
    routes: { hasMoved: true, groupOfKeys: () => 0 },
    router: { send: (_: number, operation: Operation) => sent.push(operation) },
    everyGroup: { send: (operation: Operation) => sent.push(operation) },
  } as unknown as NodeCore;
  Object.assign(node, { scripts: new Scripts(node) });
  const slots = slotsPort(node);
  const dispatcher = new Dispatcher({
    node,
    port: fakeServer({ slots, groups: groups.length }),
    counters: new Counters(),
    traffic: { rate: () => null, queue: () => null, fullQueueMs: () => null },
    lockLog: null,
    nxWaits: { sinkOfScript: () => ({}) },
  } as unknown as ConstructorParameters<typeof Dispatcher>[0]);
  const connection = {
    input: { overdue: null },
    session: fakeSession(),
    lane: new Lane(),
    inOrder: (command: () => void) => command(),
    expect: () => undefined,
    defer: () => ({}),
    countHeavy: () => undefined,
  } as unknown as Connection;
  const deliver = (): void => {
    for (const reply of inFlight.splice(0)) reply();
  };
  /** Runs a command and returns the operation that it sends once the query results have arrived. */
  const run = (line: string): Record<string, unknown> => {
    dispatcher.dispatch(words(line), connection);
    assert.equal(sent, []);
    deliver();
    assert.is(sent.length, 1);
    return { ...sent.pop() };
  };
  return { slots, deliver, run };
}

suite("server/remote-queries", (test) => {
  test("the end of a SCAN page is computed from the reachable groups only", () => {
    const { run } = remoteNode([
      { rowsAfter: () => [3, 9, 12] },
      null,
      { rowsAfter: () => [5, 7] },
    ]);
    assert.is(run("SCAN 0 COUNT 3")["through"], 7);
  });

  test("EVALSHA fetches a script that only another remote group has cached", () => {
    const { run } = remoteNode([
      { scriptBody: () => null },
      null,
      { scriptBody: () => "return 1" },
    ]);
    assert.is(run(`EVALSHA ${SHA} 1 k`)["body"], "return 1");
  });

  test("an EVALSHA whose script cannot be fetched is still sent to its key's group, without a body", () => {
    assert.is(remoteNode([null]).run(`EVALSHA ${SHA} 1 k`)["body"], null);
  });

  test("a key count or an empty result is reported only if every group has replied", () => {
    const state = { countKeys: () => ({ keys: 2, withDeadline: 0 }), randomKey: () => null };
    const replies: Reply[] = [];
    for (const { slots, deliver } of [remoteNode([state, state]), remoteNode([state, null])]) {
      slots.countKeys(0, [RANGE], (reply) => replies.push(reply));
      slots.randomKey(0, [RANGE], (reply) => replies.push(reply));
      deliver();
    }
    assert.equal(replies, [4, null, GROUP_UNREACHABLE, GROUP_UNREACHABLE]);
  });
});
