/** No description of a lock shows the value of a key to a user who could not GET it. */
import * as assert from "uvu/assert";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const INSPECTIONS = [["LOCK.INFO", "code"], ["LOCK.INFO", "hash"], ["LOCK.LIST"]];

/** `code` and `hash` hold secrets. The owners `holder` and `waiter` are names. */
async function fill(client: RespClient): Promise<void> {
  await client.call("SET", "code", "secret-1", "EX", 600);
  await client.call("HSETEX", "hash", "FNX", "EX", 600, "FIELDS", 1, "secret-2", "1");
  await client.call("LOCK.ACQUIRE", "job", "holder", 600_000);
  await client.call("LOCK.ACQUIRE", "code", "waiter", 600_000, "ASYNC");
}

async function textOf(client: RespClient, ...args: (string | number)[]): Promise<string> {
  return JSON.stringify(await client.call(...args));
}

function assertHidden(text: string): void {
  assert.match(text, "(hidden)", text);
  assert.not.match(text, "secret", text);
}

suite("server/hidden-values", (test) => {
  test("an administrator sees the names of a tenant's owners, and none of its values", async () => {
    const http = await freePort();
    const args = [
      "--groups",
      "1",
      "--http-port",
      String(http),
      "--log-lock-holds-longer-than",
      "1",
    ];
    await withPaxlock({ args }, async (node) => {
      const [admin, app] = [await node.client(), await node.client()];
      await admin.call("TENANT", "SET", "shop");
      await admin.call("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all", "tenant=shop");
      await app.call("AUTH", "app", "x");
      await fill(app);
      await app.call("SET", "lock", "secret-3", "NX", "EX", 600);

      for (const command of INSPECTIONS) {
        assertHidden(await textOf(admin, "TENANT", "CALL", "shop", ...command));
        assert.match(await textOf(app, ...command), "secret");
      }
      assertHidden(await textOf(admin, "LOCK.DEADLOCKS"));
      const paths = ["?tenant=shop", "?allTenants=true", "/code?tenant=shop", "/code/matches"];
      for (const path of paths)
        assertHidden(await (await fetch(`http://127.0.0.1:${http}/v1/locks${path}`)).text());
      const { stdout } = await runPaxlock(["locks", "--tenant", "shop", "--port", `${node.port}`]);
      assertHidden(stdout);
      assert.match(stdout, /waiter.*holder/s);
      await until("the hold is logged", async () => node.log.some(({ key }) => key === "lock"));
      assertHidden(JSON.stringify(node.log));
    });
  });

  test("SLOWLOG and MONITOR show the commands and keys of a tenant, and none of its values", async () => {
    await withPaxlock(
      { args: ["--groups", "1", "--slowlog-log-slower-than", "0"] },
      async (node) => {
        const [admin, monitor, app] = [
          await node.client(),
          await node.client(),
          await node.client(),
        ];
        await admin.call("TENANT", "SET", "shop");
        await admin.call("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all", "tenant=shop");
        await app.call("AUTH", "app", "x");
        await monitor.call("MONITOR");
        await fill(app);
        await app.call("EVAL", "return 'secret-3'", 1, "lock", "secret-4");
        await app.call(
          "MSET",
          ...Array.from({ length: 40 }, (_, at) => (at % 2 ? "secret-5" : `k${at}`)),
        );
        await admin.call("SET", "own", "visible");

        let monitored = "";
        while (!monitored.includes("visible")) monitored += JSON.stringify(await monitor.reply());
        for (const text of [monitored, await textOf(admin, "SLOWLOG", "GET", -1)]) {
          assertHidden(text);
          for (const word of ["HSETEX", "code", "holder", "k28", "visible"])
            assert.match(text, word);
        }
      },
    );
  });

  test("a user without GET sees no value in replies, scripts, transactions or events", async () => {
    await withPaxlock({ args: ["--groups", "1"] }, async (node) => {
      const [admin, user] = [await node.client(), await node.client()];
      await admin.call("ACL", "SETUSER", "viewer", "on", ">x", "~*", "&*", "+@all", "-get");
      await user.call("AUTH", "viewer", "x");
      await fill(admin);

      for (const command of [...INSPECTIONS, ["LOCK.WATCH", "code", "0"]]) {
        assertHidden(await textOf(user, ...command));
        const script = ["EVAL", "return redis.call(unpack(ARGV))", 0, ...command];
        assertHidden(await textOf(user, ...script));
        assert.match(await textOf(admin, ...script), "secret");
      }
      assertHidden(await textOf(user, "LOCK.DEADLOCKS"));
      await user.call("MULTI");
      await user.call("LOCK.INFO", "code");
      assertHidden(await textOf(user, "EXEC"));

      const reader = await node.client();
      for (const client of [user, reader]) await client.call("SUBSCRIBE", "__lock@0__:new");
      await admin.call("SET", "new", "secret-4");
      assertHidden(JSON.stringify(await user.reply()));
      assert.match(JSON.stringify(await reader.reply()), "secret-4");
    });
  });
});
