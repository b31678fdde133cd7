/** Formats of state rows: how a field is added, and its value when older bytes are decoded. */
import * as assert from "uvu/assert";
import { rowFormat } from "../../src/machine/checkpoint/row-fields.ts";
import { RowReader, RowWriter } from "../../src/wire/row-bytes.ts";
import { suite } from "../support/suite.ts";

interface Hold {
  readonly key: string;
  readonly bind: boolean;
  readonly paused: boolean;
}

const BEFORE = rowFormat((fields, from: Omit<Hold, "paused">) => ({
  bind: fields.flag(0, from.bind),
  key: fields.text(from.key),
}));

const AFTER = rowFormat((fields, from: Hold) => ({
  bind: fields.flag(0, from.bind),
  paused: fields.flag(1, from.paused),
  key: fields.text(from.key),
}));

function bytesOf(write: (writer: RowWriter) => void): RowReader {
  const writer = new RowWriter();
  write(writer);
  return new RowReader(writer.take());
}

suite("wire/row-bytes", (test) => {
  test("a flag added to a row format round-trips, and is false in a row of an older release", () => {
    const row = { bind: true, paused: true, key: "k" };
    const older = { bind: true, key: "k" };

    const read = bytesOf((writer) => writer.write(AFTER, row)).read(AFTER);
    const readOlder = bytesOf((writer) => writer.write(BEFORE, older)).read(AFTER);

    assert.equal([read, readOlder], [row, { ...older, paused: false }]);
  });

  test("a row with a flag that its reader does not know is refused", () => {
    const row = { bind: false, paused: true, key: "k" };

    assert.is(bytesOf((writer) => writer.write(AFTER, row)).read(BEFORE), null);
  });
});
