/** `paxlock history`, LOCK.HISTORY and the HTTP route, on a node whose PostgreSQL database the test fills. */
import * as assert from "uvu/assert";
import type { HistoryAnswer } from "../../src/base/history-query.ts";
import { toBytes } from "../../src/config/values.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import { storedText } from "../../src/history/stored-text.ts";
import { readAnswer } from "../../src/history/typed-query.ts";
import { runPaxlock, withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withPostgres, type Postgres } from "../support/postgres.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { append, AWKWARD_TEXTS, BOB, START_MS, type EventFields } from "./events.ts";

/** Events lie in the future, so that they are after the start of the history. */
const HOUR_MS = 3_600_000;
const timeOf = (seconds: number): number => START_MS + HOUR_MS + seconds * 1_000;
const at = (seconds: number, fields: EventFields): EventFields => ({
  ...fields,
  wallMs: timeOf(seconds),
});

const FORMULA = "=cmd|' /C calc'!A0";

const EVENTS = [
  at(1, { token: "1" }),
  at(2, { kind: "queued", owner: "b", request: "r1", client: BOB }),
  at(4, { kind: "broken", token: "1", actor: BOB, detail: "stuck" }),
  at(4, { owner: "b", token: "2", request: "r1", waitedMs: 2_000, client: BOB }),
  at(6, { kind: "released", owner: "b", token: "2" }),
  // After a failover, the new leader's clock is behind.
  at(12, { key: "skewed", token: "3" }),
  at(15, { key: "skewed", kind: "released", token: "3" }),
  at(11, { key: "skewed", owner: "b", token: "4" }),
  at(14, { key: "skewed", kind: "released", owner: "b", token: "4" }),
  at(20, { key: "secret", kind: "expired", token: "5" }),
  at(21, { kind: "expired", token: "6", tenant: "shop", tenantId: "deleted" }),
  at(22, { kind: "expired", token: "7", db: 3 }),
  at(23, { kind: "admin", key: "", owner: "", mode: "", detail: "FLUSHALL", actor: BOB }),
  at(24, { key: "\xff\x1b[2J", kind: "rejected", owner: FORMULA, detail: 'a;=1,"b"' }),
  at(24, { key: toBytes("École (1)+"), kind: "rejected" }),
  ...AWKWARD_TEXTS.map((key) => at(25, { key, kind: "rejected", owner: "awkward" })),
];

async function ask(
  client: RespClient,
  ...args: readonly (string | number)[]
): Promise<HistoryAnswer> {
  const reply = await client.call("LOCK.HISTORY", ...args);
  assert.type(reply, "string", JSON.stringify(reply));
  return readAnswer(reply as string);
}

async function errorOf(client: RespClient, ...args: readonly (string | number)[]): Promise<string> {
  return JSON.stringify(await client.call("LOCK.HISTORY", ...args));
}

const codesOf = ({ warnings }: HistoryAnswer): string[] => warnings.map(({ code }) => code);
const tokensOf = ({ events }: HistoryAnswer): unknown[] => events.map(({ token }) => token);

/** Returns the locks that a search finds, each with its tenant or database. */
async function namesOf(client: RespClient, ...args: readonly string[]): Promise<string[]> {
  const { events } = await ask(client, "SEARCH", ...args.map(toBytes));
  return events.map(({ key, tenant, db }) => `${key} ${tenant || db || ""}`.trim()).sort();
}

async function checkSearches(client: RespClient, postgres: Postgres): Promise<void> {
  assert.equal(await namesOf(client, "OB"), ["job", "job 3", "job shop"]);
  assert.equal(await namesOf(client, "job", "DB", "3"), ["job 3"]);
  assert.equal(await namesOf(client, "job", "TENANT", "shop"), ["job shop"]);
  assert.equal(await namesOf(client, "éCOLE (1)"), ["École (1)+"]);
  assert.equal(await namesOf(client, "s[j-l]?w*d"), ["skewed"]);
  for (const search of ["S*", "s*w", "j.b", "j_b", "***=j", "[("])
    assert.equal(await namesOf(client, search), [], search);
  assert.equal(tokensOf(await ask(client, "SEARCH", "skew")), ["3"]);
  for (const key of AWKWARD_TEXTS.filter((text) => !text.includes("*"))) {
    const { events } = await ask(client, "SEARCH", key);
    assert.ok(
      events.some((event) => event.key === storedText(key)),
      key.slice(0, 50),
    );
  }
  const cut = await ask(client, "SEARCH", "job", "COUNT", 2);
  assert.equal([cut.events.length, codesOf(cut).includes("names-truncated")], [2, true]);
  assert.match(await errorOf(client, "SEARCH", "j", "KEY", "job"), "cannot be combined");

  // One busy lock fills several pages of the index, and 4,500 locks have more names than a search reads.
  await postgres.query(`INSERT INTO paxlock.lock_events
    SELECT time, sequence, version, cluster, stream, token, lease_ms, waited_ms, client, actor, db, 'rejected', tenant,
      tenant_id, CASE WHEN n <= 4500 THEN 'crowd:skew:' || n ELSE 'busy' END, owner, mode, request, detail
    FROM paxlock.lock_events, generate_series(1, 35000) AS n WHERE resource = 'secret'`);
  const late = await ask(client, "SEARCH", "KEWED");
  assert.equal([late.events.length, codesOf(late).includes("names-truncated")], [1, false]);
  assert.ok((await namesOf(client, "SKEW")).includes("skewed"));
  assert.ok(codesOf(await ask(client, "SEARCH", "*[z]")).includes("names-truncated"));
}

