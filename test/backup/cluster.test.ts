/** Backups of running clusters, and copies of their survivors: freshness, slot moves, placement and failures. */
// runner: slow
import * as assert from "uvu/assert";
import { buildCopy } from "../../src/backup/build-copy.ts";
import type { ClusterCopy, GroupSnapshot } from "../../src/backup/copy.ts";
import { runSteps, type RestorePort } from "../../src/backup/restore-driver.ts";
import { planRestore } from "../../src/backup/restore-plan.ts";
import { readAllSlots, restoreSteps, type Steps } from "../../src/backup/restore-steps.ts";
import { newerSnapshot, selectSnapshots, survivorSnapshots } from "../../src/backup/survivor.ts";
import { groupOfHashSlot, hashSlot } from "../../src/base/slots/hash-slot.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { KeySlots } from "../../src/base/slots/key-slots.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { BACKUP_IDLE_MS, BACKUPS_OPEN_MAX, MOVES_PAUSE_MS } from "../../src/base/limits.ts";
import { OK } from "../../src/base/reply.ts";
import { CommandFailed, Unavailable } from "../../src/cli/output/complain.ts";
import { incompleteRestore } from "../../src/cluster/status/restore-status.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { moveOperation } from "../../src/machine/moves/move-steps.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { encodeGroupMeta, encodeStateRow } from "../../src/wire/state-codec.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { placedWorld, restart } from "../cluster/placement/placed-world.ts";
import { SplitWorld } from "../cluster/split/split-world.ts";
import type { ClusterOptions } from "../replica/cluster-world.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { newMachine, setNx } from "../replica/world.ts";
import { keyIn } from "../support/moves.ts";
import { suite } from "../support/suite.ts";
import { backupBytes, decodeBackup, keysOf } from "./live-backup.ts";

const LEASE_MS = 3_600_000;

/** Unlike other test clusters, this one has a wall clock that advances. */
function readyWorld(options: ClusterOptions = {}): ClusterWorld {
  const world = ClusterWorld.ready(options);
  const { clock } = world;
  clock.wallMs = () => clock.wall + Math.floor(clock.monotonic);
  return world;
}

/** No policy runs, so an idle group logs nothing, as in releases before 0.10.0. */
const WITHOUT_POLICIES = { timings: { policyMs: 3_600_000 } };

/** Takes locks, each in the initial group of its key, and returns the keys. */
function fill(world: ClusterWorld, count: number, { prefix = "k", node = 1 } = {}): string[] {
  const keys = Array.from({ length: count }, (_, index) => `${prefix}${index}`);
  const answers = keys.map((key) => {
    const group = groupOfHashSlot(hashSlot(key), world.groupCount);
    return world.node(node).write(group, setNx(key, "owner", LEASE_MS));
  });
  for (const answer of answers) assert.is(world.answered(answer), OK);
  return keys.sort();
}

async function backUp(world: ClusterWorld, node: NodeId): Promise<ClusterCopy> {
  return decodeBackup(await backupBytes(world, node));
}

/** Restores the copy into a new cluster, and lets the write freeze pass. */
function restored(copy: ClusterCopy, force: boolean): ClusterWorld {
  const world = readyWorld({ groups: 1 });
  const node = world.node(1);
  const port: RestorePort = {
    readAll: (operation, done) => done([world.answered(node.read(0, operation))]),
    write: (group, operation, done) => done(world.answered(node.write(group, operation))),
    after: (_, task) => task(),
  };
  const run = <Result>(steps: Steps<Result>): Result => {
    const outcomes: unknown[] = [];
    runSteps(port, steps, (outcome) => outcomes.push(outcome));
    return outcomes[0] as Result;
  };
  const checks = { force, forceFreeze: true, forceTokens: true, oldClusterStopped: !force };
  const target = { cluster: "restored", reports: run(readAllSlots()), clocksMs: [] };
  const plan = planRestore(
    copy,
    { holdMs: 1_000, tokensAbove: null, ...checks },
    { target, operatorMs: Math.max(copy.wallMs, Date.UTC(2027, 0, 1)), probes: [] },
  );
  if (plan.kind !== "load") throw new Error(JSON.stringify(plan));
  assert.is(run(restoreSteps(copy, plan)).kind, "restored");
  world.pass(2_000);
  return world;
}

