/** The dashboard's login and logout, in a real browser. */
import type { BrowserContext, Page } from "playwright-core";
import * as assert from "uvu/assert";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { button, launchBrowser, logIn } from "./stage.ts";

const PASSWORD = "pä:ss wörd";

/** Starts a node with the tenants `shop` and `bank`, each with a user of its name and one lock. */
async function withTenants(
  body: (browser: BrowserContext, origin: string, admin: RespClient) => Promise<void>,
): Promise<void> {
  const port = await freePort();
  await withPaxlock({ args: ["--http-port", String(port)] }, async (node) => {
    const admin = await node.client();
    const password = Buffer.from(PASSWORD).toString("latin1");
    for (const name of ["shop", "bank"]) {
      await admin.call("TENANT", "SET", name);
      await admin.call(
        "ACL",
        "SETUSER",
        name,
        "on",
        `>${password}`,
        "~*",
        "+@all",
        `tenant=${name}`,
      );
      const client = await node.client();
      await client.call("AUTH", name, password);
      await client.call("SET", `${name}-lock`, "me", "NX", "PX", 600_000);
    }
    const browser = await launchBrowser();
    try {
      await body(await browser.newContext(), `http://127.0.0.1:${port}`, admin);
    } finally {
      await browser.close();
    }
  });
}

const form = (page: Page) => page.getByRole("form", { name: "Log in" });

suite(
  "http/dashboard/login",
  (test) => {
    test("a login ends with a reload, the logout, the tab or the password, and is never stored", async () => {
      await withTenants(async (browser, origin, admin) => {
        await admin.call("ACL", "SETUSER", "default", ">x");
        const page = await browser.newPage();
        // The page could delete an item again, but the browser's files would keep it.
        await page.addInitScript(`const store = Storage.prototype.setItem;
          Storage.prototype.setItem = function (key, value) {
            window.name += value;
            store.call(this, key, value);
          };`);
        await page.goto(`${origin}/#/locks`);
        await logIn(page, "shop:wrong");
        await page.getByRole("alert").getByText("The user or password is wrong").waitFor();
        await logIn(page, `shop:${PASSWORD}`);
        await page.getByText("shop-lock").waitFor();
        await page.reload();
        await logIn(page, `shop:${PASSWORD}`);
        await page.getByText("shop-lock").waitFor();

        assert.equal(await browser.storageState(), { cookies: [], origins: [] });
        const stored = await page.evaluate<string>("window.name");
        for (const secret of [PASSWORD, Buffer.from(`shop:${PASSWORD}`).toString("base64")])
          assert.not.ok(stored.includes(secret));
        const other = await browser.newPage();
        await other.goto(origin);
        await form(other).waitFor();

        await button(page, "Log out").click();
        await form(page).waitFor();
        assert.is(await button(page, "Continue as default").count(), 0);
        await page.reload();
        await logIn(page, `shop:${PASSWORD}`);
        await button(page, "Log out").waitFor();
        await admin.call("ACL", "SETUSER", "shop", "resetpass");
        await form(page).waitFor();
      });
    });

    test("neither a restored tab nor a password that the browser has cached logs in", async () => {
      await withTenants(async (browser, origin, admin) => {
        await admin.call("ACL", "SETUSER", "default", ">x");
        const page = await browser.newPage();
        await page.goto(`${origin.replace("//", "//default:x@")}/openapi.json`);
        assert.is((await page.goto(`${origin}/v1/me`))?.status(), 200);
        await page.goto(origin);
        await logIn(page, "default:x");
        await button(page, "Log out").waitFor();

        await page.goto(`${origin}/livez`);
        await page.goBack();
        await form(page).waitFor();
      });
    });

    test("while default has no password, the page says so, and a tenant's user can log in", async () => {
      await withTenants(async (browser, origin) => {
        const page = await browser.newPage();
        await page.goto(`${origin}/#/locks`);
        await page.getByText("You are not logged in").waitFor();
        await page.getByText("bank-lock").waitFor();
        await button(page, "Log in").click();
        await logIn(page, "shopp:x");
        await page.getByRole("alert").waitFor();
        await logIn(page, `shop:${PASSWORD}`);
        await page.locator("footer", { hasText: "User shop" }).waitFor();
        await page.getByText("shop-lock").waitFor();

        assert.is(await page.getByText(/bank|not logged in/).count(), 0);

        // Neither a reload nor a logout shows the other tenants without a question.
        await page.reload();
        await button(page, "Continue as default").waitFor();
        await logIn(page, `shop:${PASSWORD}`);
        await button(page, "Log out").click();
        await button(page, "Continue as default").waitFor();
        assert.is(await page.getByRole("navigation").count(), 0);
        await button(page, "Continue as default").click();
        await page.getByText("You are not logged in").waitFor();
        await page.reload();
        await page.getByText("You are not logged in").waitFor();
      });
    });
  },
  { timeoutMs: 150_000, needs: ["chromium"] },
);
