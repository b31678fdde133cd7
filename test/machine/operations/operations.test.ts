/** What the operation table derives from a definition. `wire/entry-codec.test.ts` covers the encoding. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { ByteReader, ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { KEY_BYTES_MAX, VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import { acquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import type { Operation, OperationOf } from "../../../src/machine/operation.ts";
import {
  limitError,
  readOperation,
  sizeOf,
  writeOperation,
} from "../../../src/machine/operations/table.ts";
import { suite } from "../../support/suite.ts";
import { operationOf } from "../../wire/samples.ts";

function sample<Kind extends Operation["kind"]>(kind: Kind): OperationOf<Kind> {
  return fc.sample(operationOf(kind), { numRuns: 1, seed: 1 })[0] as OperationOf<Kind>;
}

function encode(operation: Operation): Uint8Array {
  const writer = new ByteWriter();
  writeOperation(writer, operation);
  return writer.take();
}

const LARGE = "x".repeat(VALUE_BYTES_MAX);

suite("machine/operations", (test) => {
  test("the size estimate includes a value that is only compared", () => {
    const operations: Operation[] = [
      { ...sample("set"), when: "ifeq", compare: LARGE },
      { ...sample("delex"), when: "ifeq", compare: LARGE },
    ];

    for (const operation of operations) assert.ok(sizeOf(operation) > LARGE.length, operation.kind);
  });

  test("a key that is too long is reported before any other field", () => {
    const key = "k".repeat(KEY_BYTES_MAX + 1);

    const error = limitError({ ...sample("lock-acquire"), owner: LARGE, key });

    assert.match(error?.text ?? "", /^LIMIT a key of/);
  });

  test("a decoded LOCK.ACQUIRE has the same property order as a parsed one", () => {
    const fields = sample("lock-acquire");
    const parsed = acquireOperation(fields, fields, fields);
    const reader = new ByteReader(encode(parsed));

    const decoded = readOperation(reader, reader.u8());

    assert.equal(Object.keys(decoded ?? {}), Object.keys(parsed));
  });
});
