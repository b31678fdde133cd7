/** Follows `docs/deployment.md` with the packed package: from nothing to a lock, and through the cluster's maintenance. */
// runner: release (too slow for CI)
// runner: slow
// runner: online
import { execFileSync } from "node:child_process";
import { appendFileSync, readFileSync, rmSync } from "node:fs";
import { get } from "node:https";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { printed } from "../sdk/printed.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { block, local, withSite, type Site } from "./site.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const FIRST = local("10.0.0.1");
const APPLICATION = local("10.0.1.1");

/** The blocks between the headings "Install" and "Monitoring". These machines have no dpkg, so they use npm. */
function firstSteps(): string {
  const [section = ""] = printed("deployment.md", /^## Install$[^]*?^## Monitoring$/gm);
  const withNpm = printed("deployment.md", /sudo npm install [^`]+/g).join("");
  return (section.match(/(?<=^```sh\n)[^`]+/gm) ?? []).join("").replace(/^sudo dpkg .*/m, withNpm);
}

/** Returns the printed commands that install a kind of directory again. */
function installAgain(start: "--renew" | "paxlock app create"): string {
  return block(start).replaceAll(/^paxlock .*\n/gm, "");
}

/** Takes a lock on the application's machine, through its agent, and returns the token. */
async function lock(site: Site): Promise<bigint> {
  const url = "$(cat app-billing/url)";
  return BigInt(
    await site.run(`ssh 10.0.1.1 paxlock exec job --address ${url} -- printenv PAXLOCK_TOKEN`),
  );
}

async function fails(site: Site, script: string, message: RegExp | string): Promise<void> {
  const { exit, stderr } = await site.attempt(script);
  assert.is.not(exit?.code, 0, script);
  assert.match(stderr, message, stderr);
}

async function monitor(site: Site): Promise<void> {
  await site.run(block("create-user.txt"));
  const read = (name: string): string => readFileSync(join(site.cwd, "prometheus", name), "utf8");
  const options = {
    ca: read("ca.pem"),
    auth: `prometheus:${read("password").trim()}`,
    agent: false,
  };
  const status = await new Promise((resolve, reject) => {
    const url = site.localise("https://10.0.0.1:8443/metrics");
    get(url, options, (response) => resolve(response.resume().statusCode)).on("error", reject);
  });
  assert.is(status, 200);
  await fails(
    site,
    "paxlock call GET job --user prometheus --requirepass-file prometheus/password",
    "NOPERM",
  );
}

async function shareWithOthers(site: Site): Promise<void> {
  await site.run("paxlock call ACL SETUSER legacy on '>pw' '~legacy:*' +@all");
  assert.match(await site.run("paxlock status"), "user legacy has no tenant");
  await fails(site, "paxlock app create legacy", "already exists with another password");
  await site.run("paxlock call TENANT SET billing LOCKS 7");
  assert.match(
    await site.run("paxlock app create billing; paxlock tenants"),
    /unchanged[^]* of 7 /,
  );
  const { stderr } = await site.attempt("paxlock app create stray --dir other --host 10.0.0.1");
  assert.match(stderr, /knows only one node[^]*move other.app-stray to /);
  await fails(
    site,
    "paxlock app create second\nscp -r app-second 10.0.1.1:\nssh 10.0.1.1 sudo sh app-second/install.sh",
    `port ${site.agentPort} is in use`,
  );
}

async function rotateApplication(site: Site): Promise<void> {
  const [add = "", drop = ""] = block("paxlock password").split("\n");
  await site.run(add);
  await lock(site);
  await site.run(drop);
}

async function changePasswords(site: Site): Promise<void> {
  await site.run("cp app-billing/password old-billing; cp admin/password old-default");
  await site.run("paxlock password billing");
  await fails(
    site,
    "paxlock password billing --drop-old",
    /1 agent would lose the login: billing on /,
  );
  await rotateApplication(site);
  await site.run(`paxlock password default\n${installAgain("--renew")}`);
  await site.run("paxlock call PING --requirepass-file old-default");
  await site.run("paxlock password default --drop-old");
  for (const user of ["billing", "default"]) {
    await fails(
      site,
      `paxlock call PING --user ${user} --requirepass-file old-${user}`,
      "WRONGPASS",
    );
  }
}

async function replaceAuthority(site: Site): Promise<void> {
  await site.run("cp admin/ca.pem old-ca.pem");
  for (const step of printed("deployment.md", /(?<=^\| `)paxlock init --ca \w+/gm)) {
    await site.run(`${step}\n${installAgain("--renew")}${installAgain("paxlock app create")}`);
  }
  await fails(site, "paxlock call PING --tls-ca-cert-file old-ca.pem", /certificate/);
}

