/** Holders whose commands wait behind their own pipelines, on three real nodes in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { EXTENSION_MS } from "../../../src/machine/locks/lease-extension.ts";
import { redlock } from "../../../src/machine/script/libraries/redlock.ts";
import { EXTENSIONS_MAX, EXTRA_INPUT_BYTES } from "../../../src/server/admission/look-ahead.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { NODES, SimFleet } from "../../agent/sim-fleet.ts";
import type { AppConnection, Command, Result } from "../../sim/agents/connection.ts";
import { CALL } from "../../sim/script-engine.ts";
import { suite } from "../../support/suite.ts";

const ME = "0123456789abcdef0123456789abcdef";

const LEASE_MS = 10_000;

/** Redlock renews this long before its lease ends. */
const MARGIN_MS = 500;

const [, EXTEND = "", RELEASE = ""] = redlock.scripts.flatMap(({ sources = [] }) => sources);

const words = (line: string): Command => line.split(" ");
const repeat = (count: number, ...lines: string[]): Command[] =>
  Array.from({ length: count }, () => lines.map(words)).flat();

/** The node reads ahead only on connections that use locks. */
const USE_LOCKS = words("SET {b}lock x NX");

/** Each takes over a second on slow disks. None writes to the group of the lock `{a}`. */
const BACKLOGS = {
  transactions: [USE_LOCKS, ...repeat(60, "MULTI", "INCR {b}n", "EXEC")],
  "heavy commands": repeat(12_000, "SET {b}k v GET"),
};

/** A holder's command, and its reply if the lock is still held. */
const UPKEEP: Readonly<Record<string, readonly [Command, Result]>> = {
  "redlock's renewal": [["EVAL", EXTEND, "1", "{a}", ME, String(LEASE_MS)], 1],
  "LOCK.RELEASE": [words(`LOCK.RELEASE {a} ${ME}`), 1],
  "SET IFEQ": [words(`SET {a} ${ME} IFEQ ${ME} PX ${LEASE_MS}`), "OK"],
};

const RENEW = words(`LOCK.RENEW {a} ${ME} ${LEASE_MS}`);

class Scene {
  readonly fleet = new SimFleet("look-ahead", {
    shape: { groups: 2, moves: false, driftPpm: 0, diskUsMost: 200, slowDiskOdds: 0 },
    isUpgraded: true,
  });
  readonly admin = this.fleet.connect(1);
  /** When the lease ends unless it is extended, and when the rival got the lock. */
  endMs = 0;
  takenMs = Infinity;

  constructor() {
    const { routes } = this.fleet.core(1);
    assert.is.not(routes.groupOf(0, "{a}"), routes.groupOf(0, "{b}"));
    for (const { disk } of this.fleet.cluster.nodes) disk.addedUs = 15_000;
  }

  get nowMs(): number {
    return this.fleet.events.nowMs;
  }

  connect(node: NodeId, user = ""): AppConnection {
    const login = user === "" ? null : { user, password: "pw" };
    return this.fleet.startAgent(`agent started at ${this.nowMs}`, [node], login).connect();
  }

  /** Takes the lock, queues a rival and returns shortly before the lease ends. */
  hold(
    holder: AppConnection,
    rival: AppConnection,
    { owner = ME, leaseMs = LEASE_MS, marginMs = MARGIN_MS } = {},
  ): void {
    assert.equal(this.fleet.call(holder, `SET {a} ${owner} NX PX ${leaseMs}`), ["OK"]);
    this.endMs = this.nowMs + leaseMs;
    rival.send([words("LOCK.ACQUIRE {a} rival 60000 WAIT 60000")], ([grant]) => {
      if (Array.isArray(grant)) this.takenMs = this.nowMs;
    });
    this.fleet.pass(leaseMs - marginMs);
  }

  /** Returns the replies, which must come well after the lease would have ended. */
  run(connection: AppConnection, commands: readonly Command[]): readonly Result[] {
    let replies: readonly Result[] = [];
    connection.send(commands, (all) => (replies = all));
    for (let ms = 0; replies.length === 0 && ms < 30_000; ms += 10) this.fleet.pass(10);
    assert.ok(
      this.nowMs > this.endMs + 300,
      `the pipeline ended ${this.nowMs - this.endMs} ms late`,
    );
    return replies;
  }
}

function held(node: NodeId = 3): { scene: Scene; holder: AppConnection } {
  const scene = new Scene();
  const holder = scene.connect(node);
  scene.hold(holder, scene.fleet.connect(2));
  return { scene, holder };
}

