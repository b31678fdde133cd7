/** The lock events that each of three nodes delivers, across leader changes, restarts and snapshots. */
import * as assert from "uvu/assert";
import type { LockEvent } from "../../src/machine/events.ts";
import { LOCK_KINDS } from "../../src/machine/events.ts";
import { suite } from "../support/suite.ts";
import { many } from "../machine/machine-fixture.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { setNx } from "./world.ts";

const brief = ({ kind, key, owner }: LockEvent): string => `${kind} ${key} ${owner}`;

/** Takes and frees locks of groups 0 and 1 through `node`; each write is answered. */
function work(world: ClusterWorld, node: TestNode, name: string, rounds = 3): void {
  for (let round = 0; round < rounds; round += 1) {
    for (const group of [0, 1]) {
      const key = `${group}key`;
      world.answered(node.write(group, setNx(key, `${name}${round}`)));
      world.answered(node.write(group, many("delete", key)));
    }
  }
}

interface Listener {
  readonly heard: LockEvent[];
  /** The log indexes of the gaps in group 0. */
  readonly gaps: number[];
}

function listen(node: TestNode): Listener {
  const heard: LockEvent[] = [];
  const gaps: number[] = [];
  node.core.events.subscribe({ kinds: [...LOCK_KINDS, "gap"] }, (events) => {
    for (const event of events) {
      if (event.kind !== "gap") heard.push(event);
      else if (event.group === 0) gaps.push(event.index);
    }
  });
  return { heard, gaps };
}

/** The events of one lock, as text with their log indexes. */
function of(key: string, { heard }: Listener): string[] {
  return heard.filter((one) => one.key === key).map((one) => `${one.index} ${brief(one)}`);
}

suite("replica/lock-feed", (test) => {
  test("every node emits the same events for each lock, across leader changes", () => {
    const world = ClusterWorld.ready();
    const listeners = world.nodes.map(listen);
    work(world, world.node(1), "before");
    for (let times = 0; times < 3; times += 1) {
      const group = times % 2;
      const leader = world.leader(group);
      world.cut(leader.id);
      world.until("another leads", () => world.ledByAnother(group, leader));
      const other = world.nodes.find((node) => node !== leader);
      if (other === undefined) throw new Error("there are three nodes");
      work(world, other, `without ${leader.id}`);
      world.heal();
    }
    work(world, world.node(2), "after");
    world.pass(3_000);
    for (const key of ["0key", "1key"]) {
      const [first, ...others] = listeners.map((listener) => of(key, listener));
      assert.is(first?.length, 2 * 3 * 5, key);
      for (const other of others) assert.equal(other, first);
      const indexes = (first ?? []).map((event) => Number(event.split(" ")[0]));
      assert.equal(
        indexes,
        [...new Set(indexes)].sort((left, right) => left - right),
      );
    }
  });

  test("a restarted node does not emit the events of its old log again", () => {
    const world = ClusterWorld.ready();
    const node = world.follower(0);
    work(world, node, "before");
    node.kill();
    node.start();
    const listener = listen(node);
    work(world, world.leader(0), "after", 1);
    world.until("it hears again", () => listener.heard.length > 0);
    world.pass(1_000);
    assert.equal(listener.heard.filter(({ key }) => key === "0key").map(brief), [
      "acquired 0key after0",
      "released 0key after0",
    ]);
  });

  test("a node whose state is replaced by a snapshot reports a gap that covers the missed events, and goes on", () => {
    const world = ClusterWorld.ready();
    const away = world.follower(0);
    const other = world.nodes.find((node) => node !== away);
    if (other === undefined) throw new Error("there are three nodes");
    const [all, own] = [listen(other), listen(away)];
    work(world, other, "before", 2);
    world.until("it has heard so far", () => of("0key", own).length === 4);
    world.cut(away.id);
    work(world, other, "missed", 2);
    world.pass(3_000);
    for (const node of world.nodes) {
      if (node === away) continue;
      for (const group of node.core.replica.groups) group.paxos.compact(group.paxos.appliedIndex);
    }
    world.heal();
    world.until("it has a snapshot", () =>
      away.events.some((event) => event.kind === "snapshot" && event.state === "installed"),
    );
    work(world, other, "after", 2);
    world.pass(3_000);
    const [wanted, heard] = [of("0key", all), of("0key", own)];
    assert.is(wanted.length, 12);
    assert.equal(heard, [...wanted.slice(0, 4), ...wanted.slice(8)]);
    const [lastMissed = 0, firstAfter = 0] = wanted
      .slice(7)
      .map((one) => Number(one.split(" ")[0]));
    const [gap = 0] = own.gaps;
    assert.is(own.gaps.length, 1);
    assert.ok(lastMissed <= gap && gap < firstAfter, `${lastMissed} <= ${gap} < ${firstAfter}`);
    assert.equal(all.gaps, []);
  });
});
