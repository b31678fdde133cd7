/** The dashboard in a browser, over three nodes. */
import { chromium, type BrowserContextOptions, type Page } from "playwright-core";
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";

/** Chromium has no sandbox for root, and asks its makers for news unless it is told not to. */
const FLAGS = [
  ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
  "--disable-quic",
  "--disable-background-networking",
  "--disable-component-update",
];

const HASH_LOCK = "redis.call('hset', KEYS[1], ARGV[1], 1) redis.call('pexpire', KEYS[1], 600000)";

async function withPage(
  url: string,
  body: (page: Page) => Promise<void>,
  options: BrowserContextOptions = {},
): Promise<void> {
  const executablePath = findProgram("chromium") ?? "";
  const browser = await chromium.launch({ executablePath, args: FLAGS });
  try {
    const page = await browser.newPage(options);
    const failures: string[] = [];
    page.on("pageerror", (error) => failures.push(String(error)));
    page.on("dialog", (dialog) => failures.push(`a text ran: ${dialog.message()}`));
    await page.goto(url);
    await body(page);
    assert.equal(failures, []);
  } finally {
    await browser.close();
  }
}

/** Finds and measures an element in one step. `boundingBox()` takes two, and returns null if a refresh falls between them. */
async function boxOf(
  page: Page,
  selector: string,
): Promise<Record<"x" | "y" | "width" | "height", number>> {
  return page.evaluate(
    `document.querySelector(${JSON.stringify(selector)}).getBoundingClientRect().toJSON()`,
  );
}