function assertExpiredInTime({ takenMs, endMs }: Scene): void {
  assert.ok(takenMs < endMs + 100, `the rival got the lock ${takenMs - endMs} ms late`);
}

suite("server/admission/look-ahead", (test) => {
  for (const [name, backlog] of Object.entries(BACKLOGS)) {
    test(`a renewal that waits behind ${name} keeps its lock and token, on any node`, () => {
      for (const node of NODES) {
        const { scene, holder } = held(node);
        const [token] = scene.fleet.call(scene.admin, "LOCK.TOKEN {a}");
        const replies = scene.run(holder, [...backlog, RENEW, words(`LOCK.TOKEN {a} OWNER ${ME}`)]);
        assert.is(replies.at(-1), token);
        const renewedMs = scene.nowMs;
        scene.fleet.pass(LEASE_MS + 200);
        assert.ok(
          Math.abs(scene.takenMs - renewedMs - LEASE_MS) < 200,
          "the renewal set the lease",
        );
      }
    });
  }

  test("a renewal with a long lease left is previewed only if it keeps waiting", () => {
    const scene = new Scene();
    const holder = scene.connect(3);
    scene.hold(holder, scene.fleet.connect(2), { leaseMs: 12_000, marginMs: 11_900 });
    const core = scene.fleet.core(3);
    const replica = present(core.group(core.routes.groupOf(0, "{a}")).hosted, "it has a replica");
    const preview = replica.leasesKeptBy.bind(replica);
    let firstMs = Infinity;
    replica.leasesKeptBy = (operation) => {
      firstMs = Math.min(firstMs, scene.nowMs);
      return preview(operation);
    };
    const sentMs = scene.nowMs;
    const backlog = [USE_LOCKS, ...repeat(760, "MULTI", "INCR {b}n", "EXEC")];
    const replies = scene.run(holder, [...backlog, words(`SET {a} ${ME} IFEQ ${ME} PX 30000`)]);

    assert.is(replies.at(-1), "OK");
    assert.ok(firstMs - sentMs > 4_000, `previewed after ${firstMs - sentMs} ms`);
  });

  for (const [name, [command, reply]] of Object.entries(UPKEEP)) {
    test(`${name} finds the lock still held after its wait`, () => {
      const { scene, holder } = held();
      assert.equal(scene.run(holder, [...BACKLOGS.transactions, command]).at(-1), reply);
    });
  }

  test("a lease is extended whenever it nears its end during the wait, also more than once", () => {
    for (const terms of [
      { leaseMs: 2_000, marginMs: 1_200 },
      { leaseMs: 2_000, marginMs: 500 },
    ]) {
      const scene = new Scene();
      const holder = scene.connect(3);
      scene.hold(holder, scene.fleet.connect(2), terms);
      const replies = scene.run(holder, [...repeat(100, "MULTI", "INCR {b}n", "EXEC"), RENEW]);
      assert.is.not(replies.at(-1), null);
      assert.is(scene.takenMs, Infinity);
    }
  });

  test("a renewal that its tenant's RATE delays keeps its lock", () => {
    const scene = new Scene();
    const setUp = ["TENANT SET shop RATE 1", "ACL SETUSER shop on >pw ~* +@all tenant=shop"];
    for (const line of setUp) assert.equal(scene.fleet.call(scene.admin, line), ["OK"]);
    const [holder, rival] = [scene.connect(3, "shop"), scene.connect(2, "shop")];
    scene.hold(holder, rival);
    const renewal = ["EVAL", EXTEND, "1", "{a}", ME, String(LEASE_MS)];
    assert.is(scene.run(holder, [...repeat(100, "DEL {b}k"), renewal]).at(-1), 1);
    assert.is(scene.takenMs, Infinity);
  });

  test("more holders than extensions in flight all keep their locks", () => {
    const scene = new Scene();
    const holder = scene.connect(3);
    const keys = Array.from({ length: 2 * EXTENSIONS_MAX + 1 }, (_, index) => `{a}${index}`);
    scene.fleet.call(holder, ...keys.map((key) => `SET ${key} ${ME} NX PX ${LEASE_MS}`));
    scene.endMs = scene.nowMs + LEASE_MS;
    scene.fleet.pass(LEASE_MS - MARGIN_MS);
    const releases = keys.map((key) => words(`LOCK.RELEASE ${key} ${ME}`));
    const replies = scene.run(holder, [...BACKLOGS.transactions, ...releases]);
    assert.equal(new Set(replies.slice(-keys.length)), new Set([1]));
  });

  test("a lease is not extended for a rival, an acquisition, a read or a malformed command", () => {
    const { scene, holder } = held();
    scene.run(holder, [
      ...BACKLOGS.transactions,
      ...repeat(
        1,
        "LOCK.RENEW {a} other 1000",
        `SET {a} ${ME} NX PX 1000`,
        "GET {a}",
        `LOCK.CANCEL {a} ${ME}`,
      ),
      ...repeat(
        1,
        `LOCK.RENEW {a} ${ME}`,
        "EVAL",
        `EVAL x -1 {a} ${ME}`,
        `EVAL x 9 {a} ${ME}`,
        "EVAL x 1 {a} 1000",
      ),
    ]);
    assertExpiredInTime(scene);
  });

  test("a lease is not extended for a command that keeps the TTL, or an unknown script", () => {
    const scene = new Scene();
    const other = scene.connect(3);
    scene.hold(scene.connect(1), scene.fleet.connect(2), { owner: "locked" });
    const lines = [
      "SET {a} x IFEQ locked KEEPTTL",
      "SET {a} locked IFEQ x",
      "DELEX {a} IFNE locked",
    ];
    scene.run(other, [...BACKLOGS.transactions, ...repeat(1, ...lines, "EVAL x 1 {a} locked")]);
    assertExpiredInTime(scene);
  });

  test("a key is not extended for a command that only compares, consumes or replaces its value", () => {
    const { scene, holder } = held();
    const replies = scene.run(holder, [
      ...BACKLOGS.transactions,
      ["EVAL", CALL, "1", "{a}", "DELIFEQ", "{a}", ME],
      ["EVAL", RELEASE, "1", "{a}", ME],
      ...repeat(1, `DELIFEQ {a} ${ME}`, `DELEX {a} IFEQ ${ME}`),
      ...repeat(1, `SET {a} next IFEQ ${ME} PX ${LEASE_MS}`),
    ]);
    assertExpiredInTime(scene);
    assert.equal(replies.slice(-5), [0, 0, 0, 0, null]);
  });

  test("a later check of the key does not hide its renewal", () => {
    const { scene, holder } = held();
    const check = ["EVAL", CALL, "1", "{a}", "EXISTS", "{a}", ME];
    scene.run(holder, [...BACKLOGS.transactions, RENEW, check]);
    assert.is(scene.takenMs, Infinity);
  });

  test("a script that the cluster has cached keeps its lock through EVALSHA", () => {
    const scene = new Scene();
    const holder = scene.connect(3);
    scene.fleet.connect(1).send([["SCRIPT", "LOAD", EXTEND]], () => undefined);
    scene.hold(holder, scene.fleet.connect(2), { owner: "locked" });
    const renewal = ["EVALSHA", HASHES.sha1(EXTEND), "1", "{a}", "locked", String(LEASE_MS)];
    assert.is(scene.run(holder, [...BACKLOGS.transactions, renewal]).at(-1), 1);
  });

  test("an extension ends no later than the renewal's own lease would have", () => {
    const { scene, holder } = held();
    scene.run(holder, [
      ...repeat(2, ...BACKLOGS.transactions.map((command) => command.join(" "))),
      words(`LOCK.RENEW {a} ${ME} ${2 * MARGIN_MS}`),
    ]);
    const lateMs = scene.takenMs - scene.endMs;
    assert.ok(lateMs > MARGIN_MS / 2 && lateMs < MARGIN_MS + 300, `${lateMs} ms`);
  });

  for (const [before, after] of [
    ["SELECT 1", "SELECT 0"],
    ["AUTH other pw", "PING"],
    ["MULTI", "DISCARD"],
  ] as const) {
    test(`a lease is not extended for a renewal after ${before}`, () => {
      const scene = new Scene();
      scene.fleet.call(scene.admin, "ACL SETUSER other on >pw ~{b}* +@all");
      const holder = scene.connect(3);
      scene.hold(holder, scene.fleet.connect(2));
      const renewal = [words(before), RENEW, words(after)];
      scene.run(holder, [...BACKLOGS.transactions, ...renewal]);
      assertExpiredInTime(scene);
    });
  }

  test("a renewal is found once the SELECT before it has run", () => {
    const { scene, holder } = held();
    const selects = [USE_LOCKS, ...repeat(1, "MULTI", "INCR {b}n", "EXEC", "SELECT 1", "SELECT 0")];
    scene.run(holder, [...selects, ...BACKLOGS.transactions, RENEW]);
    assert.is(scene.takenMs, Infinity);
  });

  test("a lease is not extended while the node is paused", () => {
    const { scene, holder } = held();
    const operator = scene.fleet.connect(3);
    operator.send([words("CLIENT PAUSE 1500 WRITE")], () => undefined);
    scene.run(holder, [
      ...repeat(20, "MULTI", "GET {b}n", "EXEC"),
      ...BACKLOGS.transactions,
      RENEW,
    ]);
    assertExpiredInTime(scene);
  });

  test("an extension does not claim a ticket", () => {
    const scene = new Scene();
    const holder = scene.connect(3);
    const call = (line: string): Result => scene.fleet.call(holder, line)[0];
    call("LOCK.ACQUIRE {a} first 60000");
    const ticket = call(`LOCK.ACQUIRE {a} ${ME} 4000 ASYNC`);
    call("LOCK.RELEASE {a} first");
    scene.fleet.pass(1_500);
    const giveUp = repeat(1, `LOCK.CANCEL ${String(ticket)}`, `LOCK.RELEASE {a} ${ME}`);
    assert.is(scene.run(holder, [...BACKLOGS.transactions, ...giveUp]).at(-1), 0);
  });

  test("a withdrawal that waits still releases its lock", () => {
    const scene = new Scene();
    const holder = scene.connect(3);
    scene.fleet.call(holder, `LOCK.ACQUIRE {a} ${ME} 4000 SEQ client 1`);
    scene.fleet.pass(2_400);
    const withdrawal = words(`LOCK.RELEASE {a} ${ME} WITHDRAW SEQ client 2`);
    assert.is(scene.run(holder, [...BACKLOGS.transactions, withdrawal]).at(-1), 1);
  });

  test("connections that have borrowed input and then block share one allowance", () => {
    const scene = new Scene();
    const value = "x".repeat(100_000);
    const pipeline = [
      ...BACKLOGS.transactions,
      ...repeat(1, "BLPOP {b}list 0"),
      ...repeat(100, `SET {b}k ${value}`),
    ];
    for (let count = 0; count < 3; count += 1) {
      scene.connect(3).send(pipeline, () => undefined);
      scene.fleet.pass(3_000);
    }
    const connections = [...scene.fleet.frontEnd(3).server.connections()];
    const excessBytes = connections.reduce((sum, { input }) => sum + input.excessBytes, 0);
    assert.ok(excessBytes > EXTRA_INPUT_BYTES / 2, `${excessBytes} bytes`);
    assert.ok(excessBytes < EXTRA_INPUT_BYTES + 1024 * 1024, `${excessBytes} bytes`);
  });

  test("a lease is not extended for a user who may not renew it", () => {
    for (const rules of ["~{b}* +@all", "~* +@all -@write +incr +eval"]) {
      const scene = new Scene();
      scene.fleet.call(scene.admin, `ACL SETUSER other on >pw ${rules}`);
      const other = scene.connect(3, "other");
      scene.hold(scene.connect(1), scene.fleet.connect(2));
      const script = ["EVAL", EXTEND, "1", "{a}", ME, String(LEASE_MS)];
      scene.run(other, [...BACKLOGS.transactions, RENEW, script]);
      assertExpiredInTime(scene);
    }
  });

  test("a lease is not extended behind a blocking command", () => {
    const { scene, holder } = held();
    scene.run(holder, [words("BLPOP {b}list 2"), RENEW]);
    assertExpiredInTime(scene);
  });

  test("a holder that dies during its wait keeps the lock for one extension", () => {
    const { scene, holder } = held();
    const { leader } = scene.fleet
      .core(1)
      .group(scene.fleet.core(1).routes.groupOf(0, "{a}")).summary;
    assert.is.not(leader, 3, "a failover would extend the lease too");
    holder.send([...repeat(760, "MULTI", "INCR {b}n", "EXEC"), RENEW], () => undefined);
    scene.fleet.pass(300);
    scene.fleet.inject("power-loss", 3, 60_000);
    scene.fleet.pass(2 * EXTENSION_MS.most);
    const lateMs = scene.takenMs - scene.endMs;
    assert.ok(lateMs > MARGIN_MS && lateMs < EXTENSION_MS.most, `${lateMs} ms`);
  });
});
