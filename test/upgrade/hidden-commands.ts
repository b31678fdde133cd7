/**
 * Scenarios for the internal operations, which nodes write to the log or forward to a leader, and which clients cannot
 * send. Their encodings and effects are pinned in `test/golden/hidden-v3`.
 *
 * A released scenario never changes. For a new command, variant or field, add a scenario at the new feature level and
 * record it with `REWRITE=1 node --import tsx test/upgrade/hidden-commands.test.ts`.
 */
import { present } from "../../src/base/assert.ts";
import { KeySlots, keySlot } from "../../src/base/slots/key-slots.ts";
import { DATABASES } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { ElementRequest } from "../../src/machine/locks/pops/elements.ts";
import { elementOperation, putBackOperation } from "../../src/machine/locks/pops/elements.ts";
import { lookUpOperation } from "../../src/machine/locks/find-request.ts";
import type { Asker, LockWithdrawOperation } from "../../src/machine/locks/lock-operation.ts";
import { attachmentOf, clearLossOperation } from "../../src/machine/locks/lost-sessions.ts";
import { giveUpOperation } from "../../src/machine/locks/release.ts";
import { findTicketOperation } from "../../src/machine/locks/tickets/tickets.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import {
  changeMapOperation,
  placementOperation,
  READ_MAP,
} from "../../src/machine/moves/map-operations.ts";
import { moveOperation } from "../../src/machine/moves/move-steps.ts";
import type { MigrationPhase } from "../../src/base/migration.ts";
import type { Operation, OperationOf } from "../../src/machine/operation.ts";
import type { SplitEdit } from "../../src/machine/split/steps.ts";
import { splitOperation } from "../../src/machine/split/steps.ts";
import type { RestoreStep } from "../../src/machine/restore/steps.ts";
import { plan } from "../commands/fakes.ts";
import {
  asking,
  askingAll,
  ending,
  permits,
  releasing,
  SHARED,
  WAIT,
  withOptions,
} from "../machine/locks/lock-rig.ts";
import { bodyOf, database, lock, scan, set } from "../machine/machine-fixture.ts";
import { abandonEntry, recoveryEntry } from "../wire/internal-samples.ts";
import type { Recorder } from "./transcript.ts";

export interface Scenario {
  /** The name of the golden file, without `.json`. */
  readonly name: string;
  /** The feature level of its entries.  */
  readonly level: number;
  readonly run: (log: Recorder) => void;
}

function asker(request: number): Asker {
  return { session: `session-${request}`, node: 2, boot: 3, request, address: "10.0.0.1:4000" };
}

function withdrawal(number: number): LockWithdrawOperation {
  const { session, node, boot, request } = asker(number);
  return { kind: "lock-withdraw", session, node, boot, request };
}

function elementRequest(line: string): ElementRequest {
  const planned = plan(line);
  if (planned.kind !== "element-wait") throw new Error(`${line} does not wait`);
  return planned.operation;
}

function command(write: boolean, ...args: readonly string[]): Operation {
  return { kind: "command", db: 0, args, keys: [], write };
}

/** Moves hash slots from group 0 to group 1. */
function move(log: Recorder, slots: KeySlots, tiedFor?: number): void {
  log.run(moveOperation({ step: "leave", slots: slots.text, to: 1, move: 7, groups: 2, tiedFor }));
  const from = present(log.groups[0], "there is group 0");
  const number = from.inspect.ownership.facts.sent;
  log.run(moveOperation({ step: "enter", from: 0, number }, from.inspect.document("packet")), 1);
  log.run(moveOperation({ step: "forget", number }));
}

function slotOf(key: string, db = 0): KeySlots {
  return new KeySlots([keySlot(db, key), keySlot(db, key) + 1]);
}

function collectionLocks(log: Recorder): void {
  for (const line of [
    ...["hset hash mode write a:write 1", "pexpire hash 9000", "incr counter"],
    ...["zadd zset 1700000000000 a 1700000000500 b", "pexpire zset 9000"],
  ]) {
    log.command(line);
  }
  move(log, KeySlots.ALL);
}

function leasedHashes(log: Recorder): void {
  const step = (one: RestoreStep): void =>
    void log.run({ kind: "recovery-step", id: "old@1f", step: one });
  const fields = [
    { field: "lock", value: "1", ttlMs: 9_000 },
    { field: "data", value: "x", ttlMs: 0 },
  ];
  step({ name: "begin", floor: { tokenCounter: 2 ** 47, nextRow: 2 ** 40, lockVersion: 2 ** 47 } });
  step({ name: "load", records: [{ type: "leased-hash", db: 0, key: "h", ttlMs: 0, fields }] });
  step({ name: "complete", holdMs: 5_000, records: [], replaces: [] });
  move(log, KeySlots.ALL);
}

