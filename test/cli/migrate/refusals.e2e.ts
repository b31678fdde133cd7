/** The fence of `paxlock migrate`, and the moves that it refuses. */
import * as assert from "uvu/assert";
import { taken, textOf } from "../../support/moves.ts";
import { withRedisServer } from "../../support/redis-server.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { expectExit } from "../import/import-setup.ts";
import { actionArgs, DB, withSetup } from "./setup.ts";

suite(
  "cli/migrate/refusals",
  (test) => {
    test("a move is refused while it would miss a client, a key or a user", () =>
      withSetup({}, async ({ server, redis, url, connect, run, act }) => {
        expectExit(await act("move"), 1, "first run paxlock migrate prepare");
        expectExit(await act("prepare", "--match", "a:*:lock"), 2, "neither a prefix");
        expectExit(
          await run("prepare", "billing", `${url},${url}`, "--match", "a*"),
          2,
          "several Redlock servers",
        );
        expectExit(await run("prepare", "billing", url, "--match", "lock:*"), 1, "add --yes");
        expectExit(await act("prepare", "--match", "lock:*"), 0);
        await withRedisServer({}, async ({ port }) => {
          const other = `redis://127.0.0.1:${port}/${DB}`;
          expectExit(await run(...actionArgs("move", other)), 1, "has no users of this migration");
          expectExit(await run(...actionArgs("prepare", other)), 1, "would lose the changes");
        });

        const [app, direct] = [await connect(), await server.client()];
        await direct.call("CLIENT", "SETNAME", "nightly");
        assert.match(textOf(await app.call("SET", "mutex:1", 1)), /^NOPERM/);
        await redis.call("ACL", "SETUSER", "odd", "~*:cache");
        await redis.call("SET", "{lock:1}:items", 1);
        await redis.call("XADD", "lock:stream", "*", "a", 1);
        const busy = setInterval(() => {
          void Promise.all([
            direct.call("SET", "lock:a", 1, "NX"),
            app.call("SET", "lock:b", 1, "NX"),
          ]);
        }, 20);
        const refused = await run("move", "billing", url, "--yes", "--watch", "1500ms").finally(
          () => clearInterval(busy),
        );
        expectExit(
          refused,
          1,
          'name nightly) uses "lock:a" without the relay',
          'denied the relay "mutex:1"',
          '"~*:cache"',
          "the type stream",
          'cannot tell "{lock:1}:items"',
          "add --rewrite-config",
        );
        assert.not.match(refused.stderr, "lock:b");

        await redis.pipeline([
          ["DEL", "lock:stream", "{lock:1}:items"],
          ["ACL", "DELUSER", "odd"],
        ]);
        expectExit(await act("prepare", "--match", "lock:*, mutex:*"), 0);
        assert.is(await app.call("SET", "mutex:1", 1), "OK");
        const before = await redis.call("ACL", "LIST");
        expectExit(await act("move", "--dry-run"), 0, 'Deny the user "default"', "about 2 keys");
        assert.equal(await redis.call("ACL", "LIST"), before);
        expectExit(
          await run("status", "billing"),
          0,
          "The locks are in Redis.",
          "Fenced users: none",
        );
      }));

    test("the fence covers replicas, survives restarts, and is undone without lifting another tenant's", () =>
      withSetup({}, async ({ server, redis, url, admin, run, act }) =>
        withRedisServer(
          { hasFile: true, args: ["--replicaof", "127.0.0.1", String(server.port)] },
          async (replica) => {
            await redis.pipeline([
              ["CONFIG", "SET", "repl-diskless-sync-delay", 0],
              ["ACL", "SETUSER", "web", "on", "nopass", "+@all", "~lo*", "%R~*", "~web:*:cache"],
            ]);
            await until(
              "the replica",
              async () => (await redis.call("WAIT", 1, 100)) === 1 || null,
            );
            const verdicts = async (each: typeof server, user: string, ...keys: string[]) =>
              (
                await (
                  await each.client()
                ).pipeline(keys.map((key) => ["ACL", "DRYRUN", user, "SET", key, 1]))
              ).map((reply) => reply === "OK");
            const web = await redis.call("ACL", "GETUSER", "web");
            expectExit(await act("prepare", "--rewrite-config", "--match", "lock:*"), 0);
            expectExit(await act("move", "--rewrite-config"), 0);
            await replica.whileStopped(async () => undefined);
            for (const each of [server, replica])
              assert.equal(
                await verdicts(each, "default", "lock:1", "{lock:1}:timeout", "log", "job"),
                [false, false, true, true],
              );
            assert.equal(await verdicts(server, "web", "lock:1", "log", "web:1:cache", "job"), [
              false,
              true,
              true,
              false,
            ]);

            await until(
              "the replica",
              async () => (await redis.call("WAIT", 1, 100)) === 1 || null,
            );
            await taken(admin, "TENANT", "SET", "cron");
            await taken(
              admin,
              "ACL",
              "SETUSER",
              "cron",
              "on",
              ">s3cret",
              "~*",
              "+@all",
              "tenant=cron",
            );
            expectExit(
              await run("prepare", "cron", url, "--yes", "--match", "lo*"),
              1,
              "another tenant's migration",
            );
            expectExit(
              await run("prepare", "cron", url, "--yes", "--rewrite-config", "--match", "job"),
              0,
            );
            expectExit(
              await run(
                "move",
                "cron",
                url,
                "--yes",
                "--rewrite-config",
                "--watch",
                "0",
                "--max-pause",
                "20s",
              ),
              0,
            );
            expectExit(await act("back", "--rewrite-config"), 0);
            for (const each of [server, replica])
              assert.equal(await verdicts(each, "default", "lock:1", "log", "job", "jobs"), [
                true,
                true,
                false,
                true,
              ]);
            assert.equal(await redis.call("ACL", "GETUSER", "web"), web);
          },
        ),
      ));

    test("a move that fails changes nothing, and none goes to a Redis that the agents cannot use", () =>
      withSetup({}, async ({ server, redis, admin, connect, run, act }) => {
        expectExit(await act("prepare", "--match", "lock:*"), 0);
        const app = await connect();
        await app.pipeline([
          ["SET", "lock:a", 1],
          ["SET", "lock:b", 1],
        ]);
        await taken(admin, "TENANT", "SET", "billing", "LOCKS", 1, "LEASE", 60_000);
        expectExit(await act("move"), 1, "lock:", "The locks are in Redis. You can");
        assert.equal(
          [await redis.call("PERSIST", "lock:a"), await app.call("GET", "lock:b")],
          [0, "1"],
        );
        await taken(admin, "TENANT", "SET", "billing", "LOCKS", 0, "LEASE", 0);

        expectExit(await act("move"), 0, "Moved 2 keys");

        await redis.call("CONFIG", "SET", "maxclients", 5);
        expectExit(await act("back"), 1, "cannot use Redis", "The locks are in Paxlock");
        await server.whileStopped(async () => {
          expectExit(await run("finish", "billing", "--without-redis", "--yes"), 0, "is finished");
        });
        assert.is(await app.call("GET", "lock:b"), "1");
      }));

    test("a managed Redis gets the rules printed and tested", () =>
      withSetup({ redis: { hasFile: false } }, async ({ server, redis, connect, run }) => {
        const denied = ["-acl|setuser", "-acl|deluser", "-acl|save", "-config"];
        await redis.call("ACL", "SETUSER", "mover", "on", ">pw", "~*", "&*", "+@all", ...denied);
        const act = async (action: string, ...args: string[]) =>
          run(...actionArgs(action, `redis://mover:pw@127.0.0.1:${server.port}/${DB}`), ...args);
        const first = await act("prepare", "--managed", "--match", "lock:*");
        expectExit(first, 1, "create these users");
        await taken(
          redis,
          "ACL",
          "SETUSER",
          ...(/^ {2}(paxlock-.*)/m.exec(first.stdout)?.[1]?.split(" ") ?? []),
        );
        expectExit(await act("prepare"), 0);
        const app = await connect();
        assert.is(await app.call("SET", "lock:a", "me", "NX"), "OK");

        const unfenced = await act("move");
        expectExit(unfenced, 1, 'the user "default"');
        await taken(
          redis,
          "ACL",
          "SETUSER",
          "default",
          ...(/^ {2}(resetkeys.*)/m.exec(unfenced.stderr)?.[1]?.split(" ") ?? []),
        );
        for (const action of ["move", "back", "move"]) {
          expectExit(await act(action), 0, "Moved 1 key");
          assert.is(await app.call("GET", "lock:a"), "me");
        }
        assert.not.match(textOf(await redis.call("CLIENT", "LIST")), "user=paxlock-");
        expectExit(await act("finish"), 0, "Delete the users");
      }));
  },
  { timeoutMs: 180_000, needs: ["redis-server"] },
);
