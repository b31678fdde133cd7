/** The dashboard in a browser. All tests share one cluster, and the last ones break it. */
// runner: release
// runner: timed (a starved leader would be reported as a problem)
import { readFile } from "node:fs/promises";
import type { Locator, Page } from "playwright-core";
import * as assert from "uvu/assert";
import type { HistoryAnswer } from "../../../src/base/history-query.ts";
import type { ClusterPoint } from "../../../src/http/trend-points.ts";
import { taken } from "../../support/moves.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { INCIDENT_KEY, playIncident } from "./incident.ts";
import { button, card, link, loaded, logIn, SCREENS, sharedStage } from "./stage.ts";

const HASH_LOCK = "redis.call('hset', KEYS[1], ARGV[1], 1) redis.call('pexpire', KEYS[1], 600000)";
const LEASE = ["PX", 600_000] as const;
const HOSTILE = "<img src=x onerror=alert(1)>";
/** A busy machine can cause a change of leader, which is a problem for a while. */
const UNTIL_CLEARED = { timeout: 90_000 };

const onStage = sharedStage();
let incident: Promise<void> | null = null;

const utf8 = (text: string): string => Buffer.from(text).toString("latin1");
const lockNames = (page: Page): Locator => page.locator("tbody td.name a");

async function assertFits(page: Page, what: string): Promise<void> {
  assert.ok(
    await page.evaluate("document.documentElement.scrollWidth <= innerWidth"),
    `${what} is too wide`,
  );
  const overflowing = await page.evaluate(
    `[...document.querySelectorAll("td")].filter((cell) => cell.scrollWidth > cell.clientWidth + 1).map((cell) => cell.dataset.label)`,
  );
  assert.equal(overflowing, [], `cells overflow in ${what}`);
}

