/** Longer runs of the balancer on whole nodes, in virtual time. */
import * as assert from "uvu/assert";
import { hashSlot } from "../../../src/base/slots/hash-slot.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { ClusterWorld } from "../../replica/cluster-world.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { get } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import {
  ask,
  assertKeys,
  balanced,
  hostedKeys,
  KEYS,
  members,
  untilBalanced,
} from "./balanced-world.ts";

/** Sends 2,000 requests per second through node 1. */
function load(world: ClusterWorld, ms: number, operation: (index: number) => Operation): void {
  const { routes, router } = world.node(1).core;
  for (let index = 0; index < 2 * ms; index += 1) {
    const next = operation(index);
    const method = next.kind === "get" ? "read" : "write";
    router.send(routes.groupOfOperation(next), next, method, { resolve: () => undefined });
    if (index % 100 < 99) continue;
    world.pass(50);
    world.clock.wall += 50;
  }
}

suite("balancer, long runs", (test) => {
  test("of two simultaneous removals from four nodes, exactly one succeeds", () => {
    const world = balanced(4);
    const answers = [3, 4].map((node) => world.node(node - 2).admin("paxos.removenode", `${node}`));
    const texts = answers.map((answer) => textOf(world.answered(answer, 70_000)));

    assert.is(texts.filter((text) => text === textOf(OK)).length, 1, texts.join());
    assert.match(texts.join(), "only 2 nodes would remain");
    assert.is(members(world).length, 3);
    assertKeys(world, 1);
  });

  test("a lost node is replaced, and can then be removed", () => {
    const world = balanced(4, { replaceAfterMs: 3_000 });
    world.leader(0).kill();
    const [asked = 0] = world.up.map(({ id }) => id);
    const lost = world.nodes.find(({ isUp }) => !isUp)?.id ?? 0;
    world.pass(2_500);
    assert.match(ask(world, asked, "paxos.balance"), `["detail","node ${lost} is unreachable"]`);
    untilBalanced(world, asked);

    for (const { id } of world.up) assert.is(hostedKeys(world, id), KEYS.length);
    assert.is(ask(world, asked, "paxos.removenode", `${lost}`), textOf(OK));
  });

  test("load that is concentrated in one group is divided, and no further slots move", () => {
    const world = balanced(6);
    const { routes } = world.node(1).core;
    const keys = KEYS.filter((key) => hashSlot(key) < 8_192);
    const read = (index: number): Operation => get(keys[index % keys.length] ?? "");
    // The load must outlast the cooldown, during which recently moved slots cannot move again.
    load(world, 36_000, read);

    assert.match(ask(world, 1, "paxos.balance"), /has [12]\.\d+ times the mean requests/);
    const share = keys.filter((key) => routes.groupOf(0, key) === 1).length / keys.length;
    assert.ok(Math.abs(share - 0.5) < 0.1, `${share}`);
    const { lastMove } = routes.map;
    load(world, 36_000, read);
    assert.is(routes.map.lastMove, lastMove);
    assertKeys(world, 4);
  });

  test("[B2] multi-key requests on random keys cause a warning, and the balancer does not separate their slots", () => {
    const world = balanced(6);
    const { routes } = world.node(1).core;
    const { lastMove } = routes.map;
    load(world, 40_000, (index) => {
      return { kind: "rename", db: 0, key: `a${index}`, newKey: `b${index}`, onlyIfNone: false };
    });

    assert.match(ask(world, 1, "paxos.balance"), "common hash tag");
    assert.is(routes.map.lastMove, lastMove);
  });
});
