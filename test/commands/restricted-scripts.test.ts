/** A tenant pays only for scripts that reach the step limit. */
import * as assert from "uvu/assert";
import { RESTRICTED_SCRIPT_MS, RESTRICTED_SCRIPTS_MAX } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";
import { Cluster } from "./tenant-fixture.ts";

const BODY = "redis.call('incr', 'calls') for step = 1, ARGV[1] do end return 1";
const [SHORT, LONG, ENDLESS] = [1_000, 300_000, 1e9];
const RESTRICTED = /^QUOTA tenant loud .* step limit.*; come back in (\d+) ms$/;

/** Each `variant` is another script. */
function loop(rounds: number, variant = 0): string[] {
  return ["EVAL", `${BODY} -- ${variant}`, "0", String(rounds)];
}

suite("commands/restricted scripts", (test) => {
  test("scripts that finish, large replies and scans are never refused, even at the lowest RATE", () => {
    const cluster = new Cluster();
    const loud = cluster.tenant("loud", "RATE 1");
    cluster.run(["SET", "large", "x".repeat(1_000_000)], loud);
    for (let round = 0; round < 3; round += 1) {
      assert.is(cluster.run(loop(1_500_000), loud), 1);
      assert.ok(Array.isArray(cluster.run("MGET large large large large large", loud)));
      assert.ok(Array.isArray(cluster.run("KEYS *", loud)));
    }
    assert.is(cluster.machine.checkpoints.take().meta.tenantDebts, undefined);
  });

  test("only the long calls of a runaway script are refused, for a fixed time and also after a restart", () => {
    let cluster = new Cluster();
    const [loud, quiet] = [cluster.tenant("loud"), cluster.tenant("quiet")];
    assert.match(cluster.text(loop(ENDLESS), loud), /^ERR Script \w+ exceeded/);
    const digest = cluster.machine.digest();
    cluster = cluster.restarted();
    assert.is(cluster.machine.digest(), digest);
    cluster.pass(RESTRICTED_SCRIPT_MS - 1);
    assert.is(RESTRICTED.exec(cluster.text(loop(LONG), loud))?.[1], "1");
    assert.is(cluster.run("GET calls", loud), null, "the refused call is rolled back");
    assert.is(cluster.run(loop(SHORT), loud), 1);
    assert.is(cluster.run(loop(LONG, 1), loud), 1);
    assert.is(cluster.run(loop(LONG), quiet), 1);
    assert.is(cluster.pass(1).run(loop(LONG), loud), 1);
  });

  test("a tenant with several runaway scripts has all its scripts restricted", () => {
    const cluster = new Cluster();
    const loud = cluster.tenant("loud");
    for (let variant = 1; variant <= RESTRICTED_SCRIPTS_MAX; variant += 1) {
      assert.is(cluster.run(loop(LONG), loud), 1);
      cluster.run(loop(ENDLESS, variant), loud);
    }
    assert.match(cluster.text(loop(LONG), loud), RESTRICTED);
    assert.is(cluster.run(loop(SHORT), loud), 1);
  });

  test("a runaway transaction restricts the tenant's transactions", () => {
    const cluster = new Cluster();
    const loud = cluster.tenant("loud");
    const exec = (rounds: number): string =>
      [["MULTI"], loop(rounds), ["EXEC"]].map((args) => cluster.text(args, loud))[2] ?? "";
    assert.match(exec(ENDLESS), /^EXECABORT/);
    assert.match(exec(LONG), RESTRICTED);
    assert.is(exec(SHORT), "1");
  });

  test("a runaway read-only script is restricted without a change of the replicated state", () => {
    const cluster = new Cluster();
    const { db } = cluster.tenant("loud");
    const script = { sha: "a".repeat(40), body: "while true do end", keys: [], args: [] };
    const digest = cluster.machine.digest();
    const read = (): string =>
      JSON.stringify(cluster.read({ kind: "eval", db, ...script, readOnly: true }));
    assert.match(read(), "exceeded");
    assert.match(read(), "QUOTA");
    assert.is(cluster.machine.digest(), digest);
  });
});