function numberedRequests(log: Recorder): void {
  const numbered = (id: string, number: number, request: number) => ({
    request,
    sequence: { id, number },
  });
  log.run(asking("held", "a", { ...SHARED, ...numbered("upgrades", 1, 1) }));
  log.run(asking("held", "a", numbered("upgrades", 2, 2)));
  log.run(asking("held", "b", { ...WAIT, ...numbered("waits", 1, 3) }));
  log.run(asking("held", "c", numbered("overtakes", 2, 4)));
  move(log, KeySlots.ALL);
}

/** Takes the queue places of polling clients through all of their phases. */
function places(log: Recorder): void {
  const attempt = (owner: string, request: number, waitMs: number): void => {
    log.run(asking("k", owner, { session: `nx-${request}`, request, waitMs }));
  };
  log.command("set k holder px 9000");
  attempt("retries", 1, 0);
  log.nowMs += 20;
  attempt("retries", 2, 0);
  attempt("called", 3, 200);
  attempt("blocked", 4, 200);
  log.command("del k");
  log.nowMs += 100;
  attempt("once", 5, 0);
  move(log, KeySlots.ALL);
}

function elementWaits(log: Recorder): void {
  const waits = [
    ...["blpop other list 5", "brpop list 0", "blmpop 5 2 other list right count 2"],
    ...["blmove list target left right 5", "brpoplpush list target 5"],
    ...["bzpopmin zset 5", "bzpopmax zset 5", "bzmpop 5 1 zset max count 2", "blpop empty 0.1"],
  ];
  for (const [index, line] of waits.entries()) {
    log.run(elementOperation(elementRequest(line), asker(index + 1)));
  }
  log.nowMs += 200;
  log.command("rpush list a b c d e f g h");
  log.command("zadd zset 1 a 2.5 b 3 c inf d");
  log.run(elementOperation(elementRequest("blpop list 5"), asker(20)));
  log.run(elementOperation(elementRequest("bzpopmin list 5"), asker(21)));
  log.run(elementOperation({ ...elementRequest("brpop list 5"), waitMs: 0 }, null));
  log.command("lrange target 0 -1");
}

function elementsPutBack(log: Recorder): void {
  let requests = 0;
  const takeAndReturn = (line: string, endsMs: number, group?: number): void => {
    const request = elementRequest(line);
    requests += 1;
    // The group stores each reply under its request number, which must therefore be unique.
    const reply = log.run(elementOperation(request, asker(requests)));
    const timeOf = group === undefined ? undefined : { group, nowMs: 400 };
    log.run(present(putBackOperation(request, reply, endsMs, timeOf), "a pop can be undone"));
    log.command(`pttl ${request.keys[0]}`);
  };
  move(log, slotOf("elsewhere"));
  log.command("rpush list a b c");
  log.command("zadd zset 1.5 a inf b");
  takeAndReturn("blpop list 5", 0);
  takeAndReturn("blmpop 5 1 list right count 3", 9_000, 0);
  takeAndReturn("bzmpop 5 1 zset min count 2", 9_000, 1);
  log.command("lrange list 0 -1");
  log.command("zrange zset 0 -1 withscores");
  takeAndReturn("blmpop 5 1 list left count 3", 5);
}

function waitsGivenUp(log: Recorder): void {
  log.run(asking("lock", "holder", asker(1)));
  for (const request of [2, 3]) log.run(asking("lock", "waiter", { ...WAIT, ...asker(request) }));
  for (const request of [3, 1, 9]) log.run(giveUpOperation(withdrawal(request)));
}

function waitsCancelled(log: Recorder): void {
  const cancel = (request: number, owner: string, tokens: readonly string[] = []): void => {
    const terms = { isAll: false, isExclusive: false, hadNoHold: false, isGivenUp: false };
    const lockFields = { db: 0, locks: ["lock"], owner, tokens };
    const operation = { ...withdrawal(request), kind: "wait-cancel", ...lockFields } as const;
    log.run(guarded({ ...operation, ...terms }, { slot: keySlot(0, "lock") }));
  };
  log.run(asking("lock", "holder", asker(1)));
  log.run(asking("lock", "waiter", { ...WAIT, ...asker(2) }));
  cancel(2, "waiter");
  const downgraded = log.run(asking("lock", "holder", { mode: "shared", ...asker(3) }));
  cancel(3, "holder");
  cancel(3, "holder", [String((downgraded as readonly unknown[])[0])]);
  log.run(asking("lock", "reader", { mode: "shared", ...asker(4) }));
  cancel(4, "reader");
}

