/** The lock history that a real build of an earlier release has stored or buffered survives an upgrade. */
// runner: release
// runner: online (installs the packages of an earlier release)
import { createHash } from "node:crypto";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { readAnswer } from "../../src/history/typed-query.ts";
import { DRAINED, found, untilInfo, use } from "../history/node-history.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { withPostgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import { LAST_RELEASE, RELEASE_0_5, releasedBuild, unavailable } from "./released-build.ts";

suite(
  "upgrade/old-history",
  (test) => {
    test("the history of version 0.5.1 is still found, and its buffered events are delivered", async () => {
      const root = await releasedBuild(RELEASE_0_5.commit);
      const keys = ["job", "\\long".repeat(1_000)];
      await withPostgres(async (postgres) => {
        const options = {
          directory: join(postgres.directory, "node"),
          args: ["--history", postgres.url(), "--groups", "2"],
        };
        await withPaxlock({ ...options, root }, async (node) => {
          const client = await node.client();
          await untilInfo(client, /exported=[1-9]/);
          for (const key of keys) await use(client, key, "stored");
          await untilInfo(client, DRAINED);
          await postgres.crash();
          for (const key of keys) await use(client, key, "in a checkpoint");
          await node.restart();
          for (const key of keys) await use(await node.client(), key, "in the log");
          await node.kill();
        });
        await postgres.start();
        const args = [...options.args, "--history-owners", "text"];
        await withPaxlock({ ...options, args }, async (node) => {
          const client = await node.client();
          for (const key of keys) {
            await use(client, key, "new");
            assert.equal(await found(client, "KEY", key), [
              "stored",
              "in a checkpoint",
              "in the log",
              "new",
            ]);
          }
          await untilInfo(client, /dropped=0,/);
        });
      });
    });

    test("a query by owner finds the unkeyed digests of version 0.15.0, also of a hold that spans the upgrade", async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      const unkeyed = `sha256:${createHash("sha256").update("code").digest("hex")}`;
      await withPostgres(async (postgres) => {
        const options = {
          directory: join(postgres.directory, "node"),
          args: ["--history", postgres.url(), "--groups", "2"],
        };
        await withPaxlock({ ...options, root }, async (node) => {
          const client = await node.client();
          await untilInfo(client, /exported=[1-9]/);
          await use(client, "stored", "code");
          await client.call("SET", "held", "code");
          assert.equal(await found(client, "OWNER", "code"), [unkeyed, unkeyed]);
          await postgres.crash();
          await use(client, "buffered", "code");
          await node.kill();
        });
        await postgres.start();
        await withPaxlock(options, async (node) => {
          const client = await node.client();
          await use(client, "new", "code");
          await client.call("DEL", "held");
          const owners = await found(client, "OWNER", "code");
          assert.equal(
            owners.map((owner) => owner.split(":")[0]),
            ["sha256", "sha256", "hmac", "hmac"],
          );
          assert.equal(await found(client, "OWNER", unkeyed), [unkeyed, unkeyed]);

          const query = ["KEY", "held", "OWNER", "code", "HOLDS"];
          const { events, holds } = readAnswer(String(await client.call("LOCK.HISTORY", ...query)));
          assert.equal(
            [events.map(({ kind }) => kind), holds.map(({ status }) => status)],
            [["granted", "released"], ["released"]],
          );
        });
      });
    });
  },
  { needs: "initdb", timeoutMs: 240_000, unavailable: unavailable(RELEASE_0_5.commit) },
);
