/** Who sees which patterns, and how their names appear, in the command, `paxlock top`, the HTTP API and the metrics. */
import { execFileSync } from "node:child_process";
import * as assert from "uvu/assert";
import type { ContendedLockStats } from "../../src/admin/contended-lock.ts";
import { CONTENDED_LOCK } from "../../src/admin/contended-lock.ts";
import type { LockStats } from "../../src/admin/lock-stats.ts";
import { LOCK_STATS } from "../../src/admin/lock-stats.ts";
import { NAME_PATTERNS_EXPORTED_MAX, TENANTS_MAX } from "../../src/base/limits.ts";
import { escapedText } from "../../src/history/stored-text.ts";
import { paxlockCommand, runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import type { Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { startOnTerminal } from "../support/terminal.ts";
import { until } from "../support/until.ts";

type Get = (path: string, user?: string) => Promise<string>;

async function withNode(body: (node: Paxlock, admin: RespClient, get: Get) => Promise<void>) {
  const port = await freePort();
  const get: Get = async (path, user) => {
    const headers = user === undefined ? {} : { authorization: `Bearer ${user}:x` };
    return (await fetch(`http://127.0.0.1:${port}/${path}`, { headers })).text();
  };
  await withPaxlock({ args: ["--http-port", String(port)] }, async (node) =>
    body(node, await node.client(), get),
  );
}

async function logIn(node: Paxlock, name: string, rules: string): Promise<RespClient> {
  const client = await node.client();
  assert.is(await client.call("ACL", "SETUSER", name, "on", ">x", ...rules.split(" ")), "OK");
  assert.is(await client.call("AUTH", name, "x"), "OK");
  return client;
}

async function lock(client: RespClient, ...keys: readonly string[]): Promise<void> {
  await client.pipeline(keys.map((key) => ["SET", key, "me", "NX", "PX", 600_000]));
}

function namesOf(stats: LockStats | undefined): string[] | undefined {
  return stats?.patterns.map(({ tenant, db, pattern }) => `${tenant ?? db} ${pattern}`).sort();
}

async function seenBy(client: RespClient, ...options: readonly string[]) {
  return namesOf(LOCK_STATS.decode(await client.call("LOCK.STATS", ...options)));
}

function labelsOf(metrics: string): string[] {
  return [...metrics.matchAll(/^paxlock_pattern_lease_too_short\{(.*)\}/gm)]
    .map(([, labels = ""]) => labels)
    .sort();
}

const top = (node: Paxlock, ...args: readonly string[]) =>
  runPaxlock(["top", "--address", `127.0.0.1:${node.port}`, ...args]);

/** Returns the output of `paxlock info`. */
async function untilClosed(node: Paxlock, ...args: readonly string[]): Promise<string> {
  return until("the node has noticed that the holder's connection has closed", async () => {
    const { stdout } = await runPaxlock(["info", "--port", String(node.port), ...args]);
    return stdout.includes("connection closed") ? stdout : null;
  });
}

suite("statistics/access", (test) => {
  test("a user sees only its tenant, and only patterns of which it may read every key", async () => {
    await withNode(async (node, admin, get) => {
      for (const name of ["shop", "bank"]) await admin.call("TENANT", "SET", name);
      const shop = await logIn(node, "shop", "~* +@all tenant=shop");
      await lock(shop, "order:1", "seat:1", "salary:ann", "cart:1", "gift:1");
      await lock(await logIn(node, "bank", "~* +@all tenant=bank"), "loan:1");
      await lock(admin, "job:1");
      const rules = "~order:* ~seat:1* %W~salary:* ~cart:? ~gift:[^2]* +@all tenant=shop";
      const clerk = await logIn(node, "clerk", rules);
      const outsider = await logIn(node, "outsider", "~* +@all -tenant");

      const ofShop = ["cart:*", "gift:*", "order:*", "salary:ann", "seat:*"].map(
        (one) => `shop ${one}`,
      );
      assert.equal(await seenBy(shop, "ALL"), ofShop);
      assert.equal(await seenBy(clerk, "ALL", "HOUR"), ["shop order:*"]);
      assert.equal(await seenBy(outsider, "ALL"), ["0 job:*"]);
      assert.equal(await seenBy(admin), ["0 job:*"]);
      assert.equal(await seenBy(admin, "ALL"), ["0 job:*", "bank loan:*", ...ofShop]);
      const overHttp = async (query: string, user?: string) =>
        namesOf(JSON.parse(await get(`v1/lock-stats?${query}`, user)) as LockStats);
      assert.equal(await overHttp("allTenants=true", "clerk"), ["shop order:*"]);
      assert.equal(await overHttp("allTenants=true&tenant=bank"), ["bank loan:*"]);
      assert.match(await get("v1/lock-stats?tenant=bank", "shop"), "NOPERM");
      assert.equal((await top(node, "--tenant", "bank")).stdout.match(/\S+:\S+/g), ["loan:*"]);
    });
  });

  test("a user sees only the contended locks of its tenant, and their holders only with LOCK.INFO", async () => {
    await withNode(async (node, admin) => {
      for (const name of ["shop", "bank"]) await admin.call("TENANT", "SET", name);
      const shop = await logIn(node, "shop", "~* +@all tenant=shop");
      await lock(shop, "order:1", "order:1", "order:1", "order:1");
      const users = {
        owner: "~* +@all tenant=shop",
        counter: "~* +lock.stats tenant=shop",
        clerk: "~seat:* +@all tenant=shop",
        bank: "~* +@all tenant=bank",
      };
      const seen: Record<string, unknown> = {};
      for (const [name, rules] of Object.entries(users)) {
        const client = await logIn(node, name, rules);
        const one = CONTENDED_LOCK.decode(await client.call("LOCK.STATS", "KEY", "order:1"));
        const all = LOCK_STATS.decode(await client.call("LOCK.STATS", "ALL"))?.patterns ?? [];
        seen[name] = [one, ...all.flatMap(({ locks }) => locks)].map(
          (each) => `${each?.refused ?? 0} ${each?.holder?.user ?? "-"}`,
        );
      }

      assert.equal(seen, {
        owner: ["3 shop", "3 shop"],
        counter: ["3 -", "3 -"],
        clerk: ["0 -"],
        bank: ["0 -"],
      });
    });
  });

  test("the HTTP API shows a lock's contention only with the permissions for its key and tenant", async () => {
    await withNode(async (node, admin, get) => {
      for (const name of ["shop", "bank"]) await admin.call("TENANT", "SET", name);
      await lock(await logIn(node, "shop", "~* +@all tenant=shop"), "job", "job", "job", "job");
      await lock(admin, "job", "job");
      const users = {
        owner: "~* +@all tenant=shop",
        counter: "~* +lock.stats tenant=shop",
        clerk: "~seat:* +@all tenant=shop",
        blind: "~* +@all -lock.stats tenant=shop",
        bank: "~* +@all tenant=bank",
        operator: "~* +@all",
        limitedOperator: "~seat:* +@all",
        outsider: "~* +@all -tenant",
      };
      const ask = async (query: string, user: string): Promise<string> => {
        const { lock, title } = JSON.parse(await get(`v1/locks/job/contention${query}`, user)) as {
          lock?: ContendedLockStats;
          title?: string;
        };
        return title ?? `${lock?.refused ?? 0} ${lock?.holder?.user ?? "-"}`;
      };
      const seen: Record<string, unknown> = {};
      for (const [name, rules] of Object.entries(users)) {
        await logIn(node, name, rules);
        seen[name] = [await ask("", name), await ask("?tenant=shop", name)];
      }

      assert.equal(seen, {
        owner: ["3 shop", "3 shop"],
        counter: ["3 -", "3 -"],
        clerk: ["0 -", "0 -"],
        blind: ["NOPERM", "NOPERM"],
        bank: ["0 -", "NOPERM"],
        operator: ["1 default", "3 shop"],
        limitedOperator: ["0 -", "0 -"],
        outsider: ["1 default", "NOPERM"],
      });
      await admin.call("ACL", "SETUSER", "owner", "off");
      assert.is(await ask("", "owner"), "NOAUTH");
    });
  });

  test("paxlock info prints the command that breaks the hold of a closed connection, and no later one", async () => {
    await withNode(async (node, admin) => {
      const run = (...args: string[]) => runPaxlock([...args, "--port", String(node.port)]);
      const holder = await node.client();
      await lock(holder, "job:1", "job:1");
      holder.close();
      const text = await untilClosed(node, "job:1");
      assert.match(text, "1 refusal during this hold");
      const command = [...(/paxlock (break .*)/.exec(text)?.[1]?.split(" ") ?? []), "--yes"];

      assert.is((await run(...command)).code, 0);
      await lock(admin, "job:1");
      assert.match((await run(...command)).stderr, "its holder has changed");
      assert.is(await admin.call("EXISTS", "job:1"), 1);
      assert.is((await run("break", "--token", "x", "--yes", "job:1")).code, 2);
    });
  });

  test("paxlock info shows the contention in the selected database", async () => {
    await withNode(async (node, admin) => {
      await lock(admin, "job:1", "job:1", "job:1");
      await admin.call("SELECT", 3);
      await lock(admin, "job:1", "job:1");
      const { stdout } = await runPaxlock(["info", "job:1", "--db", "3", "--port", `${node.port}`]);

      assert.match(stdout, "1 refusal during this hold");
    });
  });

  test("in a shell, the printed command breaks a key with any characters, and no similar key", async () => {
    await withNode(async (node, admin) => {
      await admin.call("TENANT", "SET", "shop");
      const [crashed, other] = [
        await logIn(node, "shop", "~* +@all tenant=shop"),
        await logIn(node, "shop", "~* +@all tenant=shop"),
      ];
      const keys = [
        "",
        `-a 'b' "$c" !*`,
        "App\\Jobs\\x41",
        "\xac\xed\0\x1b[2J\n",
        "caf\xc3\xa9\xe2\x80\x8b",
      ];
      const similar = ["App\\JobsA", ...keys.slice(2, 4).map(escapedText)];
      await lock(crashed, ...keys);
      await lock(other, ...similar);
      crashed.close();
      for (const key of keys) {
        const operand = key.includes("\\") ? ["--", key] : ["--escaped", "--", escapedText(key)];
        const text = await untilClosed(node, "--tenant", "shop", ...operand);
        const [words = ""] = /(?<=run: paxlock break ).*/.exec(text) ?? [];
        const { command, args, env } = paxlockCommand(["break", "--yes", "--port", `${node.port}`]);
        execFileSync("sh", ["-c", `"$@" ${words}`, "sh", command, ...args], { env, stdio: "pipe" });
      }

      const counts = [keys, similar].map((some) => ["EXISTS", ...some]);
      assert.equal(await other.pipeline(counts), [0, similar.length]);
    });
  });

  test("a break with a token spares the other holders of a lock", async () => {
    await withNode(async (node, admin) => {
      const run = (...args: string[]) => runPaxlock([...args, "--port", String(node.port)]);
      const take = (client: RespClient, owner: string) =>
        client.pipeline([
          ["LOCK.ACQUIRE", "readers", owner, 600_000, "SHARED"],
          ["ZADD", "semaphore", 1, owner],
          ["PEXPIRE", "semaphore", 600_000],
          ["HSETEX", "fields", "FNX", "PX", 600_000, "FIELDS", 1, owner, 1],
        ]);
      const crashed = await node.client();
      await take(crashed, "crashed");
      await take(admin, "alive");
      crashed.close();
      for (const key of ["readers", "semaphore", "fields"]) {
        const text = await untilClosed(node, key);
        const tokenOf = (owner: string) => admin.call("LOCK.TOKEN", key, "OWNER", owner);
        const token = String(await tokenOf("crashed"));
        const { code, stderr } = await run("break", "--token", token, "--yes", key);

        assert.ok(await tokenOf("alive"), key);
        assert.equal([code, await tokenOf("crashed")], [0, null], stderr);
        assert.match(text, `--token ${token}`);
      }
      await take(admin, "later");
      for (const key of ["readers", "semaphore", "fields"])
        assert.match((await run("break", "--yes", key)).stdout, "its 2 holders");
    });
  });

  test("the metrics hide the names that the user may not read", async () => {
    await withNode(async (node, admin, get) => {
      await lock(admin, "job:1", "secret:1", "private:1");
      const users = {
        old: "+info",
        reader: "+info +@read",
        app: "~job:* +info +lock.stats",
        prometheus: "+info +lock.stats",
      };
      const seen: Record<string, unknown> = {};
      for (const [name, rules] of Object.entries(users)) {
        await logIn(node, name, rules);
        const labels = (await get("metrics", name)).match(/(?<=pattern=")[^"]*/g);
        seen[name] = [...new Set(labels)].sort();
      }

      assert.equal(seen, {
        old: ["[hidden]"],
        reader: ["[hidden]"],
        app: ["[hidden]", "job:*"],
        prometheus: ["[hidden]"],
      });
    });
  });

  test("a listed pattern is a label for every user, and never reveals the names that it matches", async () => {
    const port = await freePort();
    const args = ["--http-port", String(port), "--metrics-patterns", "job:*,signup:*"];
    await withPaxlock({ args }, async (node) => {
      await lock(await node.client(), "job:1", "signup:ann@example.com", "secret:1");
      await logIn(node, "prometheus", "+info");
      const headers = { authorization: "Bearer prometheus:x" };
      const text = await (await fetch(`http://127.0.0.1:${port}/metrics`, { headers })).text();
      const labelsOf = (metric: string) =>
        [...new Set(text.match(new RegExp(`(?<=^${metric}.*pattern=")[^"]*`, "gm")))].sort();

      assert.equal(labelsOf("paxlock_pattern_lease_too_short"), ["[hidden]", "job:*", "signup:*"]);
      assert.equal(labelsOf("paxlock_pattern_events_total"), ["job:*", "signup:*"]);
      assert.not.match(text, "example.com");
    });
  });

  test("a tenant does not inherit the patterns of a deleted one", async () => {
    await withNode(async (node, admin) => {
      // With all databases taken, the new tenant must get that of the deleted one.
      const names = Array.from({ length: TENANTS_MAX }, (_, index) => `tenant${index}`);
      await admin.pipeline(names.map((name) => ["TENANT", "SET", name]));
      await lock(await logIn(node, "old", "~* +@all tenant=tenant0"), "secret:1");
      await admin.call("ACL", "DELUSER", "old");
      await admin.call("TENANT", "DEL", "tenant0");
      assert.is(await admin.call("TENANT", "SET", "shop"), "OK");
      const shop = await logIn(node, "shop", "~* +@all tenant=shop");
      await lock(shop, "order:1");

      assert.equal(await seenBy(shop), ["shop order:*"]);
    });
  });

  test("hostile names stay text, and the metrics have a limit", async () => {
    await withNode(async (node, admin, get) => {
      await lock(admin, '\x1b]x;"a"}\n\xff\xe2\x80\xae:1', "[other]");

      const { stdout } = await top(node);
      assert.match(stdout, '\\x1b\\\\]x;"a"}\\x0a\\xff\\xe2\\x80\\xae:*');
      assert.match(stdout, /^[ -~\n]*$/);
      assert.equal(labelsOf(await get("metrics")), [
        'tenant="",db="0",pattern="\\\\\\\\[other\\\\\\\\]"',
        'tenant="",db="0",pattern="\\\\x1b\\\\\\\\]x;\\"a\\"}\\\\x0a\\\\xff\\\\xe2\\\\x80\\\\xae:*"',
      ]);
      for (const db of [1, 2]) {
        await admin.call("SELECT", db);
        await lock(admin, ...Array.from({ length: 90 }, (_, length) => "x".repeat(length)));
      }
      assert.is(labelsOf(await get("metrics")).length, NAME_PATTERNS_EXPORTED_MAX);
    });
  });

  test("paxlock top sorts and limits its rows, and rejects invalid options", async () => {
    await withNode(async (node, admin) => {
      assert.is((await top(node)).stdout, "No lock activity in the last 5 minutes.\n");
      await lock(admin, "busy:1", "busy:2", "busy:3", "busy:4", "contended:1", "contended:1");
      await admin.call("SELECT", 3);
      await lock(admin, "elsewhere:1");
      const shown = async (...args: string[]) =>
        (await top(node, ...args)).stdout.match(/\w+:\*|\d+ more/g);

      assert.equal(await shown(), ["busy:*", "contended:*", "elsewhere:*"]);
      assert.equal(await shown("--sort", "refused", "--limit", "1"), ["contended:*", "2 more"]);
      assert.equal(await shown("--db", "3", "--hour"), ["elsewhere:*"]);
      assert.is((await top(node, "--sort", "name")).code, 2);
      assert.match((await top(node, "--tenant", "nobody")).stderr, "nobody");
    });
  });

  test("--lock-stats no turns the statistics off", async () => {
    await withPaxlock({ args: ["--lock-stats", "no"] }, async (node) => {
      const { code, stderr } = await top(node);
      assert.equal([code, /lock statistics are off/.test(stderr)], [1, true]);
    });
  });
});

suite(
  "statistics/access: on a terminal",
  (test) => {
    test("paxlock top keeps its table up to date", async () => {
      await withNode(async (node, admin) => {
        const screen = startOnTerminal(paxlockCommand(["top", "--port", String(node.port)]));
        try {
          await screen.until(() => screen.stdout.includes("No lock activity") || null);
          await lock(admin, "job:1");
          await screen.until(() => screen.stdout.includes("job:*") || null);
        } finally {
          await screen.end("SIGKILL");
        }
      });
    });
  },
  { needs: "script" },
);
