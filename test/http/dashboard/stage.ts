/** One browser and one cluster with history, for the dashboard's tests and screenshots. */
import { once } from "node:events";
import {
  chromium,
  type Browser,
  type BrowserContextOptions,
  type Locator,
  type Page,
} from "playwright-core";
import * as assert from "uvu/assert";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { withPostgres, type Postgres } from "../../support/postgres.ts";
import { findProgram } from "../../support/programs.ts";
import { RespClient } from "../../support/resp-client.ts";
import { Authority } from "../../transport/certificates.ts";

/** Disables background network requests, and the sandbox when running as root. */
const FLAGS = [
  ...(process.getuid?.() === 0 ? ["--no-sandbox"] : []),
  "--disable-quic",
  "--disable-background-networking",
  "--disable-component-update",
];

export const SCREENS = {
  desktop: { width: 1280, height: 800 },
  phone: { width: 360, height: 740 },
} as const;

export interface PageOptions extends BrowserContextOptions {
  /** The node to ask, if not the cluster's first. */
  readonly url?: string;
  /** `user:password` */
  readonly login?: string;
  /** True if the test makes requests fail, which the browser reports on the console. */
  readonly hasFailures?: boolean;
}

export class Stage {
  readonly cluster: PaxlockCluster;
  readonly postgres: Postgres;
  /** The certificate authority that signed `peer`, the certificate that all nodes use. */
  readonly authority: Authority;
  readonly #browser: Browser;
  readonly #clients: RespClient[] = [];

  constructor(cluster: PaxlockCluster, postgres: Postgres, authority: Authority, browser: Browser) {
    this.cluster = cluster;
    this.postgres = postgres;
    this.authority = authority;
    this.#browser = browser;
  }

  get origin(): string {
    return `http://127.0.0.1:${this.cluster.doorPort(1, "http")}`;
  }

  async client(name: string): Promise<RespClient> {
    const client = await RespClient.connect({
      port: this.cluster.clientPort(1),
      timeoutMs: 60_000,
    });
    this.#clients.push(client);
    await client.call("CLIENT", "SETNAME", name);
    return client;
  }

  /** Creates a tenant with a user of the same name and the password `x`, and logs in. */
  async tenant(name: string, ...limits: readonly (string | number)[]): Promise<RespClient> {
    const client = await this.client(`${name}-app`);
    await client.call("TENANT", "SET", name, ...limits);
    await client.call("ACL", "SETUSER", name, "on", ">x", "~*", "+@all", `tenant=${name}`);
    assert.is(await client.call("AUTH", name, "x"), "OK");
    return client;
  }

  /** Opens the dashboard at a fragment. Fails on a script error, a console error or a request to another origin. */
  async page(
    fragment: string,
    body: (page: Page) => Promise<void>,
    options: PageOptions = {},
  ): Promise<void> {
    const { url = this.origin, login, hasFailures = false, ...rest } = options;
    const settings = { viewport: SCREENS.desktop, locale: "en-US", ...rest };
    const page = await this.#browser.newPage(settings);
    const failures: string[] = [];
    page.on("pageerror", (error) => failures.push(String(error)));
    page.on("dialog", (dialog) => failures.push(`a user's text ran: ${dialog.message()}`));
    page.on("request", (request) => {
      if (new URL(request.url()).origin !== new URL(url).origin)
        failures.push(`request to ${request.url()}`);
    });
    page.on("console", (message) => {
      // The API reports a free lock with the status 404.
      const isFree =
        message.location().url.includes("/v1/locks/") && message.text().includes("404");
      const isExpected = isFree || (hasFailures && message.text().startsWith("Failed to load"));
      if (message.type() === "error" && !isExpected)
        failures.push(`${message.text()} ${message.location().url}`);
    });
    try {
      await page.goto(`${url}/${fragment}`);
      if (login !== undefined) {
        await page.getByRole("button", { name: "Log in" }).click();
        await logIn(page, login);
        await page.getByRole("button", { name: "Log out" }).waitFor();
      }
      await body(page);
      assert.equal(failures, []);
    } finally {
      await page.close();
    }
  }

  async close(): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.#browser.close();
  }
}

export const card = (page: Page, name: string): Locator =>
  page.getByRole("region", { name, exact: true });
export const button = (within: Page | Locator, name: string): Locator =>
  within.getByRole("button", { name, exact: true });
export const link = (within: Page | Locator, name: string): Locator =>
  within.getByRole("link", { name, exact: true });

/** Submits the login form with `user:password`. */
export async function logIn(page: Page, login: string): Promise<void> {
  const [user = "", password = ""] = login.split(/:(.*)/);
  await page.getByLabel("User").fill(user);
  await page.getByLabel("Password").fill(password);
  await page.keyboard.press("Enter");
}

export async function launchBrowser(): Promise<Browser> {
  return chromium.launch({ executablePath: findProgram("chromium") ?? "", args: FLAGS });
}

interface StageOptions {
  readonly nodes?: number;
  /** The value of `--history-owners`. */
  readonly owners?: string;
}

export async function withStage(
  body: (stage: Stage) => Promise<void>,
  { nodes = 3, owners = "text" }: StageOptions = {},
): Promise<void> {
  await withPostgres(async (postgres) => {
    const authority = await Authority.create(postgres.directory, "paxlock");
    const { cert, key, ca } = await authority.sign("peer");
    // Keys that start with an underscore are not recorded.
    const args = [
      ...["--groups", "3", "--cluster-id", "production"],
      ...["--history", postgres.url(), "--history-buffer", "1mb", "--history-keys", "[^_]*"],
      ...["--history-owners", owners],
      ...["--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", ca],
    ];
    await withPaxlockCluster({ nodes, doors: ["http"], args }, async (cluster) => {
      const browser = await launchBrowser();
      const stage = new Stage(cluster, postgres, authority, browser);
      try {
        await untilRecorded(stage);
        await body(stage);
      } finally {
        await stage.close();
      }
    });
  });
}

/** Returns a wrapper for tests that share a stage. It closes when no further test follows, whichever were selected. */
export function sharedStage(
  options: StageOptions = {},
): (body: (stage: Stage) => Promise<void>) => () => Promise<void> {
  const closing = new AbortController();
  let stage: Promise<Stage> | undefined;
  let idle: NodeJS.Timeout | undefined;
  return (body) => async () => {
    clearTimeout(idle);
    stage ??= new Promise<Stage>((resolve, reject) => {
      withStage(async (started) => {
        resolve(started);
        await once(closing.signal, "abort");
      }, options).catch(reject);
    });
    try {
      await body(await stage);
    } finally {
      idle = setTimeout(() => closing.abort());
    }
  };
}

/** Each group of a new cluster may start its history a moment after it starts to serve. */
async function untilRecorded(stage: Stage): Promise<void> {
  const client = await stage.client("warm-up");
  // These hash tags belong to groups 0, 1 and 2.
  const missing = new Set(["b", "c", "a"].map((tag) => `warm-up:{${tag}}`));
  while (missing.size > 0) {
    await new Promise((resolve) => setTimeout(resolve, 100));
    for (const key of missing) {
      await client.pipeline([
        ["SET", key, "me", "NX", "PX", 60_000],
        ["DEL", key],
      ]);
      const response = await fetch(`${stage.origin}/v1/history?key=${encodeURIComponent(key)}`);
      if ((await response.text()).includes("granted")) missing.delete(key);
    }
  }
}

/** Waits until every card has its first data or error. */
export async function loaded(page: Page): Promise<void> {
  await page.locator('main:has(h1):not(:has([aria-busy="true"]))').waitFor();
}
