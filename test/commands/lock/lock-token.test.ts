/** LOCK.TOKEN with OWNER never returns the token of another holder. */
import * as assert from "uvu/assert";
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { asking } from "../../machine/locks/lock-rig.ts";
import { suite } from "../../support/suite.ts";
import { CommandRig } from "../command-rig.ts";
import { textOf } from "../fakes.ts";

suite("commands/lock-token", (test) => {
  test("an owner whose lease has ended gets nil, not the token of its successor", () => {
    const rig = new CommandRig();
    rig.run("set", "k", "late", "nx", "px", "200");
    assert.is(rig.run("lock.token", "k", "owner", "late"), "1");
    rig.pass(400).apply();
    assert.is(rig.run("lock.token", "k", "owner", "late"), null);
    rig.run("set", "k", "next", "nx", "px", "30000");

    assert.is(rig.run("lock.token", "k", "OWNER", "late"), null);
    assert.is(rig.run("lock.token", "k", "OWNER", "next"), "2");
    assert.is(rig.run("lock.token", "k"), "2");
  });

  test("each shared holder gets its own token, and a waiter gets nil", () => {
    const rig = new CommandRig();
    rig.apply(asking("k", "first", { mode: "shared" }));
    rig.apply(asking("k", "second", { mode: "shared" }));
    rig.apply(asking("k", "writer", { waitMs: 10_000 }));
    const tokens = ["first", "second", "writer", ""].map((owner) =>
      rig.run("lock.token", "k", "owner", owner),
    );

    assert.ok(BigInt(String(tokens[0] as string)) < BigInt(String(tokens[1] as string)));
    assert.equal(tokens.slice(1), [rig.run("lock.token", "k"), null, null]);
  });

  test("a missing owner, an unknown option and a wrong type are errors", () => {
    const rig = new CommandRig();
    rig.run("hset", "h", "f", "v");

    assert.is(textOf(rig.run("lock.token", "k", "owner")), "ERR syntax error");
    assert.is(textOf(rig.run("lock.token", "k", "holder", "me")), "ERR syntax error");
    assert.match(String(textOf(rig.run("lock.token", "h", "owner", "f"))), /^WRONGTYPE/);
  });

  test("scripts, those of tenants too, can use OWNER ", () => {
    const args = ["lock.token", "k", "owner", "me"];
    for (const db of [0, FIRST_TENANT_DATABASE]) {
      assert.is(machineCommands.parse(args, db, FEATURE_LEVEL).kind, "operation");
      assert.is(machineCommands.parse(args.slice(0, 2), db, FEATURE_LEVEL).kind, "operation");
    }
  });
});