function requestLookups(log: Recorder): void {
  log.run(asking("lock", "holder", asker(1)));
  log.run(asking("lock", "waiter", { ...WAIT, ...asker(2) }));
  log.run(askingAll(["a", "b"], "both", asker(3)));
  log.run(elementOperation(elementRequest("blpop list 5"), asker(4)));
  log.command("rpush list a");
  move(log, slotOf("elsewhere"));
  const moved = { ...asker(6), slot: keySlot(0, "elsewhere") };
  log.run(lookUpOperation(asker(0), [...[1, 2, 3, 4, 5].map(asker), moved]));
}

/** Queues a request with a ticket, and returns the ticket. */
function drawTicket(log: Recorder, key: string, request: number): number {
  return Number(
    log.run(asking(key, `owner-${request}`, { ...WAIT, async: true, ...asker(request) })),
  );
}

function ticketSlots(log: Recorder): void {
  log.run(asking("lock", "holder", asker(1)));
  log.run(findTicketOperation(drawTicket(log, "lock", 2)));
  log.run(findTicketOperation(999));
}

function knownScripts(log: Recorder): void {
  log.run({ kind: "script-load", sha: "known", body: bodyOf({ steps: [], end: "done" }) });
  log.run({ kind: "script-exists", shas: ["known", "unknown"] });
}

function guards(log: Recorder): void {
  log.run(asking("lock", "holder", asker(1)));
  const [claimed = 0, cancelled = 0] = [2, 3].map((request) => drawTicket(log, "lock", request));
  for (const request of [4, 5]) {
    log.run(asking("lock", `owner-${request}`, { ...WAIT, ...asker(request) }));
  }
  log.run(releasing("lock", "holder"));
  log.run(ending("session-5", 5_000, 2, 3));
  log.command("set key value");
  move(log, slotOf("elsewhere"));
  const bySlot = (operation: Operation): Reply =>
    log.run(guarded(operation, { slot: keySlot(0, "lock") }));
  const byVersion = (operation: Operation): Reply => log.run(guarded(operation, { version: 1 }));

  bySlot(findTicketOperation(claimed));
  bySlot(command(false, "lock.ticket", `0-${claimed}`));
  bySlot({ kind: "lock-ticket", ticket: cancelled });
  bySlot({ kind: "lock-ticket", ticket: claimed, claimer: asker(6) });
  bySlot({ kind: "lock-cancel", ticket: cancelled });
  byVersion({ kind: "lock-session-attach", session: "session-5", node: 1, boot: 8 });
  const list = { kind: "lock-list", db: 0, cursor: 0, count: 10 } as const;
  byVersion({ ...list, match: null, owner: null, which: "all" });
  byVersion({ ...list, through: 900, match: "lo*", owner: "owner-4", which: "queued" });
  byVersion({ ...list, match: null, owner: "owner-2", which: "held" });
  bySlot(withdrawal(4));
  bySlot(giveUpOperation(withdrawal(5)));
  byVersion(scan(0, 10));
  byVersion(scan(0, 10, { match: "k*", type: "string", through: 900 }));
  byVersion(database("dbsize"));
  byVersion(database("randomkey", 1));
  byVersion(command(true, "tenant", "set", "team", "adopt", "database", "40", "id", "0.1"));
  byVersion(command(true, "tenant", "del", "team", "forget"));
  log.run(guarded({ kind: "flush", db: null }, { version: 0 }));
  log.run(guarded(withdrawal(6), { slot: keySlot(0, "elsewhere") }));
  byVersion({ kind: "flush", db: 1 });
  byVersion({ kind: "flush", db: null });
}

/** Leaves rows of every kind that a slot move can carry, with their optional parts. */
function fillForMove(log: Recorder): void {
  for (const line of [
    ...["set string \u00ff\u0000 px 9000", "hset hash field value", "rpush list a b"],
    ...["sadd set a", "zadd zset 1.5 a", "tenant set team locks 10"],
  ]) {
    log.command(line);
  }
  const options = { policy: "priority", maxTtlMs: 8_000, delayMs: 5, maxWaiters: 9 } as const;
  log.run(withOptions("lock", options));
  log.run(asking("lock", "holder", { ...asker(1), bind: true, reentrant: true, data: "data" }));
  log.run(asking("lock", "waiter", { ...WAIT, ...asker(2), priority: 3 }));
  log.run({ kind: "lock-revoke", db: 0, key: "lock", reason: "deploy", address: "10.0.0.2:1" });
  drawTicket(log, "lock", 3);
  log.run(asking("broken", "holder", asker(4)));
  drawTicket(log, "broken", 5);
  log.run({ kind: "lock-break", db: 0, key: "broken", reason: "stuck", address: "10.0.0.2:1" });
  log.run(asking("shared", "reader", { ...SHARED, ...asker(6) }));
  log.run(asking("permits", "user", { ...permits(2, 3), ...asker(7) }));
  log.run(askingAll(["shared", "free"], "both", { ...WAIT, ...asker(8) }));
  log.run(elementOperation(elementRequest("blmove empty list left right 5"), asker(9)));
  log.run(ending("session-1", 5_000, 2, 3));
}

