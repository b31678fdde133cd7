/** The message that is printed when the node is ready. */
import * as assert from "uvu/assert";
import type { Ready } from "../../src/cli/ready.ts";
import { readyText, tryLine } from "../../src/cli/ready.ts";
import { suite } from "../support/suite.ts";

const ready: Ready = {
  address: "127.0.0.1",
  port: 6379,
  directory: "/srv/paxlock-data",
  version: "1.2.3",
  groups: 8,
  password: false,
  tls: false,
};

suite("cli/ready", (test) => {
  test("the example command has the right flags for the address and the password", () => {
    const line = "SET my-lock me NX PX 30000";
    assert.is(tryLine(ready), `redis-cli -p 6379 ${line}`);
    assert.is(tryLine({ ...ready, address: "::" }), `redis-cli -p 6379 ${line}`);
    assert.is(tryLine({ ...ready, address: "::1" }), `redis-cli -h ::1 -p 6379 ${line}`);
    assert.is(tryLine({ ...ready, password: true }), `redis-cli -p 6379 --askpass ${line}`);
  });

  test("the startup message shows the address, data directory, version, groups and an example command", () => {
    const text = readyText({ ...ready, address: "::1" });
    for (const part of ["1.2.3", "[::1]:6379", ready.directory, "groups          8"]) {
      assert.ok(text.includes(part), part);
    }
    assert.ok(text.includes(tryLine({ ...ready, address: "::1" })));
  });
});
