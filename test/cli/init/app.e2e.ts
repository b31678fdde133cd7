/** What `paxlock app create` gives the application, and what it withholds from everyone else on its machine. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../../support/managed-process.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";

interface Scene {
  readonly agentPort: number;
  /** Connects with the present content of the application's `url` file. */
  readonly connect: () => Redis;
  /** Connects to the node with the login of an application. */
  readonly login: (name: string) => Redis;
  /** Runs a command as the administrator. */
  readonly admin: (...args: readonly string[]) => ReturnType<typeof runPaxlock>;
}

async function withApplication(body: (scene: Scene) => Promise<void>): Promise<void> {
  const password = ["--requirepass", "secret"];
  await withTemporaryDirectory(async (cwd) =>
    withPaxlock({ args: password }, async ({ port }) => {
      const admin: Scene["admin"] = async (...args) =>
        runPaxlock([...args, "--port", String(port), ...password], { cwd });
      const agentPort = await freePort();
      const created = await admin("app", "create", "shop", "--agent-port", String(agentPort));
      assert.match(created.stdout, `redis://shop:PASSWORD@localhost:${agentPort}`);
      assert.not.match(created.stderr, "no password");
      const args = ["agent", "--config", "app-shop/agent.conf"];
      const agent = new ManagedProcess(paxlockCommand(args, { STATE_DIRECTORY: "" }, cwd));
      const clients: Redis[] = [];
      const connect = (): Redis => {
        const client = new Redis(readFileSync(join(cwd, "app-shop/url"), "utf8").trim());
        clients.push(client);
        return client;
      };
      const login = (username: string): Redis => {
        const secret = readFileSync(join(cwd, `app-${username}/password`), "utf8").trim();
        const client = new Redis({ host: "127.0.0.1", port, username, password: secret });
        clients.push(client);
        return client;
      };
      try {
        assert.is((await runPaxlock([...args, "--ready", "--wait", "20s"], { cwd })).stderr, "");
        await body({ agentPort, connect, login, admin });
      } finally {
        for (const client of clients) client.disconnect();
        await agent.end("SIGKILL");
      }
    }),
  );
}

suite(
  "cli/app",
  (test) => {
    test("only a client with the application's URL reaches its locks", async () => {
      await withApplication(async ({ agentPort, connect }) => {
        const application = connect();
        assert.is(await application.set("job", "me", "NX"), "OK");
        const stranger = await RespClient.connect({ port: agentPort });
        try {
          for (const line of ["GET job", "DEL job", "LOCK.LIST", "SUBSCRIBE a", "ACL WHOAMI"])
            assert.match(JSON.stringify(await stranger.call(...line.split(" "))), "NOAUTH", line);
          await stranger.call("RESET");
          assert.match(JSON.stringify(await stranger.call("GET", "job")), "NOAUTH");
        } finally {
          stranger.close();
        }
        assert.is(await application.get("job"), "me");
      });
    });

    test("applications in one tenant exclude each other, also after a user is created again", async () => {
      await withApplication(async ({ connect, login, admin }) => {
        const create = (...args: string[]) => admin("app", "create", "cron", ...args);
        assert.is(await connect().set("job", "shop", "NX"), "OK");
        const joined = await create("--tenant", "shop");
        assert.match(joined.stdout, "cron in the tenant shop");
        assert.not.match(joined.stderr, "is new");
        const mistyped = await admin("app", "create", "mail", "--tenant", "shpo");
        assert.match(mistyped.stderr, "the tenant shpo is new");
        await admin("call", "ACL", "DELUSER", "cron");
        assert.match((await create("--tenant", "other")).stderr, "belongs to the tenant shop");
        assert.is((await create()).code, 0);
        const cron = login("cron");
        assert.is(await cron.set("job", "cron", "NX"), null);
        cron.disconnect();
        await admin("call", "ACL", "SETUSER", "cron", "tenant=");
        assert.match((await create("--tenant", "shop")).stderr, "outside the tenant shop");
      });
    });

    test("a relay is refused with a login, and for an application that exists without it", async () => {
      await withApplication(async ({ admin }) => {
        const create = (name: string, url: string) => admin("app", "create", name, "--relay", url);
        const withLogin = await create("mail", "redis://mail:hidden@cache");
        assert.equal([withLogin.code, withLogin.stderr.includes("hidden")], [2, false]);
        assert.match((await create("shop", "redis://cache")).stderr, "exists without this relay");
        for (const url of ["redis://cache/2", "redis://cache:6379/2"])
          assert.match(
            (await create("mail", url)).stdout,
            "migrate prepare mail redis://cache:6379/2 ",
          );
        assert.match((await create("mail", "redis://cache")).stderr, "exists without this relay");
      });
    });

    test("a library that sends only the password of the URL reaches the same locks", async () => {
      await withApplication(async ({ agentPort, connect }) => {
        const application = connect();
        assert.is(await application.set("job", "me", "NX"), "OK");
        const password = application.options.password ?? "";
        for (const login of [["AUTH"], ["HELLO", "2", "AUTH", "default"]]) {
          const client = await RespClient.connect({ port: agentPort });
          try {
            await client.call(...login, password);
            assert.is(await client.call("GET", "job"), "me");
          } finally {
            client.close();
          }
        }
      });
    });

    test("the application cannot release its locks by clearing a cache", async () => {
      await withApplication(async ({ connect }) => {
        const application = connect();
        assert.is(await application.set("job", "me", "NX"), "OK");
        assert.is(await application.set("", "me", "NX"), "OK");
        for (const name of ["FLUSHDB", "flushall"]) {
          for (const attempt of [
            async () => application.call(name),
            async () => application.call(name, "ASYNC"),
            async () => application.eval(`return redis.call("${name}")`, 0),
            async () => application.eval(`return redis.pcall("${name}")`, 1, "job"),
          ])
            assert.match(await attempt().then(String, String), "keep caches in Redis");
          const transaction = application.multi().call(name).exec();
          assert.match(await transaction.then(String, String), "EXECABORT");
        }
        assert.is(await application.get("job"), "me");
      });
    });

    test("an old password is not dropped until the application uses its new URL", async () => {
      await withApplication(async ({ connect, admin }) => {
        // An agent reports its logins once per second.
        const untilReported = async (...indexes: readonly number[]) =>
          until(`the agent reports the passwords ${indexes.join()}`, async () => {
            const { stdout } = await admin("agents", "--json");
            const used = [...stdout.matchAll(/"passwordIndex":(\d+)/g)].map(([, index]) => index);
            return [...new Set(used)].sort().join() === indexes.join();
          });
        const old = connect();
        await old.ping();
        assert.match((await admin("password", "shop")).stdout, "with the URL in");
        await connect().ping();
        await untilReported(0, 1);
        const refused = await admin("password", "shop", "--drop-old");
        assert.match(refused.stderr, "1 agent would lose the login: shop on");

        await old.quit();
        await untilReported(1);
        const { code, stderr } = await admin("password", "shop", "--drop-old");
        assert.equal({ code, stderr }, { code: 0, stderr: "" });
        assert.is(await connect().call("ACL", "WHOAMI"), "shop");
      });
    });
  },
  { timeoutMs: 120_000 },
);
