/** Each node delivers every message that a script publishes to its own subscribers, exactly once. */
// runner: slow
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { EvalOperation, Operation } from "../../src/machine/operation.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld, UNHEARD } from "./cluster-world.ts";
import { setNx } from "./world.ts";
import { LOCK_KINDS } from "../../src/machine/events.ts";

const SHA = "s".repeat(40);

function publish(message: string, channel = "c"): EvalOperation {
  const args = ["PUBLISH", channel, message];
  return { kind: "eval", db: 0, sha: SHA, body: "body", keys: [], args, readOnly: false };
}

function heard({ published }: TestNode): string[] {
  return published.map(([, message]) => message);
}

suite("replica/publications", (test) => {
  test("every node delivers messages in log order, whichever node ran the script", () => {
    const world = ClusterWorld.ready();
    const sent: string[] = [];
    for (const [at, node] of world.nodes.entries()) {
      for (let count = 0; count < 20; count += 1) {
        const message = `${at}/${count}`;
        sent.push(message);
        assert.is(world.answered(node.write(0, publish(message))), 0);
      }
    }
    for (const node of world.nodes) {
      world.until("all is heard", () => node.published.length >= sent.length);
    }
    world.pass(1_000);
    for (const node of world.nodes) assert.equal(heard(node), sent);
    assert.equal(world.node(1).published[0], ["c", "0/0"]);
  });

  test("followers deliver a message without waiting for the next heartbeat", () => {
    const world = ClusterWorld.ready({ timings: { tickMs: 1_000 } });
    const leader = world.leader(0);
    world.answered(leader.write(0, publish("m")));
    world.pass(5);
    for (const node of world.nodes) assert.equal(heard(node), ["m"]);
  });

  test("a client receives the message that its script publishes before the script's reply, as in Redis", () => {
    const world = ClusterWorld.ready();
    const leader = world.leader(0);
    const order: string[] = [];
    leader.core.group(0).write(publish("m"), {
      resolve: () => {
        order.push(...heard(leader), "answer");
      },
    });
    world.until("the answer", () => order.length > 0);
    assert.equal(order, ["m", "answer"]);
  });

  test("a failover neither loses nor duplicates acknowledged messages", () => {
    for (let waits = 0; waits < 12; waits += 1) {
      const world = ClusterWorld.ready();
      const leader = world.leader(0);
      const other = world.follower(0);
      assert.is(world.answered(other.write(0, publish("before"))), 0);
      const answer = other.write(0, publish("meanwhile"));
      world.pass(waits);
      leader.kill();
      assert.is(world.answered(answer), 0);
      assert.is(world.answered(other.write(0, publish("after"))), 0);
      world.pass(2_000);
      for (const node of world.up) assert.equal(heard(node), ["before", "meanwhile", "after"]);
    }
  });

  test("a partitioned node delivers the missed messages in order when it catches up", () => {
    const world = ClusterWorld.ready();
    const behind = world.follower(0);
    const other = world.leader(0);
    world.cut(behind.id);
    for (const message of ["1", "2", "3"]) world.answered(other.write(0, publish(message)));
    assert.equal(heard(behind), []);
    world.heal();
    world.until("all is heard", () => behind.published.length === 3);
    world.pass(1_000);
    assert.equal(heard(behind), ["1", "2", "3"]);
  });

  test("a restarted node does not deliver the messages of its old log again", () => {
    const world = ClusterWorld.ready();
    const node = world.follower(0);
    for (const message of ["1", "2", "3"]) world.answered(node.write(0, publish(message)));
    node.kill();
    node.start();
    world.answered(world.leader(0).write(0, publish("4")));
    world.until("the node hears again", () => node.published.length > 0);
    world.pass(1_000);
    assert.equal(heard(node), ["4"]);
  });

  test("a restarted leader delivers the messages of entries that replace its uncommitted ones", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const former = world.leader(0);
    world.answered(former.write(0, publish("old")));
    world.cut(former.id);
    for (let count = 0; count < 6; count += 1) {
      former.write(0, publish("never chosen"));
      world.pass(60);
    }
    const stored = former.group(0).paxos.nextIndex - 1;
    former.kill();
    world.until("another node leads", () => world.ledByAnother(0, former));
    world.heal();
    former.start();

    const leader = world.leader(0);
    world.answered(leader.write(0, publish("new")));
    assert.ok(leader.group(0).paxos.chosenIndex <= stored, "the entry replaces a stored one");
    world.until("the node hears again", () => former.published.length > 0);
    assert.equal(heard(former), ["new"]);
  });

  test("a follower that the leader skips for proposals does not repeat messages after a kill", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    const messages = ["1", "2", "3", "4", "5", "6"];
    for (const message of messages) world.answered(leader.write(0, publish(message)));
    const spared = world.nodes.filter(({ id }) => leader.group(0).paxos.spares(id));
    assert.is(spared.length, 1);
    world.pass(3);
    for (const node of spared) {
      assert.equal(heard(node), messages);
      node.kill();
      node.start();
      world.answered(leader.write(0, publish("7")));
      world.pass(1_000);
      assert.equal(heard(node), ["7"]);
    }
  });

  test("a message without a subscriber causes no disk write on a follower that the leader skips", () => {
    const writesFor = (operation: (at: number) => Operation): number => {
      const world = ClusterWorld.ready({ groups: 1 });
      const leader = world.leader(0);
      for (let at = 0; at < 6; at += 1) world.answered(leader.write(0, setNx(`w${at}`, "me")));
      const spared = world.nodes.find(({ id }) => leader.group(0).paxos.spares(id));
      const { disk } = present(spared, "one follower is skipped");
      const before = disk.writes;
      for (let at = 0; at < 20; at += 1) world.answered(leader.write(0, operation(at)));
      return disk.writes - before;
    };
    const silent = writesFor((at) => setNx(`k${at}`, "me"));
    const unheard = writesFor(() => publish("m", UNHEARD));
    const delivered = writesFor(() => publish("m"));
    assert.ok(
      unheard <= silent + 1 && delivered >= 3 * unheard,
      `${silent} ${unheard} ${delivered}`,
    );
  });

  test("a follower that the leader skips for proposals does not repeat lock events after a kill", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const leader = world.leader(0);
    const listen = (node: TestNode): string[] => {
      const keys: string[] = [];
      node.core.events.subscribe({ kinds: LOCK_KINDS }, (events) => {
        keys.push(...events.map(({ key }) => key));
      });
      return keys;
    };
    const told = new Map(world.nodes.map((node) => [node, listen(node)]));
    const keys = ["a", "b", "c", "d", "e", "f"];
    for (const key of keys) world.answered(leader.write(0, setNx(key, "me")));
    const spared = world.nodes.filter(({ id }) => leader.group(0).paxos.spares(id));
    assert.is(spared.length, 1);
    for (const node of spared) {
      world.until("it has told all", () => told.get(node)?.length === keys.length);
      world.pass(2);
      node.kill();
      node.start();
      const again = listen(node);
      world.answered(leader.write(0, setNx("g", "me")));
      world.pass(1_000);
      assert.equal(again, ["g"]);
    }
  });
});
