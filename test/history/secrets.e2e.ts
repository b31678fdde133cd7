/** What a reader of the sinks can learn about values, and what queries by owner find, through an upgrade and a restore. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { withPostgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import { digestOf, DRAINED, found, untilInfo, use } from "./node-history.ts";

const CODE = "493817";
const UNKEYED = `sha256:${createHash("sha256").update(CODE).digest("hex")}`;

suite(
  "history/secrets",
  (test) => {
    test("a value is stored under a keyed digest, which a restored cluster keeps and finds", async () => {
      await withPostgres(async (postgres) => {
        const [lines, backup] = ["lines", "backup"].map((name) => join(postgres.directory, name));
        const args = (id: string): string[] => [
          ...["--history", postgres.url(), "--history", `file:${lines}`, "--cluster-id", id],
        ];
        let digest = "";
        await withPaxlock({ args: args("first") }, async (node) => {
          const client = await node.client();
          for (const key of ["text", "unkeyed", "keyed"]) await use(client, key, CODE);
          await untilInfo(client, /(status=ok,pending=0,[^]*){2}/);
          digest = await digestOf(client, CODE);
          const stored = readFileSync(lines ?? "", "utf8");
          assert.match(stored, digest);
          for (const revealing of [CODE, UNKEYED.slice(7)]) assert.not.match(stored, revealing);

          // These are the forms that earlier releases have stored.
          for (const [key, owner] of Object.entries({ text: CODE, unkeyed: UNKEYED }))
            await postgres.query(
              `UPDATE paxlock.lock_events SET owner = '${owner}' WHERE resource = '${key}'`,
            );
          assert.equal((await found(client, "OWNER", CODE)).sort(), [CODE, digest, UNKEYED]);
          assert.equal(await found(client, "OWNER", digest), [digest]);
          const port = ["--port", String(node.port)];
          const { stdout } = await runPaxlock(["history", "--owner", CODE, "--digests", ...port]);
          assert.match(stdout, new RegExp(`^${digest}\n(hmac:\\w+\n)*${UNKEYED}\n$`));
          assert.is((await runPaxlock(["backup", backup ?? "", ...port])).code, 0);
        });

        await withPaxlock({ args: args("second") }, async (node) => {
          const client = await node.client();
          await untilInfo(client, /exported=[1-9]/);
          const ofFirst = async (): Promise<string[]> =>
            (await found(client, "OWNER", CODE, "KEY", "keyed", "CLUSTER", "first")).filter(
              (line) => line === digest || line === "other-secret",
            );
          assert.equal(await ofFirst(), ["other-secret"]);

          const restore = ["restore", backup ?? "", "--hold", "1s", "--force-hold", "--yes"];
          const result = await runPaxlock([...restore, "--port", String(node.port)]);
          assert.is(result.code, 0, result.stderr);
          await untilInfo(client, DRAINED);
          assert.is(await digestOf(client, CODE), digest);
          assert.equal(await ofFirst(), [digest]);
        });
      });
    });

    test("only an administrator can compute digests", async () => {
      await withPaxlock({}, async (node) => {
        const client = await node.client();
        const ask = async (...more: string[]): Promise<string> =>
          JSON.stringify(await client.call("LOCK.HISTORY", "DIGESTS", ...more));
        assert.match(await ask(), "DIGESTS needs OWNER");
        await client.call("TENANT", "SET", "shop");
        await client.call("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all", "tenant=shop");
        await client.call("ACL", "SETUSER", "reader", "on", ">x", "~*", "+@read");
        for (const user of ["app", "reader"]) {
          await client.call("AUTH", user, "x");
          assert.match(await ask("OWNER", CODE), "NOPERM");
        }
      });
    });
  },
  { needs: "initdb", timeoutMs: 120_000 },
);