suite(
  "http/dashboard",
  (test) => {
    test("locks come and go, a queue is shown, and a lock is broken after a question", async () => {
      await withPaxlockCluster({ doors: ["http"] }, async (cluster) => {
        const redis = await cluster.node(2).client();
        await redis.call("SET", "job", "worker-1", "NX", "PX", 600_000);
        await redis.call("LOCK.ACQUIRE", "job", "worker-2", 60_000, "WAIT", 600_000, "ASYNC");
        const hostile = "<img src=x onerror=alert(1)>";
        await redis.call("SET", hostile, "two\nlines", "NX", "PX", 600_000);

        await withPage(`http://127.0.0.1:${cluster.doorPort(1, "http")}/`, async (page) => {
          await page.getByText("Healthy", { exact: true }).waitFor();
          await page.getByRole("button", { name: hostile }).waitFor();
          await page.getByText("two\\nlines").waitFor();
          await redis.call("DEL", hostile);
          await page.getByRole("button", { name: hostile }).waitFor({ state: "detached" });

          const row = page.locator("#locks tr", { hasText: "job" });
          await row.getByRole("button", { name: "job" }).click();
          await row.getByText("worker-2").waitFor();
          await row.getByRole("button", { name: "Break", exact: true }).click();
          await page.getByRole("button", { name: "Cancel" }).click();
          assert.is(await redis.call("GET", "job"), "worker-1");
          await row.getByRole("button", { name: "Break", exact: true }).click();
          await page.getByLabel("Reason").fill("it hangs");
          await page.getByRole("button", { name: "Break lock" }).click();
          await row.getByText("worker-1").waitFor({ state: "detached" });
          assert.match(JSON.stringify([await redis.call("LOCK.INFO", "job")]), "it hangs");

          await redis.call("SELECT", 3);
          await redis.call("EVAL", HASH_LOCK, 1, "job", "thread-1");
          const inThree = page.locator("#locks tr", { hasText: "database 3" });
          await inThree.getByText("thread-1").waitFor();
          await inThree.getByRole("button", { name: "Break", exact: true }).click();
          await page.getByRole("button", { name: "Break lock" }).click();
          await inThree.waitFor({ state: "detached" });
          await row.getByText("worker-2").waitFor();

          await cluster.node(3).kill();
          await page.getByText(/node 3 .* is down or cut off/).waitFor();
        });
      });
    });

    test("of thousands of locks the longest queue comes first, and a lock is found by its name", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        const names = Array.from({ length: 5_000 }, (_, index) => `held:${index}`);
        await redis.pipeline(names.map((name) => ["SET", name, "somebody", "PX", 600_000]));
        for (const [key, waiters] of [
          ["held:4001", 1],
          ["held:4003", 3],
          ["held:4002", 2],
        ] as const) {
          for (let waiter = 1; waiter <= waiters; waiter += 1) {
            await redis.call("LOCK.ACQUIRE", key, `w${waiter}`, 60_000, "WAIT", 600_000, "ASYNC");
          }
        }

        await withPage(`http://127.0.0.1:${port}/`, async (page) => {
          const names = page.locator("#locks tbody tr td:first-child");
          await page.getByText("More locks match").waitFor();
          assert.equal((await names.allTextContents()).slice(0, 4), [
            "held:4003",
            "held:4002",
            "held:4001",
            "held:0",
          ]);
          await page.getByLabel("Name or pattern").fill("held:499");
          await page.locator("#locks[aria-busy=false]").waitFor();
          await names.nth(10).waitFor();
          assert.is(await names.first().textContent(), "held:499");
          await page.getByLabel("Name or pattern").fill("held:4002");
          await page.locator("#locks li", { hasText: "w2" }).waitFor();
          await page.getByLabel("Name or pattern").fill("held:5000");
          await page.getByText("No locks found").waitFor();
        });
      });
    });

    test("long names are shortened, shown whole on demand, and stretch nothing", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        const key = Buffer.from("ü".repeat(30_000)).toString("latin1");
        const owner = `x${"ß".repeat(500_000)}`;
        await redis.call("SET", key, Buffer.from(owner).toString("latin1"), "PX", 600_000);

        await withPage(`http://127.0.0.1:${port}/`, async (page) => {
          const row = page.locator("#locks tbody tr");
          const text = page.getByLabel("Full text");
          await row.getByRole("button", { name: "Show all" }).first().click();
          assert.is((await text.inputValue()).length, 30_000);
          await page.getByRole("button", { name: "Close" }).click();
          await row.getByRole("button", { name: "Show all" }).last().click();
          while ((await text.inputValue()) !== owner) await page.waitForTimeout(50);
          await page.getByRole("button", { name: "Close" }).click();
          assert.ok((await boxOf(page, "#locks tbody tr")).height < 200);
          assert.ok(await page.evaluate("document.body.scrollWidth <= innerWidth"));

          // The click counts although the list is refreshed between press and release.
          const { x, y, width, height } = await boxOf(page, "#locks button.danger");
          await page.mouse.move(x + width / 2, y + height / 2);
          await page.mouse.down();
          await page.waitForResponse("**/v1/locks?*");
          await page.waitForRequest("**/v1/locks?*");
          await page.mouse.up();
          await page.getByRole("button", { name: "Break lock" }).click();
          await row.waitFor({ state: "detached" });
          assert.is(await redis.call("EXISTS", key), 0);
        });
      });
    });

    test("the locks of a tenant are shown and broken once it is chosen", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        await redis.call("SET", "job", "mine", "PX", 600_000);
        await withPage(`http://127.0.0.1:${port}/`, async (page) => {
          const row = page.locator("#locks tbody tr");
          const chooser = page.getByLabel("Tenant");
          await row.getByText("mine").waitFor();
          assert.not(await chooser.isVisible());

          await redis.call("TENANT", "SET", "orders", "LOCKS", 10);
          await redis.call("ACL", "SETUSER", "app", "on", ">x", "~*", "+@all", "tenant=orders");
          const app = await paxlock.client();
          await app.call("AUTH", "app", "x");
          for (const key of ["job", "other"]) await app.call("SET", key, "theirs", "PX", 600_000);
          await chooser.selectOption("orders");
          await row.getByText("theirs").first().waitFor();
          assert.is(await row.getByText("mine").count(), 0);
          await page
            .locator(".tile", { hasText: "keys" })
            .getByText("2", { exact: true })
            .waitFor();

          const job = row.filter({ hasText: "job" });
          await job.getByRole("button", { name: "Break", exact: true }).click();
          await page.getByText("Break job of tenant orders?").waitFor();
          await page.getByRole("button", { name: "Break lock" }).click();
          await job.waitFor({ state: "detached" });
          assert.is(await app.call("EXISTS", "job"), 0);
          assert.is(await redis.call("GET", "job"), "mine");
          await chooser.selectOption("none");
          await row.getByText("mine").waitFor();
        });
      });
    });

    test("a break that is refused and a node that falls silent do not pass for all being well", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        await redis.call("SET", "job", "worker-1");
        await redis.call("ACL", "SETUSER", "default", ">x", "-lock.break");
        await withPage(`http://default:x@127.0.0.1:${port}/`, async (page) => {
          await page.clock.install();
          await page.reload();
          await page.getByRole("button", { name: "Break", exact: true }).click();
          await page.getByRole("button", { name: "Break lock" }).click();
          await page.getByRole("dialog").getByText("lock.break").waitFor();
          await page.getByRole("button", { name: "Close" }).click();
          await page.getByText("Healthy", { exact: true }).waitFor();

          await page.route("**/v1/**", () => undefined);
          await page.getByLabel("Name or pattern").fill("job");
          await page.clock.fastForward(10_000);
          await page.getByText("out of date").waitFor();
        });
      });
    });

    test("a lock that is taken again and again is the hottest, though it is never seen held", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        const script = `for _, key in ipairs(KEYS) do
          redis.call("SET", key, "me", "NX") redis.call("DEL", key)
        end`;
        await withPage(`http://127.0.0.1:${port}/`, async (page) => {
          let shown = "";
          while (!shown.includes("/s")) {
            await redis.call("SELECT", 1);
            await redis.call("EVAL", script, 1, "elsewhere");
            await redis.call("SELECT", 0);
            await redis.call("EVAL", script, 6, "warm", "warm", ...Array<string>(4).fill("<b>hot"));
            shown = await page.locator("#hottest").innerText();
          }
          assert.match(
            shown,
            /^Most acquired: <b>hot \(\d+\/s\), warm \(\d+\/s\), elsewhere in database 1 \(\d+\/s\)$/,
          );
        });
      });
    });

    test("a lock is broken on a phone, in the dark, by keyboard alone", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        await redis.call("SET", "job", "worker-1", "PX", 600_000);
        await redis.call("LOCK.ACQUIRE", "job", "worker-2", 60_000, "WAIT", 600_000, "ASYNC");
        const body = async (page: Page): Promise<void> => {
          const focused = page.locator(":focus");
          const tabTo = async (text: string): Promise<void> => {
            for (let steps = 0; (await focused.allTextContents())[0] !== text; steps += 1) {
              assert.ok(steps < 20, `Tab does not lead to ${text}`);
              await page.keyboard.press("Tab");
            }
          };
          await page.getByRole("button", { name: "Break", exact: true }).waitFor();
          await tabTo("job");
          await page.keyboard.press("Enter");
          await page.locator("#locks li", { hasText: "worker-2" }).waitFor();
          await tabTo("Break");
          const place = await boxOf(page, ":focus");
          assert.ok(place.x >= 0 && place.x + place.width <= 360);
          assert.ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"));
          const colors = "const { color, backgroundColor } = getComputedStyle(document.body);";
          const [text, back] = (await page.evaluate(
            `(() => { ${colors} return [color, backgroundColor].map((one) => Number(/\\d+/.exec(one))); })()`,
          )) as [number, number];
          assert.ok(text > 200 && back < 50, `text ${text} on ${back}`);

          await page.keyboard.press("Enter");
          assert.is(await focused.textContent(), "Cancel");
          await page.keyboard.press("Enter");
          assert.is(await redis.call("GET", "job"), "worker-1");
          await tabTo("Break");
          await page.keyboard.press("Enter");
          await tabTo("Break lock");
          await page.keyboard.press("Enter");
          await page.getByText("worker-1").waitFor({ state: "detached" });
        };
        const viewport = { width: 360, height: 740 };
        await withPage(`http://127.0.0.1:${port}/`, body, { viewport, colorScheme: "dark" });
      });
    });
  },
  { timeoutMs: 150_000, needs: "chromium" },
);
