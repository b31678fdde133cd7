/** A lock that a majority of the Redlock ports has granted stays exclusive through membership changes. */
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { suite } from "../../support/suite.ts";
import { Disk, lock, set } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";

const LEASE_MS = 10_000;

/** How libraries store a vote: with SET NX, with a script that runs a plain SET, or in a hash as Redisson does. */
const STYLES = ["set-nx", "script", "hash"] as const;
type Style = (typeof STYLES)[number];

class Cluster extends Group {
  members = [1, 2, 3];
  style: Style = "set-nx";

  change(members: number[]): void {
    this.apply();
    this.machine.changeMembers(this.members, members);
    this.members = members;
  }

  add(node: number): void {
    this.change([...this.members, node]);
  }

  remove(node: number): void {
    this.change(this.members.filter((member) => member !== node));
  }

  /** Asks the Redlock port of each node in turn; returns the nodes that voted for `owner`. */
  vote(owner: string, nodes: readonly number[]): number[] {
    return nodes.filter((node) => this.#vote(owner, node));
  }

  takeVotesBack(nodes: readonly number[]): void {
    for (const node of nodes)
      this.apply({ kind: "delete", db: redlockDatabase(node), keys: ["k"] });
  }

  #vote(owner: string, node: number): boolean {
    const db = redlockDatabase(node);
    const vote = { ...lock("k", owner, LEASE_MS), db };
    if (this.style === "set-nx") return this.apply(vote) === OK;
    if (this.apply({ kind: "exists", db, keys: ["k"] }) === 1) return false;
    if (this.style === "script") return this.apply({ ...vote, when: "always" }) === OK;
    const args = ["hincrby", "k", `${owner} at ${node}`, "1"];
    if (isError(this.apply({ kind: "command", db, args, keys: ["k"], write: true }))) return false;
    const lease = { expireMode: "after", expireMs: LEASE_MS, condition: "always" } as const;
    return this.apply({ kind: "expire", db, key: "k", ...lease }) === 1;
  }
}

function cluster(style: Style, members = [1, 2, 3]): Cluster {
  return Object.assign(new Cluster(0), { style, members });
}

/**
 * Random replacements, one node at a time, with clients that reach only some ports. Clients switch to the new node at
 * any moment of its replacement. Returns true if two clients ever held a majority together.
 */
function hasTwoOwners(seed: number, style: Style): boolean {
  const random = new Prng(seed);
  const list = random.chance(1, 2) ? [1, 2, 3] : [1, 2, 3, 4, 5];
  const rig = cluster(style, [...list]);

  const pending: (() => unknown)[] = [];
  let holder: { votes: number[]; untilMs: number } | null = null;
  for (let step = 0, next = 6; step < 60; step += 1) {
    if (pending.length === 0 && next <= 16) {
      const position = random.below(list.length);
      const [old, fresh] = [list[position] ?? 0, next];
      next += 1;
      pending.push(
        () => rig.add(fresh),
        () => rig.remove(old),
      );
      pending.splice(random.below(3), 0, () => (list[position] = fresh));
    }
    if (random.chance(1, 2)) pending.shift()?.();
    rig.pass(random.below(2_000));
    const reachable = list.filter((node) => rig.members.includes(node));
    if (holder !== null && random.chance(1, 8)) {
      rig.takeVotesBack(holder.votes.filter((node) => reachable.includes(node)));
      holder = null;
    }
    const votes = rig.vote(
      `client ${step}`,
      reachable.filter(() => random.chance(3, 4)),
    );
    if (votes.length < list.length / 2) rig.takeVotesBack(votes);
    else if (holder !== null && rig.nowMs <= holder.untilMs) return true;
    else holder = { votes, untilMs: rig.nowMs + LEASE_MS };
  }
  return false;
}