function moves(log: Recorder): void {
  fillForMove(log);
  const { text: slots } = KeySlots.ALL;
  log.run(moveOperation({ step: "leave", slots, to: 1, move: 0, groups: 2, tiedFor: 0 }));
  log.run(moveOperation({ step: "refuse", from: 0, number: 1 }), 1);
  log.run(moveOperation({ step: "return", number: 1 }));
  move(log, KeySlots.ALL);
  log.run(moveOperation({ step: "pause" }), 1);
  log.run(moveOperation({ step: "leave", slots, to: 0, move: 8, groups: 2 }), 1);
  for (const key of ["lock", "broken"]) log.run({ kind: "lock-info", db: 0, key }, 1);
  log.run(releasing("lock", "holder"), 1);
  log.run(
    { kind: "command", db: 0, args: ["rpush", "empty", "c"], keys: ["empty"], write: true },
    1,
  );
  log.run(moveOperation({ step: "enter", from: 0, number: 2 }), 1);
}

/** Keys that a tenant's multi-key request moves to another group count against the tenant's limits there. */
function ties(log: Recorder): void {
  const db = 40;
  const limited = ["database", String(db), "id", "0.1", "groups", "1", "locks", "1"];
  for (const group of [0, 1])
    log.run(command(true, "tenant", "set", "team", "adopt", ...limited), group);
  log.command("set lock owner px 9000", db);
  move(log, slotOf("lock", db), db);
  log.command("set other owner px 9000", db);
  const { text: slots } = slotOf("other", db);
  log.run(moveOperation({ step: "leave", slots, to: 1, move: 0, groups: 2, tiedFor: db }));
  const packet = present(log.groups[0], "there is group 0").inspect.document("packet");
  log.run(moveOperation({ step: "enter", from: 0, number: 2 }, packet), 1);
}

function mapChanges(log: Recorder): void {
  // An empty write gives the group its feature level.
  log.run({ kind: "delete", db: 0, keys: [] });
  const wish = { subject: "slots 0-99", slots: "0:0-99", counted: "0:0-49" };
  const members = [
    { id: 1, address: "10.0.0.1:16379", voter: true },
    { id: 2, address: "10.0.0.2:16379", voter: false },
  ];
  log.run(READ_MAP);
  log.run(changeMapOperation({ kind: "groups", count: 2, spread: null }));
  log.run(changeMapOperation({ kind: "found", groups: 2, members }));
  log.run(changeMapOperation({ kind: "move", ...wish, to: { group: 1 } }));
  log.run(changeMapOperation({ kind: "paused", id: 1, pauseMs: 12 }));
  log.run(changeMapOperation({ kind: "stuck", id: 1, slots: "0:0", reason: "too large" }));
  log.run(changeMapOperation({ kind: "arrived", id: 1, slots: "0:1-99" }));
  log.run(changeMapOperation({ kind: "groups", count: 3, spread: { ...wish, to: { spread: 3 } } }));
  log.run(changeMapOperation({ kind: "cancel", id: 2 }));
  log.run(changeMapOperation({ kind: "move", ...wish, to: { group: 2 } }));
  log.run(changeMapOperation({ kind: "arrived", id: 3, slots: "0:0-99" }));
  log.run(READ_MAP);
}

/** TENANT and ACL reach the log in internal forms: in steps, and with hashed passwords. */
function usersAndTenants(log: Recorder): void {
  for (const line of [
    "tenant set team rate 100 locks 10 waiters 5 lease 60000 bytes 100000",
    "tenant set team rate 0",
    "acl setuser alice on >one >two ~jobs:* %R~read:* %W~write:* &news +@all -flushall -config|set",
    "acl setuser alice <one",
    "acl setuser bob on nopass allkeys allchannels +@read tenant=team",
    "acl setuser default >secret",
    ...["acl getuser alice", "acl list", "tenant list", "tenant del team"],
    ...["acl setuser bob off tenant=", "acl deluser bob", "tenant del team"],
  ]) {
    log.command(line);
  }
}

function lostSessions(log: Recorder): void {
  const attach = { kind: "lock-session-attach", session: "session-1", node: 1, boot: 8 } as const;
  log.run(asking("lock", "holder", { ...asker(1), bind: true }));
  move(log, slotOf("elsewhere"));
  log.run(ending("session-1", 0, 2, 3));
  const { lossRow } = attachmentOf(log.run(guarded(attach, { version: 1 })));
  for (const row of [lossRow + 1, lossRow]) log.run(clearLossOperation("session-1", row));
  log.run(guarded(attach, { version: 1 }));
}

