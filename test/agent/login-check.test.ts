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

const OLDER_RELEASE: ClientReply = { kind: "error", text: "NOAUTH Authentication required." };

suite("agent: the login check", (test) => {
  for (const [title, identity, reply, expected] of [
    ["a node with the agent's identity", A, named("one", A), true],
    ["another cluster with the same name", A, named("one", B), false],
    ["a node without an identity, if the agent knows one", A, named("one", ""), false],
    ["an older release, if the agent knows an identity", A, OLDER_RELEASE, false],
    ["an older release, if the agent knows no identity", "", OLDER_RELEASE, true],
    ["the agent's cluster during an upgrade", "", named("one", A), true],
    ["a cluster with another name", "", named("two", B), false],
  ] as const) {
    test(`the password is ${expected ? "sent to" : "withheld from"} ${title}`, async () => {
      const client = { call: async () => Promise.resolve(reply) };
      const isSent = await requireCluster(client, { name: "one", identity }).then(
        () => true,
        (thrown: unknown) => !(thrown instanceof NodeUnreachable) && thrown,
      );

      assert.is(isSent, expected);
    });
  }
});
