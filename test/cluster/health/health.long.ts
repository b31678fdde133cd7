/** Leadership, readiness and diagnosis while a fault lasts, in virtual time and with the default timing. */
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { viewCluster } from "../../../src/commands/paxos/cluster-view.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { balanced } from "../balance/balanced-world.ts";

const STEP_MS = 50;

/** A cluster that node 1 leads, with one client. */
class Scene {
  readonly world = ClusterWorld.ready({ groups: 1 });
  readonly leaders = [1];
  latencies: number[] = [];
  errors = 0;
  #isWaiting = false;
  #keys = 0;

  constructor() {
    this.world.until("node 1 leads", () => this.world.node(1).leads(0));
    this.world.pass(2_000);
  }

  /** Sends one write after another through node 2. */
  run(ms: number): void {
    const { world } = this;
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      if (!this.#isWaiting) this.#write();
      world.pass(STEP_MS);
      const { leader } = world.node(2).group(0);
      if (leader !== 0 && leader !== this.leaders.at(-1)) this.leaders.push(leader);
    }
  }

  /** Lets node 1 run one script after another, with a single turn of its event loop between them. */
  runScripts(scriptMs: number, forMs: number): void {
    const node = this.world.node(1);
    node.cpuShare = 1;
    for (let passed = 0; passed < forMs; passed += scriptMs) {
      node.freeze();
      this.run(scriptMs);
      node.thaw();
      this.world.pass(1);
    }
  }

  /** Lets the nodes run for only 100 ms after each pause. */
  starve(nodes: readonly number[], pauseMs: number, forMs: number): void {
    for (let passed = 0; passed < forMs; passed += pauseMs + 100) {
      for (const id of nodes) this.world.node(id).freeze();
      this.run(pauseMs);
      for (const id of nodes) this.world.node(id).thaw();
      this.run(100);
    }
  }

  health(id: number) {
    return this.world.node(id).core.health;
  }

  get view() {
    const statuses = this.world.up.map(({ core }) => core.status());
    return viewCluster(this.world.node(2).core.status(), statuses);
  }

  /** The nodes that have been degraded at any time. */
  get blamed(): number[] {
    const { nodes } = this.world;
    return nodes
      .filter(({ events }) => events.some(({ kind }) => kind === "health"))
      .map(({ id }) => id);
  }

  #write(): void {
    const { clock } = this.world;
    const startMs = clock.monotonicMs();
    this.#isWaiting = true;
    this.#keys += 1;
    this.world
      .node(2)
      .core.group(0)
      .write(setNx(`key ${this.#keys}`, "me", 60_000), {
        resolve: (reply) => {
          this.#isWaiting = false;
          this.latencies.push(clock.monotonicMs() - startMs);
          if (JSON.stringify(reply) !== JSON.stringify(OK)) this.errors += 1;
        },
      });
  }
}

