/** The everyday jobs of an operator and an auditor in the dashboard, with the default form of owners in the history. */
// runner: release
// runner: timed (a starved leader would be reported as a problem)
import type { Page } from "playwright-core";
import * as assert from "uvu/assert";
import { toBytes } from "../../../src/config/values.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { button, card, link, loaded, sharedStage, withStage, type Stage } from "./stage.ts";

const LEASE = ["NX", "PX", 600_000] as const;
const PAST = "Other locks in the history";

const onStage = sharedStage({ nodes: 1, owners: "names" });

async function untilStored(stage: Stage, query: string, kind: string): Promise<void> {
  await until(`the history has the event ${kind}`, async () =>
    (await (await fetch(`${stage.origin}/v1/history?${query}`)).text()).includes(`"${kind}"`),
  );
}

/** Loads the results of a search, and returns the names of the held locks and of those in the history. */
async function search(page: Page, text: string): Promise<string[][]> {
  await link(page, "Patterns").click();
  await card(page, "Locks").waitFor({ state: "detached" });
  await link(page, "Locks").click();
  await page.getByLabel("Name or pattern").fill(text);
  await card(page, PAST).waitFor();
  await loaded(page);
  assert.equal(
    await page
      .getByText(/^(Unavailable|Not permitted)\.$/)
      .locator("..")
      .allTextContents(),
    [],
  );
  const lists = [page.locator("td.name a"), card(page, PAST).getByRole("link")];
  return Promise.all(lists.map(async (list) => (await list.allTextContents()).sort()));
}