async function checkAnswers(client: RespClient): Promise<void> {
  const state = await ask(client, "KEY", "job", "AT", timeOf(3));
  const owners = [state.holds, state.waiters].map((list) => list.map(({ owner }) => owner));
  assert.equal([owners, codesOf(state)], [[["a"], ["b"]], ["unverified"]]);
  assert.equal((await ask(client, "KEY", "job", "AT", timeOf(5))).waiters, []);
  assert.equal((await ask(client, "KEY", "job", "AT", timeOf(7))).holds, []);

  const skewed = await ask(client, "KEY", "skewed", "TO", timeOf(20));
  assert.equal(
    [tokensOf(skewed), codesOf(skewed)],
    [
      ["3", "3", "4", "4"],
      ["unverified", "clock"],
    ],
  );
  for (const [key, timeMs, code] of [
    ["skewed", timeOf(13), "clock"],
    ["secret", timeOf(19), "grant-missing"],
    ["job", START_MS - HOUR_MS, "before-start"],
    ["job", timeOf(99), "not-exported"],
  ] as const) {
    assert.equal(codesOf(await ask(client, "KEY", key, "AT", timeMs)).sort(), [code, "unverified"]);
  }
  for (const key of AWKWARD_TEXTS) assert.is((await ask(client, "KEY", key)).events.length, 1);
  assert.match(await errorOf(client, "AT", 1), "need a KEY");
  assert.match(await errorOf(client, "FROM", 2, "TO", 1), "ends before it starts");
  assert.match(await errorOf(client, "CURSOR", "1; DROP"), "invalid history cursor");
  assert.match(await errorOf(client, "CLUSTER", "\0'"), "NOHISTORY");
}

async function checkPermissions(node: Paxlock, admin: RespClient): Promise<void> {
  await admin.call("TENANT", "SET", "shop");
  const logIn = async (name: string, ...rules: readonly string[]): Promise<RespClient> => {
    assert.is(await admin.call("ACL", "SETUSER", name, "on", ">pw", ...rules), "OK");
    const client = await node.client();
    await client.call("AUTH", name, "pw");
    return client;
  };
  const notable = async (client: RespClient): Promise<unknown[]> =>
    tokensOf(await ask(client, "FROM", timeOf(0)));
  assert.equal(await notable(admin), ["1", "5", "6", "7", null]);
  assert.equal(tokensOf(await ask(admin, "KEY", "job", "TENANT", "shop")), ["6"]);

  const limited = await logIn("limited", "~job", "%W~secret", "+@read");
  for (const search of ["", "*", "JO"]) assert.equal(await namesOf(limited, search), ["job"]);
  assert.equal(await namesOf(limited, "secret"), []);
  assert.equal(await notable(limited), ["1"]);
  assert.equal((await ask(limited, "OWNER", "awkward")).events, []);
  const tenant = await logIn("clerk", "~*", "+@all", "tenant=shop");
  // Token 6 belongs to an earlier tenant with the same name.
  const earlier = await ask(tenant, "KEY", "job", "HOLDS");
  assert.equal([await notable(tenant), earlier.events, earlier.holds], [[], [], []]);
  assert.equal(await namesOf(tenant, "*"), []);
  for (const [client, ...args] of [
    [limited, "SEARCH", "job", "DB", "3"],
    [limited, "SEARCH", "job", "TENANT", "shop"],
    [tenant, "SEARCH", "job", "TENANT", ""],
    [limited, "KEY", "secret"],
    [limited, "KEY", "job", "DB", "3"],
    [limited, "TENANT", "shop"],
    [limited, "CLUSTER", "old"],
    [tenant, "TENANT", ""],
    [tenant, "CLUSTER", "old"],
  ] as const) {
    assert.match(await errorOf(client, ...args), "NOPERM", args.join(" "));
  }
}

