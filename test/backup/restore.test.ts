/** Restores copies of state machines into other state machines, through the production driver. */
import * as assert from "uvu/assert";
import { buildCopy } from "../../src/backup/build-copy.ts";
import type { ClusterCopy } from "../../src/backup/copy.ts";
import { floorFor, floorToken } from "../../src/backup/counter-floor.ts";
import { freezeFor, longestKnownLease } from "../../src/backup/freeze-time.ts";
import type { RestorePort } from "../../src/backup/restore-driver.ts";
import { runSteps } from "../../src/backup/restore-driver.ts";
import type { RestoreFacts, RestoreOrder, RestorePlan } from "../../src/backup/restore-plan.ts";
import { planRestore } from "../../src/backup/restore-plan.ts";
import type { Failure, RestoreOutcome, Steps } from "../../src/backup/restore-steps.ts";
import { cancelSteps, lengthenSteps, restoreSteps } from "../../src/backup/restore-steps.ts";
import { present } from "../../src/base/assert.ts";
import { keySlot, KeySlots } from "../../src/base/slots/key-slots.ts";
import { DATABASES, FIRST_TENANT_DATABASE, STATE_DATABASES } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { errorReply, OK } from "../../src/base/reply.ts";
import { FEATURES } from "../../src/machine/feature-level.ts";
import { elementOperation } from "../../src/machine/locks/pops/elements.ts";
import { isRecordDatabase } from "../../src/machine/namespace.ts";
import type { Operation } from "../../src/machine/operation.ts";
import type { CounterFloor, LoadedRecord } from "../../src/machine/restore/fields.ts";
import type { RestoreReport } from "../../src/machine/restore/steps.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { encodeGroupMeta, encodeStateRow } from "../../src/wire/state-codec.ts";
import { plan } from "../commands/fakes.ts";
import {
  asking,
  askingAll,
  field,
  permits,
  renewing,
  SHARED,
  textOf,
  WAIT,
  withOptions,
} from "../machine/locks/lock-rig.ts";
import {
  Disk,
  evaluation,
  get,
  increment,
  lock,
  one,
  programCommands,
  set,
} from "../machine/machine-fixture.ts";
import { Group } from "../machine/moves/move-rig.ts";
import { suite } from "../support/suite.ts";

const COPIED_MS = Date.UTC(2027, 0, 1);
const NOW_MS = COPIED_MS + 1_000;
const HOLD_MS = 5_000;
const LONG = { ttlMs: 60_000 } as const;
const HELD = /^TRYAGAIN the keys were recovered, and are unavailable for another (\d+) ms/;

function cluster(groups = 1, options: ConstructorParameters<typeof Group>[1] = {}): Group[] {
  const all = { groups, commands: programCommands, ...options };
  return Array.from({ length: groups }, (_, id) => new Group(id, all));
}

function single(): Group {
  return present(cluster()[0], "there is one group");
}

function ownerOf(groups: readonly Group[], key: string, db = 0): Group {
  const owns = ({ machine }: Group): boolean =>
    machine.inspect.ownership.slots.has(keySlot(db, key));
  return present(groups.find(owns), "the key has a group");
}

function operationOf(line: string): Operation {
  const planned = plan(line);
  if (planned.kind === "element-wait") return elementOperation(planned.operation, null);
  if (planned.kind !== "operation") throw new Error(`${line} is not one operation`);
  return planned.operation;
}

/** Takes the group's first checkpoint. */
function copyOf({ machine, wallMs }: Group): ClusterCopy {
  const { meta, changed } = machine.checkpoints.take();
  const rows = changed.map((row) => ({ row: row.row, bytes: encodeStateRow(row) }));
  const snapshot = { id: 0, appliedIndex: machine.appliedIndex, wallMs, rows };
  const snapshots = [{ ...snapshot, meta: encodeGroupMeta({ machine: meta, members: [] }) }];
  return buildCopy({ clusterId: "old", foundingGroups: 1, snapshots }, HASHES);
}

function floorOf(copy: Pick<ClusterCopy, "counters">, ageMs: number): CounterFloor {
  const floor = floorFor(copy.counters, { nowMs: COPIED_MS + ageMs, copiedMs: COPIED_MS }, null);
  if (typeof floor === "string") throw new Error(floor);
  return floor;
}

/** Delivers a write of the restore by calling `apply`. A test can skip or repeat the call, or replace the reply. */
type Deliver = (apply: () => Reply) => Reply;

