/** The state machine's SHA-256, compared with that of Node. */
import { createHash } from "node:crypto";
import * as assert from "uvu/assert";
import { sha256Hex } from "../../src/base/sha256.ts";
import { suite } from "../support/suite.ts";

suite("base/sha256", (test) => {
  test("the digest is correct for every length of padding, and for the longest key", () => {
    for (const length of [...Array(200).keys(), 65_536]) {
      const bytes = Buffer.from(Array.from({ length }, (_, at) => at * 151 + length));

      assert.is(
        sha256Hex(bytes.toString("latin1")),
        createHash("sha256").update(bytes).digest("hex"),
      );
    }
  });
});