/** The directory of a node whose disk is lost must not start another cluster. */
async function replaceMachine(site: Site): Promise<void> {
  await site.service(FIRST).end("SIGKILL");
  rmSync(site.path(FIRST, "var"), { recursive: true });
  await fails(site, "ssh 10.0.0.1 sudo sh node-1/install.sh", "holds no data");
  appendFileSync(site.path(FIRST, "etc/paxlock/node.conf"), "zone a\n");
  await fails(site, "ssh 10.0.0.1 sudo sh node-1/install.sh", "was edited on this machine");
  rmSync(site.path(FIRST, "/"), { recursive: true });
  await site.run(block("--replace"));
}

async function restore(site: Site): Promise<void> {
  const [file = ""] = await site.fireBackupTimer(FIRST);
  // The backup has neither of these passwords.
  await site.run("paxlock password default");
  await rotateApplication(site);
  await site.run(block("systemctl stop"));
  await site.run(block("--restore").replace("FILE", file).replace("60s", "1s"));
  await site.run("paxlock password default --drop-old");
  const { stderr } = await site.attempt("paxlock password billing --drop-old");
  await site.run(`${stderr.replace(/.*run: /s, "")}paxlock password billing --drop-old`);
  await until(
    "the write freeze has ended",
    async () => (await site.attempt("paxlock call GET job")).exit?.code === 0,
  );
}

suite(
  "deployment/manual",
  (test) => {
    test("ten commands lead to a tenant's lock, and its agent keeps working through all maintenance", async () => {
      const commands = firstSteps()
        .split("\n")
        .filter((line) => !/^(for .*; do|done|)$/.test(line));
      assert.ok(commands.length <= 10, commands.join("\n"));
      for (const line of commands)
        assert.match(line, /^ *(sudo npm|paxlock|scp|ssh|export) [^<>|;&]*$/);

      await withSite(async (site) => {
        execFileSync("npm", ["pack", "--ignore-scripts", "--pack-destination", site.cwd], {
          cwd: root,
          stdio: "pipe",
        });
        await site.run("export npm_config_prefer_offline=true npm_config_audit=false\n");
        // A person needs longer between two commands than the last node needs to connect.
        const [, steps = "", status = ""] = /^([^]*)^(paxlock status)$/m.exec(firstSteps()) ?? [];
        assert.match(await site.run(steps), /^locked$/m);
        await until("all is well", async () =>
          (await site.attempt(status)).stdout.includes("All is well."),
        );
        const agent = site.service(APPLICATION, "paxlock-agent-billing.service");
        const call = "ssh 10.0.1.1 paxlock call --address $(cat app-billing/url)";
        assert.match(await site.run(`${call} ACL WHOAMI`), /^billing$/m);
        await fails(site, "ssh 10.0.1.1 paxlock call GET job --port 6300", "NOAUTH");
        assert.match(await site.run("paxlock tenants"), /billing .* of 100000 /);

        await monitor(site);
        await shareWithOthers(site);
        let token = await lock(site);
        for (const step of [changePasswords, replaceAuthority, replaceMachine, restore]) {
          await step(site);
          const next = await lock(site);
          assert.ok(next > token, step.name);
          token = next;
        }
        assert.is(agent.exit, null);
      });
    });
  },
  { timeoutMs: 900_000 },
);
