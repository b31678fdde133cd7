/** The migration of old states, on the data directories of crashed clusters. `migration.long.ts` adds crashes. */
// runner: slow (replays recorded logs)
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { isError, OK } from "../../src/base/reply.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { ballotOf } from "../../src/paxos/ballot.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeGroupMeta, encodeGroupMeta } from "../../src/wire/state-codec.ts";
import { LEADERLESS_MS, LOCK, LOST, put, Scene } from "../cluster/abandon/abandon-scene.ts";
import { SplitWorld } from "../cluster/split/split-world.ts";
import { suite } from "../support/suite.ts";
import { recordedClusters } from "../upgrade/recorded-clusters.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { Recording } from "./recorded-world.ts";
import { get, setNx } from "./world.ts";

const recordings = await Promise.all(recordedClusters().map((cluster) => Recording.read(cluster)));

function recorded(name: string): Recording {
  return present(
    recordings.find(({ cluster }) => cluster.name === name),
    name,
  );
}

function migrationsOf({ events }: TestNode, group: number): string[] {
  return events.flatMap((one) =>
    one.kind === "migration" && one.group === group ? one.state : [],
  );
}

function digestsOf(world: ClusterWorld): Set<string> {
  return new Set(world.up.map((node) => node.group(0).machine.digest()));
}

function storedLevel({ disk }: TestNode, group: number): number {
  const meta = disk.groups[group]?.checkpoint?.meta;
  return meta === undefined ? 0 : (decodeGroupMeta(meta)?.machine.level ?? NaN);
}

/** Restarts all nodes with a log of group 0 in which each entry has one of the levels, and takes one lock. */
function storeEntries(world: ClusterWorld, levels: readonly number[]): void {
  for (const node of world.nodes) {
    node.kill();
    for (const [position, level] of levels.entries()) {
      const index = position + 1;
      const operations = [setNx(`key ${index}`, "owner", 600_000)];
      const entry = { level, nowMs: index, wallMs: 1, operations, proposal: null, origins: [] };
      node.disk.groups[0]?.log.push({
        group: 0,
        index,
        ballot: ballotOf(1, 1),
        value: encodeEntry(entry),
      });
    }
    node.start();
  }
}

