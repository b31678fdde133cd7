/** PAXOS.ABANDON in virtual time. Nodes 1 to 3 host groups 0 and 2, and nodes 4 to 6 host group 1. */
// runner: slow
import * as assert from "uvu/assert";
import type { GroupId } from "../../../src/base/ids.ts";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { Keyspace } from "../../../src/machine/keyspace/keyspace.ts";
import { changeMapOperation } from "../../../src/machine/moves/map-operations.ts";
import { moveOperation } from "../../../src/machine/moves/move-steps.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { acquire, LockAnswer, LockClient } from "../../replica/lock-world.ts";
import { Answer, get } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { HOLD, keysOf, LEADERLESS_MS, LIVE, LOCK, LOST, put, Scene } from "./abandon-scene.ts";
import { Sinks } from "../history/history-sinks.ts";
import { edit, restart, settle } from "../placement/placed-world.ts";
import { SPLIT, SplitWorld } from "../split/split-world.ts";

suite("cluster/abandon", (test) => {
  test("only a group other than 0 that has no leader and no reachable majority can be abandoned", () => {
    const scene = new Scene();
    scene.assertRefused(`0 ${HOLD}`, /^ERR group 0 .* paxlock restore$/);
    scene.assertRefused(`3 ${HOLD}`, /^ERR there is no group 3$/);
    scene.assertRefused(`1 ${HOLD}`, /^ERR group 1 has a leader/);
    scene.assertRefused("1 HOLD -1", /^ERR HOLD /);
    for (const [one, other] of [
      [4, 5],
      [4, 6],
      [5, 6],
    ] as const)
      scene.world.cut(one, other);
    scene.world.pass(LEADERLESS_MS);
    scene.assertRefused(`1 ${HOLD}`, /^ERR a majority of group 1 can be reached \(nodes 4, 5, 6\)/);
    scene.lose(4, 5, 6);
    scene.assertRefused(`1 ${HOLD}`, /^ERR no reachable node has a replica .* add EMPTY/);
    scene.assertRefused("1 EMPTY", /^ERR .* add HOLD /);
    assert.is(scene.progress, "[]");
  });

  test("a cluster in a split rejects the command", () => {
    const splitting = new SplitWorld();
    splitting.awaitStage(1, "planned");
    assert.is(splitting.split(1, `start ${SPLIT}`), "OK");
    assert.match(textOf(splitting.admin(1, `paxos.abandon 1 ${HOLD}`)), /a split is in progress/);
  });

  test("a surviving replica's keys are served after the write freeze, with higher tokens", () => {
    const scene = new Scene();
    const { world } = scene;
    const before = scene.token(LOCK, "old");
    scene.lose(5, 6);

    const reply = scene.abandon(`1 ${HOLD}`);
    scene.awaitSlots();

    assert.is(reply["survivor"], 4);
    assert.match(textOf(reply["lost"] ?? null), /writes that node 4 had not received/);
    assert.match(
      textOf(reply["lost"] ?? null),
      /granted twice .* the write freeze of 1000 milliseconds/,
    );
    world.pass(800);
    assert.match(textOf(scene.run(put(LOCK))), /^TRYAGAIN /);
    assert.is(scene.run(get(LIVE)), "kept");
    assert.match(scene.progress, /"held"/);
    world.pass(1_300);
    assert.is(scene.run(get(LOST)), "kept");
    assert.ok(BigInt(reply["tokens-above"] as string) > before);
    assert.ok(scene.token(LOCK, "new") > BigInt(reply["tokens-above"] as string));
    assert.is(world.node(4).disk.groups[1]?.checkpoint, null);
    assert.is(scene.abandon(`1 ${HOLD}`)["state"], "recovered");
    scene.assertRefused(
      `1 TOKENSABOVE ${2 ** 53 - 2 ** 45}`,
      /already been loaded with TOKENSABOVE .* cannot be raised/,
    );
    for (const node of world.up) restart(node);
    assert.is(scene.run(get(LOST)), "kept");
  });

  test("a survivor that has restarted contributes the entries in its log", () => {
    const scene = new Scene();
    const { world } = scene;
    const { id } = world.leader(1);
    assert.is(scene.run(put(LOCK)), OK);
    scene.kill(4, 5, 6);
    world.node(id).start();
    world.pass(LEADERLESS_MS);

    scene.recover();

    assert.is(scene.run(get(LOCK)), "kept");
  });

  test("a survivor contributes everything before an entry that throws, and no part of that entry [R4]", () => {
    const scene = new Scene();
    const { world } = scene;
    const [, , half = "", poison = "", later = ""] = keysOf(1, 5);
    const survivor = world.leader(1);
    survivor.group(1).requestCheckpoint();
    world.pass(100);
    assert.is(scene.run(put(LOCK)), OK);
    const answers = [half, poison].map((key) => survivor.write(1, put(key)));
    for (const answer of answers) world.answered(answer);
    const token = scene.token(later, "old");
    scene.kill(4, 5, 6);
    const create = Reflect.get(Keyspace.prototype, "create");
    Keyspace.prototype.create = function (...args) {
      create.apply(this, args);
      if (args[1] === poison) throw new TypeError("planted");
    };
    try {
      survivor.start();
      world.pass(LEADERLESS_MS);
      scene.recover();
    } finally {
      Keyspace.prototype.create = create;
    }

    const values = [LOST, LOCK, half, poison].map((key) => scene.run(get(key)));
    assert.equal(values, ["kept", "kept", null, null]);
    assert.ok(scene.token(later, "new") > token);
    const event = survivor.events.find(({ kind }) => kind === "left-out");
    assert.match(JSON.stringify(event), /of group 1, operation 2 of 2 \(set\): planted/);
  });

  test("without a survivor, tokens exceed those of a group that was far ahead, also after a restart", () => {
    const scene = new Scene();
    const { world } = scene;
    const floor = { tokenCounter: 2 ** 40, nextRow: 0, lockVersion: 2 ** 36 };
    const steps: readonly Operation[] = [
      { kind: "abandon-seal", round: 0, groups: [] },
      {
        ...{ kind: "abandon-load", round: 0, slots: "", records: [], replacesPacket: 0 },
        ...{ groups: 3, tenants: [], holdMs: 0, floor },
      },
    ];
    for (const step of steps) world.answered(world.leader(1).write(1, step));
    world.pass(LEADERLESS_MS);
    const before = scene.token(LOCK, "old");
    scene.kill(4, 5, 6);
    for (const node of world.up) restart(node);
    world.pass(2 * LEADERLESS_MS);

    scene.recover(`1 EMPTY ${HOLD}`);

    assert.is(scene.run(get(LOST)), null);
    assert.ok(before % 2n ** 48n > 2n ** 40n);
    assert.ok(scene.token(LOCK, "new") > before);
    assert.ok(world.node(1).core.group(2).summary.lockVersion > floor.lockVersion);
  });

  test("a new leader of group 0 resumes loading the abandoned group, and every key arrives", () => {
    const scene = new Scene();
    const { world } = scene;
    const keys = keysOf(1, 2_500).slice(2);
    const writes = keys.map((key) => world.leader(1).write(1, put(key)));
    world.until("the keys are written", () => writes.every(({ replies }) => replies.length > 0));
    world.pass(500);
    scene.lose(5, 6);
    const loaded = (): number => world.node(1).core.group(2).summary.counts(0).keys;
    scene.abandon(`1 ${HOLD}`);
    world.until("the load has begun", () => loaded() > 1);
    assert.ok(loaded() < keys.length);

    restart(world.leader(0));
    scene.awaitSlots();

    assert.is(loaded(), keys.length + 2);
  });

  test("if the survivor fails, the recovery waits until the operator gives up its keys", () => {
    const scene = new Scene();
    scene.lose(5, 6);
    scene.abandon(`1 ${HOLD}`);
    scene.lose(4);
    assert.match(scene.progress, /"recovering".*the replica on node 4 cannot be read/);

    scene.recover("1 EMPTY");

    assert.is(scene.run(get(LOST)), null);
  });

  test("slots in transit to the lost group return under a write freeze, and moves to that group fail", () => {
    const scene = new Scene();
    const { world } = scene;
    const { text: slots } = KeySlots.of([keySlot(0, LIVE)]);
    const move = { kind: "move", subject: "", slots, counted: slots, to: { group: 1 } } as const;
    scene.kill(4, 5, 6);
    world.answered(world.leader(0).write(0, changeMapOperation(move)));
    world.pass(LEADERLESS_MS);
    assert.is(world.leader(2).core.group(2).summary.ownership.outgoing?.to, 1);

    scene.abandon(`1 EMPTY ${HOLD}`);
    scene.awaitSlots();

    assert.match(textOf(scene.run(get(LIVE))), /^TRYAGAIN /);
    world.pass(2_100);
    assert.is(scene.run(get(LIVE)), "kept");
    assert.is(world.node(1).core.routes.map.moves[0]?.reason, "group 1 was abandoned");
    const again = world.answered(world.leader(0).write(0, changeMapOperation(move)));
    assert.match(textOf(again), /group 1 was abandoned/);
  });

  test("slot move data that the lost group had accepted yields to the survivor's later state", () => {
    const scene = new Scene();
    scene.block(2, "forget");
    scene.leave(LIVE, 2, 1);
    scene.world.pass(200);
    assert.is(scene.run({ kind: "delete", db: 0, keys: [LIVE] }), 1);
    assert.is(scene.run(put(LIVE, "newer")), OK);
    scene.world.pass(500);
    scene.lose(5, 6);

    scene.recover();

    assert.is(scene.run(get(LIVE)), "newer");
  });

  test("a slot that the lost group had accepted and sent on stays with its new owner", () => {
    const scene = new Scene();
    scene.block(2, "forget");
    scene.leave(LIVE, 2, 1);
    scene.world.pass(200);
    scene.leave(LIVE, 1, 0);
    scene.world.pass(200);
    scene.lose(4, 5, 6);

    scene.recover(`1 EMPTY ${HOLD}`);

    assert.is(scene.world.node(1).core.routes.groupOf(0, LIVE), 0);
    assert.is(scene.world.leader(2).core.group(2).summary.ownership.outgoing, null);
  });

  test("slots in transit from the lost group are loaded from the surviving replica, and rejected if they arrive later", () => {
    const scene = new Scene();
    const { world } = scene;
    const unblock = scene.block(0, "enter");
    scene.leave(LOST, 1, 0);
    world.pass(500);
    const packet = world.leader(1).group(1).outgoingPacket();
    scene.lose(5, 6);
    unblock();
    scene.recover();

    const enter = moveOperation({ step: "enter", from: 1, number: 1 }, packet);
    assert.is(world.answered(world.leader(0).write(0, enter)), null);
    for (const id of [5, 6]) world.node(id).start();
    world.pass(2 * LEADERLESS_MS);

    assert.is(scene.run(get(LOST)), "kept");
    scene.awaitSlots();
    for (const { core } of world.up) assert.is(core.replica.find(1), undefined);
  });

  test("a survivor does not vote when a lost node returns during the recovery", () => {
    const scene = new Scene();
    const { world } = scene;
    scene.lose(5, 6);
    scene.abandon(`1 ${HOLD}`);
    for (const id of [1, 2, 3]) world.cut(5, id);
    world.until("node 4 knows", () => world.node(4).core.routes.abandoned.length > 0);

    world.node(5).start();
    world.pass(2 * LEADERLESS_MS);

    assert.not.ok(world.node(5).leads(1));
  });

  test("two lost groups are recovered together, with one jump of the tokens", () => {
    const scene = new Scene();
    edit(scene.world, { kind: "hosts", group: 2, hosts: [3, 5, 6] });
    settle(scene.world);
    scene.lose(5, 6);
    const counterOf = ({ "tokens-above": token }: Readonly<Record<string, Reply>>): bigint =>
      BigInt(token as string) % 2n ** 48n;
    const first = counterOf(scene.abandon(`1 ${HOLD}`));
    scene.world.pass(200);
    assert.match(scene.progress, /waiting for a leader of group 2; if it is lost too/);

    const second = counterOf(scene.abandon(`2 ${HOLD}`));
    scene.recover(`2 ${HOLD}`);

    assert.ok(second - first < 2n ** 23n, "the two jumps do not add up");
    for (const key of [LOST, LIVE]) assert.is(scene.run(get(key)), "kept");
  });

  test("a group that was created on lost nodes, and never had a leader, can be abandoned", () => {
    const scene = new Scene();
    scene.kill(5, 6);
    edit(scene.world, {
      kind: "open",
      hosts: [4, 5, 6].map((id) => ({ id, address: `host:${id}` })),
    });
    scene.world.pass(LEADERLESS_MS);
    scene.abandon(`1 ${HOLD}`);

    scene.recover(`3 EMPTY ${HOLD}`);

    assert.is(scene.run(get(LOST)), "kept");
  });

  test("waits in the lost group end, and a session with bound locks cannot be resumed", () => {
    const scene = new Scene();
    const { world } = scene;
    const client = new LockClient(world.node(1));
    const ask = (key: string, group: GroupId, more: object): LockAnswer => {
      const answer = new LockAnswer();
      const operation = acquire(key, "me", more);
      world.node(1).core.locks.requests.ask(client.session, { group, operation }, answer);
      world.pass(100);
      return answer;
    };
    const id = client.id();
    ask(LOCK, 1, { bind: true, ttlMs: 0 });
    ask(keysOf(2, 2)[1] ?? "", 2, { bind: true, ttlMs: 0 });
    const waiting = ask(LOST, 1, { waitMs: 3_600_000 });
    scene.lose(5, 6);

    scene.assertRefused("1 HOLD 1000", /clients use leases of up to 8000 ms/);
    scene.recover("1 HOLD 1000 FORCEHOLD");
    world.pass(1_000);

    assert.is(waiting.told, "TRYAGAIN");
    assert.is(world.answered(new LockClient(world.node(2)).resume(id)), null);
    client.close();
    world.pass(2_000);
    assert.is(world.node(1).core.locks.cleanups.size, 0);
  });

  test("after a group is abandoned, all keys can be flushed, the history goes on, and the cluster rebalances without the lost nodes", () => {
    const sinks = new Sinks(() => ["main"]);
    const scene = new Scene({ history: sinks.history, timings: { balanceMs: 500 } });
    const { world } = scene;
    scene.lose(5, 6);
    assert.match(textOf(scene.admin("paxos.removenode 5")), /the group has no leader/);
    scene.recover();

    const flushed = new Answer();
    world.node(4).core.everyGroup.send({ kind: "flush", db: 0 }, flushed);
    assert.equal(world.answered(flushed), [OK, OK]);
    assert.is(scene.run(put(LOST)), OK);
    for (const id of [5, 6]) assert.is(scene.admin(`paxos.removenode ${id}`), OK);
    assert.is(scene.admin("paxos.balance on"), OK);
    world.pass(1_000);
    world.until(
      "the cluster is balanced",
      () => world.leader(0).core.balancer.status()?.state === "balanced",
      60_000,
    );

    assert.ok(world.node(4).core.hosted.some(({ summary }) => summary.slots.size > 0));
    const gap = sinks.stored.find(({ untracked }) => untracked === "cluster");
    assert.match(gap?.detail ?? "", /group 1 was abandoned/);
    assert.equal(gap?.loss, { group: 1 });
    assert.is(world.node(1).core.history.status().sinks[0]?.dropped, 1);
    assert.is(sinks.grants("main").filter((key) => key === LOST).length, 3);
  });

  test("[R1] an automatic write freeze is no shorter than the rest of an earlier recovery's freeze", () => {
    const split = new SplitWorld();
    const { world } = split;
    const floor = { tokenCounter: 0, nextRow: 0, lockVersion: 0 };
    const steps: readonly Operation[] = [
      { kind: "abandon-seal", round: 0, groups: [] },
      {
        ...{ kind: "abandon-load", round: 0, slots: "", records: [], replacesPacket: 0 },
        ...{ groups: 2, tenants: [], holdMs: 7_000_000, floor },
      },
    ];
    for (const step of steps) world.answered(world.leader(0).write(0, step));
    for (const id of [5, 6]) world.node(id).kill();
    assert.is(split.record(1, "acl setuser default off"), OK);
    for (const name of ["a", "b", "c"]) split.record(1, `tenant set ${name} note lease 2000`);
    world.pass(LEADERLESS_MS);

    assert.match(textOf(split.admin(1, "paxos.abandon 1")), /"hold-ms",699\d{4}\b/);
  });

  test("[R2] the token floor exceeds the counters of live groups even if another group does not reply", () => {
    const scene = new Scene();
    const { world } = scene;
    scene.lose(4, 5, 6);
    // Group 2 stops replying, so group 0 records no newer counters, as in the first minute after a restore.
    const { core } = world.leader(0);
    core.group(2).read = () => undefined;
    const floor = { tokenCounter: 2 ** 40, nextRow: 0, lockVersion: 0 };
    const steps: readonly Operation[] = [
      { kind: "abandon-seal", round: 0, groups: [] },
      {
        ...{ kind: "abandon-load", round: 0, slots: "", records: [], replacesPacket: 0 },
        ...{ groups: 3, tenants: [], holdMs: 0, floor },
      },
    ];
    for (const step of steps) world.answered(world.leader(0).write(0, step));

    const above = BigInt(scene.abandon(`1 EMPTY ${HOLD}`)["tokens-above"] as string);

    assert.ok(BigInt.asUintN(48, above) >= 2n ** 40n);
  });

  test("the write freeze follows the tenants' lease limits, and a deleted tenant's keys are not loaded", () => {
    const split = new SplitWorld();
    const { world } = split;
    const keys = (name: string): number =>
      world.node(1).core.group(0).summary.counts(split.db(name)).keys;
    assert.ok(keys("a") < 4);
    for (const id of [5, 6]) world.node(id).kill();
    assert.is(split.record(1, "acl setuser default off"), OK);
    for (const line of ["acl deluser user-b", "tenant del b", "tenant del b forget"]) {
      assert.not.ok(isError(split.record(1, line)), line);
    }
    for (const name of ["a", "c"]) split.record(1, `tenant set ${name} note lease 2000`);
    world.pass(LEADERLESS_MS);

    // The existing locks were taken before the lease limits were set, so their longer leases count.
    assert.match(textOf(split.admin(1, "paxos.abandon 1 DRYRUN")), /"hold-ms",3600000\b/);
    split.record(1, "tenant set c note lease 7200000");
    assert.match(textOf(split.admin(1, "paxos.abandon 1 DRYRUN")), /"hold-ms",7200000\b/);
    assert.match(
      textOf(split.admin(1, "paxos.abandon 1 HOLD 3600000")),
      /write freeze is too short/,
    );
    assert.match(textOf(split.admin(1, "paxos.abandon 1 HOLD 2000 FORCEHOLD")), /"hold-ms",2000/);
    world.pass(1_000);

    assert.equal([keys("a"), keys("b")], [4, 0]);
  });
});
