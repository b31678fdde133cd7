/** The HTTP health checks and metrics of real nodes. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { METRIC_NAMES } from "../../src/http/metrics.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

interface Answer {
  readonly status: number;
  readonly text: string;
}

async function get(port: number, path: string, authorization = ""): Promise<Answer> {
  const headers = authorization === "" ? {} : { authorization };
  const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers });
  return { status: answer.status, text: await answer.text() };
}

/** Returns the value of a sample. `name` includes the labels exactly as they are printed. */
function sample(text: string, name: string): number {
  const line = text.split("\n").find((each) => each.startsWith(`${name} `));
  return Number(line?.slice(name.length + 1) ?? NaN);
}

suite(
  "http",
  (test) => {
    test("a node is ready while it hears a leader, and says why when it does not", async () => {
      await withPaxlockCluster({ doors: ["http"] }, async (cluster) => {
        const port = cluster.doorPort(1, "http");
        assert.equal(await get(port, "/livez"), { status: 200, text: "ok\n" });
        assert.equal(await get(port, "/readyz"), { status: 200, text: "ready\n" });

        await cluster.node(2).kill();
        await cluster.node(3).kill();
        let answer = await get(port, "/readyz");
        while (answer.status === 200) {
          await sleep(50);
          answer = await get(port, "/readyz");
        }
        assert.is(answer.status, 503);
        assert.match(answer.text, /^group 0 has no leader/);
        assert.is((await get(port, "/livez")).status, 200);
        assert.is(
          sample((await get(port, "/metrics")).text, 'paxlock_group_leaderless{group="0"}'),
          1,
        );

        // A node that starts without a majority is not ready even for a moment.
        await cluster.node(1).kill();
        await cluster.node(1).restart();
        assert.is((await get(port, "/readyz")).status, 503);

        await cluster.node(2).restart();
        while ((await get(port, "/readyz")).status !== 200) await sleep(50);
      });
    });

    test("metrics count commands and lock events, and unknown commands share one label", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const first = await get(port, "/metrics");
        assert.is(first.status, 200);
        for (const name of METRIC_NAMES) assert.match(first.text, `# TYPE ${name} `);

        const client = await paxlock.client();
        await client.call("LOCK.ACQUIRE", "job", "me", 10_000);
        await client.call("SET", "k", "v", "NX", "PX", 10_000);
        await client.call("LOCK.RELEASE", "job", "me");
        await client.call('NO"SUCH\n').catch(() => undefined);
        const { text } = await get(port, "/metrics");
        assert.is(sample(text, 'paxlock_keys{db="0"}'), 1);
        assert.is(sample(text, 'paxlock_command_seconds_count{command="set"}'), 1);
        assert.is(sample(text, 'paxlock_command_seconds_count{command="unknown"}'), 1);
        assert.is(sample(text, 'paxlock_lock_events_total{event="acquired"}'), 2);
        assert.is(sample(text, 'paxlock_lock_events_total{event="released"}'), 1);
        assert.ok(sample(text, "paxlock_disk_commits_total") > 0);
      });
    });

    test("metrics show a tenant's usage and limits, whatever characters its name has", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        await get(port, "/metrics");
        const client = await paxlock.client();
        const name = 'a"b\\n{c}';
        await client.call("TENANT", "SET", name, "LOCKS", 5, "RATE", 100);
        await client.call("ACL", "SETUSER", "ann", "on", ">x", "~*", "+@all", `tenant=${name}`);
        const ann = await paxlock.client();
        await ann.call("AUTH", "ann", "x");
        await ann.call("SET", "lock", "me", "NX", "PX", 10_000);

        const { text } = await get(port, "/metrics");
        const labels = (resource: string): string =>
          `{tenant="a\\"b\\\\n{c}",resource="${resource}"}`;
        assert.is(sample(text, `paxlock_tenant_used${labels("locks")}`), 1);
        assert.is(sample(text, `paxlock_tenant_limit${labels("locks")}`), 5);
        assert.is(sample(text, `paxlock_tenant_limit${labels("rate")}`), 100);
        assert.ok(sample(text, `paxlock_tenant_used${labels("bytes")}`) > 0);
        assert.not.match(text, `paxlock_tenant_limit${labels("bytes")}`);
        const flow = '{tenant="a\\"b\\\\n{c}"}';
        assert.ok(sample(text, `paxlock_queue_work_seconds_total${flow}`) > 0);
        assert.is(sample(text, `paxlock_queue_commands${flow}`), 0);
        assert.match(
          JSON.stringify(await client.call("TENANT", "USAGE", name)),
          /"work-ms",\d+,"queued",0,"waited-ms",0/,
        );

        await client.call("ACL", "DELUSER", "ann");
        await client.call("TENANT", "DEL", name);
        assert.not.match((await get(port, "/metrics")).text, "tenant=");
      });
    });

    test("metrics require the password, and health checks do not", async () => {
      const port = await freePort();
      const args = ["--http-port", String(port), "--requirepass", "päss:wörd"];
      await withPaxlock({ args }, async () => {
        const basic = (text: string): string => `Basic ${Buffer.from(text).toString("base64")}`;
        assert.is((await get(port, "/readyz")).status, 200);
        assert.is((await get(port, "/metrics")).status, 401);
        assert.is((await get(port, "/metrics", basic("default:wrong"))).status, 401);
        assert.is((await get(port, "/metrics", basic("somebody:päss:wörd"))).status, 401);
        assert.is((await get(port, "/metrics", basic("default:päss:wörd"))).status, 200);
        assert.is((await get(port, "/nowhere", basic("default:päss:wörd"))).status, 404);
        assert.is((await get(port, "/metrics", "Bearer secret")).status, 401);
        for (const token of ["päss:wörd", "default:päss:wörd"]) {
          const bearer = `Bearer ${Buffer.from(token).toString("latin1")}`;
          assert.is((await get(port, "/metrics", bearer)).status, 200, token);
        }
        assert.is((await get(port, "/metrics", "Bearer default:wrong")).status, 401);
      });
    });

    test("tenant users get their tenant's locks and limits, and no cluster-wide routes", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const client = await paxlock.client();
        for (const tenant of ["orders", "bills"]) {
          await client.call("TENANT", "SET", tenant, "LOCKS", 1);
          const rules = ["on", ">x", "~*", "&*", "+@all", `tenant=${tenant}`];
          assert.is(await client.call("ACL", "SETUSER", `${tenant}-app`, ...rules), "OK");
        }
        await client.call("SET", "lock", "of others");
        const orders = "Bearer orders-app:x";
        assert.is((await get(port, "/v1/locks/lock", orders)).status, 404);
        const body = JSON.stringify({ owner: "me", ttlMs: 60_000 });
        const take = async (key: string): Promise<number> => {
          const headers = { authorization: orders, "content-type": "application/json" };
          const url = `http://127.0.0.1:${port}/v1/locks/${key}`;
          return (await fetch(url, { method: "POST", headers, body })).status;
        };
        assert.equal([await take("lock"), await take("second")], [200, 429]);
        assert.match((await get(port, "/v1/locks/lock", orders)).text, '"owner":"me"');
        assert.match((await get(port, "/v1/locks", orders)).text, '"owner":"me"');
        assert.is((await get(port, "/v1/locks?tenant=orders", orders)).status, 200);

        const closed = [
          "/metrics",
          "/v1/hottest",
          "/v1/cluster",
          "/v1/activity",
          "/v1/tenants",
          "/v1/layout",
          "/v1/agents",
          "/nosuch",
        ];
        for (const path of [...closed, "/v1/locks?tenant=bills", "/v1/locks/lock?tenant=bills"]) {
          const answer = await get(port, path, orders);
          assert.is(answer.status, 403, path);
          assert.match(answer.text, "belongs to a tenant");
        }
      });
    });

    test("the most acquired locks leave out the databases that a user may not select", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const client = await paxlock.client();
        await client.call("ACL", "SETUSER", "ann", "on", ">x", "~*", "+lock.list");
        const state = { isCounting: true };
        const hottest = async (login: string): Promise<string[]> => {
          for (;;) {
            const { status, text } = await get(port, "/v1/hottest", login);
            assert.is(status, 200, text);
            const { locks } = JSON.parse(text) as { locks: { key: string; grants: number }[] };
            // A stall can empty the one-second sample. The locks alternate, so two grants of one imply a grant of the
            // other.
            if (locks.some(({ grants }) => grants > 1)) return locks.map(({ key }) => key).sort();
          }
        };
        const answers = Promise.all(["", "Bearer ann:x"].map(hottest)).finally(
          () => (state.isCounting = false),
        );
        while (state.isCounting) {
          for (const db of [0, 3]) {
            await client.pipeline([
              ["SELECT", db],
              ["SET", `in-${db}`, "me"],
              ["DEL", `in-${db}`],
            ]);
          }
          await sleep(50);
        }
        assert.equal(await answers, [["in-0", "in-3"], ["in-0"]]);
      });
    });

    test("a request counts once against the rate of its tenant, however many commands it takes", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const client = await paxlock.client();
        const take = async (query: string, headers = {}): Promise<Response> =>
          fetch(`http://127.0.0.1:${port}/v1/locks/job${query}`, {
            method: "POST",
            headers: { ...headers, "content-type": "application/json", prefer: "respond-async" },
            body: JSON.stringify({ owner: `of ${query}`, ttlMs: 600_000 }),
          });
        // Each tenant starts with a budget of one request.
        for (const name of ["a", "b", "c"]) {
          await client.call("TENANT", "SET", name, "RATE", 1);
          await client.call("ACL", "SETUSER", name, "on", ">x", "~*", "+@all", `tenant=${name}`);
          await take(`?tenant=${name}`);
        }
        assert.is((await take("", { authorization: "Bearer a:x" })).status, 202);
        assert.is((await get(port, "/v1/locks/job", "Bearer b:x")).status, 200);
        assert.is((await get(port, "/v1/locks?sort=waiters", "Bearer c:x")).status, 200);

        const more = Array.from({ length: 100 }, async () => get(port, "/v1/locks", "Bearer c:x"));
        assert.ok((await Promise.all(more)).some(({ status }) => status === 429));
      });
    });

    test("a ticket belongs to the tenant that requested it, over HTTP and RESP", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const client = await paxlock.client();
        for (const tenant of ["orders", "bills"]) {
          await client.call("TENANT", "SET", tenant);
          const rules = ["on", ">x", "~*", "&*", "+@all", `tenant=${tenant}`];
          await client.call("ACL", "SETUSER", `${tenant}-app`, ...rules);
        }
        const app = await paxlock.client();
        await app.call("AUTH", "orders-app", "x");
        const other = await paxlock.client();
        await other.call("AUTH", "bills-app", "x");
        await app.call("SET", "job", "first");
        const ask = async (authorization: string): Promise<string> => {
          const answer = await fetch(`http://127.0.0.1:${port}/v1/locks/job?tenant=orders`, {
            method: "POST",
            headers: { authorization, "content-type": "application/json", prefer: "respond-async" },
            body: JSON.stringify({ owner: "second", ttlMs: 60_000 }),
          });
          assert.is(answer.status, 202);
          return answer.headers.get("location") ?? "";
        };
        const redis = String(await app.call("LOCK.ACQUIRE", "job", "third", 60_000, "ASYNC"));
        const http = await ask("Bearer orders-app:x");
        for (const ticket of [redis, /[0-9]+-[0-9]+/.exec(http)?.[0] ?? ""]) {
          const path = `/v1/tickets/${ticket}`;
          for (const stranger of [client, other]) {
            assert.is(await stranger.call("LOCK.TICKET", ticket), null);
            assert.is(await stranger.call("LOCK.CANCEL", ticket), null);
          }
          assert.is((await get(port, path, "Bearer bills-app:x")).status, 404);
          assert.is((await get(port, path)).status, 404);
          assert.match((await get(port, path, "Bearer orders-app:x")).text, "pending");
          // An administrator can query on behalf of the tenant.
          assert.match((await get(port, `${path}?tenant=orders`)).text, "pending");
        }
        await app.call("DEL", "job");
        assert.match(JSON.stringify(await app.call("LOCK.TICKET", redis)), "claimed");
        assert.match(JSON.stringify(await app.call("LOCK.CANCEL", redis)), "claimed");
        await app.call("DEL", "job");
        assert.match((await get(port, http, "Bearer orders-app:x")).text, "claimed");
      });
    });

    test("a user's ACL permissions also apply over HTTP", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const client = await paxlock.client();
        await client.call(
          "ACL",
          "SETUSER",
          "ann",
          "on",
          ">x",
          "~ann:*",
          "+lock.info",
          "+lock.queue",
        );
        const ann = `Basic ${Buffer.from("ann:x").toString("base64")}`;
        const statuses = async (...paths: readonly string[]): Promise<readonly number[]> => {
          const found: number[] = [];
          for (const path of paths) found.push((await get(port, path, ann)).status);
          return found;
        };
        await client.call("SET", "ann:1", "me");
        await client.call("SET", "bob:1", "me");

        assert.equal(
          await statuses(
            "/v1/locks/ann:1",
            "/v1/locks/bob:1",
            "/v1/locks",
            "/metrics",
            "/v1/cluster",
          ),
          [200, 403, 403, 403, 403],
        );
        assert.is((await get(port, "/v1/locks/ann:1", "Bearer ann:x")).status, 200);
        assert.is((await get(port, "/v1/locks/ann:1", "Bearer ann:y")).status, 401);
        assert.is((await get(port, "/v1/locks/bob:1")).status, 200);
        await client.call("ACL", "SETUSER", "default", ">secret");
        assert.is((await get(port, "/v1/locks/bob:1")).status, 401);
        await client.call("ACL", "DELUSER", "ann");
        assert.equal(await statuses("/v1/locks/ann:1"), [401]);
      });
    });

    test("a port that is taken is named with its option", async () => {
      await withPaxlock({}, async (paxlock) => {
        const started = withPaxlock(
          { args: ["--http-port", String(paxlock.port)] },
          () => undefined,
        );
        await started.then(
          () => {
            throw new Error("two servers on one port");
          },
          (error: unknown) => {
            assert.match(String(error), /is in use.*--http-port/);
          },
        );
      });
    });
  },
  { timeoutMs: 120_000 },
);
