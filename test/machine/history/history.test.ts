/** The history outbox of one group, and the settings that the options of several nodes result in. */
import * as assert from "uvu/assert";
import type { HistoryEvent, OwnerForm } from "../../../src/base/history-sink.ts";
import { replacedEntries } from "../../../src/base/identity/roster.ts";
import { LOCK_FLUSH_EVENTS_MAX } from "../../../src/base/limits.ts";
import { ownerDigest, withOwnerForm } from "../../../src/history/owner-digest.ts";
import { storedKey, storedText } from "../../../src/history/stored-text.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { allSecrets, currentSecret } from "../../../src/machine/history/secrets.ts";
import type { HistoryOptions, HistorySettings } from "../../../src/machine/history/settings.ts";
import { decodeClusterHistory, NO_HISTORY_OPTIONS } from "../../../src/machine/history/settings.ts";
import { nxSessionId } from "../../../src/machine/locks/polling/nx-request.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { batchOf } from "../../history/events.ts";
import { golden } from "../../support/golden.ts";
import { suite } from "../../support/suite.ts";
import { asking, LockRig, releasing, renewing, SHARED, WAIT } from "../locks/lock-rig.ts";
import type { Rig } from "../machine-fixture.ts";
import { Disk, lock, many } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";

const OPTIONS: HistoryOptions = {
  sinks: ["a"],
  keys: "",
  renewals: false,
  keepMs: 5,
  bytesMax: 1e8,
};

const SECRET = "key";
const digest = (owner: string): string => ownerDigest(owner, SECRET);

function configure(version: number, changes: Partial<HistorySettings> = {}): Operation {
  return {
    kind: "history-configure",
    version,
    id: "id",
    cluster: "c",
    ...OPTIONS,
    keys: [],
    ...changes,
  };
}

function recording(changes: Partial<HistorySettings> = {}, rig = new LockRig()): LockRig {
  rig.apply(configure(1, changes));
  return rig;
}

function eventsOf({ machine }: Pick<Rig, "machine">): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  for (;;) {
    const batch = machine.inspect.outbox.read(events.at(-1)?.sequence ?? 0, 1_000);
    if (batch === null) return events;
    events.push(...batch.events);
  }
}

function locksOf(rig: Rig): string[] {
  const events = eventsOf(rig).filter(({ kind }) => kind !== "admin");
  return events.map(({ kind, key, owner, token }) => `${kind} ${key} ${owner} ${token}`.trim());
}

function confirm(rig: Rig, sink: string, sequence = rig.machine.inspect.outbox.sequence): void {
  rig.apply({ kind: "history-confirm", stream: rig.machine.inspect.outbox.stream, sink, sequence });
}

const locks = (count: number): ReturnType<typeof lock>[] =>
  Array.from({ length: count }, (_, at) => lock(`key${at}`, "owner", 1_000));

