/**
 * One entry in the table of administrative commands is enough to add a command. This file changes that table before
 * the server's modules load, so it needs a process of its own.
 */
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import type { AdminSpec } from "../../src/commands/paxos/definition.ts";
import { ADMIN_COMMANDS } from "../../src/commands/paxos/table.ts";
import { NO_OP } from "../../src/group/no-op.ts";
import { suite } from "../support/suite.ts";
import { FAVOUR, favourSpec } from "./example-command.ts";

(ADMIN_COMMANDS as AdminSpec[]).push(favourSpec);

const { describeAction } = await import("../../src/server/diagnostics/audit.ts");
const { plan, replyOf } = await import("../commands/fakes.ts");
const { ClusterWorld, textOf } = await import("../replica/cluster-world.ts");

suite("admin/new-command", (test) => {
  test("the server describes the command and checks its arguments", () => {
    assert.match(textOf(replyOf("COMMAND DOCS paxos.favour")), favourSpec.summary);
    assert.match(textOf(replyOf("COMMAND INFO paxos.favour")), /noscript.*@admin/);
    assert.match(textOf(replyOf("PAXOS.FAVOUR")), "ERR wrong number of arguments");
    assert.match(textOf(replyOf("PAXOS.FAVOUR x")), "ERR a node id is a whole number");
  });

  test("the command is audited", () => {
    assert.is(describeAction("paxos.favour", ["paxos.favour", "2"]), "PAXOS.FAVOUR 2");
  });

  test("a follower forwards the command, and repeats it after a failover", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    world.answered(world.node(1).write(0, NO_OP));
    world.pass(500);
    const args = ["PAXOS.FAVOUR", "1"];
    assert.equal(plan(args), { kind: "paxos", args });

    const answer = world.follower(0).admin(...args);
    world.leader(0).kill();

    const reply = FAVOUR.decode(world.answered(answer));
    assert.equal(reply, { decidedBy: world.leader(0).id, nodes: [1] });
    assert.equal(world.leader(0).core.routes.map.leaders?.nodes, [1]);
  });

  test("src/README.md shows the definition of the example command", () => {
    const read = (path: string): string => readFileSync(new URL(path, import.meta.url), "utf8");
    const source = read("example-command.ts");

    assert.ok(read("../../src/README.md").includes(source.slice(source.indexOf("export const"))));
  });
});
