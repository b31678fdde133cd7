/** Tenant isolation within a group: each tenant has its own script cache and a share of an entry's messages. */
// runner: slow
import * as assert from "uvu/assert";
import { TENANT_EVALUATED_SCRIPTS_MAX, TENANT_LOADED_SCRIPTS_MAX } from "../../src/base/limits.ts";
import { MessageBudget } from "../../src/machine/script/message-budget.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { suite } from "../support/suite.ts";
import { Cluster } from "./tenant-fixture.ts";

const MEGABYTE = "x".repeat(1_000_000);

suite("commands/tenant script cache", (test) => {
  test("a tenant that floods the cache evicts only its own scripts, also after a restart", () => {
    let cluster = new Cluster();
    const [loud, quiet] = [cluster.tenant("loud"), cluster.tenant("quiet")];
    for (const session of [loud, quiet]) cluster.run(["SCRIPT", "LOAD", "return 'both'"], session);
    cluster.run(["EVAL", "return 'evaluated'", "0"], quiet);
    cluster = cluster.restarted();
    for (let n = 0; n <= TENANT_LOADED_SCRIPTS_MAX; n += 1) {
      assert.is(cluster.run(["SCRIPT", "LOAD", `return ${n}`], loud), HASHES.sha1(`return ${n}`));
      if (n < 600) cluster.run(["EVAL", `return -${n}`, "0"], loud);
    }
    const kept = TENANT_LOADED_SCRIPTS_MAX + TENANT_EVALUATED_SCRIPTS_MAX + 2;
    assert.is(cluster.restarted().machine.inspect.scriptCount, kept);
    assert.match(cluster.text(["EVALSHA", HASHES.sha1("return 0"), "0"], loud), /^NOSCRIPT/);
    for (const word of ["both", "evaluated"]) {
      assert.is(cluster.run(["EVALSHA", HASHES.sha1(`return '${word}'`), "0"], quiet), word);
    }
    cluster.run("SCRIPT FLUSH");
    assert.is(cluster.restarted().machine.inspect.scriptCount, 0);
  });

  test("a tenant's bytes are limited too, but its newest script always stays", () => {
    const cluster = new Cluster();
    const loud = cluster.tenant("loud");
    for (const n of [1, 2]) {
      const sha = cluster.text(["SCRIPT", "LOAD", `return ${n} --${MEGABYTE}`], loud);
      assert.is(cluster.run(["EVALSHA", sha, "0"], loud), n);
    }
    assert.is(cluster.machine.inspect.scriptCount, 1);
  });
});

suite("commands/tenant messages", (test) => {
  test("a tenant's scripts get half of an entry's messages, and it can still announce an unlock", () => {
    const budget = new MessageBudget();
    const publishes = (tenant: number, bytes: number): boolean => {
      budget.beginUndo();
      budget.beginScript();
      if (budget.charge(bytes, tenant) !== null) budget.undo();
      return budget.error === null;
    };
    for (const entry of ["first", "second"]) {
      budget.beginEntry();
      const sent = Array.from({ length: 10_000 }, () => publishes(34, 768));
      assert.is(sent.filter(Boolean).length, 4_095, entry);
      assert.ok(publishes(34, 500) && publishes(34, 500) && publishes(35, 1_000_000));
    }
  });
});
