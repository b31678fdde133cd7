/** Client identities as text, in log entries and in checkpoint rows. */
import * as assert from "uvu/assert";
import { ByteReader } from "../../src/base/encoding/bytes.ts";
import { describeClient, encodeClient } from "../../src/base/identity/client-identity.ts";
import { IDENTITY_NAME_BYTES_MAX } from "../../src/base/limits.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { readOperation } from "../../src/machine/operations/table.ts";
import { CLIENT_CODE, decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeStateRow, encodeStateRow } from "../../src/wire/state-codec.ts";
import { localEntry, lock } from "../machine/machine-fixture.ts";
import { golden } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { truncations } from "./damage.ts";

const ALICE = "10.0.0.1:5 worker alice";

function entryOf(...clients: string[]): Entry {
  const operations = clients.map((_, at) => lock(`k${at}`, "v", 1_000));
  return { ...localEntry({ level: 7, nowMs: 1, wallMs: 2, operations }), clients };
}

suite("wire/client-formats", (test) => {
  test("a client identity has a stable text form, which omits the default user", () => {
    const cases = [
      [ALICE, { address: "10.0.0.1:5", name: "worker", user: "alice" }],
      ["[::1]:5 ", { address: "[::1]:5", name: "", user: "default" }],
      ["a:1  two words", { address: "a:1", name: "", user: "two words" }],
    ] as const;
    for (const [identity, parts] of cases) {
      assert.is(encodeClient(parts), identity);
      assert.equal(describeClient(identity), parts);
    }
  });

  test("an address that an older release stored has no name and no user", () => {
    assert.equal(describeClient("a:1"), { address: "a:1", name: "", user: "" });
    assert.equal(describeClient(""), { address: "", name: "", user: "" });
  });

  test("long names are truncated visibly", () => {
    const long = "n".repeat(1_000);
    const cut = `${"n".repeat(IDENTITY_NAME_BYTES_MAX - 3)}...`;
    const identity = encodeClient({ address: "a:1", name: long, user: long });
    assert.equal(describeClient(identity), { address: "a:1", name: cut, user: cut });
  });

  test("the golden entry with clients is read and written unchanged, and rejected if cut off", () => {
    const entry = entryOf("", ALICE, ALICE, "b:2 ", "", ALICE);
    const bytes = golden("log-v2/clients", () => encodeEntry(entry));
    assert.equal(decodeEntry(bytes), entry);
    assert.equal(encodeEntry(entry), bytes);
    for (const part of truncations(bytes)) assert.is(decodeEntry(part), null);
  });

  test("a log entry stores a client's identity once for its consecutive operations", () => {
    const sizeWith = (client: string) => encodeEntry(entryOf(client, client, client)).length;
    assert.is(sizeWith(ALICE) - sizeWith(""), ALICE.length + 2);
  });

  test("no opcode collides with the marker of a client identity", () => {
    assert.is(readOperation(new ByteReader(new Uint8Array(64)), CLIENT_CODE), null);
  });

  test("the golden row with a client is read and written unchanged", () => {
    const names = { key: "k", value: "v", client: ALICE };
    const numbers = { deadlineMs: 9, tokenEpoch: 1, tokenCounter: 2, sinceMs: 3, writtenMs: 4 };
    const row = { kind: "string", row: 5, db: 0, ...names, ...numbers } as const;
    const bytes = golden("state-v4/string-with-client", () => encodeStateRow(row));
    assert.equal(decodeStateRow(bytes), row);
    assert.equal(encodeStateRow(row), bytes);
  });
});