function endedStreams(log: Recorder): void {
  const streams = [{ stream: "s".repeat(16), answered: 40, attempt: 3 }];
  move(log, slotOf("elsewhere"));
  log.run(guarded({ kind: "streams-ended", streams, isDryRun: false }, { version: 1 }));
}

/** The third vote stores the number of votes, and the second release ends the lock in another group. */
function firstVote(log: Recorder): void {
  const ports = [DATABASES, DATABASES + 1, DATABASES + 2];
  for (const db of ports) log.run({ ...lock("vote", "holder", 10_000), db });
  log.run(asking("vote", "waiter", { ...WAIT, ...asker(1) }));
  move(log, slotOf("vote"));
  for (const db of ports) log.run({ kind: "delete", db, keys: ["vote"] }, 1);
}

function memoryLimit(log: Recorder): void {
  log.run(changeMapOperation({ kind: "memory", bytes: 50_000_000 }));
  log.run(READ_MAP);
}

/** The first move gives group 1 a fence for Redlock votes, and its packet carries that fence back. */
function movedVotes(log: Recorder): void {
  log.run({ ...lock("vote", "holder", 10_000), db: DATABASES });
  move(log, slotOf("vote"));
  const slots = slotOf("vote").text;
  log.run(moveOperation({ step: "leave", slots, to: 0, move: 8, groups: 2 }), 1);
  const packet = present(log.groups[1], "there is group 1").inspect.document("packet");
  log.run(moveOperation({ step: "enter", from: 1, number: 1 }, packet));
}

function fences(log: Recorder): void {
  const leave = { step: "leave", slots: slotOf("a").text, to: 1, move: 0, groups: 2 } as const;
  log.run(moveOperation({ step: "fence", move: 2 }));
  log.run(moveOperation({ ...leave, view: { lastMove: 1, partners: "" } }));
  log.run(moveOperation({ ...leave, view: { lastMove: 2, partners: slotOf("b").text } }));
  log.run(moveOperation({ ...leave, view: { lastMove: 2, partners: "" } }));
}

/** Group 0 goes through every step of a split. Group 1 is empty, so it can stand in for the new group 0. */
function split(log: Recorder, kind: "split-start" | "split-start-tls" = "split-start"): void {
  const command = (line: string): Reply =>
    log.run({ kind: "command", db: 0, args: line.split(" "), keys: [], write: true });
  let version = 2;
  const step = (edit: SplitEdit): void => {
    const reply = log.run(splitOperation(edit, version, { action: edit.kind, reason: "test" }));
    if (typeof reply === "number") version = reply;
  };
  const hosts = [4, 5, 6].map((id) => ({ id, address: `10.0.0.${id}:16379` }));
  log.run(placementOperation({ kind: "replicas", count: 3, hosts: [[1, 2, 3]] }));
  log.run(placementOperation({ kind: "open", hosts }));
  for (const name of ["a", "b"]) {
    command(`tenant set ${name} note groups 2`);
    command(`tenant set ${name} open`);
    command(`acl setuser user-${name} on tenant=${name}`);
  }
  const addresses = [1, 2, 3, 4, 5, 6].map((node) => ({
    ...{ node, address: `10.0.0.${node}:6379` },
    ...(kind === "split-start-tls" && { tlsAddress: node === 6 ? "" : `10.0.0.${node}:6380` }),
  }));
  const start = { kind, nodes: [4, 5, 6], tenants: ["a"], addresses } as const;
  const seal = { kind: "split-seal", groups: [1] } as const;
  const members = hosts.map((host) => ({ ...host, voter: true }));
  for (const edit of [start, { kind: "split-cancel" }, start, seal] as const) step(edit);
  for (const edit of [{ kind: "split-unseal" }, seal] as const) step(edit);
  log.run({ kind: "split-seal", version, closed: [0, 1] });
  step({ kind: "split-commit", parent: "paxlock", child: "paxlock-split1", members });
  const seed = present(log.groups[0], "there is group 0").inspect.document("split-seed");
  step({ kind: "split-cancel" });
  step({ kind: "split-finish" });
  command("tenant set a note groups 2");
  log.run({ kind: "split-found", seed }, 1);
}

/** The new cluster's map names the parent's identity, which depends on the first directory. */
function splitWithIdentity(log: Recorder): void {
  log.run({ kind: "member-directory", node: 2, id: "aa", isRemoved: false });
  split(log, "split-start-tls");
}