function run<Result>(
  groups: readonly Group[],
  steps: Steps<Result>,
  deliver: Deliver = (apply) => apply(),
  // A leader writes an empty entry to raise the feature level of an idle group.
  pause = (): void => groups.forEach((group) => group.apply()),
): Result | Failure {
  const port: RestorePort = {
    readAll: (operation, done) => done(groups.map((group) => group.read(operation))),
    write: (id, operation, done) =>
      done(deliver(() => present(groups[id], "the group exists").apply(operation))),
    after: (_, task) => {
      pause();
      task();
    },
  };
  const outcomes: (Result | Failure)[] = [];
  runSteps(port, steps, (end) => outcomes.push(end));
  assert.is(outcomes.length, 1);
  return present(outcomes[0], "the steps have ended");
}

function restore(
  copy: ClusterCopy,
  groups: readonly Group[],
  options: { ageMs?: number; holdMs?: number; deliver?: Deliver } = {},
): RestoreOutcome {
  const { ageMs = 1_000, holdMs = HOLD_MS, deliver } = options;
  const terms = { holdMs, floor: floorOf(copy, ageMs), replaces: [copy.clusterId] };
  return run(groups, restoreSteps(copy, terms), deliver);
}

function stoppingAfter(limit: number): Deliver {
  let writes = 0;
  return (apply) => ((writes += 1) > limit ? errorReply("ERR stopped") : apply());
}

function setUser(name: string): Operation {
  return { kind: "command", db: 0, args: ["acl", "setuser", name, "on"], keys: [], write: true };
}

/** Plans a restore into cluster `new`, one second after the copy. */
function planOf(
  copy: ClusterCopy,
  groups: readonly Group[],
  changes: Partial<RestoreOrder & RestoreFacts["target"] & Omit<RestoreFacts, "target">> = {},
): RestorePlan {
  const read = (group: Group): RestoreReport =>
    JSON.parse(group.read({ kind: "recovery-read" }) as string) as RestoreReport;
  const all = {
    ...{ holdMs: HOLD_MS, tokensAbove: null, force: false, forceFreeze: false, forceTokens: false },
    ...{ oldClusterStopped: false, cluster: "new", probes: [] },
    ...{ reports: groups.map(read), operatorMs: NOW_MS, clocksMs: [NOW_MS], ...changes },
  };
  return planRestore({ ...copy, wallMs: COPIED_MS, countersMs: COPIED_MS }, all, {
    ...all,
    target: all,
  });
}

function verdictOf(planned: RestorePlan): string {
  return planned.kind === "refused" ? `${planned.check}: ${planned.reason}` : planned.kind;
}

function tokenOf(grant: Reply): bigint {
  assert.ok(Array.isArray(grant), textOf(grant));
  return BigInt((grant as readonly string[])[0] ?? "");
}

function reasonOf(outcome: RestoreOutcome): string {
  return "reason" in outcome ? outcome.reason : outcome.kind;
}

function step(id: string, records: readonly LoadedRecord[]): Operation {
  return { kind: "recovery-step", id, step: { name: "load", records } };
}

/** Returns a group that has finished a restore of one long lock `k` of owner `x`. */
function restored(): Group {
  const [old, fresh] = [single(), single()];
  old.acquire("k", "x", LONG);
  assert.equal(restore(copyOf(old), [fresh]), { kind: "restored", keys: 1 });
  return fresh;
}

