/** Golden bytes of command names, receipt rows and the receipts in a packet. */
import * as assert from "uvu/assert";
import { ByteReader, ByteWriter } from "../../src/base/encoding/bytes.ts";
import { KeySlots } from "../../src/base/slots/key-slots.ts";
import { RECEIPT_KEPT_MS } from "../../src/base/limits.ts";
import { readOperation } from "../../src/machine/operations/table.ts";
import { decodeEntry, encodeEntry, NAME_CODE } from "../../src/wire/entry-codec.ts";
import { decodePeerBody, encodePeerBody } from "../../src/wire/peer-codec.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { decodeStateRow, encodeStateRow } from "../../src/wire/state-codec.ts";
import { increment, localEntry, mset, Rig, set } from "../machine/machine-fixture.ts";
import { Group } from "../machine/moves/move-rig.ts";
import { abandon, applyNamed, nameOf, resent, streamId } from "../machine/receipts/named.ts";
import { NamedWait } from "../machine/receipts/named-wait.ts";
import { golden, released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";

const NAME = nameOf(300, 1_700_000_000_000, { releaseAfter: 100, releaseThrough: 200 });
const LEVEL = { level: 17 };

const names = [
  NAME,
  undefined,
  resent({ ...NAME, offset: 400 }),
  { ...NAME, stream: streamId("two"), stamp: 0.5 },
  { ...NAME, user: "other" },
];
const operations = names.map(() => increment("n", 1));
const clients = names.map((_, at) => (at < 2 ? "10.0.0.1:1" : "10.0.0.2:1"));
const entry = { ...localEntry({ level: 14, nowMs: 1, wallMs: 2, operations }), clients, names };

suite("wire/receipt formats", (test) => {
  test("an entry with names matches its golden bytes", () => {
    const bytes = golden("receipts-v1/entry", () => encodeEntry(entry));

    assert.equal(decodeEntry(bytes), entry);
    assert.equal([...encodeEntry(entry)], [...bytes]);
  });

  test("no operation has the code of a name", () => {
    assert.is(readOperation(new ByteReader(new Uint8Array(64)), NAME_CODE), null);
  });

  test("an entry with an invalid or truncated name is rejected", () => {
    const bytes = encodeEntry(entry);
    for (let end = 0; end < bytes.length; end += 1) {
      assert.is(decodeEntry(bytes.subarray(0, end)), null);
    }
    for (const invalid of [{ stream: "short" }, { stamp: -1 }]) {
      assert.is(decodeEntry(encodeEntry({ ...entry, names: [{ ...NAME, ...invalid }] })), null);
    }
  });

  test("a forwarded named write matches its golden bytes", () => {
    const head = { kind: "forward", group: 1, boot: 2, sequence: 4, attempt: 1, floor: 3 } as const;
    const messages: PeerMessage[] = [
      {
        ...head,
        deadlineMs: 5,
        requests: [{ read: false, operation: set("k", "v"), client: "a:1", name: NAME }],
      },
    ];
    const writer = new ByteWriter();
    encodePeerBody(writer, messages);
    const written = writer.take();
    const bytes = golden("receipts-v1/forward", () => written);

    assert.equal(decodePeerBody(bytes), messages);
    assert.equal([...written], [...bytes]);
  });

  test("the row of a receipt, with the marks of its keys, matches its golden bytes", () => {
    const rig = new Rig(LEVEL);
    applyNamed(rig, NAME, mset({ b: "1", a: "2" }));
    const [row] = rig.machine.checkpoints.take().changed.filter(({ kind }) => kind === "receipt");
    assert.ok(row);
    const bytes = golden("receipts-v1/row", () => encodeStateRow(row));

    assert.equal(decodeStateRow(bytes), row);
    assert.equal([...encodeStateRow(row)], [...bytes]);
  });

  test("the name of a named wait matches its golden bytes", () => {
    const named = { ...entry, names: names.map((name, attempt) => name && { ...name, attempt }) };
    const bytes = golden("named-waits-v1/entry", () => encodeEntry(named));

    assert.equal([decodeEntry(bytes), [...encodeEntry(named)]], [named, [...bytes]]);
  });

  test("the row and packet of a pop that does not record how to undo it remain readable", () => {
    const bytes = released("named-waits-v1/row");
    const row = decodeStateRow(bytes);
    assert.ok(row?.kind === "wait-receipt");
    assert.equal([...encodeStateRow(row)], [...bytes]);

    const to = new Group(1, LEVEL);
    to.enter(new Group(0), Buffer.from(released("named-waits-v1/packet")).toString("latin1"), 1);
    const kinds = to.machine.checkpoints.take().changed.map(({ kind }) => kind);
    assert.ok(kinds.includes("wait-receipt"));
  });

  test("the row and packet of a pop that records how to undo it match their golden bytes", () => {
    const rig = new Group(0, LEVEL);
    NamedWait.pop("a", ["k"]).send(rig, 1);
    const row = rig.machine.checkpoints.take().changed.find(({ kind }) => kind === "wait-receipt");
    assert.ok(row);
    rig.leave(new Group(1));
    const written = {
      row: encodeStateRow(row),
      packet: Buffer.from(rig.machine.inspect.document("packet"), "latin1"),
    };

    assert.equal(decodeStateRow(written.row), row);
    for (const [name, bytes] of Object.entries(written)) {
      assert.match(Buffer.from(bytes).toString("latin1"), "0 lmpop left");
      assert.equal([...bytes], [...golden(`named-waits-v2/${name}`, () => bytes)]);
    }
  });

  test("a packet with receipts and horizons matches its golden bytes", () => {
    const [from, to, lost] = [new Group(0, LEVEL), new Group(1, LEVEL), new Group(2, LEVEL)];
    applyNamed(from, NAME, increment("n", 1));
    from.move(lost, KeySlots.of([1]));
    abandon(from, lost, KeySlots.of([1]));
    const later = nameOf(400, from.pass(RECEIPT_KEPT_MS + 1).wallMs);
    const reply = applyNamed(from, later, increment("n", 2n ** 60n));
    from.leave(to);
    const packet = from.machine.inspect.document("packet");
    const bytes = golden("receipts-v2/packet", () => Buffer.from(packet, "latin1"));

    assert.is(Buffer.from(bytes).toString("latin1"), packet);
    for (const stored of [bytes, released("receipts-v1/packet")]) {
      const target = Object.assign(new Group(1, LEVEL), { wallMs: from.wallMs });
      target.enter(from, Buffer.from(stored).toString("latin1"));
      assert.is(applyNamed(target, resent(later), increment("n", 2n ** 60n)), reply);
    }
  });
});