function history(log: Recorder): void {
  const options = { id: "a1", cluster: "paxlock", renewals: false, keepMs: 9_000, bytesMax: 800 };
  log.run({ kind: "history-options", node: 2, sinks: ["stdout"], keys: "k*", ...options });
  log.run({ kind: "history-configure", version: 1, sinks: ["stdout"], keys: ["k*"], ...options });
  const { stream } = present(log.groups[0], "there is group 0").inspect.outbox;
  log.run({ kind: "history-confirm", stream, sink: "stdout", sequence: 1 });
  log.run(asking("k", "a", asker(1)));
  log.run(asking("k", "b", { ...asker(2), ...WAIT }));
  log.run({ kind: "history-action", detail: "PAXOS.GROUPS 2", actor: "10.0.0.1:4000 cli admin" });
  move(log, KeySlots.ALL);
  log.run(releasing("k", "a"), 1);
}

/** The seed of a split carries the secrets, and the row of a plain key has its mark. */
function historySecrets(log: Recorder): void {
  log.run({ kind: "history-secret", secret: "0f1e" });
  log.run(set("session", "a"));
  splitWithIdentity(log);
}

function historyLosses(log: Recorder): void {
  const options = {
    id: "a1",
    cluster: "paxlock",
    keys: [],
    renewals: false,
    keepMs: 0,
    bytesMax: 9_000,
  };
  log.run({ kind: "history-configure", version: 1, sinks: ["wrong"], ...options });
  log.run(asking("k".repeat(600), "a", asker(1)));
  log.run({ kind: "history-configure", version: 2, sinks: ["right"], ...options });
  const { stream, sequence } = present(log.groups[0], "there is group 0").inspect.outbox;
  log.run({ kind: "history-confirm", stream, sink: "right", sequence });
  log.run({ kind: "history-rewind", stream, sink: "right", confirmed: sequence, sequence: 1 });
  log.run({ kind: "history-late-start", fromMs: 1_000 });
  log.run({ kind: "history-configure", version: 3, sinks: [], ...options });
  log.run({ kind: "history-configure", version: 4, sinks: ["other"], ...options });
}

/** Pins the fingerprint and the hash of a scan, which replicas of different releases compare. */
function replicaChecks(log: Recorder): void {
  const options = { id: "a1", cluster: "paxlock", renewals: false, keepMs: 0, bytesMax: 9_000 };
  log.run({ kind: "history-configure", version: 1, sinks: ["stdout"], keys: [], ...options });
  log.command("set plain an-owner-with-a-long-name px 9000");
  log.command("hset hash field value");
  log.run({ kind: "script-load", sha: "a".repeat(40), body: "return 1" });
  log.run(asking("ticket", "a", { ...asker(9), ...WAIT, async: true }));
  log.run({ kind: "raise-tokens", epoch: 1, counter: 503 });
  log.run({ kind: "raise-tokens", epoch: 0, counter: 4 });
  numberedRequests(log);
  for (const group of [0, 1]) log.run({ kind: "state-scan", cursor: 0 }, group);
}

function backup(log: Recorder): void {
  for (const wallMs of [1_000, Number.MAX_SAFE_INTEGER]) log.run({ kind: "backup-done", wallMs });
}

function levelHold(log: Recorder): void {
  for (const isHeld of [false, true, true, false]) log.run({ kind: "level-hold", isHeld });
}

function tenantUsage(log: Recorder): void {
  const db = 40;
  log.run(
    command(
      true,
      ...`tenant set team adopt database ${db} id 0.1 groups 1 locks 3 exact yes`.split(" "),
    ),
  );
  log.run({ kind: "tenant-usage", tenant: db, locks: 2, waiters: 1, bytes: 600 });
  for (const key of ["lock", "other"]) log.command(`set ${key} owner px 9000`, db);
}

function migration(log: Recorder): void {
  const db = 40;
  const run = (action: OperationOf<"migration">["action"]): void =>
    void log.run({ kind: "migration", tenant: "team", action });
  const change = (expected: number, phase: MigrationPhase): void =>
    run({
      ...{ name: "set", expected, phase, owner: "me", login: "l-", plan: expected ? "" : "p" },
      ...{ patienceMs: 2_000, floorMs: 5_000, isChecked: true },
    });
  const fields = `database ${db} id 0.1 groups 1 open yes exact yes`;
  log.run(command(true, ...`tenant set team adopt ${fields}`.split(" ")));
  run({ name: "check", step: 0 });
  change(0, "redis");
  log.command("set lock owner", db);
  change(1, "leaving-redis");
  run({ name: "clear", db, step: 2 });
  for (const version of [0, 1]) {
    const action = { name: "clear", db, step: 2 } as const;
    log.run(guarded({ kind: "migration", tenant: "team", action }, { version }));
  }
  const records = [
    { key: "lock", ttl: "900", command: "set", args: ["owner"], fieldTtls: [] },
    { key: "hash", ttl: "", command: "hset", args: ["f", "v"], fieldTtls: ["f", "800"] },
  ] as const;
  run({ name: "load", db, step: 2, records });
  change(2, "paxlock");
  change(3, "draining");
  change(4, "leaving-paxlock");
  run({ name: "dump", db, step: 5, after: null });
  run({ name: "expire", step: 5 });
  const state = { step: 6, phase: "paxlock", owner: "", login: "l-" } as const;
  run({
    ...{ name: "adopt", id: "0.1" },
    migration: { ...state, deadlineMs: 0, floorMs: 0, isTimedOut: true },
  });
  run({ name: "show", withPlan: true });
}

