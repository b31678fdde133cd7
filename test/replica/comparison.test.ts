/** Replicas compare themselves. Only the production check looks at their state here. */
// runner: slow
import * as assert from "uvu/assert";
import { VERIFY_STEP } from "../../src/admin/replies.ts";
import { present } from "../../src/base/assert.ts";
import { Prng } from "../../src/base/prng.ts";
import type { MapReply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import { viewCluster } from "../../src/commands/paxos/cluster-view.ts";
import { stopObstacle } from "../../src/commands/paxos/stop-check.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { READ_VERSION } from "../../src/router/lock-version.ts";
import { suite } from "../support/suite.ts";
import type { ClusterOptions, TestNode } from "./cluster-world.ts";
import { ClusterWorld, textOf } from "./cluster-world.ts";
import {
  FINGERPRINTED_BUGS,
  plant,
  skipsTokens,
  WRONG_ACQUISITION_TIME,
} from "./determinism-bugs.ts";
import { acquire, LockClient } from "./lock-world.ts";
import { setNx } from "./world.ts";

const DETECTION_MS = 5_000;

let keys = 0;
const newLock = () => setNx(`key ${(keys += 1)}`, "owner", 3_600_000);
const grants = (world: ClusterWorld, node: TestNode, group = 0) =>
  textOf(world.answered(node.write(group, newLock()))) === textOf(OK);

/** Node 1 leads group 0. */
function start(options: ClusterOptions = {}) {
  const world = ClusterWorld.ready({ groups: 1, ...options });
  world.until("node 1 leads", () => world.node(1).leads(0));
  assert.ok(grants(world, world.node(1)));
  world.pass(3_000);
  return { world, one: world.node(1), two: world.node(2), three: world.node(3) };
}

function quarantined(world: ClusterWorld, group = 0): number[] {
  return world.up.filter((node) => node.group(group).agreement.isQuarantined).map(({ id }) => id);
}

function view(world: ClusterWorld, asked = world.node(1)) {
  return viewCluster(
    asked.core.status(),
    world.up.map(({ core }) => core.status()),
  );
}

function restart(nodes: readonly TestNode[]): void {
  for (const node of nodes) node.kill();
  for (const node of nodes) node.start();
}

/** Scans group 0 while locks are granted, and returns the number of steps. */
function scan(world: ClusterWorld): number {
  for (let steps = 1, cursor = 0; ; steps += 1) {
    world.node(1).write(0, newLock());
    const reply = world.answered(world.node(1).admin("paxos.verify", "0", `${cursor}`)) as MapReply;
    ({ cursor } = present(VERIFY_STEP.decode(reply.entries.flat()), "the step succeeds"));
    if (cursor === 0) return steps;
  }
}

suite("replica comparison", (test) => {
  for (const [title, bug] of Object.entries(FINGERPRINTED_BUGS)) {
    for (const [role, id] of [
      ["the leader", 1],
      ["a follower", 2],
    ] as const) {
      test(`[planted] ${role} is quarantined if ${title}`, () => {
        const { world, three } = start();
        plant(world.node(id), bug);
        grants(world, three);
        world.pass(DETECTION_MS);

        assert.equal(quarantined(world), [id]);
        assert.ok(grants(world, three));
        assert.not.ok(grants(world, world.node(id)));
        assert.match(
          view(world).problems.join(),
          new RegExp(`Stop node ${id} now.* replace node ${id}`),
        );
      });
    }
  }

  test("[Q3] a quarantined replica neither votes nor changes its state, also after a restart", () => {
    const { world, one, two, three } = start();
    plant(one, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);
    const evidence = one.group(0).machine.digest();
    restart(world.nodes);

    assert.equal(quarantined(world), [1]);
    assert.ok(grants(world, two));
    assert.is(view(world).tolerance.failures, 0);
    assert.match(stopObstacle(view(world, two)) ?? "", "only 1 of the 3 voters");
    assert.is(stopObstacle(view(world, one)), null);
    three.kill();
    assert.not.ok(grants(world, two));
    assert.is(one.group(0).machine.digest(), evidence);
  });

  test("[Q3] the bound locks of a quarantined node end, unless they are resumed", () => {
    // The second group keeps the node from falling silent.
    const { world, one, two, three } = start({ groups: 2 });
    world.answered(one.admin("paxos.prefer", "node", "1"));
    world.until("node 1 leads both groups", () => one.leads(1));
    const names = ["0 left", "0 resumed", "0 healthy"];
    const [, id = ""] = names.map((name) => {
      const client = new LockClient(name === "0 healthy" ? three : two);
      world.answered(client.ask(acquire(name, "me", { bind: true, ttlMs: 0 })));
      return client.id();
    });
    const holders = () =>
      names.map((key) => world.answered(one.read(0, { kind: "get", db: 0, key })));
    plant(two, skipsTokens(1));
    grants(world, one);
    world.until("node 2 is quarantined", () => quarantined(world).includes(2));
    assert.equal(
      world.nodes.map(({ sessionLosses }) => sessionLosses),
      [0, 1, 0],
    );

    world.pass(one.core.timings.sessionTimeoutMs);
    assert.equal(holders(), ["me", "me", "me"]);
    assert.is(world.answered(new LockClient(three).resume(id)), id);
    world.pass(one.core.timings.sessionTimeoutMs);
    assert.equal(holders(), [null, "me", "me"]);
  });

  test("a quarantined replica refuses reads and writes at once, and names the reason", () => {
    const { world, one } = start();
    plant(one, skipsTokens(1));
    grants(world, one);
    world.until("node 1 is quarantined", () => quarantined(world).length > 0);
    world.pass(1);

    for (const answer of [one.write(0, NO_OP), one.read(0, READ_VERSION)])
      assert.match(textOf(world.answered(answer, 0)), /^CLUSTERDOWN .* group 0 .* quarantined/);
  });

  test("[Q4] tokens continue above those of a diverged leader, and its replacement ends the alarm", () => {
    const { world, one, two } = start();
    plant(one, skipsTokens(500));
    grants(world, one);
    world.pass(DETECTION_MS);
    const highest = one.group(0).lastToken;
    one.kill();
    world.join(4);
    assert.is(textOf(world.answered(two.admin("paxos.removenode", "1"))), textOf(OK));
    assert.is(textOf(world.answered(two.admin("paxos.addnode", "4", "host:4"))), textOf(OK));
    assert.ok(grants(world, two));
    world.pass(DETECTION_MS);

    assert.ok(highest > 500);
    for (const node of world.up) assert.ok(node.group(0).lastToken > highest);
    assert.equal(view(world, two).problems, []);
  });

  test("[Q2] two replicas that differ grant nothing until the third decides", () => {
    const { world, one, two, three } = start();
    three.kill();
    plant(one, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);

    assert.not.ok(grants(world, one) || grants(world, two));
    assert.equal(quarantined(world), []);
    assert.match(view(world).problems.join(), "Start the voters that are down");
    const highest = one.group(0).lastToken;
    three.start();
    world.until("the third decides", () => {
      one.write(0, newLock());
      return quarantined(world).length > 0;
    });
    assert.equal(quarantined(world), [1]);
    assert.is(one.group(0).lastToken, highest);
    assert.ok(grants(world, two));
  });

  test("status does not advise a replacement once the majority that agreed has lost a voter", () => {
    const { world, one, two, three } = start();
    plant(one, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);
    three.kill();

    const problems = view(world, two).problems.join();

    assert.match(problems, /Start the voters that are down.* paxlock restore/);
    assert.not.match(problems, "replace node 1");
  });

  test("[Q2] a snapshot of a disputed state does not decide a mismatch", () => {
    const { world, one, two, three } = start();
    three.kill();
    plant(one, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);
    // A restart empties the log from which the third node could catch up.
    restart([one, two]);
    three.start();
    world.pass(2 * DETECTION_MS);

    assert.equal(quarantined(world), []);
    for (const node of world.nodes) assert.not.ok(grants(world, node));
  });

  test("[Q2] a suspended leader proposes no membership change", () => {
    const { world, one, three } = start();
    three.kill();
    plant(one, skipsTokens(1));
    world.until("node 1 is suspended", () => {
      one.write(0, newLock());
      return one.group(0).agreement.isSuspended;
    });

    const { nextIndex } = one.group(0).progress;
    one.admin("paxos.removenode", "3");
    world.pass(100);

    assert.is(one.group(0).progress.nextIndex, nextIndex);
  });

  test("[Q3] a transient fault that a restart has undone does not quarantine a healthy replica", () => {
    const { world, one, two, three } = start();
    world.cut(3);
    plant(one, skipsTokens(1));
    grants(world, one);
    world.until("node 1 is suspended", () => one.group(0).agreement.isSuspended);
    world.pass(100);
    one.kill();
    world.heal();
    world.cut(1, 2);
    one.start();
    world.pass(DETECTION_MS);
    world.until("nodes 1 and 2 each agree with node 3", () => {
      two.group(0).handOver(3);
      return [one, two].every((node) => !node.group(0).agreement.isSuspended);
    });
    // Node 2 lags, so it cannot compare the next report of node 1 at once.
    world.cut(2);
    assert.ok(grants(world, three));
    world.pass(DETECTION_MS);
    world.heal();
    world.pass(DETECTION_MS);

    assert.equal(quarantined(world), []);
    one.kill();
    assert.ok(grants(world, two));
  });

  test("a running node that is quarantined in group 0 gives up its other groups, and can be replaced", () => {
    const { world, one, two } = start({ groups: 2 });
    world.until("node 2 leads group 1", () => two.leads(1));
    plant(two, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);
    const four = world.join(4);
    assert.equal(world.answered(one.admin("paxos.addnode", "4", "host:4")), OK);

    world.until("node 4 votes in both groups", () =>
      [0, 1].every((id) => four.group(id).members.filter(({ voter }) => voter).length === 4),
    );
    for (let step = 0; step < 200; step += 1) {
      assert.not.ok(two.leads(1));
      world.pass(100);
    }
    assert.equal(world.answered(one.admin("paxos.removenode", "2")), OK);
  });

  test("a healthy node is not removed if a group would then need its quarantined replica", () => {
    const { world, one, two } = start({ groups: 2 });
    plant(two, skipsTokens(1), 1);
    grants(world, one, 1);
    world.pass(DETECTION_MS);

    assert.match(textOf(world.answered(one.admin("paxos.removenode", "3"))), "only 1 of 2 voters");
  });

  test("a group in which all replicas differ stops, and the other groups continue", () => {
    const { world, one, two } = start({ groups: 2 });
    plant(one, skipsTokens(1), 1);
    plant(two, skipsTokens(2), 1);
    grants(world, one, 1);
    world.pass(DETECTION_MS);

    assert.equal(quarantined(world, 1), [1, 2, 3]);
    for (const node of world.nodes) assert.not.ok(grants(world, node, 1));
    assert.ok(grants(world, one));
    assert.match(view(world).problems.join(), /in group 1 .* paxlock restore/);
  });

  test("without enforcement, a quarantined replica serves again and a mismatch is only reported", () => {
    const { world, one } = start();
    plant(one, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);
    for (const node of world.nodes) node.enforcesAgreement = false;
    restart(world.nodes);
    world.pass(DETECTION_MS);
    // A snapshot has replaced the diverged state.
    plant(one, skipsTokens(1));
    grants(world, one);
    world.pass(DETECTION_MS);

    for (const node of world.nodes) assert.ok(grants(world, node));
    assert.match(view(world).problems.join(), /--replica-mismatch warn .* replace node 1/);
  });

  test("[planted] a scan finds one wrong field among many keys, which the fingerprint omits", () => {
    const { world, one, two, three } = start();
    for (let key = 0; key < 200; key += 1)
      one.write(0, setNx(`${key}`, "v".repeat(10_000), 3_600_000));
    world.pass(3_000);
    restart([three]);
    assert.ok(scan(world) > 4);
    world.pass(1_000);
    plant(two, WRONG_ACQUISITION_TIME);
    grants(world, one);
    world.pass(DETECTION_MS);
    restart([two]);
    world.pass(DETECTION_MS);
    assert.equal(view(world).problems, []);

    scan(world);
    world.pass(DETECTION_MS);
    assert.equal(quarantined(world), [2]);
  });

  test("PAXOS.VERIFY rejects bad arguments", () => {
    const { world, one } = start();
    const verify = (...args: string[]) =>
      textOf(world.answered(one.admin("paxos.verify", ...args)));

    assert.match(verify("7", "0"), "no group 7");
    for (const cursor of ["-1", "", "1e3", "9".repeat(17)])
      assert.match(verify("0", cursor), "integers");
  });

  for (let seed = 0; seed < 6; seed += 1) {
    test(`seed ${seed}: under delays and partitions, exactly the faulty minority is quarantined`, () => {
      const random = new Prng(`comparison ${seed}`);
      const { world } = start({ nodes: random.pick([3, 5]) });
      world.linkMs = random.pick([1, 40]);
      const faulty = new Set(
        Array.from({ length: (world.nodes.length - 1) / 2 }, () => random.pick(world.nodes)),
      );
      for (const node of faulty) plant(node, skipsTokens(random.between(1, 2)));
      grants(world, world.node(1));
      for (let step = 0; step < 100; step += 1) {
        random.pick(world.nodes).write(0, newLock());
        if (random.chance(1, 10))
          world.cut(random.pick(world.nodes).id, random.pick(world.nodes).id);
        if (random.chance(1, 20)) world.heal();
        world.pass(30);
      }
      world.heal();
      world.pass(DETECTION_MS);

      const expected = world.nodes.filter((node) => faulty.has(node)).map(({ id }) => id);
      assert.equal(quarantined(world), expected);
      assert.equal(world.answered(world.leader(0).write(0, newLock())), OK);
      for (const node of faulty)
        assert.ok(world.leader(0).group(0).lastToken > node.group(0).lastToken);
    });
  }
});
