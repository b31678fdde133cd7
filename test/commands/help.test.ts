/** HELP of commands that have subcommands. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";
import { fakeSession, plan, replyOf, textOf } from "./fakes.ts";

/** Redis's subcommands of the two commands whose subcommands are not in the command table, without deprecated aliases. */
const REDIS_SUBCOMMANDS = {
  cluster: `addslots addslotsrange bumpepoch count-failure-reports countkeysinslot delslots delslotsrange failover
    flushslots forget getkeysinslot help info keyslot links meet myid myshardid nodes replicas replicate reset
    saveconfig set-config-epoch setslot shards slots`,
  sentinel: `ckquorum config debug failover flushconfig get-master-addr-by-name help info-cache
    is-master-down-by-addr master masters monitor myid pending-scripts remove replicas reset sentinels set
    simulate-failure`,
};

/** The subcommands that HELP lists, in lower case and sorted. */
function documented(name: string, session = fakeSession()): string[] {
  const [, ...lines] = replyOf(`${name} help`, session) as readonly Reply[];
  const words = lines.flatMap((line) => /^[A-Z-]+/.exec(String(textOf(line)))?.[0] ?? []);
  return [...new Set(words)].map((word) => word.toLowerCase()).sort();
}

suite("commands/help", (test) => {
  test("HELP lists every subcommand in the command table", () => {
    const subcommands = replyOf("command list filterby pattern *|*") as readonly string[];
    assert.ok(subcommands.includes("acl|whoami"));

    const missing = subcommands.filter((full) => {
      const [name = "", sub = ""] = full.split("|");
      return !documented(name).includes(sub);
    });

    assert.equal(missing, []);
  });

  for (const name of ["cluster", "sentinel"] as const) {
    test(`${name.toUpperCase()} HELP lists exactly the supported subcommands`, () => {
      const session = fakeSession({ listener: name });

      const supported = REDIS_SUBCOMMANDS[name].split(/\s+/).filter((sub) => {
        const planned = plan([name, sub], session);
        return (
          planned.kind !== "reply" || !/unknown subcommand '/i.test(String(textOf(planned.reply)))
        );
      });

      assert.equal(documented(name, session), supported);
    });
  }
});