function nodeIds(log: Recorder): void {
  for (const request of ["a", "b", "a"]) {
    log.run({ kind: "new-node-id", requestId: request, above: 15, members: [1, 2, 15] });
  }
}

/** Only the first directory of a node is recorded, and only its removal changes the record. */
function memberDirectories(log: Recorder): void {
  const records = [
    [2, "aa", false],
    [2, "bb", true],
    [3, "cc", false],
    [2, "aa", true],
    [2, "aa", false],
  ] as const;
  for (const [node, id, isRemoved] of records) {
    log.run({ kind: "member-directory", node, id, isRemoved });
  }
}

/** A restore, and a move that carries the write freeze to the second group. */
function recovery(log: Recorder): void {
  for (const operation of recoveryEntry.operations) log.run(operation);
  log.run(asking("k", "a", asker(1)));
  move(log, KeySlots.ALL);
  log.run(asking("k", "a", asker(1)), 1);
}

function guardedRestore(log: Recorder): void {
  const step = (id: string, one: RestoreStep): void =>
    void log.run({ kind: "recovery-step", id, step: one });
  const floor = { tokenCounter: 2 ** 47, nextRow: 2 ** 40, lockVersion: 2 ** 47 };
  for (const operation of recoveryEntry.operations.slice(0, 2)) log.run(operation);
  step("old@1f", { name: "cancel" });
  for (const id of ["old@1f", "old@1f#2"]) step(id, { name: "begin", floor });
  step("old@1f#2", { name: "complete", holdMs: 5_000, records: [], replaces: ["old", "older"] });
  step("", { name: "hold", slots: slotOf("k").text, holdMs: 9_000 });
  log.run({ kind: "recovery-read" });
  log.run(asking("k", "a", asker(1)));
}

function abandon(log: Recorder): void {
  const hosts = [4, 5, 6].map((id) => ({ id, address: `host:${id}` }));
  log.run(placementOperation({ kind: "replicas", count: 3, hosts: [[1, 2, 3]] }));
  log.run(placementOperation({ kind: "open", hosts }));
  const { text: slots } = KeySlots.ofHashSlots(8_192, 16_383);
  log.run(moveOperation({ step: "leave", slots, to: 1, move: 0, groups: 2 }));
  for (const operation of abandonEntry.operations) log.run(operation);
  log.run(asking("a", "a", asker(1)));
}

function longerAbandonFreeze(log: Recorder): void {
  const hosts = [4, 5, 6].map((id) => ({ id, address: `host:${id}` }));
  log.run(placementOperation({ kind: "replicas", count: 3, hosts: [[1, 2, 3]] }));
  log.run(placementOperation({ kind: "open", hosts }));
  const floor = { tokenCounter: 2 ** 40, nextRow: 0, lockVersion: 0 };
  const start = {
    kind: "start",
    group: 1,
    survivor: 0,
    survivorIndex: 0,
    knownIndex: 0,
    floor,
  } as const;
  for (const edit of [
    { ...start, holdMs: 1_000 },
    { kind: "lost", round: 1, groups: 2, slots: "0:0-9" },
    { ...start, holdMs: 2_000 },
    { kind: "hold", group: 1, holdMs: 2_000, groups: 1 },
    { kind: "hold", group: 1, holdMs: 2_000, groups: 2 },
    { ...start, holdMs: 2_000 },
    { kind: "lost", round: 2, groups: 2, slots: "0:5-19" },
    { kind: "finish", round: 2 },
    { kind: "hold", group: 1, holdMs: 3_000, groups: 2 },
  ] as const) {
    log.run({ kind: "abandon-change", edit });
  }
  log.run({ kind: "map-read" });
}

