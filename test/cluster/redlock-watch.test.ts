/** A warning is logged once if a Redlock client is configured with all nodes of one cluster. */
import * as assert from "uvu/assert";
import type { Operation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";

function setIfNone(key: string, value: string): Operation {
  return {
    kind: "set",
    db: 0,
    key,
    value,
    when: "nx",
    compare: "",
    expireMode: "after",
    expireMs: 10_000,
    answer: "status",
  };
}

/** Sends the requests of `asked` in sequence, and returns how many Redlock warnings the nodes logged. */
function told(asked: (world: ClusterWorld) => readonly (readonly [TestNode, Operation])[]): number {
  const world = ClusterWorld.ready({ groups: 1 });
  for (const [node, operation] of asked(world)) world.answered(node.write(0, operation));
  return world.nodes.flatMap(({ events }) => events.filter(({ kind }) => kind === "redlock"))
    .length;
}

const value = (attempt: number): string => `random-value-${attempt}-0123456789`;

suite("cluster/redlock-watch", (test) => {
  test("the same key and random value sent through several nodes cause one Redlock warning", () => {
    const attempts = [1, 2, 3, 4, 5];
    const count = told((world) =>
      attempts.flatMap((attempt) =>
        world.nodes.map((node) => [node, setIfNone(`k${attempt}`, value(attempt))] as const),
      ),
    );
    assert.is(count, 1);
  });

  test("polling, a shared fixed value and a retry on another node cause no Redlock warning", () => {
    const polls = told((world) =>
      Array.from({ length: 9 }, () => [world.node(2), setIfNone("k", value(1))] as const),
    );
    const fixed = told((world) =>
      Array.from({ length: 9 }, (_, index) => [world.node(1 + (index % 3)), setIfNone("k", "1")]),
    );
    const rivals = told((world) =>
      Array.from({ length: 9 }, (_, index) => [
        world.node(1 + (index % 3)),
        setIfNone("k", value(index)),
      ]),
    );
    const again = told((world) => [
      [world.node(1), setIfNone("k", value(1))],
      [world.node(2), setIfNone("k", value(1))],
    ]);
    const onRedlockPorts = told((world) =>
      Array.from({ length: 9 }, (_, index) => [
        world.node(1 + (index % 3)),
        { ...setIfNone("k", value(index >> 2)), db: 16 + (index % 2) },
      ]),
    );
    assert.equal([polls, fixed, rivals, again, onRedlockPorts], [0, 0, 0, 0, 0]);
  });
});