/** Queries that depend on how a node writes its events. */
async function checkRecordedLocks(client: RespClient): Promise<void> {
  const [writer, waiter] = ["w".repeat(2_000), "q".repeat(600)];
  await client.call("SET", "job:long", writer, "NX", "PX", 600_000);
  await client.call("LOCK.ACQUIRE", "job:rw", "a", 600_000);
  await client.call("LOCK.ACQUIRE", "job:rw", "a", 600_000, "SHARED");
  await client.call("LOCK.ACQUIRE", "job:rw", "b", 600_000, "SHARED");
  await client.call("LOCK.ACQUIRE", "job:rw", waiter, 600_000, "WAIT", 600_000, "ASYNC");
  const now = Date.now() + 1;
  const state = await until("the events are stored", async () => {
    const { events } = await ask(client, "KEY", "job:long");
    const answer = await ask(client, "KEY", "job:rw", "AT", now);
    if (codesOf(answer).includes("not-exported")) return null;
    return events.length > 0 && answer.waiters.length > 0 ? answer : null;
  });
  await until("idle groups cause no warning", async () => {
    const answer = await ask(client, "KEY", "job:rw", "AT", Date.now());
    return codesOf(answer).includes("not-exported") ? null : answer;
  });
  const long = await ask(client, "KEY", "job:long", "OWNER", writer, "HOLDS");
  const { waiters } = await ask(client, "KEY", "job:rw", "OWNER", waiter, "AT", now);
  assert.equal(
    [state.holds.map(({ mode }) => mode), long.events.length, long.holds.length, waiters.length],
    [["shared", "shared"], 1, 1, 1],
  );
}

async function checkCommandLine({ port }: Paxlock): Promise<void> {
  const run = async (...args: readonly string[]) =>
    runPaxlock(["history", "--port", String(port), ...args], { env: { TZ: "Asia/Kolkata" } });
  const state = await run("job", "--at", new Date(timeOf(3)).toISOString());
  assert.match(state.stdout, /\+05:30 \(time zone: Asia\/(Kolkata|Calcutta)\)/);
  assert.match(state.stdout, /a +held +exclusive +1 .*\(broken\) +billing \(alice@10.0.0.1:4000\)/);
  assert.match(state.stdout, /b +waited /);
  const csv = await run("--escaped", "\\xff\\x1b[2J", "--csv");
  assert.match(csv.stdout, `,rejected,,0,\\xff\\x1b[2J,'${FORMULA},`);
  assert.match(csv.stdout, ',"a\\x3b=1,""b""",');
  const cut = await run("job", "--cluster", "old", "--csv");
  assert.match(
    cut.stdout,
    /,warning,.*unverified: [^]*,warning,.*limit: There may be older events/,
  );
  const old = await run("job", "--cluster", "old", "--limit", "1001", "--json");
  const { events, cursor } = JSON.parse(old.stdout) as HistoryAnswer;
  assert.equal([events.length, events[0]?.sequence, cursor !== null], [1_001, 2, true]);
}