function placement(log: Recorder): void {
  const note = { action: "replace node 3", reason: "it is unreachable" };
  const { text: slots } = slotOf("a");
  const hosts = [6, 4, 5].map((id) => ({ id, address: `10.0.0.${id}:16379` }));
  log.run(placementOperation({ kind: "balancing", on: false }));
  log.run(placementOperation({ kind: "replicas", count: 3, hosts: [[3, 2, 1]] }, { expected: 0 }));
  log.run(placementOperation({ kind: "zone", node: 4, zone: "eu-west-1a" }));
  log.run(placementOperation({ kind: "open", hosts }));
  log.run(placementOperation({ kind: "drain", node: 3, draining: true }));
  for (const expected of [3, 4]) {
    log.run(placementOperation({ kind: "hosts", group: 1, hosts: [1, 2, 4] }, { expected, note }));
  }
  const request = { subject: "one slot", slots, counted: slots, to: { group: 1 } };
  log.run(placementOperation({ kind: "move", ...request }, { note }));
  log.run(placementOperation({ kind: "balancing", on: false }));
  log.run(placementOperation({ kind: "note" }, { note }));
  log.run(READ_MAP);
}

/** A zone, an outdated update of its nodes, a current one, and no preference. */
function leaderPreference(log: Recorder): void {
  const zone = { kind: "leader-preference", zones: ["east"] } as const;
  log.run({ ...zone, expected: null, nodes: [2, 1, 2] });
  for (const expected of [0, 1]) log.run({ ...zone, expected, nodes: [1] });
  log.run({ kind: "leader-preference", expected: null, nodes: [], zones: [] });
}

/** The first list, a list without node 2, an outdated list, and a list that has node 2 again. */
function clusterNodes(log: Recorder): void {
  log.run({ kind: "cluster-nodes", asOf: 10, nodes: [1, 2, 3, 4] });
  log.run({ kind: "cluster-nodes", asOf: 20, nodes: [1, 3, 4] });
  log.run({ kind: "cluster-nodes", asOf: 15, nodes: [1, 2, 3, 4] });
  log.run({ kind: "cluster-nodes", asOf: 30, nodes: [1, 2, 3, 4, 5] });
}

export const SCENARIOS: readonly Scenario[] = [
  { name: "lock-element", level: 17, run: elementWaits },
  { name: "lock-element-back", level: 17, run: elementsPutBack },
  { name: "lock-giveup", level: 17, run: waitsGivenUp },
  { name: "wait-cancel", level: 19, run: waitsCancelled },
  { name: "lock-requests", level: 17, run: requestLookups },
  { name: "lock-ticket-slot", level: 17, run: ticketSlots },
  { name: "script-known", level: 17, run: knownScripts },
  { name: "slots-guard", level: 17, run: guards },
  { name: "slots-move", level: 17, run: moves },
  { name: "slots-move-tie", level: 17, run: ties },
  { name: "cluster-map", level: 17, run: mapChanges },
  { name: "users-and-tenants", level: 17, run: usersAndTenants },
  { name: "lock-session-clear", level: 17, run: lostSessions },
  { name: "cluster-map-memory", level: 17, run: memoryLimit },
  { name: "slots-move-votes", level: 17, run: movedVotes },
  { name: "slots-move-fence", level: 17, run: fences },

  { name: "collection-locks", level: 17, run: collectionLocks },

  { name: "placement", level: 17, run: placement },
  { name: "cluster-nodes", level: 17, run: clusterNodes },
  { name: "split", level: 17, run: split },
  { name: "split-tls", level: 17, run: (log) => split(log, "split-start-tls") },
  { name: "split-identity", level: 17, run: splitWithIdentity },
  { name: "history", level: 17, run: history },
  { name: "history-losses", level: 17, run: historyLosses },
  { name: "node-ids", level: 17, run: nodeIds },
  { name: "member-directories", level: 17, run: memberDirectories },
  { name: "backup", level: 17, run: backup },
  { name: "tenant-usage", level: 17, run: tenantUsage },
  { name: "recovery", level: 17, run: recovery },
  { name: "guarded-restore", level: 17, run: guardedRestore },
  { name: "abandon", level: 17, run: abandon },
  { name: "longer-abandon-hold", level: 17, run: longerAbandonFreeze },
  { name: "leader-preference", level: 17, run: leaderPreference },
  { name: "numbered-requests", level: 17, run: numberedRequests },
  { name: "places", level: 17, run: places },
  { name: "replica-checks", level: 17, run: replicaChecks },
  { name: "leased-hashes", level: 17, run: leasedHashes },
  { name: "ended-streams", level: 17, run: endedStreams },
  { name: "first-vote", level: 17, run: firstVote },
  { name: "level-hold", level: 17, run: levelHold },
  { name: "slots-move-arrivals", level: 18, run: moves },
  { name: "history-secrets", level: 19, run: historySecrets },
  { name: "migration", level: 19, run: migration },
];
