/** Byte strings become readable text without losing their identity. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { originalBytes, storedText } from "../../src/history/stored-text.ts";
import { suite } from "../support/suite.ts";

const utf8 = (text: string): string => Buffer.from(text).toString("latin1");

suite("history/stored-text", (test) => {
  test("printable UTF-8 is unchanged", () => {
    for (const text of ["", "orders:17", "größe", "锁 🔒", "<img onerror=x>"]) {
      assert.is(storedText(utf8(text)), text);
    }
  });

  test("backslashes, control characters and invalid UTF-8 are escaped", () => {
    assert.is(storedText("a\0b\\x00\x1b"), "a\\x00b\\\\x00\\x1b");
    assert.is(storedText("\xff\xc3(\xed\xa0\x80"), "\\xff\\xc3(\\xed\\xa0\\x80");
    assert.is(storedText(utf8("\u202e\u0085")), "\\xe2\\x80\\xae\\xc2\\x85");
  });

  test("any short string can be recovered from its text", () => {
    const part = fc.oneof(
      fc.constantFrom("\\", "x", "#", "00"),
      fc.nat(255).map((byte) => String.fromCharCode(byte)),
      fc.string({ unit: "binary", maxLength: 2 }).map(utf8),
    );
    fc.assert(
      fc.property(fc.array(part), (parts) => {
        assert.is(originalBytes(storedText(parts.join(""))), parts.join(""));
      }),
      { numRuns: 1_000 },
    );
  });

  test("long strings are shortened but stay distinct", () => {
    const [a = "", b] = ["a", "b"].map((end) => storedText("\0".repeat(9_000) + end));
    assert.ok(a.length < 2_200);
    assert.is.not(a, b);
    assert.is(originalBytes(a), null);
  });
});
