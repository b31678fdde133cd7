/** [S11] The agent's check of its login, whose connection may reach another cluster than its links do. */
import * as assert from "uvu/assert";
import { requireCluster } from "../../src/cli/agent/cluster-check.ts";
import { NodeUnreachable } from "../../src/cli/connection/node-client.ts";
import type { ClientReply } from "../../src/resp/reply-parser.ts";
import { suite } from "../support/suite.ts";

const [A = "", B = ""] = ["a", "b"].map((digit) => digit.repeat(32));

const named = (name: string, identity: string): ClientReply => [
  ...["identity", identity, "name", name],
  ...["predecessors", [], "user", ""],
];

const OTHER_SERVER: ClientReply = { kind: "error", text: "NOAUTH Authentication required." };

suite("agent: the login check", (test) => {
  for (const [title, reply, expected] of [
    ["a node with the agent's identity", named("one", A), true],
    ["another cluster with the same name", named("one", B), false],
    ["a node without an identity", named("one", ""), false],
    ["a server that names no cluster", OTHER_SERVER, false],
  ] as const) {
    test(`the password is ${expected ? "sent to" : "withheld from"} ${title}`, async () => {
      const client = { call: async () => Promise.resolve(reply) };
      const isSent = await requireCluster(client, { name: "one", identity: A }).then(
        () => true,
        (thrown: unknown) => !(thrown instanceof NodeUnreachable) && thrown,
      );

      assert.is(isSent, expected);
    });
  }
});
