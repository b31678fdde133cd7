/** Repeats the comparisons with Redis through `paxlock agent`. */
// runner: release
import * as assert from "uvu/assert";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withPaxlockPort } from "./both-servers.ts";
import "./acl.e2e.ts";
import "./blocking.e2e.ts";
import "./garbage.e2e.ts";
import "./hash-expiry.e2e.ts";
import "./help.e2e.ts";
import "./key-events.e2e.ts";
import "./meant-differences.e2e.ts";
import "./pause.e2e.ts";
import "./pubsub.e2e.ts";
import "./random.e2e.ts";
import "./regressions.e2e.ts";
import "./tracking.e2e.ts";

// The imported tests start after this file has loaded.
process.env["THROUGH_AGENT"] = "1";

suite("differential/all-through-agent", (test) => {
  test("the connections of these tests arrive through an agent", async () => {
    await withPaxlockPort([], async (port) => {
      const client = await RespClient.connect({ port });
      assert.match(String(await client.call("INFO", "clients")), /^agent_clients:1\r/m);
      client.close();
    });
  });
});
