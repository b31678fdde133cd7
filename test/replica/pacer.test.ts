/** Tests when a busy leader waits for the next requests of its clients. */
// runner: slow
import * as assert from "uvu/assert";
import {
  PACED_OPERATIONS_MAX,
  PACED_OPERATIONS_MIN,
} from "../../src/replica/batching/thresholds.ts";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";
import type { TestNode } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { setNx } from "./world.ts";

/** Two links and one disk write. */
const COMMIT_MS = 3;

/** Clients that take new locks on the first leader of group 0. */
class Clients {
  readonly world: ClusterWorld;
  readonly node: TestNode;
  /** The latency of each answered request. */
  readonly latencies: number[] = [];
  sent = 0;
  isStopped = false;

  constructor(groups = 1) {
    this.world = ClusterWorld.ready({ groups });
    this.node = this.world.leader(0);
    this.world.pass(1_000);
  }

  send(answered?: () => void): void {
    const { clock } = this.world;
    const sinceMs = clock.monotonicMs();
    const resolve = (reply: Reply): void => {
      assert.is(reply, OK);
      this.latencies.push(clock.monotonicMs() - sinceMs);
      answered?.();
    };
    this.sent += 1;
    this.node.core.group(0).write(setNx(`k${this.sent}`, "v"), { resolve });
  }

  /** Starts two staggered halves of workers, which send their next request `thinkMs` after each reply. */
  work(workers: number, thinkMs = 1): this {
    const { scheduler } = this.world;
    const next = (): void => {
      if (!this.isStopped) this.send(() => scheduler.after(thinkMs, next));
    };
    for (let half = 0; half < 2; half += 1) {
      for (let worker = 0; worker < workers / 2; worker += 1) next();
      this.world.pass(1);
    }
    this.world.pass(60);
    return this;
  }

  operationsPerEntry(): number {
    const { machine } = this.node.group(0);
    const [answered, applied] = [this.latencies.length, machine.appliedIndex];
    this.world.pass(60);
    return (this.latencies.length - answered) / (machine.appliedIndex - applied);
  }
}

suite("replica/pacer", (test) => {
  test("prompt clients share entries, and wait for little more than one commit", () => {
    const clients = new Clients().work(100);
    const perEntry = clients.operationsPerEntry();
    assert.ok(perEntry >= 90, `${perEntry}`);
    const meanMs = clients.latencies.slice(-1_000).reduce((sum, ms) => sum + ms) / 1_000;
    assert.ok(meanMs < 1.25 * COMMIT_MS, `${meanMs}`);
  });

  test("a leader does not wait under light or heavy load, or if it overlaps its entries", () => {
    for (const [workers, groups] of [
      [PACED_OPERATIONS_MIN - 2, 1],
      [PACED_OPERATIONS_MAX + 2, 1],
      [100, 2],
    ] as const) {
      const perEntry = new Clients(groups).work(workers).operationsPerEntry();
      assert.ok(perEntry <= workers / 2, `${workers} workers: ${perEntry}`);
    }
  });

  test("requests that arrive independently of replies are rarely delayed", () => {
    const clients = new Clients();
    for (let ms = 0; ms < 2_000; ms += 1) {
      for (let count = 0; count < 6; count += 1) clients.send();
      clients.world.pass(1);
    }
    const { latencies } = clients;
    const delayed = latencies.filter((ms) => ms > 2 * COMMIT_MS).length;
    assert.ok(delayed < 0.05 * latencies.length, `${delayed} of ${latencies.length}`);
    assert.ok(Math.max(...latencies) <= 4 * COMMIT_MS);
  });

  test("a request that follows a single burst is not delayed", () => {
    const clients = new Clients();
    for (let count = 0; count < 99; count += 1) clients.send();
    clients.send(() => clients.send());
    clients.world.pass(2 * COMMIT_MS);
    assert.is(clients.latencies.length, 101);
  });

  test("when the other clients leave, only one more request is delayed", () => {
    const clients = new Clients().work(100);
    clients.isStopped = true;
    clients.send(() => clients.send(() => clients.send()));
    clients.world.pass(6 * COMMIT_MS);
    assert.is(clients.latencies.length, clients.sent);
    assert.equal(clients.latencies.slice(-2), [COMMIT_MS, COMMIT_MS]);
  });

  test("a leadership transfer at any point of a wait loses and repeats no request", () => {
    for (let offsetMs = 0; offsetMs < 5; offsetMs += 1) {
      const clients = new Clients().work(40, 2);
      const { world, node } = clients;
      world.pass(offsetMs);
      clients.send();
      assert.ok(node.group(0).handOver(world.follower(0).id));
      node.core.wake(0);
      world.until("another node leads", () => world.ledByAnother(0, node));
      clients.isStopped = true;
      world.until("all requests are answered", () => clients.latencies.length === clients.sent);
    }
  });
});
