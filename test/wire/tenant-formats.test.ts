/** Golden bytes of what tenants add to the log and to checkpoints: their scripts and their debts. */
import * as assert from "uvu/assert";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import {
  decodeGroupMeta,
  decodeStateRow,
  encodeGroupMeta,
  encodeStateRow,
} from "../../src/wire/state-codec.ts";
import { localEntry } from "../machine/machine-fixture.ts";
import { golden } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { goldenMeta } from "./samples.ts";

const SCRIPT = { sha: "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", body: "return 1" };

function pinned<T>(
  name: string,
  value: T,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Uint8Array) => unknown,
): void {
  const bytes = golden(`tenants-v1/${name}`, () => encode(value));
  assert.equal(decode(bytes), value);
  assert.equal([...encode(value)], [...bytes]);
}

suite("wire/tenant formats", (test) => {
  test("a tenant's SCRIPT LOAD matches its golden bytes", () => {
    const operations = [{ kind: "script-load", ...SCRIPT, tenant: 34 } as const];
    const entry = localEntry({ level: 5, nowMs: 1, wallMs: 2, operations });
    pinned("script-load", entry, encodeEntry, decodeEntry);
  });

  test("the row of a tenant's script matches its golden bytes", () => {
    const row = { kind: "tenant-script", row: 7, ...SCRIPT, loaded: true, owner: 34 } as const;
    pinned("script-row", row, encodeStateRow, decodeStateRow);
  });

  test("the script steps that tenants owe to their rate limits match their golden bytes", () => {
    const tenantDebts = [
      { db: 34, steps: 4_998_000, atMs: 1_000 },
      { db: 233, steps: 2 ** 54, atMs: 2 ** 40 },
    ];
    const machine = {
      ...goldenMeta,
      level: 5,
      stateBytesMax: 1_000,
      tenantDebts,
    };
    pinned("debts", { machine, members: [] }, encodeGroupMeta, decodeGroupMeta);
  });
});
