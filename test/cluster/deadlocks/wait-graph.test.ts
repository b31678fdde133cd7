/** Finding cycles in the wait-for graph, and choosing their victims. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { GroupEdge } from "../../../src/cluster/deadlocks/wait-graph.ts";
import { findCycles, ownersOf } from "../../../src/cluster/deadlocks/wait-graph.ts";
import { suite } from "../../support/suite.ts";

/** `edge("a>b", 10)` means that a has waited for b since time 10. Each edge gets its own waiter unless one is given. */
function edge(text: string, arrivedMs: number, more: Partial<GroupEdge> = {}): GroupEdge {
  const [owner = "", holder = ""] = text.split(">");
  return {
    group: 0,
    db: 0,
    key: `k${holder}`,
    waiter: arrivedMs,
    arrivedMs,
    waitedMs: 1_000_000 - arrivedMs,
    owner,
    holder,
    token: "1",
    ...more,
  };
}

function found(edges: readonly GroupEdge[]): string[] {
  return findCycles(edges, 100).map((cycle) => ownersOf(cycle).join(" -> "));
}

/** Checks by exhaustive search whether any owner is reachable from itself. */
function hasCycle(edges: readonly GroupEdge[]): boolean {
  const real = edges.filter(({ owner, holder }) => owner !== holder);
  return real.some((start) => {
    const reached = new Set([start.holder]);
    for (let grown = true; grown;) {
      grown = false;
      for (const { owner, holder } of real) {
        if (!reached.has(owner) || reached.has(holder)) continue;
        reached.add(holder);
        grown = true;
      }
    }
    return reached.has(start.owner);
  });
}

suite("cluster/wait-graph", (test) => {
  test("two owners that wait for one another are a cycle, and the younger is refused", () => {
    assert.equal(found([edge("a>b", 10), edge("b>a", 20)]), ["b -> a -> b"]);
    assert.equal(found([edge("a>b", 20), edge("b>a", 10)]), ["a -> b -> a"]);
  });

  test("a cycle across three groups is found, and a tie in age selects the victim in the last group", () => {
    const cycle = [edge("a>b", 5, { group: 2 }), edge("b>c", 5), edge("c>a", 5, { group: 1 })];

    assert.equal(found(cycle), ["a -> b -> c -> a"]);
  });

  test("a chain, a self-wait and equal owner names in two databases are not cycles", () => {
    assert.equal(found([edge("a>b", 1), edge("b>c", 2), edge("d>d", 3)]), []);
    assert.equal(found([edge("a>b", 1), edge("b>a", 2, { db: 1 })]), []);
  });

  test("two cycles need one victim if they share the youngest waiter, and two if they are disjoint", () => {
    const shared = edge("x>a", 9);
    assert.is(found([edge("a>x", 1), shared, edge("x>b", 9), edge("b>x", 2)]).length, 1);
    assert.equal(found([edge("a>b", 1), edge("b>a", 2), edge("c>d", 3), edge("d>c", 4)]), [
      "b -> a -> b",
      "d -> c -> d",
    ]);
  });

  test("a search returns no more cycles than its limit", () => {
    const edges = [edge("a>b", 1), edge("b>a", 2), edge("c>d", 3), edge("d>c", 4)];

    assert.is(findCycles(edges, 1).length, 1);
  });

  test("a chain of 10,000 waiters is searched quickly", () => {
    const edges = Array.from({ length: 10_000 }, (_, at) => edge(`o${at}>o${at + 1}`, at));
    const before = process.cpuUsage();

    assert.equal(found(edges), []);
    assert.equal(found([...edges, edge("o10000>o0", 99_999)]).length, 1);
    assert.ok(process.cpuUsage(before).user < 2_000_000);
  });

  test("cycles are found exactly in the graphs that have any, and none remains without the victims", () => {
    const graphs = fc.array(fc.tuple(fc.nat(6), fc.nat(6)), { maxLength: 14 });
    fc.assert(
      fc.property(graphs, (pairs) => {
        const edges = pairs.map(([owner, holder], at) => edge(`${owner}>${holder}`, at));
        const cycles = findCycles(edges, 100);

        assert.is(cycles.length > 0, hasCycle(edges));
        const refused = new Set(cycles.map(({ victim }) => victim.waiter));
        assert.is(refused.size, cycles.length, "each victim once");
        assert.is(hasCycle(edges.filter(({ waiter }) => !refused.has(waiter))), false);
        for (const { edges: cycle, victim } of cycles) {
          assert.is(cycle[0], victim);
          assert.ok(cycle.every(({ arrivedMs }) => arrivedMs <= victim.arrivedMs));
          cycle.forEach(({ holder }, at) => {
            assert.is(holder, cycle[(at + 1) % cycle.length]?.owner);
          });
        }
      }),
    );
  });
});
