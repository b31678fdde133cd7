/** Unmodified Redlock clients with different lists exclude each other and the clients of the main port. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { contendOnAllPorts } from "./mixed-ports.ts";

suite(
  "libraries/mixed-ports",
  (test) => {
    test("redlock 4 and 5 on any ports never overlap while nodes are killed and added", async () => {
      assert.ok((await contendOnAllPorts()) > 0);
    });
  },
  { timeoutMs: 420_000 },
);
