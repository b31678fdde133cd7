/**
 * Released CLIs search error texts for these phrases. Each test provokes the real error, so a
 * rewording in any layer fails here.
 */
import * as assert from "uvu/assert";
import type { ErrorKind, Retry } from "../../src/admin/errors.ts";
import { classify } from "../../src/admin/errors.ts";
import * as commandErrors from "../../src/commands/error-replies.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { ask } from "../cluster/balance/balanced-world.ts";
import { placedWorld } from "../cluster/placement/placed-world.ts";
import { replyOf } from "../commands/fakes.ts";
import { ClusterWorld, textOf } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";

function assertPhrase(text: string, phrase: RegExp, kind: ErrorKind, retry: Retry): void {
  assert.match(text, phrase, text);
  assert.equal(classify({ text }), { kind, retry }, text);
}

suite("admin/phrases", (test) => {
  test("membership errors keep the phrases that released CLIs search for", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const error = (line: string): string => ask(world, 1, ...line.split(" "));

    assertPhrase(error("paxos.removenode 9"), /is no member/, "not-a-member", "never");
    assertPhrase(
      error("paxos.future"),
      /this version knows no command/,
      "unknown-command",
      "never",
    );
    // Raise the feature level now, instead of waiting for the periodic check.
    world.answered(world.node(1).write(0, NO_OP));
    ask(world, 1, "paxos.addnode", "4", "host:4");
    assertPhrase(error("paxos.removenode 2"), /still in progress/, "change-pending", "later");
    assertPhrase(
      error("paxos.addnode 5 host:4"),
      /start node \d+ there first/,
      "node-not-started",
      "later",
    );
  });

  test("Paxos rejects a membership change with the phrases that released CLIs search for", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const { paxos } = world.leader(0).group(0);
    const [one = 0, other = 0] = world.up.filter((node) => !node.leads(0)).map(({ id }) => id);
    const removal = (): string => `ERR ${paxos.changeMembers({ kind: "remove", id: one })}`;

    world.node(other).kill();
    world.pass(2_000);
    assertPhrase(removal(), /answered lately/, "no-majority", "later");
    paxos.changeMembers({ kind: "remove", id: other });
    assertPhrase(removal(), /is under way/, "group-busy", "later");
    world.pass(500);
    world.node(one).freeze();
    world.leader(0).write(0, NO_OP);
    world.pass(2);
    world.leader(0).admin("paxos.handover", "0", String(one));
    assertPhrase(removal(), /being handed over/, "group-busy", "later");
  });

  test("drain and backup errors about lost nodes keep the phrases that released CLIs search for", () => {
    const world = placedWorld();
    const error = (line: string): string => ask(world, 1, ...line.split(" "));

    world.node(3).kill();
    world.pass(3_000);
    assertPhrase(
      error("paxos.remove-several check 4 5 6"),
      /no other healthy node/,
      "no-spare-node",
      "never",
    );
    for (const id of [4, 5]) world.node(id).kill();
    world.pass(4_000);
    assertPhrase(error("paxos.removenode 6"), /has no leader/, "no-majority", "later");
    const lost = /group [1-9]\d* cannot be backed up: .* (from a leader|reach a majority)/;
    assertPhrase(error("paxos.backup begin"), lost, "group-lost", "elsewhere");
  });

  test("argument and tenant errors keep the phrases that released CLIs search for", () => {
    const error = (line: string): string => textOf(replyOf(line));

    assertPhrase(error("PAXOS.FUTURE"), /unknown command/, "unknown-command", "never");
    assertPhrase(error("PAXOS.STATUS x"), /a node id is a whole number/, "not-a-node-id", "never");
    assertPhrase(
      commandErrors.tenantAboveRate("a", 1, 2).text,
      /come back in \d+ ms/,
      "rate-limited",
      "later",
    );
    assert.match(
      commandErrors.notForTenants("tenant|call").text,
      /'tenant\|call' concerns the whole cluster.*this user belongs to a tenant/,
    );
  });
});
