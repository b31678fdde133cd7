/** Entries as bytes: the round trip of every kind, damaged bytes, the golden file. */
import * as assert from "uvu/assert";
import { STATE_DATABASES } from "../../src/base/limits.ts";
import fc from "fast-check";
import { BugError } from "../../src/base/assert.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { encodeMembers } from "../../src/paxos/members.ts";
import { NO_OP } from "../../src/paxos/records.ts";
import {
  decodeEntry,
  encodeEntry,
  entryFault,
  featureLevelOf,
} from "../../src/wire/entry-codec.ts";
import { golden, released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { truncations } from "./damage.ts";
import {
  internalEntry,
  backupEntry,
  levelHoldEntry,
  tenantUsageEntry,
  replicaChecksEntry,
  directoryEntry,
  nodeIdEntry,
  recoveryEntry,
  abandonEntry,
  placementEntry,
  preferenceEntry,
  popsDeliveredEntry,
  migrationEntry,
  releaseFenceEntry,
  resentReadEntry,
  streamsEndedEntry,
  waitCancelEntry,
  unblockEntry,
  waitUndoEntry,
  splitEntry,
  splitTlsEntry,
  historyEntry,
  historyLossEntry,
  historySecretEntry,
} from "./internal-samples.ts";
import {
  chainedEntry,
  entry,
  commandEntry,
  confinedEntry,
  restrictedEntry,
  goldenEntry,
  kinds,
  levelledEntry,
  lockEntry,
  loneEntry,
  operationOf,
  transactionEntry,
} from "./samples.ts";

/** Returns the kinds of operations in the entries. */
function kindsOf(...entries: readonly Entry[]): Set<string> {
  return new Set(entries.flatMap(({ operations }) => operations.map(({ kind }) => kind)));
}

function entryOf(...operations: Operation[]): Uint8Array {
  return encodeEntry({
    ...{ level: 0, nowMs: 1, wallMs: 2 },
    ...{ operations, proposal: null, origins: NO_ORIGINS },
  });
}

suite("wire/entry-codec", (test) => {
  for (const kind of kinds) {
    test(`an operation of kind ${kind} round-trips through its encoding`, () => {
      fc.assert(
        fc.property(operationOf(kind), (operation) => {
          assert.equal(decodeEntry(entryOf(operation))?.operations, [operation]);
        }),
        { numRuns: 60 },
      );
    });
  }

  test("an entry round-trips through its encoding", () => {
    fc.assert(
      fc.property(entry, (value) => {
        assert.equal(decodeEntry(encodeEntry(value)), value);
      }),
      { numRuns: 300 },
    );
  });

  test("encoding twice gives the same bytes in separate buffers", () => {
    const first = encodeEntry(goldenEntry);
    const second = encodeEntry(goldenEntry);

    assert.equal(first, second);
    assert.ok(first.buffer !== second.buffer);
    assert.is(first.buffer.byteLength, first.length);
  });

  test("a typical encoded SET needs at most 24 bytes in addition to its strings", () => {
    const set: Operation = {
      kind: "set",
      db: 0,
      key: "k".repeat(20),
      value: "v".repeat(36),
      when: "nx",
      compare: "",
      expireMode: "after",
      expireMs: 30_000,
      answer: "status",
    };

    const entry = encodeEntry({
      level: 1,
      nowMs: 3_600_000,
      wallMs: 1_760_000_000_000,
      operations: [set],
      proposal: null,
      origins: NO_ORIGINS,
    });

    assert.ok(entry.length <= 56 + 24, `${entry.length} bytes`);
  });

  test("a typical encoded LOCK.ACQUIRE needs at most 40 bytes in addition to its strings", () => {
    const sample = lockEntry.operations[0];
    if (sample?.kind !== "lock-acquire") return assert.unreachable("the first is LOCK.ACQUIRE");
    const { key, owner, session, address } = sample;

    const { length } = entryOf(sample);

    const strings = (key + owner + session + address).length;
    assert.ok(length <= strings + 40, `${length - strings} bytes more`);
  });

  test("an entry cut off at any byte is refused with a reason", () => {
    for (const sound of [goldenEntry, lockEntry]) {
      for (const part of truncations(encodeEntry(sound))) {
        assert.is(decodeEntry(part), null);
        assert.match(entryFault(part) ?? "", /cut off|empty/);
      }
    }
  });

  test("bytes after the last operation are refused", () => {
    const bytes = encodeEntry(goldenEntry);

    assert.match(entryFault(Uint8Array.from([...bytes, 0])) ?? "", /1 bytes are left/);
  });

  test("the error for an unknown format version names the version", () => {
    const bytes = encodeEntry(goldenEntry);
    bytes[0] = 6;

    assert.is(decodeEntry(bytes), null);
    assert.match(entryFault(bytes) ?? "", /format 6, .* reads 1 to 5/);
  });

  test("an unknown opcode is rejected with an error that names it", () => {
    const bytes = entryOf({ kind: "script-flush" });
    bytes[bytes.length - 1] = 200;

    assert.is(decodeEntry(bytes), null);
    assert.match(entryFault(bytes) ?? "", /operation 1 has the kind 200/);
  });

  test("a count larger than the bytes could hold is refused before anything is allocated", () => {
    const bytes = Uint8Array.from([2, 0, 0, 0, 0xff, 0xff, 0xff, 0x7f]);

    assert.is(decodeEntry(bytes), null);
  });

  test("random bytes and damaged entries never throw, and what decodes encodes to an equal entry", () => {
    const damaged = (sound: Uint8Array): fc.Arbitrary<Uint8Array> =>
      fc
        .array(fc.tuple(fc.nat({ max: sound.length - 1 }), fc.nat({ max: 255 })), { maxLength: 4 })
        .map((changes) => {
          const bytes = sound.slice();
          for (const [position, value] of changes) bytes[position] = value;
          return bytes;
        });
    const any = fc.oneof(
      fc.uint8Array({ maxLength: 60 }),
      damaged(encodeEntry(goldenEntry)),
      damaged(encodeEntry(lockEntry)),
    );
    fc.assert(
      fc.property(any, (bytes) => {
        const decoded = decodeEntry(bytes);
        if (decoded !== null) assert.equal(decodeEntry(encodeEntry(decoded)), decoded);
      }),
      { numRuns: 2_000 },
    );
  });

  test("values out of range fail an assertion", () => {
    const bad: Operation[] = [
      { kind: "get", db: STATE_DATABASES, key: "k" },
      { kind: "get", db: 0, key: "\u0100" },
      { kind: "increment", db: 0, key: "k", by: 2n ** 63n },
      { kind: "mset", db: 0, keys: ["a"], values: [], onlyIfNone: false },
      {
        kind: "lock-confirm",
        ...{ db: 0, keys: ["a"], owner: "o", tokens: [], ttlMs: 1 },
        ...{ reentrant: false, bind: false, last: false },
        ...{ session: "", node: 0, boot: 0, request: 0, address: "" },
      },
      { kind: "lock-node-lost", node: 256, boot: 1, graceMs: 0 },
      { kind: "scan", db: 0, cursor: -1, count: 1, match: null, type: null },
      { kind: "getex", db: 0, key: "k", expireMode: "at", expireMs: NaN },
    ];
    for (const operation of bad) {
      assert.throws(
        () => entryOf(operation),
        (thrown: unknown) => thrown instanceof BugError,
      );
    }
  });

  test("an entry without a proposal and origins is one byte longer than in version 1", () => {
    assert.is(encodeEntry(loneEntry).length, released("log-v1/entry").length + 1);
  });

  test("recording the origin of a forwarded operation adds at most 10 bytes", () => {
    const { length } = encodeEntry(loneEntry);
    const origins = loneEntry.operations.map((_, index) => {
      return { index, node: 2, boot: 100, sequence: 1_000_000 + index, floor: 1_000_000 };
    });

    const more = encodeEntry({ ...loneEntry, origins }).length - length;

    assert.ok(more <= 10 * origins.length, `${more / origins.length} bytes each`);
  });

  test("origins of forwarded operations are rejected if unordered, without an operation, or with inconsistent sequence numbers", () => {
    const origin = { index: 0, node: 1, boot: 1, sequence: 5, floor: 5 };
    const sound = encodeEntry({
      level: 0,
      nowMs: 0,
      wallMs: 0,
      operations: [{ kind: "script-flush" }],
      proposal: null,
      origins: [origin],
    });
    // The entry ends with the origin count and one origin: index gap, node, boot, sequence, and sequence minus floor.
    for (const [fromEnd, value] of [
      [6, 0],
      [6, 2],
      [5, 1],
      [4, 0],
      [1, 6],
    ] as const) {
      const bytes = sound.slice();
      bytes[bytes.length - fromEnd] = value;
      assert.match(entryFault(bytes) ?? "", /origins are cut off or malformed|bytes are left/);
    }
    assert.is(entryFault(sound), null);
  });

  test("an entry with unknown flags in its header is rejected with an error that names them", () => {
    const bytes = encodeEntry(goldenEntry);
    for (const parts of [4, 6]) {
      bytes[1] = parts;

      assert.match(entryFault(bytes) ?? "", new RegExp(`unknown parts ${parts}`));
    }
  });

  test("an entry whose predecessor is itself or cannot exist is rejected", () => {
    const name = { node: 1, boot: 1, number: 5 };
    const part = { level: 0, nowMs: 0, wallMs: 0, operations: [], origins: NO_ORIGINS };
    const sound = encodeEntry({ ...part, proposal: { ...name, after: 1 } });
    // The byte before the operation count, which is 0.
    const place = sound.length - 2;

    assert.is(sound[place], 4);
    for (const back of [0, 5, 6]) {
      const bytes = sound.slice();
      bytes[place] = back;
      assert.match(entryFault(bytes) ?? "", /malformed before its operations/);
    }
    for (const after of [5, 6]) {
      const proposal = { ...name, after };
      assert.throws(
        () => encodeEntry({ ...part, proposal }),
        (thrown: unknown) => thrown instanceof BugError,
      );
    }
  });

  test("the golden entry of version 1 decodes correctly", () => {
    assert.equal(decodeEntry(released("log-v1/entry")), loneEntry);
  });

  test("the golden entry that builds on another decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/chained", () => encodeEntry(chainedEntry));

    assert.equal(decodeEntry(bytes), chainedEntry);
    assert.equal(encodeEntry(chainedEntry), bytes);
  });

  test("the golden entry of version 2 decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/entry", () => encodeEntry(goldenEntry));

    assert.equal(decodeEntry(bytes), goldenEntry);
    assert.equal(encodeEntry(goldenEntry), bytes);
  });

  test("the golden entry with a state size limit decodes correctly, and encodes to the same bytes", () => {
    const bounded = { ...levelledEntry, stateBytesMax: 78 * 1024 * 1024 };
    const bytes = golden("log-v3/bounded", () => encodeEntry(bounded));

    assert.equal(decodeEntry(bytes), bounded);
    assert.equal(encodeEntry(bounded), bytes);
  });

  test("entries that set the Redlock quorum have their golden bytes", () => {
    const quorum = { ...levelledEntry, level: 7, redlockQuorum: 2 };
    const bounded = { ...quorum, stateBytesMax: 1_000_000 };
    for (const [name, entry] of Object.entries({ quorum, bounded })) {
      const bytes = golden(`log-v4/${name}`, () => encodeEntry(entry));

      assert.equal(decodeEntry(bytes), entry);
      assert.equal(encodeEntry(entry), bytes);
      assert.is(featureLevelOf(bytes), 7);
    }
  });

  test("entries with a stamp clock have their golden bytes", () => {
    const stamped = { ...levelledEntry, level: 14, stampMs: 1_800_000_000_000 };
    const complete = { ...stamped, redlockQuorum: 2, stateBytesMax: 1_000_000 };
    for (const [name, entry] of Object.entries({ stamped, complete })) {
      const bytes = golden(`log-v5/${name}`, () => encodeEntry(entry));

      assert.equal(decodeEntry(bytes), entry);
      assert.equal(encodeEntry(entry), bytes);
      assert.is(featureLevelOf(bytes), 14);
    }
  });

  test("the golden entry of the lock engine decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/locks", () => encodeEntry(lockEntry));

    assert.equal(decodeEntry(bytes), lockEntry);
    assert.equal(encodeEntry(lockEntry), bytes);
  });

  test("the golden entry of raw commands decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/commands", () => encodeEntry(commandEntry));

    assert.equal(decodeEntry(bytes), commandEntry);
    assert.equal(encodeEntry(commandEntry), bytes);
  });

  test("the golden entry of transactions decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/transaction", () => encodeEntry(transactionEntry));

    assert.equal(decodeEntry(bytes), transactionEntry);
    assert.equal(encodeEntry(transactionEntry), bytes);
  });

  test("the golden entry of ACL-restricted scripts decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/access", () => encodeEntry(restrictedEntry));

    assert.equal(decodeEntry(bytes), restrictedEntry);
    assert.equal(encodeEntry(restrictedEntry), bytes);
  });

  test("a transaction in a transaction is refused", () => {
    const bytes = entryOf({ kind: "transaction", watched: [], operations: [] });
    const inner = Uint8Array.from([...bytes.subarray(0, -1), 1, ...bytes.subarray(-3)]);

    assert.is(decodeEntry(inner), null);
  });

  test("the golden entry of confined scripts decodes and encodes unchanged", () => {
    const bytes = golden("log-v2/confined", () => encodeEntry(confinedEntry));

    assert.equal(decodeEntry(bytes), confinedEntry);
    assert.equal(encodeEntry(confinedEntry), bytes);
  });

  test("the golden entry with a feature level decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("log-v2/level", () => encodeEntry(levelledEntry));

    assert.equal(decodeEntry(bytes), levelledEntry);
    assert.equal(encodeEntry(levelledEntry), bytes);
  });

  test("featureLevelOf returns an entry's level, and 0 for other log values", () => {
    const bounded = { ...levelledEntry, stateBytesMax: 1_000_000 };
    const entries = [levelledEntry, { ...levelledEntry, level: 700 }, bounded, goldenEntry];
    const values = entries.map(encodeEntry);

    const levels = [...values, released("log-v1/entry"), NO_OP, encodeMembers([])].map(
      featureLevelOf,
    );

    assert.equal(levels, [1, 700, 1, 0, 0, 0, 0]);
  });

  test("internal operations have their golden bytes", () => {
    const bytes = golden("log-v2/internal", () => encodeEntry(internalEntry));

    assert.equal(decodeEntry(bytes), internalEntry);
    assert.equal(encodeEntry(internalEntry), bytes);
  });

  test("placement operations have their golden bytes", () => {
    const bytes = golden("log-v2/placement", () => encodeEntry(placementEntry));

    assert.equal(decodeEntry(bytes), placementEntry);
    assert.equal(encodeEntry(placementEntry), bytes);
  });

  test("split operations have their golden bytes", () => {
    const bytes = golden("log-v2/split", () => encodeEntry(splitEntry));

    assert.equal(decodeEntry(bytes), splitEntry);
    assert.equal(encodeEntry(splitEntry), bytes);
  });

  test("the start of a split with TLS addresses has its golden bytes", () => {
    const bytes = golden("log-v2/split-tls", () => encodeEntry(splitTlsEntry));

    assert.equal(decodeEntry(bytes), splitTlsEntry);
    assert.equal(encodeEntry(splitTlsEntry), bytes);
  });

  test("the request for a node ID has its golden bytes", () => {
    const bytes = golden("log-v2/new-node-id", () => encodeEntry(nodeIdEntry));

    assert.equal(decodeEntry(bytes), nodeIdEntry);
    assert.equal(encodeEntry(nodeIdEntry), bytes);
  });

  test("the record of a member's data directory has its golden bytes", () => {
    const bytes = golden("log-v2/member-directory", () => encodeEntry(directoryEntry));

    assert.equal(decodeEntry(bytes), directoryEntry);
    assert.equal(encodeEntry(directoryEntry), bytes);
  });

  test("the operations of replica checks have their golden bytes", () => {
    const bytes = golden("log-v2/replica-checks", () => encodeEntry(replicaChecksEntry));

    assert.equal(decodeEntry(bytes), replicaChecksEntry);
    assert.equal(encodeEntry(replicaChecksEntry), bytes);
  });

  test("the usage of a tenant has its golden bytes", () => {
    const bytes = golden("log-v2/tenant-usage", () => encodeEntry(tenantUsageEntry));

    assert.equal(decodeEntry(bytes), tenantUsageEntry);
    assert.equal(encodeEntry(tenantUsageEntry), bytes);
  });

  test("the hold of the feature level has its golden bytes", () => {
    const bytes = golden("log-v2/level-hold", () => encodeEntry(levelHoldEntry));

    assert.equal(decodeEntry(bytes), levelHoldEntry);
    assert.equal(encodeEntry(levelHoldEntry), bytes);
  });

  test("the record of a backup has its golden bytes", () => {
    const bytes = golden("log-v2/backup-done", () => encodeEntry(backupEntry));

    assert.equal(decodeEntry(bytes), backupEntry);
    assert.equal(encodeEntry(backupEntry), bytes);
  });

  test("the secrets of the history and restored plain keys have their golden bytes", () => {
    const bytes = golden("log-v2/history-secrets", () => encodeEntry(historySecretEntry));

    assert.equal(decodeEntry(bytes), historySecretEntry);
    assert.equal(encodeEntry(historySecretEntry), bytes);
  });

  test("the operations for history losses have their golden bytes", () => {
    const bytes = golden("log-v2/history-losses", () => encodeEntry(historyLossEntry));

    assert.equal(decodeEntry(bytes), historyLossEntry);
    assert.equal(encodeEntry(historyLossEntry), bytes);
  });

  test("history operations have their golden bytes", () => {
    const bytes = golden("log-v2/history", () => encodeEntry(historyEntry));

    assert.equal(decodeEntry(bytes), historyEntry);
    assert.equal(encodeEntry(historyEntry), bytes);
  });

  test("recovery operations have their golden bytes", () => {
    const bytes = golden("log-v2/recovery", () => encodeEntry(recoveryEntry));

    assert.equal(decodeEntry(bytes), recoveryEntry);
    assert.equal(encodeEntry(recoveryEntry), bytes);
  });

  test("the leader preference has its golden bytes", () => {
    const bytes = golden("log-v2/leader-preference", () => encodeEntry(preferenceEntry));

    assert.equal(decodeEntry(bytes), preferenceEntry);
    assert.equal(encodeEntry(preferenceEntry), bytes);
  });

  test("the undo of a named wait has its golden bytes", () => {
    const bytes = golden("named-waits-v1/undo", () => encodeEntry(waitUndoEntry));

    assert.equal(decodeEntry(bytes), waitUndoEntry);
    assert.equal(encodeEntry(waitUndoEntry), bytes);
  });

  test("the undo for CLIENT UNBLOCK with an error has its golden bytes", () => {
    const bytes = golden("named-waits-v2/unblock", () => encodeEntry(unblockEntry));

    assert.equal(decodeEntry(bytes), unblockEntry);
    assert.equal(encodeEntry(unblockEntry), bytes);
  });

  test("the cancellation of a lock request has its golden bytes", () => {
    const bytes = golden("wait-cancel-v1/entry", () => encodeEntry(waitCancelEntry));

    assert.equal(decodeEntry(bytes), waitCancelEntry);
    assert.equal(encodeEntry(waitCancelEntry), bytes);
  });

  test("the end of streams has its golden bytes", () => {
    const bytes = golden("named-waits-v2/streams-ended", () => encodeEntry(streamsEndedEntry));

    assert.equal(decodeEntry(bytes), streamsEndedEntry);
    assert.equal(encodeEntry(streamsEndedEntry), bytes);
  });

  test("a report of delivered pops has its golden bytes", () => {
    const bytes = golden("named-waits-v2/pops-delivered", () => encodeEntry(popsDeliveredEntry));

    assert.equal(decodeEntry(bytes), popsDeliveredEntry);
    assert.equal(encodeEntry(popsDeliveredEntry), bytes);
  });

  test("a fence has its golden bytes", () => {
    const bytes = golden("receipts-v1/release-fence", () => encodeEntry(releaseFenceEntry));

    assert.equal(decodeEntry(bytes), releaseFenceEntry);
    assert.equal(encodeEntry(releaseFenceEntry), bytes);
  });

  test("the actions of a migration have their golden bytes", () => {
    const bytes = golden("log-v2/migration", () => encodeEntry(migrationEntry));

    assert.equal(decodeEntry(bytes), migrationEntry);
    assert.equal(encodeEntry(migrationEntry), bytes);
  });

  test("a resent read has its golden bytes", () => {
    const bytes = golden("receipts-v1/resent-read", () => encodeEntry(resentReadEntry));

    assert.equal(decodeEntry(bytes), resentReadEntry);
    assert.equal(encodeEntry(resentReadEntry), bytes);
  });

  test("the operations that abandon a group have their golden bytes", () => {
    const bytes = golden("log-v2/abandon", () => encodeEntry(abandonEntry));

    assert.equal(decodeEntry(bytes), abandonEntry);
    assert.equal(encodeEntry(abandonEntry), bytes);
  });

  test("a slot ownership guard that wraps another guard or a transaction is rejected", () => {
    const transaction = { kind: "transaction", watched: [], operations: [] } as const;
    for (const inner of [transaction, guarded({ kind: "map-read" }, { slot: 1 })]) {
      const operations = [guarded(inner, { slot: 1 })];
      assert.is(decodeEntry(encodeEntry({ ...internalEntry, operations })), null);
    }
  });

  test("every kind of operation is in a golden entry", () => {
    assert.equal(
      kindsOf(
        goldenEntry,
        directoryEntry,
        lockEntry,
        commandEntry,
        transactionEntry,
        internalEntry,
        backupEntry,
        levelHoldEntry,
        tenantUsageEntry,
        replicaChecksEntry,
        nodeIdEntry,
        placementEntry,
        splitEntry,
        historyEntry,
        historyLossEntry,
        historySecretEntry,
        recoveryEntry,
        abandonEntry,
        preferenceEntry,
        resentReadEntry,
        waitUndoEntry,
        streamsEndedEntry,
        popsDeliveredEntry,
        waitCancelEntry,
        releaseFenceEntry,
        migrationEntry,
      ),
      new Set(kinds),
    );
  });
});
