/** A break by token in a cluster whose feature level would end all holds. */
// runner: online (installs the packages of an earlier release)
import * as assert from "uvu/assert";
import { OTHER_HOLDERS } from "../../src/commands/error-replies.ts";
import { taken, textOf } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { LAST_RELEASE, releasedBuild, unavailable } from "./released-build.ts";

const CHECKOUT = new URL("../../", import.meta.url);

suite(
  "upgrade/guarded-break",
  (test) => {
    test("during an upgrade, a token never breaks other holders, and all holders can be broken", async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      await withPaxlockCluster({ root }, async (cluster) => {
        await cluster.node(3).restart(CHECKOUT);
        await cluster.untilWell();
        const client = await cluster.node(3).client();
        const take = async (owner: string): Promise<string> =>
          ((await taken(client, "LOCK.ACQUIRE", "k", owner, 600_000, "SHARED")) as [string])[0];
        const run = (id: number, ...args: string[]) =>
          runPaxlock(["break", "k", "--yes", ...args, "--port", String(cluster.clientPort(id))]);
        const [token, other] = [await take("a"), await take("b")];
        const line = ["LOCK.BREAK", "k", "TOKEN", token];

        assert.is(textOf(await client.call(...line)), OTHER_HOLDERS.text);
        const replies = await client.pipeline([["MULTI"], line, ["EXEC"]]);
        assert.match(JSON.stringify(replies), "the lock has other holders");
        for (const id of [1, 3]) assert.is((await run(id, "--token", token)).code, 1);
        assert.is(await client.call("LOCK.CHECK", "k", other), 1);

        assert.match((await run(3)).stdout, "its 2 holders");
        assert.is(await client.call("LOCK.BREAK", "k", "TOKEN", await take("c")), 1);
        assert.match(JSON.stringify(await client.call("LOCK.INFO", "k")), /"by","127\.0\.0\.1:/);
      });
    });
  },
  { timeoutMs: 240_000, unavailable: unavailable(LAST_RELEASE.commit) },
);
