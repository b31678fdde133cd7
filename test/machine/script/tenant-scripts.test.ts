/** The scripts of lock libraries have the same results for the manual's example tenant as for a tenant without limits. */
import * as assert from "uvu/assert";
import { isError } from "../../../src/base/reply.ts";
import { Cluster } from "../../commands/tenant-fixture.ts";
import { MANUAL_LIMITS } from "../../support/manual-tenant.ts";
import { suite } from "../../support/suite.ts";
import { clientScripts } from "./client-scripts.ts";

/** Scripts take owners, leases and counts in any order, and a number can be any of them. */
const CALL = ["3", "a", "b", "c", "30", "30", "30", "30"];

/** The lock is free, held by the caller, or held by another owner. */
const STATES = ["DEL a", "SET a 30 PX 5000", "SET a other PX 5000"];

suite("script/tenant-scripts", (test) => {
  test("the manual's limits reject only the scripts that leave a string without an expiry", () => {
    const node = new Cluster();
    const sessions = [node.tenant("orders", MANUAL_LIMITS), node.tenant("unlimited")];
    const rejected = new Set<string>();
    for (const { client, body: recorded } of clientScripts) {
      // Some samples have a fixed lease, where the library passes the application's.
      const body = recorded.replaceAll("100000)", "10000)");
      for (const state of STATES) {
        const [result, expected] = sessions.map((session) => {
          node.run("FLUSHDB", session);
          node.run(state, session);
          const replies = [1, 2].map(() => node.run(["EVAL", body, ...CALL], session));
          const keys = node.run("KEYS *", session) as string[];
          return { replies, ttls: keys.map((key) => [key, node.run(["PTTL", key], session)]) };
        });
        const isRejected = result?.replies.some(
          (reply) => isError(reply) && reply.text.includes("would have no expiry"),
        );
        if (isRejected === true) rejected.add(client);
        else assert.equal(result, expected, `${client} after ${state}`);
      }
    }
    assert.equal([...rejected], ["a lease of whole seconds with arithmetic", "pottery next id"]);
  });
});
