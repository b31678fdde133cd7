/** The dashboard's Agents view, and the names of errors. */
// runner: release
import * as assert from "uvu/assert";
import { IdleAgents } from "../../support/idle-agents.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { SCREENS, withStage } from "./stage.ts";

const MARKUP = "<img src=x onerror=alert(1)>";
const AGENTS = 30;

suite(
  "http/dashboard/agents",
  (test) => {
    test("agents with faults come first, their text stays text, and errors name their tenant", () =>
      withStage(async (stage) => {
        const app = await stage.tenant("billing");
        const ports = stage.cluster.ids.map((id) => stage.cluster.clientPort(id));
        const login = { user: "billing", password: "x" };
        const admin = await stage.client("admin");
        await admin.call("ACL", "SETUSER", "billing", "&*");
        const fleet = new IdleAgents();
        try {
          await fleet.add({ host: `web ${MARKUP}`, ports, login: { ...login, password: "old" } });
          await fleet.add({ host: "w".repeat(99), ports: ports.slice(0, 1), login });
          await fleet.addMany(AGENTS - 2, { ports, login });
          await stage.page("", async (page) => {
            await until("both errors are listed", async () => {
              await app.call("ACL", "LIST");
              await admin.call("AUTH", "billing", "old");
              return (
                (await page.locator("tr", { hasText: /(NOPERM|WRONGPASS) billing/ }).count()) === 2
              );
            });
            await page
              .locator("li", { hasText: "1 agent cannot log in" })
              .getByRole("link")
              .click();
            await page.getByText(`1–25 of ${AGENTS}`).waitFor();
            const rows = page.locator("tbody tr");
            await rows
              .first()
              .filter({ hasText: `${MARKUP} cannot log in` })
              .waitFor();
            await rows.nth(1).filter({ hasText: "can use only one node" }).waitFor();
            for (const size of Object.values(SCREENS)) {
              await page.setViewportSize(size);
              assert.is(await page.evaluate("document.documentElement.scrollWidth"), size.width);
            }
            await page.getByRole("button", { name: "Next page" }).click();
            await page.getByText(/^26–/).waitFor();
            await page.getByRole("searchbox").fill("APP-0007");
            await page.getByText("1–1 of 1").waitFor();
          });
        } finally {
          fleet.destroy();
        }
      }));
  },
  { timeoutMs: 150_000, needs: ["chromium", "initdb", "openssl"] },
);