suite(
  "http/dashboard/jobs",
  (test) => {
    test(
      "a break is confirmed, any part of the name finds its history, and that names the client before the digest",
      onStage(async (stage) => {
        const redis = await stage.client("payroll-pod");
        for (const key of ["payroll:march", "payroll:april"])
          await redis.call("SET", key, "a-secret", ...LEASE);
        await stage.page("#/lock?key=payroll:march", async (page) => {
          const outcome = page.getByRole("status");
          await button(page, "Break").click();
          await button(page, "Cancel").click();
          await outcome.getByText("Cancelled. The lock payroll:march was not changed.").waitFor();
          await button(page, "Revoke").click();
          await button(page, "Revoke lock").click();
          await outcome.getByText("The request to release payroll:march was sent to").waitFor();
          await button(page, "Break").click();
          await button(page, "Break lock").click();
          await outcome.getByText("The lock payroll:march was taken from a-secret").waitFor();
          await untilStored(stage, "key=payroll:march", "broken");

          for (const text of ["payroll", "pay*"])
            assert.equal(await search(page, text), [["payroll:april"], ["payroll:march"]]);
          assert.equal(await search(page, "payroll:may"), [[], []]);
          assert.equal(await search(page, "PAYROLL:MARCH"), [[], ["payroll:march"]]);
          await link(page, "payroll:march").click();
          const events = card(page, "Events");
          await events.getByText("the history does not store").waitFor();
          assert.match(
            await events.locator("tr", { hasText: "granted" }).innerText(),
            /payroll-pod · 127\S+\s+digest hmac:\w{12}…/,
          );
          assert.equal(await page.locator(".labels .text").allTextContents(), ["payroll-pod"]);
        });
      }),
    );

    test(
      "a limited user finds its own locks and no others, and may break only those that it may write",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        const app = await stage.tenant("shop");
        await app.call("SET", "billing:9:shop", "me", ...LEASE);
        for (const key of [
          "billing:9",
          "billing:90",
          "report:9",
          "hidden:9",
          "billing:99",
          "old:9",
        ])
          await redis.call("SET", key, "me", ...LEASE);
        for (const key of ["old:9", "billing:99"]) await redis.call("DEL", key);
        for (const key of ["old:9", "billing:99"])
          await untilStored(stage, `key=${key}`, "released");
        const rules = ["~billing:*", "%R~report:*", "+@all", "-tenant"];
        await redis.call("ACL", "SETUSER", "clerk", "on", ">x", ...rules);
        await stage.page(
          "#/locks",
          async (page) => {
            const own = ["billing:9", "billing:90"];
            assert.equal(await search(page, "billing:9"), [own, ["billing:99"]]);
            assert.equal(await search(page, "hidden:9"), [[], []]);
            assert.equal(await search(page, ":9"), [[...own, "report:9"], ["billing:99"]]);
            assert.is(await button(page, "Break").count(), 2);
            await link(page, "report:9").click();
            await page.getByText("held, exclusive").waitFor();
            assert.is(await page.getByRole("button", { name: /^(Break|Revoke)$/ }).count(), 0);
          },
          { login: "clerk:x", hasFailures: true },
        );
        assert.not.match(JSON.stringify(await redis.call("ACL", "LOG")), '"key"');
        await stage.page(
          "#/locks",
          async (page) => assert.equal(await search(page, ":9"), [["billing:9:shop"], []]),
          { login: "shop:x" },
        );
      }),
    );

    test(
      "a long name in another script is found while it is held, and afterwards",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        const name = "東京".repeat(300);
        for (const end of ["一", "二"])
          await redis.call("SET", toBytes(name + end), "me", ...LEASE);
        await stage.page("#/locks", async (page) => {
          const counts = async (): Promise<number[]> =>
            (await search(page, `${name}一`)).map(({ length }) => length);
          assert.equal(await counts(), [1, 0]);
          await redis.call("DEL", toBytes(`${name}一`));
          await untilStored(stage, `key=${name}一`, "released");
          assert.equal(await counts(), [0, 1]);
          await card(page, PAST).getByRole("link").click();
          await card(page, "Events").getByText("released").waitFor();
        });
      }),
    );

    test(
      "a pattern is found in any case, and its page lists its locks among 8,000 others",
      onStage(async (stage) => {
        const app = await stage.tenant("crowd");
        await app.pipeline(
          Array.from({ length: 8_000 }, (_, id) => ["SET", `_other:{a}:${id}`, "me", ...LEASE]),
        );
        const keys = ["Invoice:{a}:1", "Invoice:{a}:2"];
        for (const key of keys) await app.call("SET", key, "me", ...LEASE);
        await stage.page("#/patterns?tenant=crowd", async (page) => {
          await page.getByText("_other:").waitFor();
          await page.getByLabel("Search").fill(" iNVOICE ");
          await page.getByText("_other:").waitFor({ state: "detached" });
          await page.getByRole("link", { name: "Invoice:" }).click();
          const held = card(page, "Held now").getByRole("link");
          await held.first().waitFor();
          assert.equal(await held.allTextContents(), keys);
        });
      }),
    );

    test(
      "a page that has slowed down its requests marks its data as stale before the next one",
      onStage(async (stage) => {
        await stage.page("#/locks", async (page) => {
          await page.goto("about:blank");
          let requests = 0;
          await page.clock.install();
          await page.route("**/v1/cluster*", async (route) => {
            requests += 1;
            if (requests === 1) await page.clock.fastForward(10_000);
            await route.continue();
          });
          await page.goto(`${stage.origin}/#/cluster`);
          await card(page, "Nodes").locator(".stale").waitFor();
          await page.locator(".health", { hasText: /stale/i }).waitFor();
          assert.is(requests, 1);
        });
      }),
    );

    test(
      "a hanging history database is not taken for a hanging node",
      onStage(async (stage) => {
        const { postgres } = stage;
        const hanging = postgres
          .query("BEGIN; LOCK TABLE paxlock.lock_events; SELECT pg_sleep(120)")
          .catch(() => undefined);
        const sleeper = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        await until("the table is locked", async () => {
          return (await postgres.query(`SELECT ${sleeper}`)).length > 0;
        });
        await stage.page("#/lock?key=job", async (page) => {
          await card(page, "Timeline")
            .getByText("The history database is not responding")
            .waitFor();
          assert.is(await page.getByText(/node (is )?not responding/i).count(), 0);
        });
        await postgres.query(`SELECT pg_terminate_backend(pid) ${sleeper}`);
        await hanging;
      }),
    );

    test(
      "a stuck lock is a problem, and its page and the dialog say that its holder has disconnected",
      onStage(async (stage) => {
        const [holder, rival] = [await stage.client("export-pod"), await stage.client("rival")];
        const key = "<b>export</b>";
        await holder.call("LOCK.ACQUIRE", key, "worker-1", 600_000);
        await rival.call("LOCK.ACQUIRE", key, "worker-2", 600_000, "WAIT", 600_000, "ASYNC");
        holder.close();
        await stage.page("", async (page) => {
          const problem = card(page, "Problems").locator("li", { hasText: `Lock ${key} is stuck` });
          await problem.waitFor({ timeout: 120_000 });
          assert.is(await page.getByText(/^(Healthy|None)$/).count(), 0);
          await link(problem, "Lock").click();
          const note = /This lock is stuck: 1 waiter.* The holder's connection closed \d+/;
          await page.getByText(note).waitFor();
          await button(page, "Break").click();
          await page.getByRole("dialog").getByText(note).waitFor();
          await button(page, "Break lock").click();
          await card(page, "Holders").getByText("worker-2").waitFor();
          assert.is(await page.getByText(/is stuck|connection closed/).count(), 0);
          await link(page, "Overview").click();
          await problem.getByText("Resolved").waitFor();
        });
      }),
    );

    test("the problem of a killed node is resolved when the node is back", async () =>
      withStage(async (stage) => {
        await stage.cluster.node(3).kill();
        await stage.page(
          "",
          async (page) => {
            const problems = card(page, "Problems");
            const down = problems.locator("li", { hasText: /Node 3 .* is down/ });
            await down.getByText("Critical").waitFor();
            await stage.cluster.start([3]);
            await down.getByText("Resolved").waitFor();
            await link(page, "Healthy").waitFor();
            await problems.getByText("Nodes up: 3 of 3").waitFor();
          },
          { hasFailures: true },
        );
      }));
  },
  { timeoutMs: 180_000, needs: ["chromium", "initdb", "openssl"] },
);
