/** Ports for servers under test. */
// runner: slow
import * as assert from "uvu/assert";
import { freePort } from "./ports.ts";
import { suite } from "./suite.ts";

suite(
  "support/ports",
  (test) => {
    test("freePort never returns a port twice, even if earlier ports are unused", async () => {
      const ports = new Set<number>();
      // Ports are chosen at random, so 500 draws would include duplicates unless they are tracked.
      for (let count = 0; count < 500; count += 1) ports.add(await freePort());
      assert.is(ports.size, 500);
    });
  },
  { timeoutMs: 120_000 },
);
