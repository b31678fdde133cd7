/** Golden bytes of numbered lock requests, of breaks that name a token, and of the row of an acquisition. */
import * as assert from "uvu/assert";
import type { Operation } from "../../src/machine/operation.ts";
import { levelOf } from "../../src/machine/operations/table.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeStateRow, encodeStateRow } from "../../src/wire/state-codec.ts";
import { asking, askingAll } from "../machine/locks/lock-rig.ts";
import { localEntry } from "../machine/machine-fixture.ts";
import { golden } from "../support/golden.ts";
import { suite } from "../support/suite.ts";

const sequence = { id: "b1946ac9", number: 300 };
const HOLD = { db: 3, key: "k", owner: "a", token: "17" };
const BREAK = { db: 3, key: "k", reason: "stuck", address: "10.0.0.1:1", token: "17" };

const operations: readonly Operation[] = [
  asking("k", "a", { request: 1, sequence }),
  asking("k", "a", { request: 2, sequence, token: "17" }),
  askingAll(["j", "k"], "a", { request: 3, sequence }),
  { kind: "lock-renew", ...HOLD, ttlMs: 30_000, sequence },
  { kind: "lock-release", ...HOLD, all: true, sequence },
  { kind: "lock-release", ...HOLD, all: false, sequence, withdraw: true },
  { kind: "lock-revoke", ...BREAK },
  { kind: "lock-break", ...BREAK },
];

suite("wire/numbered formats", (test) => {
  test("numbered lock operations match their golden bytes", () => {
    const entry = localEntry({ level: 9, nowMs: 1, wallMs: 2, operations });
    const bytes = golden("numbered-v1/entry", () => encodeEntry(entry));

    assert.equal(decodeEntry(bytes), entry);
    assert.equal([...encodeEntry(entry)], [...bytes]);
  });

  test("renewals with data match their golden bytes, and need their feature level", () => {
    const renewals: readonly Operation[] = [
      { kind: "lock-renew", ...HOLD, ttlMs: 30_000, data: "" },
      { kind: "lock-renew", ...HOLD, ttlMs: 30_000, data: "10.0.0.1", sequence },
    ];
    const entry = localEntry({ level: 18, nowMs: 1, wallMs: 2, operations: renewals });

    assert.equal(decodeEntry(golden("numbered-v1/renewal-data", () => encodeEntry(entry))), entry);
    assert.equal(renewals.map(levelOf), [18, 18]);
  });

  test("the state row of a numbered acquisition matches its golden bytes", () => {
    const row = {
      ...{ kind: "sequence" as const, row: 7, version: 2, ...HOLD, ...sequence, isOwn: true },
      ...{ suspendedToken: "12", isSuspendedOwn: false, node: 2, boot: 3, request: 4 },
      deadlineMs: 601_000,
    } as const;
    const bytes = golden("numbered-v1/row", () => encodeStateRow(row));

    assert.equal(decodeStateRow(bytes), row);
    assert.equal([...encodeStateRow(row)], [...bytes]);
  });
});
