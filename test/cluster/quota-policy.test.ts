/** A tenant's unused quota follows its demand among the groups. */
// runner: slow
import * as assert from "uvu/assert";
import { FIRST_TENANT_DATABASE as db } from "../../src/base/limits.ts";
import { isError } from "../../src/base/reply.ts";
import { planCommand } from "../../src/commands/table.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { fakeServer, fakeSession } from "../commands/fakes.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";
import { edit, placedWorld, settle } from "./placement/placed-world.ts";

/** Each limit allows 20 of its requests. */
const QUOTAS = [
  ["locks 20", "set # me"],
  [`bytes ${20 * (256 + 5)}`, "set # me"],
  ["waiters 20", "lock.acquire busy # 600000 wait 600000 async"],
] as const;

function commandOf(line: string): Operation {
  const plan = planCommand(line.split(" "), fakeSession({ db }), fakeServer());
  if (plan.kind !== "operation" && plan.kind !== "lock-wait") throw new Error(plan.kind);
  return plan.operation;
}

class Tenant {
  readonly #world: ClusterWorld;
  #names = 100;

  constructor(world: ClusterWorld, limit: string) {
    this.#world = world;
    const groups = [0, 1, 2];
    world.until(
      "the level rises",
      () =>
        world.allLed() &&
        groups.every((id) => world.leader(id).group(id).summary.level >= FEATURE_LEVEL),
    );
    const args = `tenant set app adopt database ${db} id 1 groups 3 exact yes ${limit}`.split(" ");
    for (const group of groups) {
      this.write(group, { kind: "command", db: 0, args, keys: [], write: true });
      if (limit.startsWith("waiters")) this.take(group, "set busy other", 1);
    }
  }

  write(group: number, operation: Operation): boolean {
    return !isError(this.#world.answered(this.#world.leader(group).write(group, operation)));
  }

  /** Returns the number of requests that succeed, and then lets the other groups learn of them. */
  take(group: number, line: string, attempts: number): number {
    const lines = Array.from({ length: attempts }, () =>
      line.replace("#", `${(this.#names += 1)}`),
    );
    const { length } = lines.filter((one) => this.write(group, commandOf(one)));
    this.#world.pass(1_500);
    return length;
  }
}

function apart(): ClusterWorld {
  const world = placedWorld({ groups: 3 });
  edit(world, { kind: "hosts", group: 1, hosts: [1, 2, 3] });
  edit(world, { kind: "hosts", group: 2, hosts: [4, 5, 6] });
  settle(world);
  return world;
}

suite("cluster/quota policy", (test) => {
  for (const [limit, line] of QUOTAS) {
    test(`one group may use all of "${limit}", and the others then get nothing`, () => {
      const tenant = new Tenant(new ClusterWorld({ groups: 3 }), limit);
      assert.equal(
        [1, 2, 0].map((group) => tenant.take(group, line, 25)),
        [20, 0, 0],
      );
    });
  }

  test("freed quota follows the demand to a group on other nodes, and survives a failover", () => {
    const world = apart();
    const tenant = new Tenant(world, "locks 20");
    assert.equal(
      [1, 2].map((group) => tenant.take(group, "set # me", 25)),
      [20, 0],
    );
    const leader = world.leader(2);
    leader.kill();
    world.until("a failover", () => world.ledByAnother(2, leader));
    assert.is(tenant.take(2, "set # me", 1), 0);
    tenant.write(1, { kind: "flush", db });
    world.pass(1_500);
    assert.equal(
      [2, 1].map((group) => tenant.take(group, "set # me", 25)),
      [20, 0],
    );
  });

  test("gradual growth stops exactly at the limit, and causes no writes while it is far below", () => {
    const world = new ClusterWorld({ groups: 3 });
    const tenant = new Tenant(world, "locks 20");
    let taken = tenant.take(1, "set # me", 6);
    assert.is(world.leader(2).group(2).usageElsewhere(db).locks, 0);
    for (let turn = 0; turn < 20; turn += 1) taken += tenant.take(turn % 3, "set # me", 1);
    assert.is(taken, 20);
  });
});
