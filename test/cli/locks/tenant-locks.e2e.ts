/** An administrator finds, inspects and breaks the locks of tenants, within the limits of the user's permissions. */
// runner: release
import { inspect } from "node:util";
import * as assert from "uvu/assert";
import { runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

interface Page {
  readonly cursor: string;
  readonly locks: readonly {
    readonly tenant?: string;
    readonly db: number;
    readonly key: string;
  }[];
}

interface Scene {
  readonly login: (user: string) => Promise<RespClient>;
  readonly cli: (line: string, user?: string) => ReturnType<typeof runPaxlock>;
  readonly get: (path: string, user?: string) => Promise<Response>;
}

const USERS = {
  admin: "~* +@all",
  orders: "~* +@all tenant=orders",
  mail: "~* +@all tenant=mail",
  plain: "~* +@all -@admin -select",
  blind: "~* +@all -tenant|get",
  unlisted: "~* +@all -tenant|list",
  viewer: "~* +@all -tenant|set",
  narrow: "~other:* +@all",
};

/** `stock` is held in tenant orders, where it has three waiters, and in database 3. In tenant mail it is a list. */
async function withScene(body: (scene: Scene) => Promise<void>): Promise<void> {
  const http = await freePort();
  await withPaxlock({ args: ["--groups", "3", "--http-port", String(http)] }, async (paxlock) => {
    const redis = await paxlock.client();
    const login = async (user: string): Promise<RespClient> => {
      const client = await paxlock.client();
      assert.is(await client.call("AUTH", user, "x"), "OK");
      return client;
    };
    for (const tenant of ["mail", "orders"]) await redis.call("TENANT", "SET", tenant);
    for (const [user, rules] of Object.entries(USERS))
      await redis.call("ACL", "SETUSER", user, "on", ">x", ...rules.split(" "));
    const orders = await login("orders");
    await orders.call("LOCK.ACQUIRE", "stock", "picker", 600_000);
    for (const owner of ["a", "b", "c"])
      await orders.call("LOCK.ACQUIRE", "stock", owner, 600_000, "ASYNC");
    await (await login("mail")).call("RPUSH", "stock", "item");
    await redis.call("SELECT", 3);
    await redis.call("LOCK.ACQUIRE", "stock", "third", 600_000);
    await body({
      login,
      cli: async (line, user = "admin") =>
        runPaxlock([
          ...line.split(" "),
          "--address",
          `redis://${user}:x@127.0.0.1:${paxlock.port}`,
        ]),
      get: async (path, user = "admin") =>
        fetch(`http://127.0.0.1:${http}/v1/${path}`, {
          headers: { authorization: `Bearer ${user}:x` },
        }),
    });
  });
}

const NOTES =
  "Note: database 3 has a lock of this name with 1 holder and 0 waiters; use --db 3\n" +
  "Note: tenant orders has a lock of this name with 1 holder and 3 waiters; use --tenant orders\n";

suite(
  "cli/tenant-locks",
  (test) => {
    test("info, locks and break name their namespace, point to others, and accept --tenant", async () => {
      await withScene(async ({ cli }) => {
        assert.is(
          (await cli("info stock")).stdout,
          `stock is free in database 0: it has no holders and no waiters.\n${NOTES}`,
        );
        const json = await cli("info stock --json");
        assert.equal([json.code, json.stdout, json.stderr], [0, "null\n", NOTES]);
        assert.is(
          (await cli("locks --queued")).stdout,
          "No locks in databases 0, 3.\nNote: tenant orders has matching locks; use --tenant orders\n",
        );
        assert.match((await cli("locks --match mail*,st*")).stdout, "tenant orders has matching");
        const missed = await cli("break stock --yes");
        assert.equal(
          [missed.code, missed.stderr],
          [1, `${NOTES}paxlock: nobody holds "stock" in database 0\n`],
        );

        assert.match(
          (await cli("info stock --tenant orders")).stdout,
          /^stock in tenant orders: exclusive\n.*picker.*3\. c /s,
        );
        assert.match(
          (await cli("locks --tenant orders")).stdout,
          "1 lock in tenant orders, 3 waiting",
        );
        assert.is(
          (await cli("break stock --yes --tenant orders")).stdout,
          '"stock" in tenant orders was taken from its holder.\n',
        );
        assert.match(
          (await cli("info stock", "orders")).stdout,
          /^stock in this user's tenant: .*It was broken .*user admin/s,
        );
      });
    });

    test("a wrong tenant or a missing permission is reported, and reveals no lock", async () => {
      await withScene(async ({ cli }) => {
        const { stdout } = await cli("info stock", "plain");
        assert.match(
          stdout,
          /^stock is free in database 0.*Not all tenants were searched.*Not all databases/s,
        );
        assert.not.match(stdout, /orders|Note/);
        assert.is((await cli("locks", "mail")).stdout, "No locks in this user's tenant.\n");
        for (const [line, user, code, error] of [
          ["info stock --tenant order", "admin", 1, "tenant order does not exist"],
          ["info stock --tenant orders --db 3", "admin", 2, "a tenant has only database 0"],
          ["info stock --tenant orders", "mail", 1, "--tenant is for administrators"],
        ] as const) {
          const run = await cli(line, user);
          assert.equal([run.code, run.stdout], [code, ""]);
          assert.match(run.stderr, error);
        }
      });
    });

    test("TENANT CALL needs the permissions for the tenant, the command and the key", async () => {
      await withScene(async ({ login }) => {
        const call = async (client: RespClient, line: string): Promise<string> =>
          inspect(await client.call(...line.split(" ")), { depth: null });
        for (const [user, command, expected] of [
          ["plain", "LOCK.INFO stock", /NOPERM.*tenant\|call/],
          ["mail", "LOCK.INFO stock", /NOPERM.*belongs to a tenant/],
          ["blind", "LOCK.INFO stock", /NOPERM.*tenant\|get/],
          ["narrow", "LOCK.INFO stock", /NOPERM.*key/],
          ["narrow", "LOCK.LIST", /NOPERM.*key/],
          ["viewer", "LOCK.BREAK stock", /NOPERM.*tenant\|set/],
          ["viewer", "LOCK.REVOKE stock", /NOPERM.*tenant\|set/],
          ["admin", "FLUSHDB", /TENANT CALL runs only/],
          ["admin", "LOCK.INFO", /wrong number of arguments/],
          ["viewer", "LOCK.INFO stock", /picker/],
        ] as const) {
          assert.match(await call(await login(user), `TENANT CALL orders ${command}`), expected);
        }

        const admin = await login("admin");
        await call(admin, "MULTI");
        await call(admin, "TENANT CALL orders LOCK.BREAK stock");
        assert.match(await call(admin, "EXEC"), /ERR .*(MULTI|transaction)/);
        await call(admin, "TENANT SET orders RATE 1");
        for (let round = 0; round < 20; round += 1)
          assert.match(await call(admin, "TENANT CALL orders LOCK.INFO stock"), "picker");
        assert.is(
          await admin.call("LOCK.INFO", "stock"),
          null,
          "the connection stays in its database",
        );
      });
    });

    test("HTTP searches cover exactly the namespaces that the user may see", async () => {
      await withScene(async ({ get, login }) => {
        const places = async (path: string, user?: string): Promise<string[]> => {
          const { locks } = (await (await get(path, user)).json()) as Page;
          return locks.map(({ tenant, db }) => tenant ?? String(db));
        };
        const expected = {
          admin: ["3", "orders"],
          blind: ["3"],
          unlisted: ["3"],
          plain: [],
          mail: [],
          orders: ["0"],
        };
        for (const path of ["locks/stock/matches", "locks?allTenants=true&scan=10000"]) {
          for (const [user, found] of Object.entries(expected))
            assert.equal(await places(path, user), found, `${path} as ${user}`);
          assert.is((await get(path, "narrow")).status, 403);
        }
        assert.equal(await places("locks?scan=10000"), ["3"]);
        assert.equal(await places("locks?tenant=orders&scan=10000", "unlisted"), ["0"]);
        assert.equal(await places("locks?allTenants=true&sort=waiters"), ["orders", "3"]);
        assert.match(await (await get("locks/stock")).text(), "in database 0");

        await (
          await login("mail")
        ).pipeline(Array.from({ length: 30 }, (_, id) => ["SET", id, "me", "PX", 600_000]));
        const names: string[] = [];
        let cursor = "0";
        do {
          const page = (await (
            await get(`locks?allTenants=true&count=4&cursor=${cursor}`)
          ).json()) as Page;
          names.push(...page.locks.map(({ tenant, key }) => `${tenant} ${key}`));
          ({ cursor } = page);
        } while (cursor !== "0");
        assert.equal([names.length, new Set(names).size], [32, 32]);
      });
    });
  },
  { timeoutMs: 120_000 },
);