async function checkHttp(port: number): Promise<void> {
  const get = async (query: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}/v1/history?${query}`);
  const page = async (query: string) => (await (await get(query)).json()) as HistoryAnswer;
  const first = await page("key=job&holds=true&count=3&from=1h+ago");
  const second = await page(`key=job&holds=true&count=3&cursor=${first.cursor}`);
  const kinds = [...second.events, ...first.events].map(({ kind }) => kind);
  assert.equal(kinds, ["granted", "queued", "broken", "granted", "released"]);
  assert.equal([first.holds.length, second.holds.length, second.cursor], [2, 0, null]);
  assert.equal(tokensOf(await page("key=job&tenant=shop")), ["6"]);
  const csv = await get("key=job&format=csv&count=1&zone=Asia/Tokyo");
  assert.match(
    await csv.text(),
    /^time,event,.*\r\n\S+\+09:00,released,.*\r\n,warning,.*unverified: .*\r\n$/,
  );
  assert.ok(csv.headers.has("paxlock-cursor"));
  const early = "key=job&format=csv&count=1&from=2001-01-01";
  const newest = await get(early);
  assert.match(await newest.text(), /,warning,.*before-start: /);
  const older = await get(`${early}&cursor=${newest.headers.get("paxlock-cursor")}`);
  assert.not.match(await older.text(), ",warning,");
  assert.is((await get("from=soon")).status, 400);
  const pasted = "2026-03-03T03:12:00.000+01:00";
  assert.is((await page(`key=job&at=${pasted}`)).toMs, Date.parse(pasted));
  assert.is((await get("from=03:12+04:00")).status, 400);
}

suite(
  "history/queries",
  (test) => {
    test("history queries return what the user may read, with warnings", async () => {
      await withPostgres(async (postgres) => {
        const httpPort = await freePort();
        const args = ["--history-read-url", postgres.url(), "--cluster-id", "c1"];
        await withPaxlock({ args: [...args, "--http-port", String(httpPort)] }, async (node) => {
          const client = await node.client();
          assert.match(await errorOf(client), "NOHISTORY");
          const sink = new PostgresSink(postgres.url());
          await append(sink, "s", EVENTS);
          const rejections = Array.from({ length: 1_002 }, () => at(1, { kind: "rejected" }));
          await append(sink, "old", rejections, "old");

          await checkAnswers(client);
          await checkPermissions(node, client);
          await Promise.all([checkCommandLine(node), checkHttp(httpPort)]);

          await checkSearches(client, postgres);

          await append(sink, "s", [at(30, { key: "open", token: "8" })]);
          await append(sink, "s", [at(40, { sequence: 100, kind: "rejected" })]);
          await sink.close();
          const doubted = await ask(client, "KEY", "open", "AT", timeOf(35));
          assert.equal(codesOf(doubted), ["gap", "unverified", "end-missing"]);

          await postgres.crash();
          assert.match(await errorOf(client), "TRYAGAIN cannot read the history database");
        });
      });
    });

    test("a tenant reads its own history, but not that of a deleted tenant with its name", async () => {
      await withPostgres(async (postgres) => {
        const args = ["--history", postgres.url(), "--history-keys", "job*"];
        await withPaxlock({ args }, async (node) => {
          const admin = await node.client();
          for (const owner of ["first", "second"]) {
            await admin.call("TENANT", "SET", "shop");
            await admin.call("ACL", "SETUSER", "clerk", "on", ">pw", "~*", "+@all", "tenant=shop");
            const clerk = await node.client();
            await clerk.call("AUTH", "clerk", "pw");
            await clerk.call("LOCK.ACQUIRE", "job", owner, 600_000);
            const { events, holds } = await until("the grant is stored", async () => {
              const reply = await clerk.call("LOCK.HISTORY", "KEY", "job", "HOLDS");
              const answer = typeof reply === "string" ? readAnswer(reply) : null;
              return answer?.events.some((event) => event.owner === owner) === true ? answer : null;
            });
            assert.equal(
              [...events, ...holds].map((one) => one.owner),
              [owner, owner],
            );
            assert.ok(codesOf(await ask(clerk, "KEY", "other")).includes("keys-excluded"));
            await admin.call("ACL", "DELUSER", "clerk");
            assert.is(await admin.call("TENANT", "DEL", "shop"), 1);
          }
          await checkRecordedLocks(admin);
        });
      });
    });

    test("an answer says when it omits a holder from before history was enabled", async () => {
      await withPostgres(async (postgres) => {
        await withPaxlock({}, async (node) => {
          const early = await node.client();
          await early.call("LOCK.ACQUIRE", "shared", "early", 600_000, "SHARED");
          await early.call("TENANT", "SET", "shop");
          await early.call("ACL", "SETUSER", "clerk", "on", ">pw", "~*", "+@all", "tenant=shop");
          await early.call("AUTH", "clerk", "pw");
          await early.call("SET", "job", "early", "NX");
          await node.restart(undefined, ["--history", postgres.url()]);
          const client = await node.client();
          const exported = async (...args: string[]): Promise<[number, string[]]> =>
            until("all events are stored", async () => {
              const reply = await client.call("LOCK.HISTORY", "HOLDS", "KEY", ...args);
              const answer = typeof reply === "string" ? readAnswer(reply) : null;
              if (answer === null || codesOf(answer).includes("not-exported")) return null;
              return [answer.holds.length, codesOf(answer)];
            });
          assert.equal(await exported("job", "TENANT", "shop"), [0, ["grant-missing"]]);
          assert.equal(await exported("job"), [0, []]);
          await client.call("LOCK.ACQUIRE", "shared", "late", 600_000, "SHARED");
          assert.equal(await exported("shared"), [1, ["grant-missing"]]);
          assert.equal(await exported("shared", "OWNER", "late"), [1, []]);
        });
      });
    });

    test("a node without a PostgreSQL sink says why it cannot answer", async () => {
      await withPaxlock({ args: ["--history", "file:events.jsonl"] }, async (node) => {
        const { code, stderr } = await runPaxlock(["history", "--port", String(node.port)]);
        assert.is(code, 1);
        assert.match(stderr, "NOHISTORY queries need PostgreSQL");
      });
    });
  },
  { needs: ["initdb"], timeoutMs: 180_000 },
);