suite("replica/migration", (test) => {
  for (const recording of recordings) {
    const { name, nodes, absent, featureLevel, locks } = recording.cluster;

    test(`[U2] ${name} keeps its holders, waiters and tokens`, () => {
      const world = recording.start();
      recording.check(world);

      const held = locks.flatMap(({ holders }) => holders.map(({ token }) => BigInt(token)));
      const counters = world.up.flatMap(({ core }) =>
        core.replica.groups.map((one) => one.lastToken),
      );
      assert.ok(held.every((token) => token <= Math.max(...counters)));
      if (featureLevel < REPLAY_FLOOR)
        assert.ok(world.up.some((node) => migrationsOf(node, 0).includes("installed")));
    });

    for (const late of absent) {
      test(`${name} migrates without node ${late}, which catches up later`, () => {
        const world = recording.start(nodes.filter((id) => id !== late));
        recording.check(world);
        world.node(late).start();
        recording.check(world);
      });
    }
  }

  test("a majority migrates without the third node, whose log then lacks the raising entry", () => {
    const world = new ClusterWorld({ groups: 1 });
    storeEntries(world, [1, 9]);
    const late = world.node(3);
    late.kill();
    world.until("the group serves", () => world.allLed());
    assert.is(world.answered(world.node(1).write(0, setNx("new", "owner"))), OK);

    late.start();

    world.until(
      "the replicas are equal",
      () => digestsOf(world).size === 1 && late.group(0).migration === null,
    );
    assert.is(late.group(0).lastToken, 3);
  });

  test("[U3] [U4] a minority serves nothing, and leaves its checkpoints as they are", () => {
    const world = recorded("level-16-replaced").start([1]);
    const node = world.node(1);
    const checkpoints = () => node.disk.groups.map(({ checkpoint }) => checkpoint);
    const before = checkpoints();

    const answers = [node.write(0, setNx("k", "owner")), node.read(0, get("k"))];

    assert.ok(answers.every((answer) => isError(world.answered(answer))));
    assert.ok(node.group(0).leaderless);
    assert.equal(checkpoints(), before);
    let isStopped = false;
    node.core.stop(() => (isStopped = true));
    world.until("the node has stopped", () => isStopped);
    assert.equal([checkpoints(), node.disk.openViews], [before, 0]);
  });

  test("[U4] before the raising entry, the live machine drops its keys and keeps its catalog", () => {
    const world = recorded("level-16-replaced").start();
    const catalogOf = ({ core: { catalog } }: TestNode): unknown[] => [
      catalog.userNames(),
      catalog.tenantNames().map((name) => catalog.tenant(name)),
      catalog.clusterMap,
    ];
    const hasDropped = (node: TestNode): boolean =>
      node.group(0).migration?.hasDroppedKeys === true;
    const before = new Map<TestNode, unknown[]>();
    world.until("a node has dropped its keys", () => {
      for (const node of world.up) if (!hasDropped(node)) before.set(node, catalogOf(node));
      return world.up.some(hasDropped);
    });

    const node = present(world.up.find(hasDropped), "found");
    assert.ok(node.core.catalog.tenantNames().length > 0);
    assert.equal([catalogOf(node), node.group(0).summary.counts(0).keys], [before.get(node), 0]);
  });

  test("a node that is more than half full drops its keys first, and keeps every lock", () => {
    const recording = recorded("level-16-replaced");
    const world = recording.start([]);
    for (const node of world.nodes) {
      node.start();
      node.core.replica.startedFull = true;
    }
    world.pass(1);

    assert.ok(world.up.every((node) => node.group(0).migration?.hasDroppedKeys));
    recording.check(world);
  });

  test("[U4] requests that arrive during the migration run after it", () => {
    const recording = recorded("release-0-14-absent");
    const world = recording.start();

    const answers = world.up.map((node) => node.write(0, NO_OP));

    for (const answer of answers) assert.not.ok(isError(world.answered(answer)));
    for (const node of world.up) assert.ok(storedLevel(node, 0) >= REPLAY_FLOOR);
  });

  test("[U4] a follower forwards nothing to a leader that leaves the level low", () => {
    const recording = recorded("release-0-14-absent");
    const world = recording.start();
    for (const node of world.up) present(node.group(0).migration, "old").lead = () => undefined;
    world.until("a leader", () => world.up.some((node) => node.group(0).isLeader));
    const follower = world.follower(0);

    assert.ok(isError(world.answered(follower.write(0, setNx("k", "owner")))));

    const sent = follower.sent.flatMap(({ messages }) => messages);
    assert.not.ok(sent.some((message) => message.kind === "forward" && message.group === 0));
    assert.ok(follower.group(0).leaderless);
  });

  test("a member with an empty disk migrates an old snapshot that it receives from a peer", () => {
    const recording = recorded("release-0-14-absent");
    const world = recording.start([1, 2, 3]);
    const old = [1, 2].map((id) => present(world.node(id).group(0).migration, "old"));
    const empty = world.node(3);
    for (const migration of old) migration.lead = () => undefined;
    world.until("node 3 has the old snapshot", () => storedLevel(empty, 0) > 0);
    assert.ok(storedLevel(empty, 0) < REPLAY_FLOOR);
    world.pass(500);

    for (const migration of old) Reflect.deleteProperty(migration, "lead");

    recording.check(world);
    assert.equal(migrationsOf(empty, 0), ["begun", "installed"]);
  });

  test("[U3] an install that the disk refuses is repeated, but not in a tight loop", () => {
    const world = new ClusterWorld({ groups: 1 });
    storeEntries(world, [1, 1]);
    const { disk } = world.node(1);
    const install = disk.install.bind(disk);
    disk.install = (id) => ({
      ...install(id),
      finish: (_, done) => void disk.scheduler?.after(1, () => done(new Error("no space"))),
    });
    world.until("an attempt has failed", () => migrationsOf(world.node(1), 0).length > 1);
    world.pass(2_500);
    assert.equal(migrationsOf(world.node(1), 0), ["begun", "given up", "given up", "given up"]);

    disk.install = install;

    world.until("the replicas are equal", () => digestsOf(world).size === 1);
    assert.is(migrationsOf(world.node(1), 0).at(-1), "installed");
  });

  test("[U2] a joining node migrates the first entries of a log before it knows any member", () => {
    const world = new ClusterWorld({ nodes: 2, groups: 1 });
    storeEntries(world, [1, 1]);
    // A leader that runs 0.14.0 keeps the first entries for a long time.
    for (const node of world.up) node.group(0).paxos.compact = () => undefined;
    world.until("the group serves", () => world.allLed());
    const added = world.join(3);

    assert.is(world.answered(world.leader(0).admin("paxos.addnode", "3", "host:3")), OK);

    world.until("the replicas are equal", () => digestsOf(world).size === 1);
    assert.equal(migrationsOf(added, 0), ["begun", "installed"]);
    assert.not.ok(added.events.some(({ kind }) => kind === "snapshot"));
    assert.is(world.answered(added.read(0, get("key 1"))), "owner");
  });

  test("[U5] a new group does not load the frozen machine for a gap, which leaves its fingerprint as 0.14.0 does", () => {
    const world = new ClusterWorld({
      groups: 1,
      featureLevels: { 3: REPLAY_FLOOR },
      timings: { policyMs: 3_600_000 },
    });
    for (const node of world.nodes) {
      node.kill();
      const gap = { group: 0, index: 1, ballot: ballotOf(1, 1), value: new Uint8Array(0) };
      node.disk.groups[0]?.log.push(gap);
      node.start();
    }
    world.until("the gap is applied", () => world.allLed());
    assert.is(world.answered(world.leader(0).write(0, setNx("k", "owner"))), OK);

    const { machine, paxos } = world.leader(0).group(0);
    const peer = frozenMachines(1)(0);
    for (const index of [1, 2])
      peer.apply(present(paxos.acceptedAt(index), "kept"), index, () => false);
    const { meta } = peer.takeChanges([]);
    assert.equal(
      [machine.appliedIndex, machine.fingerprint],
      [2, decodeGroupMeta(meta)?.machine.fingerprint],
    );
    assert.equal(
      world.up.flatMap((node) => migrationsOf(node, 0)),
      [],
    );
  });

  test("[U5] a new group does not load the frozen machine if a membership change comes first", () => {
    const world = ClusterWorld.ready({ groups: 1, timings: { policyMs: 3_600_000 } });
    const leader = world.leader(0);
    assert.is(leader.group(0).machine.appliedIndex, 0);

    assert.is(leader.group(0).changeMembers({ kind: "add", id: 4, address: "host:4" }), null);
    leader.core.wake(0);

    world.until("the change", () => world.up.every((node) => node.group(0).members.length === 4));
    assert.equal(
      world.up.flatMap((node) => migrationsOf(node, 0)),
      [],
    );
  });

  test("[U1] the survivor of an abandoned group contributes an old state, which no majority has migrated", () => {
    const scene = new Scene({ featureLevel: REPLAY_FLOOR });
    const survivor = scene.world.leader(1);
    survivor.group(1).requestCheckpoint();
    scene.world.pass(100);
    scene.kill(4, 5, 6);
    const stored = present(survivor.disk.groups[1], "hosted");
    const { appliedIndex, meta } = present(stored.checkpoint, "requested");
    const { machine, members } = present(decodeGroupMeta(meta), "valid");
    stored.checkpoint = {
      appliedIndex,
      meta: encodeGroupMeta({ machine: { ...machine, level: 16 }, members }),
    };
    const value = encodeEntry({
      ...{ level: 16, nowMs: machine.nowMs, wallMs: 1, proposal: null, origins: [] },
      operations: [put(LOCK)],
    });
    stored.log = [{ group: 1, index: appliedIndex + 1, ballot: stored.promise, value }];
    survivor.start();
    scene.world.pass(LEADERLESS_MS);
    const { replica } = survivor.core;
    const [newFrozen, replayed] = [replica.newFrozen.bind(replica), [] as number[]];
    replica.newFrozen = (id) => (replayed.push(id), newFrozen(id));

    scene.recover();

    assert.equal([scene.run(get(LOST)), scene.run(get(LOCK)), replayed], ["kept", "kept", [1]]);
  });

  test("[U1] the leaving nodes of a split migrate a seed that an old state has written", () => {
    const rig = new SplitWorld({ featureLevel: REPLAY_FLOOR });
    const leaving = [4, 5, 6].map((id) => rig.world.node(id));
    for (const node of leaving) {
      const { inspect } = node.group(0).machine;
      const document = inspect.document.bind(inspect);
      inspect.document = (name) =>
        name === "split-seed" ? document(name).replace(/"level":\d+/, '"level":9') : document(name);
    }

    rig.complete(1);

    rig.assertServes([4, 5, 6], ["a"]);
    assert.ok(leaving.some((node) => migrationsOf(node, 0).includes("installed")));
    assert.is(new Set(leaving.map((node) => node.group(0).machine.fingerprint)).size, 1);
  });

  test("[U1] an entry of level 1 for a state at the floor goes to the live machine", () => {
    const world = new ClusterWorld({ groups: 1 });
    storeEntries(world, [REPLAY_FLOOR, 1]);
    world.until("the group serves", () => world.allLed());

    assert.is(world.answered(world.leader(0).read(0, get("key 2"))), "owner");
    assert.equal(
      world.up.flatMap((node) => migrationsOf(node, 0)),
      [],
    );
  });
});