/** Returns the error with which a node rejects every command on the keys of a database, or null. */
function redirectOf(world: ClusterWorld, node: NodeId, db: number): string | null {
  return world.node(node).core.routes.databaseError(db)?.text ?? null;
}

async function failureOf(work: Promise<unknown>): Promise<CommandFailed> {
  const thrown = await work.catch((error: unknown) => error);
  assert.instance(thrown, CommandFailed);
  return thrown as CommandFailed;
}

function machines(groups: number): Parameters<typeof survivorSnapshots>[1] {
  return { newMachine: (id) => newMachine(id, groups), newFrozen: frozenMachines(groups) };
}

function snapshotsOf(world: ClusterWorld, node: NodeId): GroupSnapshot[] {
  const recovery = world.node(node).disk.recovery();
  return survivorSnapshots(recovery, machines(world.groupCount));
}

function copyOf(world: ClusterWorld, snapshots: readonly GroupSnapshot[]): ClusterCopy {
  return buildCopy({ clusterId: "test", foundingGroups: world.groupCount, snapshots }, HASHES);
}

function openViews(world: ClusterWorld): number {
  return world.up.reduce((sum, { disk }) => sum + disk.openViews, 0);
}

function moveAllTo(world: ClusterWorld, group: number): void {
  const { text: slots } = KeySlots.ALL;
  const move = { subject: "all", slots, counted: slots, to: { group } };
  world.answered(world.node(1).write(0, changeMapOperation({ kind: "move", ...move })));
}