suite("backup/restore", (test) => {
  test("a copy with records of a newer feature level waits for that level, or changes nothing", () => {
    const level = FEATURES.keyedDigests - 1;
    for (const write of [
      operationOf("SET session a"),
      { kind: "history-secret", secret: "s" } as const,
    ]) {
      const old = single();
      old.apply(write);
      const copy = copyOf(old);
      const groups = cluster(2, { level });
      for (const group of groups) group.apply();
      const deliver = (): Reply => assert.unreachable("a step was written") ?? null;

      assert.match(
        verdictOf(planOf(copy, groups)),
        /^target: the copy needs feature level 19, .* 18/,
      );
      assert.is(restore(copy, groups, { deliver }).kind, "refused");

      const steps = restoreSteps(copy, {
        holdMs: HOLD_MS,
        floor: floorOf(copy, 1_000),
        replaces: [],
      });
      const rising = [...groups];
      const pause = (): void =>
        void Object.assign(rising.pop() ?? single(), { level: level + 1 }).apply();
      assert.is(run(groups, steps, undefined, pause).kind, "restored");
    }
  });

  test("a copy without such records is restored at once into a cluster of the previous level", () => {
    const old = single();
    old.apply(operationOf("SET lock a NX"));
    const groups = cluster(1, { level: FEATURES.keyedDigests - 1 });

    assert.equal(restore(copyOf(old), groups), { kind: "restored", keys: 1 });
  });

  test("hash fields keep their TTLs and count for the freeze, unless they expire within it", () => {
    const [old, target] = [single(), single()];
    old.apply(operationOf("HSETEX h PX 60000 FIELDS 1 long a"));
    old.pass(10_000).apply(operationOf("HSET h data 1"));
    for (const key of ["h", "gone"])
      old.apply(operationOf(`HSETEX ${key} PX 100 FIELDS 1 short b`));
    const copy = copyOf(old);

    restore(copy, [target]);
    target.after(HOLD_MS + 1_000);

    assert.equal([longestKnownLease(copy), old.machine.inspect.longestLease()], [60_000, 60_000]);
    assert.equal(target.read(operationOf("HPTTL h FIELDS 3 long data short")), [44_000, -1, -2]);
    assert.is(target.read(operationOf("EXISTS gone")), 0);
    assert.ok(target.token("h") > old.token("h"));
    assert.equal(target.after(44_001).read(operationOf("HKEYS h")), ["data"]);
  });

  test("[R1] every way to obtain, confirm or extend a lock is rejected until the write freeze has ended", () => {
    const fresh = restored();
    const script = evaluation({ steps: [lock("undeclared", "y", 100)], end: "done" });
    const attempts: Operation[] = [
      ...[asking("free", "y"), asking("k", "y", WAIT), asking("k", "x"), lock("free", "y", 100)],
      ...[askingAll(["a", "b"], "y"), renewing("k", "x", 90_000), get("k"), one("lock-token", "k")],
      { ...lock("vote", "y", 100), db: DATABASES },
      ...["HSET h y 1", "ZADD z 1 y", "BLPOP list 1", "PEXPIRE k 90000"].map(operationOf),
      { kind: "lock-list", db: 0, cursor: 0, count: 10, match: null, owner: "x", which: "all" },
      { kind: "transaction", watched: [], operations: [lock("free", "y", 100)] },
      script,
    ];

    fresh.pass(HOLD_MS);
    for (const attempt of attempts) {
      assert.is(HELD.exec(textOf(fresh.apply(attempt)))?.[1], "1", attempt.kind);
    }
    const inTransaction = fresh.apply({ kind: "transaction", watched: [], operations: [script] });
    const readOnly = evaluation({ steps: [get("k")], end: "done" }, { readOnly: true });

    assert.match(textOf(inTransaction), /^EXECABORT.*unavailable for another/);
    assert.match(textOf(fresh.read(readOnly)), HELD);
    assert.is(fresh.machine.inspect.counts(0).keys, 1);
    assert.is(fresh.pass(1).read(get("k")), "x");
    assert.equal(fresh.apply(lock("free", "y", 100)), OK);
  });

  test("[R1] the write freeze survives a checkpoint, and its end is a deadline that the leader logs", () => {
    const fresh = restored();
    const disk = new Disk();
    disk.write(fresh.machine);
    const machine = disk.restore(fresh.options);

    assert.is(machine.digest(), fresh.machine.digest());
    assert.match(textOf(machine.read(get("k"), fresh)), HELD);
    assert.is(machine.inspect.nextDeadlineMs(), fresh.nowMs + HOLD_MS);
    assert.is(fresh.after(HOLD_MS + 1).machine.inspect.restoreState.isActive, false);
  });

  test("[R1] [R2] the write freeze and the token floor travel with moved slots", () => {
    const fresh = restored();
    const added = new Group(1, { commands: programCommands });

    fresh.pass(1_000).move(added);

    assert.match(textOf(added.pass(HOLD_MS - 1_000).acquire("free", "y")), HELD);
    const token = tokenOf(added.pass(1_002).acquire("free", "y"));
    assert.ok(token > added.token("k") && token < 2n ** 53n);
  });

  test("[R2] a restored owner that repeats its request gets a token above all old ones", () => {
    const old = single();
    old.acquire("k", "x", LONG);
    const copy = copyOf(old);
    old.release("k", "x");
    const latest = tokenOf(old.acquire("k", "y"));
    const ticket = old.acquire("k", "z", { ...WAIT, async: true }) as number;
    const fresh = single();

    restore(copy, [fresh]);
    fresh.after(HOLD_MS + 1);

    assert.ok(tokenOf(fresh.acquire("k", "x")) > latest);
    assert.ok((fresh.acquire("k", "w", { ...WAIT, async: true }) as number) > ticket);
    assert.ok(fresh.machine.inspect.lockVersion > old.machine.inspect.lockVersion);
  });

  test("a restored cluster does not inherit a hold of the feature level", () => {
    const [old, fresh] = [single(), single()];
    old.acquire("k", "x", LONG);
    const level = old.apply({ kind: "level-hold", isHeld: true });

    assert.equal(restore(copyOf(old), [fresh]), { kind: "restored", keys: 1 });

    assert.equal([old.machine.inspect.heldLevel, fresh.machine.inspect.heldLevel], [level, 0]);
  });

  test("[R2] tokens increase through a restore of a restored cluster, and a later restore of the first copy", () => {
    const old = single();
    old.acquire("k", "x");
    const copy = copyOf(old);
    const grantAfter = (from: ClusterCopy, ageMs: number, fresh = single()): [Group, bigint] => {
      restore(from, [fresh], { ageMs });
      return [fresh, tokenOf(fresh.after(HOLD_MS + 1).acquire("k", "y"))];
    };

    const [first, one] = grantAfter(copy, 1_000);
    const [, two] = grantAfter(copyOf(first), 1_000);
    const [, three] = grantAfter(copy, 1_000 + HOLD_MS + 1_000);

    assert.ok(one < two && two < three, `${one} ${two} ${three}`);
  });

  test("keys, holders and options reach the groups of a larger cluster; state of connections does not", () => {
    const old = single();
    old.apply(set("endless", "x"), increment("count", 7), lock("short", "x", HOLD_MS));
    old.apply(...["HSET h x 1", "PEXPIRE h 60000", "RPUSH list a b"].map(operationOf));
    old.apply(
      { ...lock("vote", "x", 60_000), db: DATABASES },
      withOptions("idle", { maxTtlMs: 9 }),
    );
    for (const _ of [1, 2]) old.acquire("nested", "x", { ...LONG, reentrant: true });
    old.acquire("nested", "waiter", WAIT);
    for (const owner of ["a", "b"]) old.acquire("pool", owner, { ...LONG, ...permits(2, 5) });
    old.acquire("read", "a", { ...LONG, ...SHARED });
    old.acquire("read", "bound", { ...SHARED, ttlMs: 0, bind: true });
    old.acquire("bound", "x", { ttlMs: 0, bind: true });
    const groups = cluster(3);
    const at = (key: string): Group => ownerOf(groups, key);
    const copy = copyOf(old);

    assert.equal(restore(copy, groups), { kind: "restored", keys: 7 });
    for (const group of groups) group.after(HOLD_MS + 1);

    const floor = BigInt(floorToken(floorOf(copy, 1_000)));
    const who = ["endless", "h", "nested", "pool", "read", "short", "bound"].map((key) =>
      at(key).who(key).replace(" < ", ""),
    );
    assert.equal(who, ["x", "x", "x", "a+b", "a", "", ""]);
    for (const key of ["endless", "h", "nested"]) assert.ok(at(key).token(key) > floor, key);
    assert.is(at("count").read(get("count")), "7");
    assert.is(at("count").read(one("lock-token", "count")), null);
    assert.equal(at("list").read(operationOf("LRANGE list 0 -1")), ["a", "b"]);
    assert.is(at("vote").read(get("vote", DATABASES)), null);
    assert.is(at("pool").acquire("pool", "c", permits(2, 5)), null);
    assert.match(textOf(at("idle").acquire("idle", "c")), /MAXTTL/i);
    at("nested").release("nested", "x");
    const [holder = null] = at("nested").info("nested", "holders") as readonly Reply[];
    assert.is(field(holder, "owner"), "x");
    for (const group of groups) {
      const disk = new Disk();
      disk.write(group.machine);
      assert.is(disk.restore(group.options).digest(), group.machine.digest());
    }
  });

  test("tenants and scripts reach every group, and a user of the new cluster is not overwritten", () => {
    const db = FIRST_TENANT_DATABASE;
    const user = (name: string, state: string): LoadedRecord => ({
      ...{ type: "user", name, fields: ["state", state] },
    });
    const old = single();
    const floor = { tokenCounter: 0, nextRow: 0, lockVersion: 0 };
    old.apply({ kind: "recovery-step", id: "setup", step: { name: "begin", floor } });
    old.apply(
      step("setup", [
        { type: "tenant", name: "shop", fields: ["database", String(db), "id", "1", "locks", "1"] },
        ...["a", "b"].map((key) => ({ type: "data", db, key, value: "1", ttlMs: 0 }) as const),
        ...["default", "app", "admin"].map((name) => user(name, "off")),
        { type: "script", owner: 0, body: "{}" },
      ]),
      { kind: "recovery-step", id: "setup", step: { name: "finish", holdMs: 0, records: [] } },
    );
    const groups = cluster(2);
    const [first] = groups as [Group];
    const args = ["acl", "setuser", "admin", "on"];
    first.apply({ kind: "command", db: 0, args, keys: [], write: true });

    assert.equal(restore(copyOf(old), groups), { kind: "restored", keys: 2 });

    const states = ["default", "app", "admin"].map((name) => first.machine.inspect.user(name));
    assert.equal(
      states.map((record) => record?.get("state")),
      ["off", "off", "on"],
    );
    for (const { machine } of groups) {
      assert.is(machine.inspect.tenant("shop")?.get("groups"), "2");
      assert.ok(machine.inspect.hasScript(HASHES.sha1("{}")));
    }
  });

  test("a restore that is interrupted at any step keeps group 0 closed, and the next run completes it", () => {
    const old = single();
    const keys = ["a", "b", "c", "d"];
    for (const key of keys) old.acquire(key, "x", LONG);
    const copy = copyOf(old);
    for (let limit = 1; ; limit += 1) {
      const groups = cluster(2);
      const deliver = stoppingAfter(limit);
      if (restore(copy, groups, { deliver }).kind === "restored") {
        assert.is(limit, 6);
        return;
      }
      const [first] = groups as [Group];
      assert.is(first.after(60_000).machine.inspect.restoreState.restoreStage, "loading");
      assert.is(first.leave(new Group(2)), null);

      assert.is(restore(copy, groups, { holdMs: 2 * HOLD_MS }).kind, "restored");

      for (const group of groups) group.after(2 * HOLD_MS);
      for (const key of keys) assert.match(textOf(ownerOf(groups, key).read(get(key))), HELD);
      const second = present(groups[1], "there are two groups");
      assert.ok(second.machine.inspect.counts(0).keys > 0);
    }
  });

  test("steps whose outcome is unknown are repeated without effect", () => {
    const old = single();
    old.acquire("pool", "a", { ...LONG, ...permits(2, 5) });
    const fresh = single();
    let writes = 0;
    const deliver = (apply: () => Reply): Reply => {
      const reply = apply();
      return (writes += 1) % 2 === 1 ? errorReply("UNKNOWN no reply") : reply;
    };

    assert.is(restore(copyOf(old), [fresh], { deliver }).kind, "restored");

    assert.is(fresh.after(HOLD_MS + 1).who("pool"), "a < ");
    tokenOf(fresh.acquire("pool", "b", permits(3, 5)));
  });

  test("a restore does not change a cluster that has data, the same backup or part of another backup", () => {
    const [old, other] = [single(), single()];
    old.acquire("k", "x", LONG);
    const [copy, otherCopy] = [copyOf(old), copyOf(other)];
    const used = cluster(2);
    ownerOf(used, "a").apply(set("a", "mine"));
    const [done, partial] = [single(), single()];
    restore(copy, [done]);
    restore(otherCopy, [partial], { deliver: stoppingAfter(1) });
    const digests = (): string[] => [...used, done, partial].map(({ machine }) => machine.digest());
    const before = digests();

    assert.match(reasonOf(restore(copy, used)), /has data/);
    assert.match(reasonOf(restore(copy, [done])), /already-restored/);
    assert.match(reasonOf(restore(copy, [partial])), /different backup/);

    assert.equal(digests(), before);
  });

  test("a copy that exceeds the memory limit, and an invalid record, are rejected", () => {
    const old = single();
    for (let index = 0; index < 100; index += 1) old.apply(set(`k${index}`, "v".repeat(1_000)));
    const [small] = cluster(1, { stateBytesMax: 50_000 }) as [Group];

    assert.match(reasonOf(restore(copyOf(old), [small])), /^OOM/);
    assert.ok(small.machine.inspect.stateBytes <= 50_000);

    const id = small.machine.inspect.restoreState.loading?.id ?? "";
    const invalid: LoadedRecord[] = [
      { type: "collection", db: 0, key: "h", content: "hash", texts: ["odd"], ttlMs: 0 },
      { type: "holders", db: 0, key: "s", mode: "permits", limit: 0, holders: [] },
      { type: "lock", db: DATABASES, key: "vote", value: "x", ttlMs: 5, client: "" },
      { type: "tenant", name: "t", fields: ["database", "0"] },
      { type: "user", name: "u", fields: [] },
    ];
    for (const record of invalid) assert.match(textOf(small.apply(step(id, [record]))), /invalid/);
  });

  test("[R1] the longest known lease includes a running lock delay or write freeze, also of slots in transit", () => {
    const leaseOf = (group: Group): number => longestKnownLease(copyOf(group));
    const [held, sending, delayed] = [single(), single(), single()];
    for (const group of [held, sending]) restore(copyOf(single()), [group]);
    sending.leave(new Group(1));
    delayed.acquire("k", "x", { ttlMs: 10, delayMs: 9_000 });

    assert.is(leaseOf(held.after(1_000)), HOLD_MS - 1_000);
    assert.is(leaseOf(sending.after(HOLD_MS + 1)), HOLD_MS);
    assert.ok(leaseOf(delayed.after(11)) > 8_000);
  });

  test("[R1] a group that awaits a restore grants nothing and keeps its slots until the write freeze has ended", () => {
    const fresh = single();
    const awaiting: Operation = { kind: "recovery-step", id: "", step: { name: "await" } };
    fresh.apply(awaiting);
    const disk = new Disk();
    disk.write(fresh.machine);

    assert.match(textOf(disk.restore(fresh.options).read(get("k"), fresh)), /^TRYAGAIN /);
    assert.is(fresh.leave(new Group(1)), null);
    assert.is(restore(copyOf(single()), [fresh]).kind, "restored");
    fresh.after(HOLD_MS + 1).apply(awaiting);
    assert.equal(fresh.apply(lock("k", "x", 100)), OK);
    assert.is(fresh.machine.inspect.restoreState.isActive, false);
  });

  test("a group that awaits a restore stores the released field isAwaited", () => {
    const fresh = single();
    fresh.apply({ kind: "recovery-step", id: "", step: { name: "await" } });

    assert.is(
      fresh.machine.inspect.document("recovery"),
      '{"isAwaited":true,"loading":null,"finished":null,"holds":[]}',
    );
  });

  test("the data of a cluster whose restore has not completed cannot be restored from", () => {
    const [awaiting, loading] = [single(), single()];
    awaiting.apply({ kind: "recovery-step", id: "", step: { name: "await" } });
    restore(copyOf(single()), [loading], { deliver: stoppingAfter(1) });

    for (const group of [awaiting, loading]) {
      assert.throws(() => copyOf(group), /restore had not completed/);
    }
  });

  test("[R1] the length of the write freeze is automatic only if every client's lease is limited", () => {
    const record = (fields: Record<string, string>): ReadonlyMap<string, string> =>
      new Map(Object.entries(fields));
    const tenants = new Map([["shop", record({ lease: "30000" })]]);
    const users = new Map([
      ["default", record({ state: "off", access: "~* +@all" })],
      ["admin", record({ state: "on", access: "%R~* +@admin" })],
      ["app", record({ state: "on", access: "~* +@all", tenant: "34 shop" })],
    ]);
    const limited = { tenants, users, longestLeaseMs: 9_000, longestDelayMs: 0 };
    const hold = (changes: Partial<typeof limited>): string =>
      String(freezeFor({ ...limited, ...changes }, null));

    assert.is(hold({}), "30000");
    assert.is(hold({ longestDelayMs: 5_000 }), "35000");
    assert.is(freezeFor(limited, 7), 7);
    assert.match(hold({ users: new Map() }), /user default may take locks.*--hold 30s/);
    assert.match(hold({ tenants: new Map([["t", record({})]]) }), /t has no LEASE.*--hold 9s/);
    assert.match(hold({ tenants: new Map(), longestLeaseMs: 0 }), /no lease to go by/);
  });

  test("[R3] a restore refuses a cluster that has served a write", () => {
    const copy = copyOf(single());
    const begin = { name: "begin", floor: floorOf(copy, 1_000) } as const;
    const used = single();
    used.apply(lock("k", "x", 100));
    used.after(101).apply(setUser("admin"));

    assert.match(reasonOf(restore(copy, [used])), /has served writes/);
    assert.match(textOf(used.apply({ kind: "recovery-step", id: "x", step: begin })), /served/);
    used.apply({ kind: "recovery-step", id: "", step: { name: "await" } });
    assert.equal(used.apply(lock("k", "x", 100)), OK);
    assert.match(reasonOf(restore(copy, [restored()])), /has served writes/);
  });

  test("[R3] a restore that a racing client makes fail leaves every group open, with its own tokens", () => {
    const copy = copyOf(single());
    for (const key of ["a", "b"]) {
      const groups = cluster(2);
      const deliver: Deliver = (apply) => {
        ownerOf(groups, key).apply(lock(key, "x", 60_000));
        return apply();
      };

      assert.is(restore(copy, groups, { deliver }).kind, "refused");

      for (const other of ["a", "b"]) ownerOf(groups, other).apply(lock(other, "x", 60_000));
      assert.equal(
        ["a", "b"].map((one) => ownerOf(groups, one).token(one)),
        [1n, 1n],
      );
    }
  });

  test("a restore can be cancelled at any step, and its late steps do not disturb the next one", () => {
    const old = single();
    old.apply(setUser("app"), withOptions("idle", { maxTtlMs: 9 }));
    for (const key of ["a", "b"]) old.acquire(key, "x", LONG);
    const copy = copyOf(old);
    for (let limit = 1; ; limit += 1) {
      const groups = cluster(2);
      const [first] = groups as [Group];
      first.apply(setUser("admin"));
      const late: (() => Reply)[] = [];
      const stop = stoppingAfter(limit);
      const deliver: Deliver = (apply) => (late.push(apply), stop(apply));
      if (restore(copy, groups, { deliver }).kind === "restored") {
        assert.is(limit, 7);
        assert.equal(run(groups, cancelSteps()), { kind: "cancelled", ids: [] });
        return;
      }

      restore(copy, groups, { ageMs: 2_000, deliver: stoppingAfter(Math.min(limit, 2)) });
      run(groups, cancelSteps(), stoppingAfter(1));
      assert.is(run(groups, cancelSteps()).kind, "cancelled");

      assert.is(first.machine.inspect.user("app"), null);
      assert.ok(first.machine.inspect.user("admin"));
      for (const group of groups) {
        assert.is(group.machine.inspect.counts(0).keys, 0);
        assert.is(group.machine.inspect.restoreState.restoreStage, "none");
        const disk = new Disk();
        disk.write(group.machine);
        assert.is(disk.restore(group.options).digest(), group.machine.digest());
      }
      const disturbed: Deliver = (apply) => {
        for (const again of late) again();
        return apply();
      };
      assert.equal(restore(copy, groups, { deliver: disturbed }), { kind: "restored", keys: 2 });
      assert.is(restore(copy, groups).kind, "already-restored");
    }
  });

  test("cancelling a restore without keys has the events of a flush, as in earlier releases", () => {
    const fresh = single();
    const floor = { tokenCounter: 9, nextRow: 0, lockVersion: 0 };

    fresh.apply({ kind: "recovery-step", id: "r", step: { name: "begin", floor } });
    fresh.apply({ kind: "recovery-step", id: "r", step: { name: "load", records: [] } });
    fresh.apply({ kind: "recovery-step", id: "r", step: { name: "cancel" } });

    const databases = Array.from({ length: STATE_DATABASES }, (_, db) => db);
    assert.equal(
      fresh.machine.events.flatMap((one) =>
        one.kind === "flushed" ? [[one.position, one.db]] : [],
      ),
      databases.filter((db) => !isRecordDatabase(db)).map((db, at) => [at + 1, db]),
    );
  });

  test("a cluster that awaits a restore still awaits one after a restore is cancelled", () => {
    const fresh = single();
    fresh.apply({ kind: "recovery-step", id: "", step: { name: "await" } });
    restore(copyOf(single()), [fresh], { deliver: stoppingAfter(1) });

    run([fresh], cancelSteps());

    assert.is(fresh.machine.inspect.restoreState.restoreStage, "awaiting");
  });

  test("[R1] a write freeze can be lengthened, also after it has ended, and then grants no waiter", () => {
    const copy = copyOf(single());
    const groups = cluster(2);
    restore(copy, groups);
    assert.is(planOf(copy, groups).kind, "already-restored");
    for (const group of groups) group.after(HOLD_MS + 1_000);
    const owner = ownerOf(groups, "a");
    owner.acquire("a", "x", { ttlMs: 100 });
    owner.acquire("a", "waiter", WAIT);
    assert.is(planOf(copy, groups, { holdMs: HOLD_MS + 1_000 }).kind, "already-restored");
    const longer = { holdMs: HOLD_MS + 3_000 };

    assert.equal(planOf(copy, groups, longer), { kind: "lengthen", ...longer, remainingMs: 2_000 });
    run(groups, lengthenSteps(2_000));

    assert.is(planOf(copy, groups, longer).kind, "already-restored");
    for (const group of groups) group.after(2_000);
    for (const key of ["a", "b"]) assert.match(textOf(ownerOf(groups, key).read(get(key))), HELD);
    assert.is(owner.after(1).read(get("a")), null);
  });

  test("a restore records its source cluster and that cluster's predecessors as replaced, except in a drill", () => {
    const second = { ...copyOf(restored()), clusterId: "second" };
    const replacedBy = (changes: Parameters<typeof planOf>[2]): readonly string[] => {
      const fresh = single();
      const planned = planOf(second, [fresh], {
        forceFreeze: true,
        clocksMs: [NOW_MS + 1],
        ...changes,
      });
      if (planned.kind !== "load") throw new Error(verdictOf(planned));
      run([fresh], restoreSteps(second, planned));
      const disk = new Disk();
      disk.write(fresh.machine);
      return disk.restore(fresh.options).inspect.restoreState.replaces;
    };
    const probes = (state: "running" | "unknown"): RestoreFacts["probes"] => [
      { address: "a:1", state, detail: "" },
    ];

    assert.equal(replacedBy({}), ["second", "old"]);
    assert.equal(replacedBy({ force: true }), []);
    assert.equal(replacedBy({ probes: probes("unknown"), oldClusterStopped: true }), [
      "second",
      "old",
    ]);
    assert.equal(replacedBy({ probes: probes("unknown"), force: true }), []);
    assert.equal(
      replacedBy({ probes: probes("running"), force: true, oldClusterStopped: true }),
      [],
    );
    assert.match(verdictOf(planOf(second, [single()], { cluster: "old" })), /descends from/);
  });

  test("each check of the restore plan is overridden only by its own option", () => {
    const old = single();
    old.acquire("k", "x", { ttlMs: HOLD_MS });
    const copy = copyOf(old);
    const flags = { force: true, forceFreeze: true, forceTokens: true, oldClusterStopped: true };
    const probe = { address: "a:1", detail: "" };
    const cases: [Parameters<typeof planOf>[2], Partial<RestoreOrder> | null, RegExp][] = [
      [{ holdMs: HOLD_MS - 1 }, { forceFreeze: false }, /^hold: .*--hold 5s/],
      [{ tokensAbove: 89n * 10n ** 14n }, { forceTokens: false }, /^tokens: .*floor for today/],
      [{ probes: [{ ...probe, state: "running" }] }, { force: false }, /^old-running/],
      [
        { probes: [{ ...probe, state: "unknown" }] },
        { force: false, oldClusterStopped: false },
        /^old-unknown: could not confirm/,
      ],
      [{ tokensAbove: 0n }, null, /^tokens: .*below the copy's own tokens/],
      [{ operatorMs: NOW_MS + 300_000 }, null, /^clock: .*differ by 300 s/],
      [{ clocksMs: [NOW_MS, NOW_MS - 61_000] }, null, /^clock/],
    ];

    for (const [mistake, without, reason] of cases) {
      const given = { ...mistake, ...flags };
      assert.match(verdictOf(planOf(copy, [single()], { ...given, ...without })), reason);
      if (without !== null) assert.is(verdictOf(planOf(copy, [single()], given)), "load");
    }
  });

  test("[R2] a backup whose tokens were ahead of the clock keeps its lead after the clock has passed them", () => {
    const copy = copyOf(single());
    const ahead = floorOf(copy, 86_400_000);
    const nowMs = COPIED_MS + 86_400_000 + 70_000;
    const backup = { ...copy, address: "a:1", counters: [ahead] };

    const planned = planOf(backup, [single()], { operatorMs: nowMs, clocksMs: [nowMs] });

    const issued = ahead.tokenCounter + 100 * (nowMs - COPIED_MS);
    assert.ok(planned.kind === "load" && planned.floor.tokenCounter > issued);
  });

  test("a cancellation that one group would reject changes nothing, so the restore can be completed", () => {
    const copy = copyOf(single());
    const groups = cluster(2);
    restore(copy, groups, { deliver: stoppingAfter(3) });
    assert.equal(groups[1]?.after(HOLD_MS + 1).apply(lock("a", "x", 100)), OK);

    assert.is(run(groups, cancelSteps()).kind, "failed");

    assert.is(restore(copy, groups).kind, "restored");
  });

  test("[R1] a BIND lock without a TTL counts as a lease of one session", () => {
    const old = single();
    old.acquire("k", "x", { ttlMs: 0, bind: true, delayMs: 500 });

    assert.is(old.machine.inspect.longestLease(2_000), 2_500);
    assert.is(longestKnownLease(copyOf(old)), 8_500);
  });

  test("a repeated restore does not close a cluster that was restored below level 9", () => {
    const copy = copyOf(single());
    const group = single();
    const [groups, apply] = [[group], group.apply.bind(group)];
    // Such a restore ended with `finish`, and recorded no replaced clusters.
    group.apply = (...operations) =>
      apply(
        ...operations.map((one): Operation =>
          one.kind === "recovery-step" && one.step.name === "complete"
            ? { ...one, step: { ...one.step, name: "finish" } }
            : one,
        ),
      );
    run(groups, restoreSteps(copy, { holdMs: HOLD_MS, replaces: [], floor: floorOf(copy, 0) }));
    group.after(86_400_000);

    assert.is(planOf(copy, groups, { holdMs: 600_000 }).kind, "already-restored");
  });

  test("[R1] a write freeze on some slots does not replace a longer freeze on all slots", () => {
    const [copy, fresh] = [copyOf(single()), single()];
    restore(copy, [fresh]);
    const slots = KeySlots.NONE.text;
    fresh.apply({ kind: "recovery-step", id: "", step: { name: "hold", slots, holdMs: 600_000 } });

    assert.is(planOf(copy, [fresh], { holdMs: 60_000 }).kind, "lengthen");
  });

  test("the restore plan says so if the old cluster has no address to check", () => {
    const planned = planOf(copyOf(single()), [single()]);

    assert.is(planned.kind === "load" && planned.oldCluster, "unchecked");
  });

  test("[R2] a fast clock does not raise the token floor", () => {
    const copy = copyOf(single());
    const floors = [
      { operatorMs: NOW_MS + 30_000 },
      { clocksMs: [NOW_MS + 30_000, NOW_MS, NOW_MS] },
      { operatorMs: NOW_MS + 300_000, tokensAbove: 5n },
      { clocksMs: [NOW_MS + 300_000], tokensAbove: 5n },
    ].map((changes) => planOf(copy, [single()], changes));

    for (const planned of floors) assert.equal(planned, planOf(copy, [single()]));
  });
});