suite("machine/redlock-votes", (test) => {
  for (const style of STYLES) {
    test(`${style}: the vote of a replaced node counts until its lease ends`, () => {
      const rig = cluster(style);
      assert.equal(rig.vote("alice", [1, 2]), [1, 2]);
      rig.add(4);
      rig.remove(2);

      assert.equal(rig.vote("bob", [1, 3, 4]), []);
      rig.pass(LEASE_MS + 1);
      assert.equal(rig.vote("bob", [1, 3, 4]), [1, 3, 4]);
    });

    test(`${style}: a lock stays held when two nodes are replaced in turn`, () => {
      const rig = cluster(style);
      rig.vote("alice", [1, 2, 3]);
      rig.add(4);
      rig.remove(1);
      rig.add(5);
      rig.remove(2);

      assert.equal(rig.vote("bob", [3, 4, 5]), []);
    });

    test(`${style}: a lock stays held when the cluster grows or shrinks`, () => {
      for (const [before, held, after] of [
        [[1], [1], [1, 2, 3]],
        [
          [1, 2, 3],
          [1, 2],
          [1, 2, 3, 4, 5],
        ],
        [
          [1, 2, 3, 4, 5],
          [3, 4, 5],
          [1, 2, 3],
        ],
      ] as [number[], number[], number[]][]) {
        const rig = cluster(style, before);
        rig.vote("alice", held);
        for (const node of after) if (!before.includes(node)) rig.add(node);
        for (const node of before) if (!after.includes(node)) rig.remove(node);

        assert.equal(rig.vote("bob", after), [], `${before.length} to ${after.length} nodes`);
      }
    });

    test(`${style}: a released lock is free although a removed node has kept its vote`, () => {
      const rig = cluster(style);
      rig.vote("alice", [1, 2, 3]);
      rig.add(4);
      rig.remove(2);
      rig.takeVotesBack([1, 3]);

      assert.equal(rig.vote("bob", [1, 3, 4]), style === "hash" ? [1, 3] : [1, 3, 4]);
    });

    test(`[property] ${style}: replacing nodes never gives a lock two owners`, () => {
      const seeds = Array.from({ length: 60 }, (_, seed) => seed);

      assert.equal(
        seeds.filter((seed) => hasTwoOwners(seed, style)),
        [],
      );
    });
  }

  test("clients with the old and the new list of addresses exclude each other", () => {
    for (const style of ["set-nx", "script"] as const) {
      const rig = cluster(style);
      rig.add(4);
      rig.add(5);
      assert.equal(rig.vote("alice", [1, 2]), [1, 2]);

      assert.equal(rig.vote("bob", [3, 4, 5]), []);
      assert.equal(rig.vote("alice", [3]), [3]);
    }
  });

  test("the Redlock ports of a cluster whose members never changed are independent", () => {
    const rig = cluster("hash", [1, 2, 3, 4, 5]);
    rig.change([1, 2, 3, 4, 5]);
    rig.vote("alice", [1, 2]);

    assert.equal(rig.vote("bob", [3, 4, 5]), [3, 4, 5]);
  });

  test("the holder can extend its Redlock votes, and keys without a lease do not count as votes", () => {
    const rig = cluster("set-nx");
    const at = (node: number, operation: Operation) =>
      rig.apply({ ...operation, db: redlockDatabase(node) } as Operation);
    rig.vote("alice", [1, 2, 3]);
    for (const node of [1, 2, 3]) at(node, set("counter", "7"));
    rig.add(4);

    assert.is(at(1, { ...lock("k", "alice", 2 * LEASE_MS), when: "always" }), OK);
    assert.is(at(4, set("counter", "0")), OK);
  });

  test("old Redlock votes still count after a restart, and after a move to a new group", () => {
    const rig = cluster("hash");
    rig.vote("alice", [1, 2]);
    rig.add(4);
    rig.add(5);
    const disk = new Disk();
    disk.write(rig.machine);
    assert.is(disk.restore(rig.options).digest(), rig.machine.digest());
    const next = Object.assign(new Cluster(1), { style: rig.style });
    rig.move(next);

    assert.equal(next.vote("bob", [3, 4, 5]), []);
  });

  test("the Redlock vote of a single-node cluster still counts after growth and a move", () => {
    const rig = cluster("set-nx", [1]);
    rig.vote("alice", [1]);
    rig.add(2);
    rig.add(3);
    const next = new Cluster(1);
    rig.move(next);

    assert.equal(next.vote("bob", [2, 3]), []);
    next.pass(LEASE_MS + 2);
    assert.equal(next.vote("bob", [1, 2, 3]), [1, 2, 3]);
  });

  test("the Redlock vote of a single-node cluster still counts if the cluster grows during a move", () => {
    const rig = cluster("set-nx", [1]);
    const next = Object.assign(new Cluster(1), { members: [1] });
    rig.vote("alice", [1]);
    rig.leave(next);
    next.add(2);
    next.add(3);
    next.enter(rig);

    assert.equal(next.vote("bob", [2, 3]), []);
  });

  for (const style of STYLES) {
    test(`${style}: a group that is created during a node replacement also prevents a second Redlock majority`, () => {
      const rig = cluster(style);
      rig.add(4);
      const next = Object.assign(new Cluster(1), { style });
      rig.move(next);
      assert.equal(next.vote("alice", [1, 2]), [1, 2]);

      assert.ok(next.vote("bob", [4, 3]).length < 2);
    });
  }

  test("the stored format of the vote-fence document does not change", () => {
    const rig = cluster("hash", [1]);
    rig.vote("alice", [1]);
    rig.add(2);
    rig.add(3);

    assert.is(rig.machine.inspect.document("vote-fence"), "3 2 3");
  });
});