suite(
  "http/dashboard",
  (test) => {
    test(
      "the timeline shows holds and waits, and marks expiries, revocations and breaks",
      onStage(async (stage) => {
        await (incident ??= playIncident(stage, 10));
        await stage.page(
          `#/lock?key=${INCIDENT_KEY}`,
          async (page) => {
            await page.getByText("Healthy", { exact: true }).waitFor(UNTIL_CLEARED);
            await card(page, "Holders")
              .getByText(/billing-pod-2 · 127\.0\.0\.1:/)
              .waitFor();
            const token = await (await stage.client("test")).call("LOCK.TOKEN", INCIDENT_KEY);
            await card(page, "Holders")
              .getByRole("cell", { name: String(token), exact: true })
              .waitFor();
            assert.equal(await card(page, "Queue").locator("bdi").allTextContents(), [
              "worker-4",
              "worker-3",
            ]);

            await page.locator(".lane .bar.wait").nth(6).waitFor();
            const shapes = await page.evaluate(
              `[...document.querySelectorAll(".lane")].map((lane) => [...lane.querySelectorAll(".bar, .mark")].map((one) => one.classList[1]).join(" "))`,
            );
            assert.equal(await page.locator(".labels .text").allTextContents(), [
              "worker-1",
              "worker-2",
              "worker-3",
              "worker-4",
            ]);
            assert.equal(shapes, [
              "hold wait hold",
              "wait hold expired wait hold",
              "wait hold broken revoked wait",
              "wait denied wait",
            ]);
            await page.locator(".blank", { hasText: "No history" }).waitFor();

            const plot = page.getByRole("application");
            await plot.press("End");
            await page
              .locator(".pointed", { hasText: /^worker-3 .* waiting at the end/ })
              .waitFor();
            await card(page, "Events")
              .getByText(/^by on-call/)
              .first()
              .waitFor();

            // A period that has no events still has its holder and its queue.
            const now = Date.now();
            await page.getByLabel("From", { exact: true }).fill(new Date(now - 1).toISOString());
            await page.getByLabel("To", { exact: true }).fill(String(now));
            await button(page, "Show").click();
            await page.waitForURL(new RegExp(`from=${now - 1}&to=${now}$`));
            // The page loads the period again after the URL has changed, and then shows its start as a local time.
            await page.locator('input[name="from"][value*=" "]').waitFor();
            await page.getByText("No events in this period").waitFor();
            assert.equal(await page.locator(".labels .text").allTextContents(), [
              "worker-2",
              "worker-3",
              "worker-4",
            ]);
            await page.getByLabel("From", { exact: true }).fill("teatime");
            await button(page, "Show").click();
            await page.getByText('"teatime" is not a time').waitFor();

            await button(page, "1m").click();
            await plot.hover({ position: { x: 10, y: 10 } });
            await page.mouse.down();
            await plot.hover({ position: { x: 200, y: 10 } });
            await page.mouse.up();
            await page.waitForURL(/from=\d{13}&to=\d{13}/);
          },
          { hasFailures: true },
        );
      }),
    );

    test(
      "every view fits a desktop and a phone, in light and dark mode",
      onStage(async (stage) => {
        await (incident ??= playIncident(stage, 10));
        const redis = await stage.client("n".repeat(200));
        const key = "w".repeat(70);
        await redis.call("SET", key, "o".repeat(99), ...LEASE);
        await redis.call("LOCK.ACQUIRE", key, HOSTILE, 60_000, "WAIT", 600_000, "ASYNC");
        await redis.call("LOCK.REVOKE", key, "REASON", "r".repeat(500));
        await redis.call("TENANT", "SET", "t".repeat(60), "BYTES", 2 ** 30);
        await redis.call("PAXOS.MOVE", "SLOTS", "0-9", "TO", 2);
        const views = [
          ["#/cluster", "slots 0-9"],
          ["#/patterns", "Hold p99"],
          ["#/tenants", "0 B of 1 GB"],
          ["#/locks", INCIDENT_KEY],
          [`#/lock?key=${key}`, HOSTILE],
          [`#/lock?key=${INCIDENT_KEY}`, "worker-3 is stuck"],
          ["#/", "Nodes up: 3 of 3"],
        ] as const;
        await stage.page("", async (page) => {
          for (const [fragment, text] of views) {
            await page.goto(`${stage.origin}/${fragment}`);
            await page.getByText(text).first().waitFor(UNTIL_CLEARED);
            await loaded(page);
            for (const [screen, size] of Object.entries(SCREENS)) {
              await page.setViewportSize(size);
              for (const colorScheme of ["light", "dark"] as const) {
                await page.emulateMedia({ colorScheme });
                await assertFits(page, `${fragment} on a ${screen}`);
                const [text = 0, back = 0] = await page.evaluate<number[]>(
                  `["color", "backgroundColor"].map((name) => Number(/\\d+/.exec(getComputedStyle(document.body)[name])))`,
                );
                assert.ok(
                  (colorScheme === "dark" ? text - back : back - text) > 150,
                  `${text} on ${back}`,
                );
              }
            }
          }
          assert.is(await page.locator(".chart canvas").count(), 9);

          // The time of an event includes its date unless that is today.
          await page.clock.setSystemTime(Date.now() + 86_400_000);
          await page.goto(`${stage.origin}/#/lock?key=${INCIDENT_KEY}`);
          await card(page, "Events")
            .locator(".time", { hasText: /^\d{4}-/ })
            .first()
            .waitFor();
          const saving = page.waitForEvent("download");
          await button(page, "Download CSV").click();
          assert.match(await readFile(await (await saving).path(), "utf8"), ",granted,");
          for (const [screen, size] of Object.entries(SCREENS)) {
            await page.setViewportSize(size);
            await assertFits(page, `yesterday's events on a ${screen}`);
          }
        });
        const script = await (await fetch(`${stage.origin}/dashboard.js`)).text();
        for (const author of ["Jason Miller", "Leon Sorokin"]) assert.match(script, author);
        // After 45 s, a lock with waiters may be reported as stuck, which later tests would count as a problem.
        for (const held of [INCIDENT_KEY, key])
          while ((await redis.call("EXISTS", held)) === 1) await redis.call("LOCK.BREAK", held);
      }),
    );

    test(
      "any key is shown as text, has its own URL and can be broken",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        const keys = [
          [HOSTILE, HOSTILE],
          ["a/b#c%41?d&e=+ f", "a/b#c%41?d&e=+ f"],
          ["\xfc\0\n", "\\xfc\\x00\\x0a"],
          [utf8("ü\u200b"), "ü\\xe2\\x80\\x8b"],
          ["\\xfc", "\\\\xfc"],
          ["..", ".."],
          ["", "(empty)"],
        ] as const;
        for (const [key] of keys) await redis.call("SET", key, "odd", "NX", ...LEASE);
        await stage.page("#/locks?owner=odd", async (page) => {
          for (const [key, shown] of keys) {
            await link(page, shown).click();
            await page.getByRole("heading", { name: shown, exact: true }).waitFor();
            await page.locator(key === "" ? ".blank >> nth=0" : ".lane .bar.hold").waitFor();
            await button(page, "Break").click();
            await button(page, "Break lock").click();
            await page.getByText("Nobody holds this lock.").waitFor();
            assert.is(await redis.call("EXISTS", key), 0, shown);
            await page.goBack();
          }
          for (const key of ["x\xfcy", "x\\xfcy"])
            await redis.call("SET", key, "odd", "NX", ...LEASE);
          for (const search of ["\\xfc", "\\\\xfc"]) {
            await page.goto(`${stage.origin}/#/locks?search=x${search}`);
            await page.getByText("1–1 of 1").waitFor();
            await link(page, `x${search}y`).waitFor();
          }
        });
      }),
    );

    test(
      "the dialog of a shared lock asks for a holder, and says whom the break affects",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        const take = (owner: string) => redis.call("LOCK.ACQUIRE", "rw", owner, 600_000, "SHARED");
        for (const owner of ["reader-1", "reader-2", "reader-3"]) await take(owner);
        const token = String(await redis.call("LOCK.TOKEN", "rw", "OWNER", "reader-2"));
        await stage.page("#/lock?key=rw", async (page) => {
          const breakFor = async (choice: string, effect: string): Promise<void> => {
            await page.getByLabel("Holder to break").selectOption(choice);
            await page.getByText(`This takes the lock from ${effect}`).waitFor();
            await button(page, "Break lock").click();
            await page.locator("dialog").waitFor({ state: "detached" });
          };
          await button(page, "Break").click();
          await page.getByLabel("Holder to break").waitFor();
          assert.ok(await button(page, "Break lock").isDisabled());
          await breakFor(token, `reader-2 (token ${token}). It does not affect 2 other holders.`);

          await button(page, "Break").click();
          await page.getByLabel("Holder to break").waitFor();
          await take("later");
          await breakFor("all", "2 holders. It does not affect 1 other holder.");
        });
        const left = ["reader-1", "reader-2", "reader-3", "later"].map((owner) => [
          "LOCK.RELEASE",
          "rw",
          owner,
        ]);
        assert.equal(await redis.pipeline(left), [0, 0, 0, 1]);
      }),
    );

    test(
      "a search for a free lock leads to its history, whose link and CSV cover the whole period",
      onStage(async (stage) => {
        const app = await stage.tenant("audit");
        const pair = [
          ["SET", "Job[1]", "me", "NX", ...LEASE],
          ["DEL", "Job[1]"],
        ];
        await app.pipeline(Array.from({ length: 501 }, () => pair).flat());
        await app.call("SET", "cron:JOB[1]", "me", ...LEASE);
        await until("the events are stored", async () => {
          const query = "tenant=audit&key=Job[1]&count=1000";
          const response = await fetch(`${stage.origin}/v1/history?${query}`);
          const { events, cursor } = (await response.json()) as HistoryAnswer;
          if (!cursor || events.at(-1)?.kind !== "released") return false;
          const rest = await fetch(`${stage.origin}/v1/history?${query}&cursor=${cursor}`);
          return ((await rest.json()) as HistoryAnswer).events.length === 2;
        });
        await stage.page("#/locks", async (page) => {
          await page.getByLabel("Name or pattern").fill(" Job[1] ");
          await page.getByText("1–1 of 1").waitFor();
          await link(page, "cron:JOB[1]").waitFor();
          await link(card(page, "Other locks in the history"), "Job[1]").click();
          const period = await link(page, "Link to this period").getAttribute("href");
          assert.match(
            period ?? "",
            /^#\/lock\?key=Job%5B1%5D&tenant=audit&from=\d{13}&to=\d{13}$/,
          );
          const saving = page.waitForEvent("download");
          await button(page, "Download CSV").click();
          const rows = (await readFile(await (await saving).path(), "utf8")).trim().split("\r\n");
          assert.equal(
            rows.map((row) => row.split(",")[1]),
            [
              "event",
              ...Array.from({ length: 501 }, () => ["granted", "released"]).flat(),
              "warning",
            ],
          );
          assert.match(rows.at(-1) ?? "", "before-start: The history does not reach back this far");
        });
        await app.call("DEL", "cron:JOB[1]");
      }),
    );

    test(
      "long names are shortened, shown in full on demand, and stretch nothing",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        const owner = `x${"ß".repeat(500_000)}`;
        const key = utf8("é".repeat(30_000));
        await redis.call("SET", key, utf8(owner), "NX", ...LEASE);
        await stage.page("#/locks?search=éé", async (page) => {
          await lockNames(page).click();
          await page.locator(".lane .bar.hold").waitFor();
          await assertFits(page, "a long name");
          await button(page.locator("h1"), "Show all").click();
          assert.is((await page.getByLabel("Text", { exact: true }).inputValue()).length, 30_000);
          await button(page, "Close").click();
          await button(card(page, "Holders"), "Show all").click();
          assert.ok((await page.getByLabel("Text", { exact: true }).inputValue()) === owner);
        });
        await redis.call("DEL", key);
      }),
    );

    test(
      "a lock is broken on a phone by keyboard alone, after a question that names its holder",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        await redis.call("SET", "job", "in-0", ...LEASE);
        await redis.call("SELECT", 3);
        await redis.call("EVAL", HASH_LOCK, 1, "job", "thread-1");
        await stage.page(
          "#/locks?owner=thread-1",
          async (page) => {
            const focused = page.locator(":focus");
            const press = async (text: string): Promise<void> => {
              for (let steps = 0; (await focused.allTextContents())[0] !== text; steps += 1) {
                assert.ok(steps < 25, `Tab does not lead to ${text}`);
                await page.keyboard.press("Tab");
              }
              await page.keyboard.press("Enter");
            };
            await page.getByText("database 3").waitFor();
            await press("Break");
            await page.getByText("Break job in database 3?").waitFor();
            await page.getByText(/^Held by thread-1 \(token/).waitFor();
            await assertFits(page, "the dialog");
            assert.is(await focused.textContent(), "Cancel");
            await page.keyboard.press("Enter");
            await page.locator("dialog").waitFor({ state: "detached" });
            assert.is(await redis.call("EXISTS", "job"), 1);
            assert.is(await focused.textContent(), "Break");
            await press("Break");
            await page.getByText(/^Held by thread-1 \(token/).waitFor();
            const again = [
              ["DEL", "job"],
              ["SET", "job", "thread-1", ...LEASE],
            ];
            await redis.pipeline([["MULTI"], ...again, ["EXEC"]]);
            await page.getByText("The lock has changed hands.").waitFor();
            assert.ok(await button(page, "Break lock").isDisabled());
            await press("Cancel");
            await page.locator("dialog").waitFor({ state: "detached" });
            await press("Break");
            await page.getByText(/^Held by thread-1 \(token/).waitFor();
            await page.getByLabel("Reason").pressSequentially("it hangs");
            await page.keyboard.press("Enter");
            await page.getByText("No locks found.").waitFor();
            assert.match(JSON.stringify([await redis.call("LOCK.INFO", "job")]), "it hangs");
            await redis.call("SELECT", 0);
            assert.is(await redis.call("GET", "job"), "in-0");
          },
          { viewport: SCREENS.phone, colorScheme: "dark" },
        );
      }),
    );

    test(
      "of thousands of locks, one batch is loaded, the longest queues come first, and a search finds any",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        await redis.call("SELECT", 5);
        await redis.pipeline(
          Array.from({ length: 5_000 }, (_, id) => ["SET", `_held:${id}`, "many", ...LEASE]),
        );
        const tickets = await redis.pipeline(
          [4003, 4003, 4003, 4002, 4002, 4001].map((id, index) => [
            ...["LOCK.ACQUIRE", `_held:${id}`, `w${index}`, 60_000],
            ...["WAIT", 600_000, "ASYNC"],
          ]),
        );
        await stage.page("#/locks?db=5", async (page) => {
          await page
            .getByText(
              /Sorting covers only this batch of [56]\d\d locks, which includes every lock that has waiters/,
            )
            .waitFor();
          assert.equal((await lockNames(page).allTextContents()).slice(0, 3), [
            "_held:4003",
            "_held:4002",
            "_held:4001",
          ]);
          await button(page, "Lock").click();
          await page.locator("th[aria-sort=ascending]").waitFor();
          const ids = async (): Promise<number[]> =>
            (await lockNames(page).allTextContents()).map((name) => Number(name.slice(6)));
          const first = await ids();
          await button(page, "Next page").click();
          await page.getByText("26–50 of").waitFor();
          const both = [...first, ...(await ids())];
          assert.equal(
            both,
            [...new Set(both)].sort((one, other) => one - other),
          );
          await button(page, "Next batch").click();
          await button(page, "First batch").waitFor();
          assert.not((await ids()).some((id) => both.includes(id)));

          await page.getByLabel("Name or pattern").fill("_held:499");
          await page.getByText("1–11 of 11").waitFor();
          assert.is(await lockNames(page).first().textContent(), "_held:499");
          await link(page, "_held:4999").click();
          await page.getByText("were not recorded, because of --history-keys").waitFor();
        });
        const sparse = await fetch(`${stage.origin}/v1/locks?db=5&match=nothing&scan=1000`);
        const { cursor, examined } = (await sparse.json()) as { cursor: string; examined: number };
        assert.ok(cursor !== "0" && examined === 1_000, `${cursor} after ${examined}`);
        // Waiters survive a flush, and would be granted their locks one by one during later tests.
        for (const ticket of tickets) await redis.call("LOCK.CANCEL", String(ticket));
        await redis.call("FLUSHDB");
        assert.is(await redis.call("DBSIZE"), 0);
      }),
    );

    test(
      "a tenant at its limit is a problem, and its user sees only its own locks",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        await redis.call("SET", "nightly", "mine", "NX", ...LEASE);
        const app = await stage.tenant("orders");
        for (const key of ["nightly", "other"])
          await app.call("SET", key, "theirs", "NX", ...LEASE);
        await redis.call("TENANT", "SET", "orders", "LOCKS", 2);
        const problem = "Tenant orders is at its LOCKS limit: 2 of 2";
        await stage.page(
          "#/?tenant=somebody",
          async (page) => {
            await page.getByText(problem).waitFor();
            assert.equal(await page.locator(".top nav a").allTextContents(), [
              "Overview",
              "Locks",
              "Patterns",
              "Tenants",
            ]);
            await link(page, "Locks").click();
            await page.getByText("1–2 of 2").waitFor();
            await link(page, "nightly").click();
            await page.locator(".labels", { hasText: "theirs" }).waitFor();
            assert.is(await page.getByText("mine").count(), 0);
          },
          { login: "orders:x", hasFailures: true },
        );
        await stage.page("", async (page) => {
          await page.getByText(problem).waitFor();
          await link(page, "1 problem").waitFor(UNTIL_CLEARED);
          await link(card(page, "Problems").locator("li", { hasText: problem }), "Tenants").click();
          await link(page.locator("tr", { hasText: "at a limit" }), "Show locks").click();
          await button(page.locator("tr", { hasText: "nightly" }), "Break").click();
          await page.getByText("Break nightly of tenant orders?").waitFor();
          await button(page, "Break lock").click();
          await page.getByText("1–1 of 1").waitFor();
          assert.equal(
            [await app.call("GET", "nightly"), await redis.call("GET", "nightly")],
            [null, "mine"],
          );
          await page.getByRole("combobox", { name: "Tenant" }).selectOption("All");
          await page.getByText("mine").waitFor();

          // The problem has ended, but stays listed for a minute, even after a reload.
          await page.goto(`${stage.origin}/?reloaded`);
          const listed = card(page, "Problems").locator("li", { hasText: problem });
          await listed.getByText("Resolved").waitFor();
          await link(page, "Healthy").waitFor(UNTIL_CLEARED);
          await page.clock.setSystemTime(Date.now() + 61_000);
          await listed.waitFor({ state: "detached" });
        });
      }),
    );

    test(
      "a tenant's lock appears in the overview, the search and the page of a lock with the same key, if the user may see it",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        const app = await stage.tenant("shop");
        await app.call("LOCK.ACQUIRE", "stock", "picker", 600_000);
        for (const owner of ["a", "b", "c"])
          await app.call("LOCK.ACQUIRE", "stock", owner, 600_000, "ASYNC");
        await redis.call("ACL", "SETUSER", "outsider", "on", ">x", "~*", "+@all", "-tenant");
        await stage.page(
          "#/locks?search=stock",
          async (page) => {
            await page.getByText("No locks found.").waitFor();
            await page.getByText("This user may not list the locks of all tenants.").waitFor();
          },
          { login: "outsider:x", hasFailures: true },
        );
        await stage.page("", async (page) => {
          await card(page, "Longest queues")
            .locator("tr", { hasText: /^stock.*tenant shop.*3$/ })
            .waitFor();
          await page.goto(`${stage.origin}/#/lock?key=stock`);
          await page
            .getByText("in use in tenant shop (1 holder, 3 waiters)")
            .getByRole("link")
            .click();
          await card(page, "Holders").getByText("picker").waitFor();

          await redis.call("SET", "stock", "namesake", ...LEASE);
          await page.goto(`${stage.origin}/#/locks?search=stock&db=0`);
          await link(page, "Show all databases and tenants").click();
          await page.getByText("1–2 of 2").waitFor();
          await button(page.locator("tr", { hasText: "tenant shop" }), "Break").click();
          await button(page, "Break lock").click();
          await page.locator("dialog").waitFor({ state: "detached" });
          assert.is.not(await app.call("GET", "stock"), "picker");
          assert.is(await redis.call("GET", "stock"), "namesake");
        });
        // Each waiter would otherwise be granted the lock during a later test.
        while ((await app.call("LOCK.BREAK", "stock")) === 1);
      }),
    );

    test(
      "expiries are grouped, filtered and paged, and hide no break",
      onStage(async (stage) => {
        const app = await stage.tenant("cache");
        await app.call("SET", "stuck", "me", ...LEASE);
        await app.call("LOCK.BREAK", "stuck", "REASON", "before the flood");
        await app.pipeline(
          Array.from({ length: 230 }, (_, id) => ["SET", `fill:${id}`, "me", "NX", "PX", 1]),
        );
        await until("the events are stored", async () => {
          const response = await fetch(`${stage.origin}/v1/history?tenant=cache&count=1000`);
          return (await response.text()).match(/"kind":"(expired|broken)"/g)?.length === 231;
        });
        await stage.page("", async (page) => {
          const [actions, losses] = [
            card(page, "Breaks and changes"),
            card(page, "Expiries and deadlocks"),
          ];
          await actions.getByText("before the flood").waitFor();
          await button(actions, "admin").click();
          await actions.getByText("before the flood").waitFor({ state: "detached" });
          await actions.getByText("TENANT SET cache").waitFor();

          await page.goto(`${stage.origin}/?reloaded#/?tenant=cache`);
          await losses.getByText("200 times on 200 locks").waitFor();
          assert.is(await losses.locator("tbody tr").count(), 1);
          await losses.getByText("fill:*", { exact: true }).waitFor();
          await button(losses, "Older").click();
          await button(losses.getByText("30 times on 30 locks"), "Expand").click();
          await losses.locator("tbody tr").nth(29).waitFor();
          await button(losses, "Newer").click();
          await losses.getByText("200 times").waitFor();
          await button(losses, "deadlock").click();
          await losses.getByText("None in the last 24 hours.").waitFor();
        });
      }),
    );

    test(
      "the charts show what the clients of other nodes did before the page was opened",
      onStage(async (stage) => {
        const other = await RespClient.connect({
          port: stage.cluster.clientPort(3),
          timeoutMs: 60_000,
        });
        await other.call("SET", "_busy", "holder", ...LEASE);
        const afterMs = Date.now();
        const busy = await until("node 1 has recorded the requests of node 3", async () => {
          await other.call("LOCK.ACQUIRE", "_busy", "waiter", 1_000, "WAIT", 300);
          await other.pipeline(Array.from({ length: 100 }, () => ["NO-SUCH-COMMAND"]));
          const response = await fetch(`${stage.origin}/v1/trends?afterMs=${afterMs}`);
          const { points } = (await response.json()) as { points: ClusterPoint[] };
          return (
            points.find(
              (one) =>
                one.nodes === 3 &&
                one.errorsPerSecond > 10 &&
                one.acquireP99Ms !== null &&
                (one.waitP50Ms ?? 0) > 240,
            ) ?? null
          );
        }).finally(() => other.close());
        await stage.page(
          "",
          async (page) => {
            const chart = page.locator(".chart", { hasText: "Wait time" });
            const plot = chart.locator(".u-over");
            await plot.hover();
            const { x = 0, y = 0, width = 0 } = (await plot.boundingBox()) ?? {};
            const caption = new RegExp(
              `s median .*s at ${new Date(busy.timeMs).toISOString().slice(11, 19)}`,
            );
            for (
              let offset = width - 1;
              !caption.test((await chart.textContent()) ?? "");
              offset -= 1
            ) {
              assert.ok(offset > 0, "the chart lacks the recorded point");
              await page.mouse.move(x + offset, y + 20);
            }
          },
          { timezoneId: "UTC" },
        );
      }),
    );

    test(
      "patterns are text, can be sorted, and lead to their locks",
      onStage(async (stage) => {
        const app = await stage.tenant("patterns");
        const hostile = "<img src=x onerror=alert()>[\xff]:";
        for (const key of ["job:1", "job:2", "job:3", `${hostile}1`, `${hostile}1`])
          await app.call("SET", key, "me", "NX", "PX", 600_000);
        const shown = ["job:*", "<img src=x onerror=alert()>\\\\[\\xff\\\\]:*"];
        await stage.page("#/?tenant=patterns", async (page) => {
          const names = page.locator('[aria-label^="Lock patterns"] td').getByRole("link");
          await names.nth(1).waitFor();
          assert.equal(await names.allTextContents(), shown);
          await link(page, "All patterns").click();
          await button(page, "Refused").click();
          await page.locator("th[aria-sort=descending]").waitFor();
          assert.equal(await names.allTextContents(), shown.toReversed());
          await names.first().click();
          const held = page.locator("section", { hasText: "Held now" }).getByRole("link");
          await held.first().waitFor();
          assert.equal(await held.allTextContents(), ["<img src=x onerror=alert()>[\\xff]:1"]);
        });
      }),
    );

    test(
      "a missing permission is explained, and a silent node makes the page stale",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        await redis.call("SET", "guarded", "worker-1", ...LEASE);
        await redis.call("ACL", "SETUSER", "reader", "on", ">x", "~*", "+@read");
        await stage.page(
          "#/locks?search=guarded",
          async (page) => {
            await link(page, "guarded").waitFor();
            assert.is(await page.getByRole("button", { name: /^(Break|Revoke)$/ }).count(), 0);
            await redis.call("ACL", "SETUSER", "reader", "+lock.break");
            await button(page, "Break").click();
            await redis.call("ACL", "SETUSER", "reader", "-lock.break");
            await button(page, "Break lock").click();
            await page.getByRole("alert").getByText("lock.break").waitFor();
            await button(page, "Cancel").click();
            await link(page, "Cluster").click();
            await card(page, "Nodes").getByText("Not permitted").waitFor();
            await link(page, "Overview").click();
            await card(page, "Problems").getByText("Unknown", { exact: true }).waitFor();

            await page.clock.install();
            await page.goto(`${stage.origin}/?reloaded#/lock?key=guarded`);
            await logIn(page, "reader:x");
            await button(page, "Log out").waitFor();
            await card(page, "Holders").getByText("worker-1").waitFor();
            const unanswered = new Set<string>();
            await page.route("**/v1/**", (route) => {
              unanswered.add(new URL(route.request().url()).pathname);
            });
            // Until a poll has sent a request that hangs, the response to its previous request can still arrive.
            while (!unanswered.has("/v1/me") || !unanswered.has("/v1/locks/guarded"))
              await page.clock.fastForward(2_000);
            while ((await card(page, "Holders").getByText("Stale.").count()) === 0)
              await page.clock.fastForward(10_000);
            await link(page, "Node not responding").waitFor();
            await card(page, "Holders").locator(".stale").getByText("worker-1").waitFor();
          },
          { login: "reader:x", hasFailures: true },
        );
      }),
    );

    test(
      "a node without history says so and has no timeline",
      onStage(async (stage) => {
        const port = await freePort();
        await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
          const redis = await paxlock.client();
          await redis.call("SET", "job", "worker-1");
          await stage.page(
            "#/lock?key=job",
            async (page) => {
              await link(page, "Healthy").waitFor();
              await card(page, "Holders").getByText("never").waitFor();
              await page.locator("footer", { hasText: "No history" }).waitFor();
              assert.is(await card(page, "Timeline").count(), 0);
              assert.is(await page.getByRole("combobox", { name: "Tenant" }).count(), 0);
            },
            { url: `http://127.0.0.1:${port}`, hasFailures: true },
          );
        });
      }),
    );

    test(
      "a lost node is listed before an expiring certificate, a failing history sink and its gap",
      onStage(async (stage) => {
        const redis = await stage.client("test");
        await redis.call("PAXOS.REPLICAS", 3);
        await stage.authority.age("peer");
        await stage.postgres.crash();
        await stage.cluster.node(3).kill();
        await stage.page(
          "",
          async (page) => {
            const problems = card(page, "Problems").getByRole("listitem");
            await problems
              .first()
              .getByText(/Node 3 .* is down/)
              .waitFor();
            await problems
              .getByText(/Down since .*\d\d:\d\d:\d\d .* Node 3 is not replaced/)
              .waitFor();
            await problems.getByText("Groups 0, 1, 2 cannot survive another failure").waitFor();
            await problems
              .getByText(/Node 2: the certificate "CN=peer" .* expires within 24 h/)
              .waitFor();
            await redis.pipeline(
              ["a", "b", "c", "d"].map((key) => ["SET", key, "me", "NX", ...LEASE]),
            );
            await problems
              .getByText(/History sink .* is failing/)
              .first()
              .waitFor();
            await page.goto(`${stage.origin}/#/lock?key=a`);
            await card(page, "Timeline").getByText("Cannot read the history database").waitFor();
            await link(page, "Cluster").click();
            await card(page, "Groups")
              .getByText(/node 3 .*down/)
              .first()
              .waitFor();
            await card(page, "Balancer").waitFor();

            // These events overflow the buffer.
            await redis.pipeline(
              Array.from({ length: 1_500 }, (_, id) => [
                "SET",
                `{full}${id}`.padEnd(500),
                "me".padEnd(500),
                "NX",
                ...LEASE,
              ]),
            );
            await stage.postgres.start();
            const history = async (): Promise<string> =>
              (await fetch(`${stage.origin}/v1/history?count=1`)).text();
            await until("the gap is stored", async () => (await history()).includes('"gap"'));
            const csv = await fetch(`${stage.origin}/v1/history?key=job&format=csv`);
            assert.match(await csv.text(), /,warning,.*gap: Events were lost/);
            await page.goto(stage.origin);
            await problems.getByText("The history has a gap").waitFor();

            await stage.cluster.startJoining(4, [1, 2, 3]);
            await taken(redis, "PAXOS.ADDNODE", 4, stage.cluster.peerAddress(4));
            await problems.getByText(/Its replicas move to other nodes in \d min \d+ s/).waitFor();

            await stage.cluster.node(2).kill();
            await page.reload();
            await problems.getByText(/Node 2 .* is down/).waitFor();
            await card(page, "Cluster activity")
              .getByText("has lost contact with a leader")
              .waitFor();
          },
          { hasFailures: true },
        );
      }),
    );
  },
  { timeoutMs: 150_000, needs: ["chromium", "initdb", "openssl"] },
);
