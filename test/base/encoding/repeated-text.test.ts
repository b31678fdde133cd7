/** Checks that reusing decoded strings never changes a result. */
import * as assert from "uvu/assert";
import { ByteReader, ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { suite } from "../../support/suite.ts";

suite("base/repeated-text", (test) => {
  test("repeatedText distinguishes strings that differ in one byte or only in length", () => {
    const texts = [""];
    for (let length = 1; length <= 40; length += 1) {
      const text = "a".repeat(length);
      texts.push(text + "a".repeat(16));
      for (let at = 0; at < length; at += 1) {
        texts.push(text, text, `${text.slice(0, at)}\xff${text.slice(at + 1)}`);
      }
    }
    const writer = new ByteWriter();
    writer.u8(0);
    for (const text of texts) writer.text(text);
    const reader = new ByteReader(writer.take().subarray(1));

    assert.equal(
      texts.map(() => reader.repeatedText()),
      texts,
    );
    assert.ok(reader.finished());
  });

  test("repeatedText marks the reader as failed if a string is truncated", () => {
    const reader = new ByteReader(Uint8Array.of(2, 97, 97, 2, 97));

    assert.equal([reader.repeatedText(), reader.repeatedText()], ["aa", ""]);
    assert.ok(reader.failed());
  });
});