suite(
  "backup/cluster",
  (test) => {
    test("a backup has every acknowledged lock and token, and changes no group", async () => {
      const world = readyWorld();
      const keys = fill(world, 90);
      const machines = [0, 1, 2].map((id) => world.leader(id).group(id).machine);
      const indexes = machines.map(({ appliedIndex }) => appliedIndex);
      const startMs = world.clock.wallMs();

      const copy = await backUp(world, 2);

      assert.equal(keysOf(copy), keys);
      assert.is(copy.longestLeaseMs, LEASE_MS);
      assert.is(
        copy.groups.reduce((sum, { tokenCounter }) => sum + tokenCounter, 0),
        keys.length,
      );
      assert.ok(copy.wallMs >= startMs && copy.wallMs <= world.clock.wallMs());
      assert.equal(
        copy.members.map(({ address }) => address),
        ["host:1", "host:2", "host:3"],
      );
      assert.equal(
        machines.map(({ appliedIndex }) => appliedIndex),
        indexes,
      );
      assert.is(openViews(world), 0);
    });

    test("a copy leaves out flushed keys that are still on disk", () => {
      const machine = newMachine();
      const rows = new Map<number, Uint8Array>();
      const step = (...operations: readonly Operation[]): ClusterCopy => {
        const entry = { ...machine.gapEntry(), level: FEATURE_LEVEL, operations };
        machine.apply(entry, machine.appliedIndex + 1);
        const { meta, changed, removed } = machine.checkpoints.take(0);
        assert.equal(removed, []);
        for (const row of changed) rows.set(row.row, encodeStateRow(row));
        const snapshot = {
          ...{ id: 0, appliedIndex: machine.appliedIndex, wallMs: 1 },
          meta: encodeGroupMeta({ machine: meta, members: [] }),
          rows: [...rows].map(([row, bytes]) => ({ row, bytes })),
        };
        return buildCopy({ clusterId: "test", foundingGroups: 1, snapshots: [snapshot] }, HASHES);
      };

      assert.equal(keysOf(step(setNx("old", "owner"))), ["old"]);
      assert.equal(keysOf(step({ kind: "flush", db: 0 }, setNx("new", "owner"))), ["new"]);
    });

    test("a backup omits the keys of a tenant that is newer than its snapshot of group 0", () => {
      const split = new SplitWorld();
      const { world } = split;
      const newest = (): GroupSnapshot[] =>
        world.node(1).core.groups.flatMap(({ id }) => {
          return snapshotsOf(world, world.leader(id).id).filter((snapshot) => snapshot.id === id);
        });
      const [early] = newest();
      split.createTenant(1, "late");
      const key = keyIn("late", 16_000, 16_383);
      assert.is(split.run(1, { ...setNx(key, "owner"), db: split.db("late") }), OK);
      const [first, ...others] = newest();
      assert.ok(early && first);

      assert.ok(keysOf(copyOf(world, [first, ...others])).includes(key));
      assert.not.ok(keysOf(copyOf(world, [early, ...others])).includes(key));
    });

    test("a backup that begins during a leadership transfer continues at the next leader", () => {
      for (const isAskedDirectly of [true, false]) {
        const world = readyWorld({ groups: 1 });
        world.pass(1_000);
        const [leader, next] = [world.leader(0), world.follower(0)];

        const answer = (isAskedDirectly ? leader : next).admin("paxos.backup", "begin");
        // The leader has the request, and a majority has not yet confirmed its read.
        world.until("the read starts", () => leader.group(0).reads.pending.size > 0);
        assert.ok(leader.group(0).handOver(next.id));

        const reply = world.answered(answer);
        assert.ok(Array.isArray(reply), textOf(reply));
        assert.is(next.disk.openViews, 1);
      }
    });

    test("a deposed leader serves no backup", async () => {
      const world = readyWorld({ groups: 1 });
      const old = world.leader(0);
      world.pass(3_000);
      old.suspend();
      world.cut(old.id);
      world.until("another node leads", () => world.ledByAnother(0, old));
      const keys = fill(world, 3, { node: world.leader(0).id });
      old.thaw();

      const failure = await failureOf(backupBytes(world, old.id));

      assert.instance(failure, Unavailable);
      assert.match(failure.message, "group 0 cannot be backed up");
      world.heal();
      world.pass(1_000);
      assert.equal(keysOf(await backUp(world, old.id)), keys);
    });

    test("a node backs up the groups that it does not host, but its directory lacks them", async () => {
      const world = placedWorld();
      const keys = fill(world, 40);

      assert.equal(keysOf(await backUp(world, 1)), keys);

      const partial = copyOf(world, snapshotsOf(world, 1));
      assert.equal(partial.missingGroups, [1]);
      assert.is(partial.missingSlots.text, world.node(1).core.group(1).summary.slots.text);
      assert.equal(keysOf(copyOf(world, snapshotsOf(world, 5))), keys);
    });

    test("each key is in a backup once while slots move, and the move then completes", async () => {
      const world = readyWorld();
      const keys = fill(world, 6_000);
      // With slow checkpoints, slots move while the snapshots are being opened.
      for (const { disk } of world.nodes) disk.ms = 15;
      moveAllTo(world, 1);
      const summaries = (): readonly { sent: number; pausedUntilMs: number }[] =>
        world.node(1).core.groups.map(({ summary }) => summary.ownership);
      world.until("a packet has left", () => summaries().some(({ sent }) => sent > 0));

      const copy = await backUp(world, 3);

      assert.equal(keysOf(copy), keys);
      assert.ok(summaries().every(({ pausedUntilMs }) => pausedUntilMs > 0));
      assert.ok(copy.parts.length > 1, "the backup did not wait for the end of the move");
      world.until(
        "the move is done",
        () => world.node(1).core.routes.map.moves[0]?.state === "done",
      );
      assert.is(openViews(world), 0);
    });

    test("slot moves resume if the node that paused them for a backup dies", () => {
      const world = readyWorld({ groups: 2 });
      // Slots that are sent to a nonexistent group stay in transit, so the backup keeps waiting.
      const step = { step: "leave", slots: "0:0-9", to: 7, move: 0, groups: 2 } as const;
      world.answered(world.node(1).write(0, moveOperation(step)));
      const pausedForMs = (): number => {
        const { time, summary } = world.leader(0).group(0);
        return summary.ownership.pausedUntilMs - time.nowMs();
      };
      const coordinator = world.follower(0);
      coordinator.admin("paxos.backup", "begin");
      world.pass(1_000);
      assert.ok(pausedForMs() > 0);

      coordinator.kill();
      world.pass(2 * MOVES_PAUSE_MS);

      assert.ok(pausedForMs() < 0);
    });

    test("a backup has each key once, even if its snapshots are from different stages of a slot move", () => {
      const world = readyWorld({ groups: 2 });
      const keys = fill(world, 30);
      const { text: slots } = KeySlots.ALL;
      const stages = [snapshotsOf(world, 1)];
      world.node(1).write(0, moveOperation({ step: "leave", slots, to: 1, move: 0, groups: 2 }));
      world.until("the packet is forgotten", () => {
        stages.push(snapshotsOf(world, 1));
        const { sent, outgoing } = world.node(1).group(0).summary.ownership;
        return sent === 1 && outgoing === null;
      });
      const outcomes = new Set<string>();

      for (const [source] of stages) {
        for (const [, target] of stages) {
          assert.ok(source && target);
          const copy = copyOf(world, [source, target]);
          const isLost = copy.missingSlots.size > 0;
          outcomes.add(isLost ? "lost" : copy.parts.map(({ group }) => group).join());
          // Slots are missing only if the source's snapshot is from after the move and the target's from before it.
          if (!isLost) assert.equal(keysOf(copy), keys);
        }
      }

      assert.equal([...outcomes].sort(), ["0,1", "1", "lost"]);
    });

    test("each side of a split backs up its own id and tenants", async () => {
      const split = new SplitWorld();
      split.complete(1);

      const [stayed, left] = [await backUp(split.world, 1), await backUp(split.world, 4)];

      assert.equal([...left.tenants.keys()], ["a"]);
      assert.not.ok(stayed.tenants.has("a"));
      assert.is(left.clusterId, `${stayed.clusterId}-split1`);
    });

    test("[X1] only one side of a split serves the default databases, also after repeated restores", async () => {
      const split = new SplitWorld();
      split.complete(1);
      const redirect = redirectOf(split.world, 4, 0);
      assert.match(redirect ?? "", /^WRONGCLUSTER /);
      const [stayed, left] = [await backUp(split.world, 1), await backUp(split.world, 4)];

      for (const isDrill of [false, true]) {
        const first = restored(left, isDrill);
        const second = restored(await backUp(first, 1), isDrill);
        for (const world of [first, second]) {
          for (const node of [1, 2, 3]) {
            assert.is(redirectOf(world, node, 0), redirect);
            assert.is(redirectOf(world, node, split.db("a")), null);
          }
        }
      }
      assert.is(redirectOf(restored(stayed, false), 1, 0), null);
    });

    test("[R1] a copy from the middle of a split lacks the tenants and users that have left", () => {
      const split = new SplitWorld();
      const { world } = split;
      split.prepare(1);
      assert.is(split.split(1, "commit"), "OK");

      const copy = copyOf(world, snapshotsOf(world, world.leader(0).id));

      assert.is(copy.map.split?.stage, "committed");
      assert.equal([...copy.tenants.keys()].sort(), ["b", "c"]);
      assert.equal([copy.users.has("user-a"), copy.users.has("user-b")], [false, true]);
    });

    test("[R1] [R2] a copy has the token floor, the write freeze and the surviving keys of a group that is being abandoned", () => {
      const world = placedWorld();
      const keys = fill(world, 20);
      world.pass(200);
      const lost = snapshotsOf(world, world.leader(1).id).filter(({ id }) => id === 1);
      for (const id of [4, 5, 6]) world.node(id).kill();
      const floor = { tokenCounter: 2 ** 40, nextRow: 0, lockVersion: 0 };
      const start = { group: 1, survivor: 4, survivorIndex: 0, knownIndex: 0, floor };
      const edit = { kind: "start", holdMs: 2 * LEASE_MS, ...start } as const;
      world.answered(world.leader(0).write(0, { kind: "abandon-change", edit }));
      const first = snapshotsOf(world, world.leader(0).id).filter(({ id }) => id === 0);

      const copy = copyOf(world, first);

      assert.is(Math.max(...copy.counters.map(({ tokenCounter }) => tokenCounter)), 2 ** 40);
      assert.is(copy.longestLeaseMs, 2 * LEASE_MS);
      assert.equal(keysOf(copyOf(world, [...first, ...lost])), keys);
    });

    test("[R1] --bootstrap restore on one node makes all nodes await a restore, also after restarts without it", () => {
      const world = readyWorld({ awaitsRestore: (node, boot) => node === 3 && boot === 1 });
      const states = (): unknown => world.up.map(({ core }) => incompleteRestore(core));
      world.pass(3_000);
      assert.equal(states(), ["awaiting", "awaiting", "awaiting"]);

      for (const node of world.up) restart(node);
      world.pass(3_000);
      assert.equal(states(), ["awaiting", "awaiting", "awaiting"]);
      // A node that has not caught up with group 0 forwards requests.
      for (const key of ["a", "b", "c"]) {
        const answer = world.node(1).write(groupOfHashSlot(hashSlot(key), 3), setNx(key, "owner"));
        assert.match(textOf(world.answered(answer)), /^TRYAGAIN /);
      }

      const floor = { tokenCounter: 0, nextRow: 0, lockVersion: 0 };
      const steps = [
        { name: "begin", floor },
        { name: "finish", holdMs: 1, records: [] },
      ] as const;
      for (const step of steps) {
        const answer = world.node(1).write(0, { kind: "recovery-step", id: "old", step });
        assert.is(world.answered(answer), OK);
      }
      world.pass(200);
      assert.equal(states(), [null, null, null]);
    });

    test("[R1] --bootstrap restore is recorded even if the first start was interrupted", () => {
      const world = new ClusterWorld({ awaitsRestore: (_, boot) => boot <= 2 });

      for (let boot = 2; boot <= 3; boot += 1) {
        for (const node of world.up) restart(node);
        world.pass(5_000);
      }

      for (const { core } of world.up) assert.is(incompleteRestore(core), "awaiting");
    });

    test("--bootstrap restore at a later start makes only that node await a restore", () => {
      const world = readyWorld({ awaitsRestore: (_, boot) => boot > 1 });

      restart(world.node(3));
      world.pass(3_000);

      assert.equal(
        world.up.map(({ core }) => incompleteRestore(core)),
        [null, null, "awaiting"],
      );
    });

    test("--bootstrap restore is ignored with one warning in a cluster that has served writes", () => {
      const world = readyWorld({ awaitsRestore: (_, boot) => boot > 1 });
      fill(world, 3);

      restart(world.node(3));
      world.pass(3_000);

      assert.is(incompleteRestore(world.node(3).core), null);
      assert.is(world.node(3).events.filter(({ kind }) => kind === "restore-ignored").length, 1);
    });

    test("the death of a leader fails a backup for a retry, which succeeds", async () => {
      const world = readyWorld();
      const keys = fill(world, 90);
      const victim = world.leader(1);
      const other = world.up.find((node) => node !== victim)?.id ?? 0;
      let reads = 0;

      const failure = await failureOf(
        backupBytes(world, other, (step) => {
          if (step === "READ" && ++reads === 4) victim.kill();
        }),
      );

      assert.instance(failure, Unavailable);
      assert.match(failure.message, /^reading group \d failed: ERR the link to node/);
      assert.is(openViews(world), 0);
      world.until("every group has a leader", () => world.allLed());
      world.pass(200);
      assert.equal(keysOf(await backUp(world, other)), keys);
    });

    test("a leader whose disk is full fails the backup instead of serving an old checkpoint", async () => {
      const world = readyWorld({ nodes: 1, groups: 1 });
      world.pass(3_000);
      world.node(1).disk.full = "ENOSPC";
      fill(world, 1);

      assert.match((await failureOf(backupBytes(world, 1))).message, "cannot be backed up");
    });

    test("abandoned snapshots are limited, and expire", () => {
      const world = readyWorld({ nodes: 1, groups: 1, timings: { tickMs: 1_000 } });
      const run = (...args: readonly string[]): string =>
        textOf(world.answered(world.node(1).admin("paxos.backup", ...args)));
      for (let count = 0; count <= BACKUPS_OPEN_MAX; count += 1) run("begin");
      assert.is(openViews(world), BACKUPS_OPEN_MAX);
      const first = `1.${world.node(1).core.boot}`;
      assert.match(run("read", `${first}.1`, "0"), "the snapshot is closed");
      assert.match(run("read", `${first}.2`, "1"), "the snapshot is closed");
      assert.match(run("read", "x", "0"), "syntax error");

      world.pass(BACKUP_IDLE_MS + 2_000);

      assert.is(openViews(world), 0);
    });

    test("every node knows the time of the last backup, which is never in the future", () => {
      const world = readyWorld();
      const record = (wallMs: number): readonly number[] => {
        const answer = world.node(2).admin("paxos.backup", "done", String(wallMs));
        assert.is(world.answered(answer), OK);
        world.pass(200);
        return world.up.map(({ core }) => core.status().lastBackupMs ?? 0);
      };
      fill(world, 9);
      world.pass(200);

      assert.equal(record(5), [5, 5, 5]);
      assert.ok(record(9e14).every((wallMs) => wallMs > 5 && wallMs <= world.clock.wallMs()));
    });

    test("a backup works while the cluster is at the level of the previous release", async () => {
      const world = readyWorld({ featureLevels: { 3: LEAST_FEATURE_LEVEL } });
      const keys = fill(world, 20);

      const copy = await backUp(world, 1);

      assert.equal([keysOf(copy), copy.level], [keys, LEAST_FEATURE_LEVEL]);
    });

    test("a copy of a surviving node is dated to the cluster's start if one group has no log entry", () => {
      const world = readyWorld(WITHOUT_POLICIES);
      const startedMs = world.clock.wallMs();
      world.pass(5_000);
      fill(world, 1);
      world.pass(200);

      const { wallMs, groups } = copyOf(world, snapshotsOf(world, 1));

      assert.equal(groups.map(({ appliedIndex }) => appliedIndex).sort(), [0, 0, 1]);
      assert.ok(wallMs <= startedMs && wallMs > startedMs - 5_000, `${startedMs - wallMs} ms`);
    });

    test("[R2] a copy is dated to the cluster's start if an idle group has a checkpoint but no log", () => {
      const world = readyWorld();
      const startedMs = world.clock.wallMs();
      world.pass(5_000);
      const keys = fill(world, 30);
      world.pass(200);
      world.node(1).core.replica.wantCheckpoint(1);
      world.pass(1_000);
      world.node(1).disk.groups[1]?.log.splice(0);

      const copy = copyOf(world, snapshotsOf(world, 1));

      assert.equal(keysOf(copy), keys);
      const { wallMs } = copy;
      assert.ok(wallMs <= startedMs && wallMs > startedMs - 5_000, `${startedMs - wallMs} ms`);
    });

    test("[R2] a failover of an idle group does not make a group without a timestamp look newer", () => {
      const world = readyWorld({ ...WITHOUT_POLICIES, groups: 2 });
      const write = (): unknown => world.answered(world.leader(0).write(0, NO_OP));
      write();
      const writtenMs = world.clock.wallMs();
      // The next leader continues from the group time of the write above.
      world.pass(10_000);
      const next = world.up.find((node) => !node.leads(0))?.id ?? 0;
      assert.is(world.answered(world.node(1).admin("paxos.handover", "0", String(next))), OK);
      write();
      world.pass(200);
      world.node(1).core.replica.wantCheckpoint(0);
      const obsolete = [...(world.node(1).disk.groups[0]?.log ?? [])];
      world.pass(1_000);

      const recovery = world.node(1).disk.recovery();
      const [dated, undated] = survivorSnapshots(recovery, machines(2), obsolete);

      assert.ok((dated?.wallMs ?? 0) > writtenMs + 9_000, `${dated?.wallMs} and ${writtenMs}`);
      const wallMs = undated?.wallMs ?? 0;
      assert.ok(wallMs > 0 && wallMs <= writtenMs, `${wallMs - writtenMs} ms`);
    });

    test("[R1] a lease in an entry after a gap counts for the hold, also beside a newer replica", () => {
      const world = readyWorld({ groups: 1 });
      for (const [key, leaseMs] of Object.entries({ a: 9_000, b: 9_000, long: LEASE_MS }))
        world.answered(world.leader(0).write(0, setNx(key, "owner", leaseMs)));
      world.pass(200);
      world.node(2).disk.groups[0]?.log.splice(-3, 1);
      world.node(3).disk.groups[0]?.log.pop();
      const [gapped, newer] = [2, 3].flatMap((node) => snapshotsOf(world, node));
      assert.ok(gapped && newer && newer.appliedIndex > gapped.appliedIndex);

      for (const snapshot of [gapped, newerSnapshot(gapped, newer), newerSnapshot(newer, gapped)]) {
        const copy = copyOf(world, [snapshot]);
        assert.not.ok(keysOf(copy).includes("long"));
        assert.is(copy.longestLeaseMs, LEASE_MS);
      }
      const [complete] = snapshotsOf(world, 1);
      assert.ok(complete && newerSnapshot(gapped, complete).omission === undefined);
    });

    test("[R1] a lease counts for the hold although a deposed leader has a longer log without it", () => {
      const world = readyWorld({ groups: 1 });
      world.until("node 1 leads", () => world.node(1).leads(0));
      world.cut(1);
      for (let key = 0; key < 12; key += 1) {
        world.node(1).write(0, setNx(`uncommitted ${key}`, "owner", 9_000));
        world.pass(30);
      }
      world.until("another node leads", () => world.node(2).leads(0) || world.node(3).leads(0));
      world.answered(world.node(2).write(0, setNx("long", "owner", LEASE_MS)));
      const args = ["lock.acquire", "delayed", "owner", "9000", "DELAY", "7000"];
      const parsed = machineCommands.parse(args, 0, FEATURE_LEVEL);
      assert.ok(parsed.kind === "operation");
      world.answered(world.node(2).write(0, parsed.operation));

      const replicas = [1, 2, 3].flatMap((node) => snapshotsOf(world, node));
      const copy = buildCopy(
        {
          clusterId: "test",
          foundingGroups: 1,
          ...selectSnapshots(replicas),
        },
        HASHES,
      );

      assert.not.ok(keysOf(copy).includes("long"));
      assert.is(copy.longestLeaseMs, LEASE_MS + 7_000);
      assert.is(copy.longestDelayMs, 7_000);
    });

    test("[R2] the newest replica and its time do not depend on the order of the directories", () => {
      const replica = (appliedIndex: number, wallMs: number): GroupSnapshot => {
        return { id: 1, appliedIndex, wallMs, meta: new Uint8Array(), rows: [] };
      };
      for (const [a, b, expected] of [
        [replica(10, 0), replica(10, 500), replica(10, 500)],
        [replica(10, 100), replica(10, 500), replica(10, 500)],
        [replica(10, 0), replica(7, 500), replica(10, 500)],
        [replica(10, 400), replica(7, 500), replica(10, 400)],
        [replica(10, 0), replica(7, 0), replica(10, 0)],
      ] as const) {
        assert.equal([newerSnapshot(a, b), newerSnapshot(b, a)], [expected, expected]);
      }
    });

    test("a copy of a surviving node includes uncommitted entries, and is dated to when the node was last current", () => {
      const world = readyWorld({ groups: 1 });
      const old = world.leader(0);
      const keys = fill(world, 5);
      world.pass(3_000);
      for (let round = 0; round < 20; round += 1)
        keys.push(...fill(world, 1, { prefix: `r${round}-` }));
      const cutMs = world.clock.wallMs();
      world.cut(old.id);
      world.pass(50);
      old.write(0, setNx("never committed", "owner", LEASE_MS));
      world.pass(50);
      old.kill();

      const copy = copyOf(world, snapshotsOf(world, old.id));

      assert.equal(keysOf(copy), [...keys, "never committed"].sort());
      assert.is(copy.groups[0]?.tokenCounter, keys.length + 1);
      assert.ok(copy.wallMs <= cutMs && copy.wallMs > cutMs - 1_000, `${cutMs - copy.wallMs} ms`);
    });
  },
  { timeoutMs: 120_000 },
);