suite(
  "node health",
  (test) => {
    for (const sick of [1, 3]) {
      test(`a slow disk on node ${sick} is named, and does not harm the clients of another node`, () => {
        for (const fsyncMs of [200, 1_000, 1_900, 2_100, 3_000, 10_000]) {
          const scene = new Scene();
          scene.world.node(sick).disk.ms = fsyncMs;
          scene.run(10_000);
          assert.ok(Math.max(...scene.latencies) < 1_500, `no long gap at ${fsyncMs} ms`);
          scene.latencies = [];
          scene.run(15_000);
          assert.ok(Math.max(...scene.latencies) < 20, `normal latency at ${fsyncMs} ms`);
          assert.equal([scene.errors, scene.blamed], [0, [sick]]);
          assert.equal(scene.leaders, sick === 1 ? [1, 2] : [1]);
          assert.match(
            scene.view.problems[0] ?? "",
            new RegExp(`disk of node ${sick}|node ${sick} .* its disk`),
          );
          assert.is(scene.health(sick).degradation?.isReady, fsyncMs < 2_000);
        }
      });
    }

    test("an idle node notices that its disk has recovered, and leads again after its probation", () => {
      const scene = new Scene();
      const { world } = scene;
      world.node(1).disk.ms = 300;
      world.answered(world.node(1).write(0, setNx("only", "me", 10)));
      world.until("node 2 leads", () => world.node(2).leads(0));
      world.pass(10_000);
      world.node(1).disk.ms = 1;
      world.until("node 1 recovers", () => scene.health(1).degradation === null, 5_000);
      world.pass(9_000);
      assert.ok(world.node(2).leads(0));
      world.until("node 1 leads", () => world.node(1).leads(0), 3_000);
    });

    test("a restarted node leads again only after it has applied its log", () => {
      const scene = new Scene();
      const node = scene.world.node(1);
      node.kill();
      scene.run(2_000);
      node.start();
      const { summary } = node.core.group(0);
      Object.defineProperty(summary, "appliedIndex", { value: 0, configurable: true });
      scene.run(30_000);
      assert.is(scene.leaders.length, 2);
      Reflect.deleteProperty(summary, "appliedIndex");
      scene.run(3_000);
      assert.is(scene.leaders.at(-1), 1);
    });

    test("a node that is cut off from only the leader is not ready until the link returns", () => {
      const scene = new Scene();
      scene.world.cut(1, 3);
      scene.run(12_000);
      assert.match(scene.health(3).unreadiness ?? "", "cannot reach a leader");
      assert.equal([scene.errors, scene.blamed, scene.leaders], [0, [3], [1]]);
      scene.world.heal();
      scene.world.until("node 3 recovers", () => scene.health(3).degradation === null, 5_000);
    });

    test("a leader that waits for a CPU hands over once", () => {
      for (const pauseMs of [100, 200, 350, 500]) {
        const scene = new Scene();
        scene.starve([1], pauseMs, 10_000);
        assert.match(scene.view.problems.join(), "node 1 is degraded: it waits for a CPU");
        scene.latencies = [];
        scene.starve([1], pauseMs, 15_000);
        assert.equal([scene.errors, scene.blamed, scene.leaders], [0, [1], [1, 2]]);
        assert.ok(Math.max(...scene.latencies) < 20, `normal latency at ${pauseMs} ms`);
      }
    });

    test("a leader stays if its work uses up a CPU quota that the next leader would have too", () => {
      const scene = new Scene();
      for (const id of [1, 2, 3]) scene.world.node(id).cpuShare = 0.25;
      for (let round = 0; round < 10; round += 1) {
        const leader = scene.leaders.at(-1) ?? 1;
        scene.starve([leader], 300, 2_000);
      }
      assert.equal([scene.blamed, scene.leaders], [[], [1]]);
    });

    test("a leader that is busy with its own work stays", () => {
      const scene = new Scene();
      scene.world.node(1).cpuShare = 1;
      scene.starve([1], 350, 15_000);
      assert.equal([scene.blamed, scene.leaders], [[], [1]]);
    });

    test("a leader whose scripts delay every commit's callback blames its disk only if that is slow", () => {
      for (const fsyncMs of [5, 200]) {
        const scene = new Scene();
        scene.world.node(1).disk.ms = fsyncMs;
        scene.runScripts(250, 15_000);
        assert.equal([scene.blamed, scene.leaders], fsyncMs === 5 ? [[], [1]] : [[1], [1, 2]]);
      }
    });

    test("nodes whose own work delays every tick do not blame their links", () => {
      for (const steps of [4, 7, 10]) {
        const scene = new Scene();
        const { nodes } = scene.world;
        for (const node of nodes) {
          node.cpuShare = 2 / 3;
          node.freeze();
        }
        for (let step = 0; step < 600; step += 1) {
          // The nodes differ in speed, so their reports drift apart.
          const running = nodes.filter(({ id }) => step % (steps + 2 - id) === 0);
          for (const node of running) node.thaw();
          scene.world.pass(10);
          for (const node of running) node.freeze();
          scene.world.pass(STEP_MS - 10);
        }
        assert.equal(scene.blamed, [], `one tick in ${steps}`);
      }
    });

    test("long work of its own does not count as a loss of contact, but pauses do", () => {
      for (const cpuShare of [1, 0]) {
        const scene = new Scene();
        scene.world.node(3).cpuShare = cpuShare;
        for (let round = 0; round < 2; round += 1) {
          scene.starve([3], 2_000, 1);
          scene.run(5_000);
        }
        assert.is(scene.health(3).repeatedOutages, cpuShare === 1 ? 0 : 2);
      }
    });

    test("with placement, the equally slow hosts of a group are not compared with idle nodes alone", () => {
      const world = balanced(7);
      const hosts = world
        .leader(1)
        .group(1)
        .members.map(({ id }) => world.node(id));
      for (const { disk } of hosts) disk.ms = 500;
      world.answered(world.leader(1).write(1, setNx("key", "me", 1_000)));
      world.pass(8_000);
      assert.equal(
        hosts.map(({ core }) => core.health.degradation),
        [null, null, null],
      );
    });

    test("a single pause of any length degrades no node", () => {
      for (const pauseMs of [500, 2_000, 20_000]) {
        const scene = new Scene();
        scene.starve([1], pauseMs, 1);
        scene.run(6_000);
        assert.equal(scene.blamed, [], `${pauseMs} ms`);
      }
    });

    test("equally slow nodes, a slow majority and distant regions change nothing", () => {
      const faults: Record<string, (scene: Scene) => void> = {
        disks: ({ world }) => world.nodes.forEach(({ disk }) => (disk.ms = 1_000)),
        majority: ({ world }) => [1, 3].forEach((id) => (world.node(id).disk.ms = 1_000)),
        regions: ({ world }) => void (world.linkMs = 150),
        cpus: (scene) => scene.starve([1, 2, 3], 350, 15_000),
      };
      for (const [name, inject] of Object.entries(faults)) {
        const scene = new Scene();
        inject(scene);
        scene.run(15_000);
        assert.equal([scene.errors, scene.blamed, scene.leaders], [0, [], [1]], name);
      }
    });

    test("a node that loses its network for 2 s in every 9 gets no leadership back until the operator asks", () => {
      const scene = new Scene();
      const { world } = scene;
      for (let round = 0; round < 6; round += 1) {
        world.cut(1);
        scene.run(2_000);
        world.heal();
        scene.run(7_000);
      }
      scene.run(30_000);
      assert.equal([scene.errors, scene.leaders.length], [0, 2]);
      assert.match(
        scene.view.warnings.join(),
        /^node 1 has lost contact with all other nodes 6 times/,
      );
      assert.is(scene.view.warnings.length, 1);
      assert.equal(world.answered(world.node(2).admin("paxos.prefer", "node", "1")), OK);
      world.until("node 1 leads", () => world.node(1).leads(0), 3_000);
    });

    test("a node with a full disk is not ready but forwards requests, and is ready again when it is needed", () => {
      const scene = new Scene();
      const { world } = scene;
      world.node(3).disk.failing = "no space left";
      scene.run(4_000);
      assert.match(scene.health(3).unreadiness ?? "", "its disk does not accept writes");
      assert.not.ok(scene.health(3).refusesRequests);
      assert.equal(world.answered(world.node(3).write(0, setNx("forwarded", "me", 1_000))), OK);
      world.node(2).disk.failing = "no space left";
      scene.run(4_000);
      assert.equal(
        [1, 2, 3].map((id) => scene.health(id).unreadiness),
        [null, null, null],
      );
    });

    test("a degraded node refuses no request when the other nodes are slow to answer too", () => {
      const scene = new Scene();
      const { world } = scene;
      world.node(2).disk.failing = "no space left";
      scene.run(5_000);
      for (const id of [1, 3]) world.node(id).disk.stuck = true;
      for (let step = 0; step < 40; step += 1) {
        scene.run(200);
        assert.not.ok(scene.health(2).refusesRequests);
      }
      assert.equal(scene.blamed, [2]);
    });

    test("a node behind a slow link names the link, and refuses requests only if they would time out", () => {
      for (const [delayMs, isReady, refuses] of [
        [800, true, false],
        [3_000, false, false],
        [6_000, false, true],
      ] as const) {
        const scene = new Scene();
        scene.world.inputDelays.set(3, delayMs);
        scene.run(14_000);
        const { degradation, refusesRequests } = scene.health(3);
        assert.match(degradation?.detail ?? "", "its link to node 1");
        assert.equal(
          [degradation?.isReady, refusesRequests, scene.blamed],
          [isReady, refuses, [3]],
        );
        scene.world.inputDelays.clear();
        scene.run(15_000);
        assert.equal([scene.health(3).degradation, scene.health(3).refusesRequests], [null, false]);
      }
    });

    test("a node is not ready while it catches up for a long time", () => {
      const scene = new Scene();
      const { world } = scene;
      world.cut(3);
      for (let key = 0; key < 100; key += 1)
        world.answered(world.node(1).write(0, setNx(`${key}`, "v".repeat(30_000), 600_000)));
      world.limitInput(3, 2);
      world.heal();
      world.until("node 3 is not ready", () => scene.health(3).unreadiness !== null, 8_000);
      world.until("node 3 is ready", () => scene.health(3).unreadiness === null);
      assert.is(world.node(3).group(0).progress.missingEntries, 0);
    });

    test("a hanging disk is logged once, even on a single node", () => {
      const world = ClusterWorld.ready({ groups: 1, nodes: 1 });
      const node = world.node(1);
      node.disk.stuck = true;
      node.write(0, setNx("key", "me", 1_000));
      world.pass(20_000);
      node.disk.release();
      world.pass(5_000);
      const stalls = node.events.filter((event) => event.kind === "disk-stall");
      assert.equal(
        stalls.map(({ isOver }) => isOver),
        [false, true],
      );
    });
  },
  { timeoutMs: 60_000 },
);