suite("machine/history", (test) => {
  test("nothing is recorded until a log entry switches history on", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.apply(configure(1), releasing("k", "a"));

    assert.equal(locksOf(rig), ["released k a 1"]);
  });

  test("the stored form of events has its golden bytes", () => {
    const rig = recording({}, new LockRig({ level: FEATURES.ownerNames - 1 }));
    rig.from(
      "10.0.0.1:5 web ann",
      asking("k", "a"),
      asking("k", "b", { ...WAIT, ...SHARED, request: 7 }),
    );
    rig.pass(5).from("10.0.0.2:6 cli", {
      kind: "lock-break",
      db: 0,
      key: "k",
      reason: "stuck",
      address: "",
    });
    const [row] = rig.machine.checkpoints.take().changed.filter((one) => one.kind === "history");
    const bytes = Uint8Array.from(Buffer.from(row?.events ?? "", "latin1"));

    assert.equal(
      bytes,
      golden("state-history/events", () => bytes),
    );
    const [, , queued, broken, granted] = eventsOf(rig);
    assert.equal([queued?.request, granted?.request, granted?.waitedMs], ["1.1.7", "1.1.7", 5]);
    assert.equal(
      [broken?.client?.user, broken?.actor?.name, broken?.detail],
      ["ann", "cli", "stuck"],
    );
  });

  test("re-entry is not recorded as a second grant, and an end is recorded for both tokens of an upgrade", () => {
    const rig = recording();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "a");
    rig.release("k", "a");

    assert.equal(locksOf(rig), [
      "granted k a 1",
      "granted k a 2",
      "released k a 2",
      "released k a 1",
    ]);
  });

  test("the key pattern and the option for renewals select events", () => {
    for (const renewals of [false, true]) {
      const rig = recording({ keys: ["job:*"], renewals });
      rig.apply(asking("job:1", "a"), asking("other", "a"), renewing("job:1", "a", 500));

      assert.equal(locksOf(rig), ["granted job:1 a 1", ...(renewals ? ["renewed job:1 a 1"] : [])]);
    }
  });

  test("a script that is rolled back leaves no event, even if it filled several chunks", () => {
    const rig = recording({ bytesMax: 1_000 });
    const before = eventsOf(rig);
    rig.evaluate(locks(50), { end: "aborted" });
    assert.equal(eventsOf(rig), before);
    rig.acquire("k", "a");

    assert.equal(locksOf(rig), ["granted k a 1"]);
  });

  test("events are trimmed once every sink has confirmed them", () => {
    const rig = recording({ sinks: ["a", "b"] });
    rig.acquire("k", "a");
    confirm(rig, "a");
    assert.is(locksOf(rig).length, 1);
    confirm(rig, "b");

    assert.is(rig.machine.inspect.outbox.bytes, 0);
  });

  test("a full history buffer drops its oldest events, counts them for each sink, and rejects no lock", () => {
    const rig = recording({ sinks: ["a", "b"], bytesMax: 2_000 });
    for (const operation of locks(300)) {
      assert.equal(rig.apply(operation), { kind: "status", text: "OK" });
      confirm(rig, "a");
    }
    const { bytes, sinks } = rig.machine.inspect.outbox;

    assert.ok(bytes <= 2_000);
    assert.equal(
      sinks.map(({ dropped }) => dropped),
      [0, (eventsOf(rig)[0]?.sequence ?? 0) - 1],
    );
  });

  test("a restored replica has the same history buffer, and continues it identically", () => {
    const rig = recording({ bytesMax: 2_000 });
    const disk = new Disk();
    for (const [at, operation] of locks(200).entries()) {
      disk.write(rig.machine);
      const machine = disk.restore();
      const { nowMs, wallMs, level } = rig;
      rig.apply(operation);
      const entry = { level, nowMs, wallMs, operations: [operation], proposal: null, origins: [] };
      machine.apply(entry, rig.machine.appliedIndex);
      assert.is(machine.digest(), rig.machine.digest());
      if (at % 90 === 0) confirm(rig, "a");
    }
  });

  test("a new group records history from the moment that slots arrive, and a wait keeps its id", () => {
    const [from, to] = [new Group(0), new Group(1)];
    from.apply(configure(1), asking("k", "a"), asking("k", "b", WAIT));
    from.move(to);
    to.release("k", "a");
    const [queued, granted] = [eventsOf(from).at(-1), eventsOf(to).at(-1)];

    assert.equal(
      [queued?.kind, granted?.kind, granted?.request],
      ["queued", "granted", queued?.request],
    );
    assert.ok((granted?.version ?? 0) > (queued?.version ?? Infinity));
    assert.is.not(from.machine.inspect.outbox.stream, to.machine.inspect.outbox.stream);
  });

  test("a history batch starts with a warning event whenever the ends of earlier holds may be missing", () => {
    const cases: readonly (readonly [string, readonly Operation[]])[] = [
      ["cluster", [configure(2, { keys: ["x"] })]],
      ["cluster", [configure(2, { sinks: [] }), many("delete", "k"), configure(3)]],
      ["tenant", [configure(2, { cluster: "after-split" })]],
      ["tenant", [...locks(LOCK_FLUSH_EVENTS_MAX), { kind: "flush", db: 0 }]],
    ];
    for (const [scope, operations] of cases) {
      const rig = recording();
      rig.apply(lock("k", "a", 1_000), ...operations);
      const notices = eventsOf(rig).filter(({ untracked }) => untracked !== undefined);
      const sequence = notices[0]?.sequence ?? 0;
      const { outbox } = rig.machine.inspect;

      assert.equal(
        notices.map(({ untracked }) => untracked),
        [scope],
      );
      assert.is(outbox.read(sequence - 2, 10)?.events.length, 1);
      assert.is(outbox.read(sequence - 1, 10)?.cluster, "c");
    }
  });

  test("the event for new settings has the key patterns, and the time since which history was off", () => {
    const rig = recording({ keys: ["a b"] });
    rig.apply(configure(2, { keys: ["a", "b"] }));
    const recordings = (): unknown[] => eventsOf(rig).flatMap((event) => event.recording ?? []);
    assert.equal(recordings(), [
      { keys: ["a b"], offSinceMs: null },
      { keys: ["a", "b"], offSinceMs: null },
    ]);
    rig.apply(configure(3, { sinks: [] }));
    const offSinceMs = rig.wallMs;
    rig.pass(5).apply(configure(4));

    assert.equal(recordings(), [{ keys: [], offSinceMs }]);
  });

  test("a renamed sink keeps the buffer and a long key is shortened to its stored form", () => {
    const key = "\xff".repeat(60_000);
    const rig = new LockRig();
    rig.apply(configure(1), lock(key, "a", 1_000));
    assert.ok(rig.machine.inspect.outbox.bytes < 1_000);
    assert.is(eventsOf(rig).map(storedKey).at(-1), storedText(key));
    rig.apply(configure(2, { sinks: ["a", "b"] }), configure(3, { sinks: ["b"] }));

    assert.is(rig.machine.inspect.outbox.sinks[0]?.start, 0);
  });

  test("events that a removed sink never stored are counted for its successor", () => {
    const afterPause = recording();
    afterPause.apply(...locks(4), configure(2, { sinks: [] }), configure(3, { sinks: ["b"] }));

    assert.is(afterPause.machine.inspect.outbox.sinks[0]?.dropped, 5);
  });

  test("rewinding a sink's cursor twice counts its lost events once, and excludes those still buffered", () => {
    const rig = recording({ sinks: ["a", "b"] });
    const { outbox } = rig.machine.inspect;
    rig.apply(...locks(4));
    for (const sink of ["a", "b"]) confirm(rig, sink);
    rig.acquire("buffered", "a");
    confirm(rig, "a");
    const rewind = {
      kind: "history-rewind",
      stream: outbox.stream,
      sink: "a",
      confirmed: 6,
      sequence: 2,
    } as const;
    rig.apply(rewind, rewind);

    assert.equal(
      outbox.sinks.map(({ dropped }) => dropped),
      [3, 0],
    );
  });

  test("a script cannot overfill the history buffer without limit, and loses nothing if it is rolled back", () => {
    const attempts = Array.from({ length: 6_000 }, () =>
      lock("k".repeat(500), "o".repeat(1_000), 1_000),
    );
    const rig = recording({ bytesMax: 10_000 });
    rig.evaluate(attempts, { end: "aborted" });
    assert.is(rig.machine.inspect.outbox.sinks[0]?.dropped, 0);
    rig.evaluate(attempts);
    const { sequence = 0, loss } = eventsOf(rig).at(-1) ?? {};

    assert.is(loss?.missing, attempts.length - (sequence - 2));
  });

  test("by default, the sinks get the names of LOCK.* owners, and only digests of values", () => {
    const rig = recording({ renewals: true });
    rig.acquire("named", "ann");
    rig.apply(asking("named", "bob"), asking("named", "eve", WAIT), releasing("named", "ann"));
    // An operator's commands must not turn a value into a name, nor must a value inherit the name of a holder.
    rig.apply(lock("plain", "secret-1", 1_000), lock("plain", "secret-2", 1_000));
    rig.apply(renewing("plain", "secret-1", 2_000));
    rig.apply(asking("plain", "secret-3", { ...WAIT, session: nxSessionId("1") }));
    rig.apply({ kind: "lock-break", db: 0, key: "plain", reason: "stuck", address: "" });
    rig.apply({ ...lock("named", "secret-4", 1_000), when: "always" });
    rig.apply(asking("scripted", "secret-5", { session: "" }));
    rig.pass(5_000).apply();
    const batch = { ...batchOf("s", 0, []), events: eventsOf(rig) };
    const ownersIn = (form: OwnerForm): string[] =>
      [...new Set(withOwnerForm(batch, form, SECRET).events.map(({ owner }) => owner))].slice(1);

    const [names, values] = [["ann", "bob", "eve"], [1, 2, 3, 4, 5].map((one) => `secret-${one}`)];
    assert.equal(ownersIn("text"), [...names, ...values]);
    assert.equal(ownersIn("names"), [...names, ...values.map(digest)]);
    assert.equal(ownersIn("digest"), [...names, ...values].map(digest));
  });

  test("a digest is the HMAC-SHA-256 of RFC 4231", () => {
    assert.is(
      ownerDigest("what do ya want for nothing?", "Jefe"),
      "hmac:5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843",
    );
  });

  test("a second secret does not replace the first", () => {
    const rig = new LockRig();
    rig.apply({ kind: "history-secret", secret: "a" }, { kind: "history-secret", secret: "b" });

    assert.is(rig.machine.inspect.document("history-secrets"), '["a"]');
  });

  test("a restored cluster also knows the interim secret of the cluster that it has replaced", () => {
    const old = new Map([2, 1].map((node) => [node, { id: `d${node}`, isRemoved: false }]));
    const replaces = replacedEntries({ name: "old", identity: "1f" }, old);
    const before = { historySecrets: "", roster: { directories: old, replaces: [] } };
    const after = { historySecrets: '["new"]', roster: { directories: new Map(), replaces } };

    assert.equal(allSecrets(after), ["new", currentSecret(before, FEATURES.keyedDigests - 1)]);
    assert.is(currentSecret(before, FEATURES.keyedDigests), null);
  });

  test("an event that was recorded without the kind of its owner is stored with a digest", () => {
    const rig = recording({}, new LockRig({ level: FEATURES.ownerNames - 1 }));
    rig.acquire("k", "ann");
    const batch = { ...batchOf("s", 0, []), events: eventsOf(rig) };

    assert.is(withOwnerForm(batch, "names", SECRET).events.at(-1)?.owner, digest("ann"));
  });

  test("if the history stores owners as digests, the error for a deadlock reveals no owner", () => {
    const batch = batchOf("s", 0, [
      { kind: "deadlock", owner: "secret", detail: "DEADLOCK secret -> b -> secret" },
    ]);

    assert.not.match(JSON.stringify(withOwnerForm(batch, "digest", SECRET)), "secret");
  });

  test("a group ignores history settings that are older than its own", () => {
    const rig = recording();
    rig.apply(configure(5, { sinks: ["b"] }), configure(4, { sinks: [] }));

    assert.equal(
      rig.machine.inspect.outbox.sinks.map(({ name }) => name),
      ["b"],
    );
  });

  test("the history settings are the union of the nodes' options, and end when no node has any", () => {
    const rig = new LockRig();
    const set = (node: number, options: HistoryOptions): HistorySettings => {
      rig.apply({ kind: "history-options", node, id: `id${node}`, cluster: "c", ...options });
      return decodeClusterHistory(rig.machine.inspect.document("history-options")).settings;
    };
    const first = set(1, { ...OPTIONS, keys: "a*" });
    assert.equal(set(2, { ...OPTIONS, keys: "a*" }), first);
    assert.equal(set(3, NO_HISTORY_OPTIONS), first);

    assert.equal(set(2, { sinks: ["b"], keys: "b*", renewals: true, keepMs: 9, bytesMax: 7 }), {
      ...{ version: 4, id: "id1", cluster: "c@id1", sinks: ["a", "b"], keys: ["a*", "b*"] },
      ...{ renewals: true, keepMs: 9, bytesMax: 7 },
    });
    assert.equal(set(1, NO_HISTORY_OPTIONS).sinks, ["b"]);
    assert.equal(set(2, NO_HISTORY_OPTIONS).sinks, []);
  });
});
