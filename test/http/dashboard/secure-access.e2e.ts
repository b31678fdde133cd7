/** The dashboard over HTTPS, directly and below a path of a reverse proxy, with a history that has a gap. */
// runner: release
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { Browser } from "playwright-core";
import * as assert from "uvu/assert";
import { withHaproxy } from "../../support/haproxy.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { withPostgres, type Postgres } from "../../support/postgres.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";
import { Authority } from "../../transport/certificates.ts";
import { button, card, launchBrowser, logIn } from "./stage.ts";

const LEASE = ["NX", "PX", 600_000] as const;
/** More than one page of a download. */
const HOLDS_AFTER_GAP = 501;

/** The proxy ends TLS, removes its path and replaces the Host header. It refuses requests outside that path. */
const proxyConfiguration = (pem: string, port: number): string => `
defaults
  mode http
  timeout connect 60s
  timeout client 60s
  timeout server 60s
listen dashboard
  bind "$PAXLOCK_BIND" ssl crt ${pem}
  http-request deny unless { path_beg /tools/paxlock/ }
  http-request replace-path /tools/paxlock(/.*) \\1
  http-request set-header Host paxlock.internal
  option httpchk GET /readyz
  server node1 127.0.0.1:${port} check
`;

/** Records one hold of `job`, loses the second in a gap, and records the others. */
async function recordWithGap(redis: RespClient, postgres: Postgres): Promise<void> {
  const hold = [
    ["SET", "job", "me", ...LEASE],
    ["DEL", "job"],
  ];
  const untilStored = async (key: string): Promise<unknown> => {
    await redis.call("SET", key, "me", ...LEASE);
    return until(`${key} is stored`, async () =>
      JSON.stringify(await redis.call("LOCK.HISTORY", "KEY", key)).includes("granted"),
    );
  };
  await redis.pipeline(hold);
  await untilStored("before");
  await postgres.crash();
  const flood = Array.from({ length: 3_000 }, (_, id) => [
    ...["SET", `flood:${id}`.padEnd(500), "me".padEnd(500), ...LEASE],
  ]);
  await redis.pipeline([...hold, ...flood]);
  await postgres.start();
  await untilStored("between");
  await redis.pipeline(Array.from({ length: HOLDS_AFTER_GAP }, () => hold).flat());
  await untilStored("after");
}

async function audit(browser: Browser, url: string, held: string): Promise<void> {
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  await page.goto(`${url}#/lock?key=job`);
  await logIn(page, "auditor:wrong");
  await page.getByText("The user or password is wrong").waitFor();
  await logIn(page, "auditor:x");
  await card(page, "Timeline").getByText("Events were lost").waitFor();

  const saving = page.waitForEvent("download");
  await button(page, "Download CSV").click();
  const rows = (await readFile(await (await saving).path(), "utf8")).trim().split("\r\n");
  const holds = Array.from({ length: 1 + HOLDS_AFTER_GAP }, () => ["granted", "released"]);
  assert.equal(
    rows.map((row) => row.split(",")[1]).filter((kind) => kind !== "warning"),
    ["event", ...holds.flat()],
  );
  assert.is(rows.filter((row) => /,warning,.*gap: Events were lost/.test(row)).length, 1);

  await page.goto(`${url}#/lock?key=${held}`);
  await button(page, "Break").click();
  await button(page, "Break lock").click();
  await page.getByText(`The lock ${held} was taken`).waitFor();
  await button(page, "Log out").click();
  await page.getByRole("form", { name: "Log in" }).waitFor();
  assert.is(page.url(), url);
  await page.close();
}

suite(
  "http/dashboard/secure-access",
  (test) => {
    test("a user logs in, downloads a history with a gap and breaks a lock, over HTTPS and behind a proxy", async () => {
      await withPostgres(async (postgres) => {
        const tls = await (await Authority.create(postgres.directory, "paxlock")).sign("node");
        const [http, https] = [await freePort(), await freePort()];
        const [pem, configuration] = ["proxy.pem", "proxy.cfg"].map((name) =>
          join(postgres.directory, name),
        ) as [string, string];
        await writeFile(pem, [await readFile(tls.cert), await readFile(tls.key)]);
        await writeFile(configuration, proxyConfiguration(pem, http));
        const args = [
          ...["--http-port", String(http), "--https-port", String(https)],
          ...["--https-auth-clients", "no", "--groups", "1"],
          ...["--history", postgres.url(), "--history-buffer", "1mb"],
        ];
        await withPaxlock({ tls, args }, async (node) => {
          const redis = await node.client();
          await recordWithGap(redis, postgres);
          await redis.call("ACL", "SETUSER", "auditor", "on", ">x", "~*", "+@all");
          await redis.call("ACL", "SETUSER", "default", ">y");
          const browser = await launchBrowser();
          try {
            await audit(browser, `https://127.0.0.1:${https}/`, "before");
            const throughProxy = async (port: number): Promise<void> =>
              audit(browser, `https://127.0.0.1:${port}/tools/paxlock/`, "after");
            await withHaproxy({}, throughProxy, configuration);
          } finally {
            await browser.close();
          }
        });
      });
    });
  },
  { timeoutMs: 180_000, needs: ["chromium", "initdb", "openssl", "haproxy"] },
);
