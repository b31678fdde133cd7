/** Forwarded writes and admin commands name their client, but only to nodes that support it. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import type { ReplySink } from "../../src/group/request.ts";
import { LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { setNx } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

const ALICE = "10.0.0.1:5 console alice";

/** Sends a request as Alice through a follower. Returns the kinds of operations that the log attributes to her. */
function loggedFor(world: ClusterWorld, send: (node: TestNode, sink: ReplySink) => void): string[] {
  const kinds: string[] = [];
  const { machine } = world.leader(0).group(0);
  const apply = machine.apply.bind(machine);
  machine.apply = (entry, index, reads) => {
    for (const [at, { kind }] of entry.operations.entries())
      if (entry.clients?.[at] === ALICE) kinds.push(kind);
    return apply(entry, index, reads);
  };
  const replies: Reply[] = [];
  const follower = world.up.find((node) => !node.leads(0)) as TestNode;
  send(follower, { context: { client: ALICE }, resolve: (reply) => replies.push(reply) });
  world.until("the request has a reply", () => replies.length > 0, 60_000);
  assert.equal(replies, [OK]);
  return kinds;
}

const write = ({ core }: TestNode, sink: ReplySink): void =>
  core.group(0).write(setNx("k", "v"), sink);

const admin =
  (...args: string[]) =>
  ({ core }: TestNode, sink: ReplySink): void =>
    core.admin.request(args, sink);

suite("cluster/client-identity", (test) => {
  test("changes of the cluster map name the client that asked a follower for them", () => {
    const world = ClusterWorld.ready({ nodes: 4, groups: 2 });
    assert.equal(loggedFor(world, write), ["set"]);
    assert.equal(loggedFor(world, admin("paxos.replicas", "3")), ["placement-change"]);
    assert.equal(loggedFor(world, admin("paxos.balance", "on")), ["placement-change"]);
    assert.equal(loggedFor(world, admin("paxos.removenode", "4")), ["placement-change"]);
  });

  test("a leader that has not heard from one member since it restarted still logs clients", () => {
    const world = ClusterWorld.ready({ nodes: 3 });
    assert.equal(loggedFor(world, write), ["set"]);
    for (const node of world.up) node.kill();
    const levelOf = world.featureLevelOf.bind(world);
    world.featureLevelOf = (id) => (id === 3 ? LEAST_FEATURE_LEVEL : levelOf(id));
    for (const id of [1, 2]) world.node(id).start();
    world.until("the group has a leader", () => world.allLed());
    const writeAnother = ({ core }: TestNode, sink: ReplySink): void =>
      core.group(0).write(setNx("another", "v"), sink);
    assert.equal(loggedFor(world, writeAnother), ["set"]);
  });
});
