/** Runs the commands of `docs/upgrading.md` on three machines with a real systemd, while an application counts. */
// runner: release
// runner: slow
// runner: online
import { chmodSync } from "node:fs";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { VERSION } from "../../src/config/version.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { printed } from "../sdk/printed.ts";
import { output } from "../sdk/projects.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { LAST_RELEASE, releasedBuild } from "../upgrade/released-build.ts";
import { withSystemdHosts, type SystemdHost } from "./systemd-host.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const NEXT = { version: "99.0.0", level: FEATURE_LEVEL + 1 };

const HOLD = printed("upgrading.md", /paxlock call PAXOS.UPGRADE HOLD$/m).join("");
const ON_EACH_MACHINE = printed("upgrading.md", /(?<=^ *sudo )(dpkg|paxlock) .*/gm);
const CONFIRM = printed("upgrading.md", /paxlock call PAXOS.UPGRADE CONFIRM$/m).join("");

/** Writes `next.deb`, a release with one more feature level. */
const BUILD_NEXT = `mv paxlock_*.deb current.deb
dpkg-deb --raw-extract current.deb next
tree=next/usr/lib/paxlock/package
grep -rl 'FEATURES = {' $tree/dist | xargs sed -i 's/FEATURES = {/& next: ${NEXT.level},/'
sed -i /ersion/s/${VERSION}/${NEXT.version}/ next/DEBIAN/control $tree/package.json
dpkg-deb -Znone --build next`;

/** The machines share a network. The first one also has the administrator's directory and the application. */
class Site {
  readonly hosts: readonly SystemdHost[];

  constructor(hosts: readonly SystemdHost[]) {
    this.hosts = hosts;
  }

  host(node: number): SystemdHost {
    return present(this.hosts[node - 1], "the node has a machine");
  }

  async admin(script: string): Promise<string> {
    return this.host(1).run(
      `cd /shared; export PAXLOCK_CONFIG=/shared/admin/paxlock.conf\n${script}`,
    );
  }

  async install(node: number, file: string, version: string): Promise<void> {
    const script = ON_EACH_MACHINE.join("\n").replace("PACKAGE", `/shared/${file}`);
    assert.match(await this.host(node).run(script), `Node ${node} runs release ${version},`);
  }

  async assertLevel(level: number): Promise<void> {
    assert.match(await this.admin("paxlock status"), `feature level in use: ${level}`);
  }

  async pidOf(node: number): Promise<string> {
    return this.host(node).run("systemctl show -p MainPID paxlock");
  }
}

async function fails(host: SystemdHost, script: string, message: string): Promise<void> {
  const shell = await host.attempt(script);
  assert.is.not(shell.exit?.code, 0, shell.describe());
  assert.match(shell.stdout + shell.stderr, message, shell.describe());
}

/** Installs the previous release where npm would, and starts the application. */
async function startOldCluster(site: Site): Promise<void> {
  for (const host of site.hosts) {
    await host.run(`printf '#!/bin/sh\\nexec /opt/node /opt/old/dist/cli/main.js "$@"\\n' >/usr/local/bin/paxlock
chmod 755 /usr/local/bin/paxlock`);
  }
  await site.host(1).run("cd /shared; paxlock init 127.0.10.1 127.0.10.2 127.0.10.3");
  await Promise.all(
    site.hosts.map((host, index) =>
      host.run(`sh /shared/node-${index + 1}/install.sh --bootstrap`),
    ),
  );
  await site.admin(`until paxlock status | grep -q 'in use: ${LAST_RELEASE.featureLevel}'; do sleep 1; done
paxlock app create billing --agent-port 6300
printf 'user billing\\nrequirepass-file password\\n' >>app-billing/agent.conf
sh app-billing/install.sh
redis-cli -p 6300 SET job first NX
systemd-run --unit application sh -c 'redis-cli -p 6300 -r -1 -i 0.02 INCR count >/root/counts 2>&1'`);
}

async function upgradeFromOldRelease(site: Site): Promise<void> {
  assert.is(await site.admin(HOLD), `${LAST_RELEASE.featureLevel}`);
  for (const [index, host] of site.hosts.entries()) {
    assert.match(
      await host.run("dpkg -i /shared/current.deb 2>&1"),
      "/usr/local/bin/paxlock hides",
    );
    const restart = "rm /usr/local/bin/paxlock; paxlock restart";
    assert.match(await host.run(restart), `Node ${index + 1} runs release ${VERSION},`);
  }
  await site.assertLevel(LAST_RELEASE.featureLevel);
  await site.admin(CONFIRM);
  await site.assertLevel(FEATURE_LEVEL);
}

async function upgradeToNextRelease(site: Site): Promise<void> {
  assert.ok([HOLD, CONFIRM].length + 3 * ON_EACH_MACHINE.length <= 10);
  assert.is(await site.admin(HOLD), `${FEATURE_LEVEL}`);
  for (const node of [1, 2, 3]) await site.install(node, "next.deb", NEXT.version);
  assert.match(await site.admin("paxlock status"), "(held by PAXOS.UPGRADE HOLD)");

  await site.install(2, "current.deb", VERSION);
  await fails(site.host(2), `${CONFIRM} --config /etc/paxlock/node.conf`, "upgrade all nodes");
  await site.install(2, "next.deb", NEXT.version);
  await site.assertLevel(FEATURE_LEVEL);

  assert.is(await site.admin(CONFIRM), "OK");
  await site.assertLevel(NEXT.level);
}

async function restartAfterMistakes(site: Site): Promise<void> {
  const [second, third] = [site.host(2), site.host(3)];
  const pid = await site.pidOf(2);
  await fails(second, "runuser -u nobody -- paxlock restart", "as root");
  await fails(second, "paxlock restart --unit missing", "no unit missing");
  await fails(second, "paxlock restart --bind 127.0.10.3", "is not the main process of paxlock");
  await fails(second, "paxlock restart --tls-key-file /missing", "/missing");

  // The older release refuses the data directory, now that the upgrade is confirmed.
  await fails(third, "dpkg -i /shared/current.deb; paxlock restart", "Restart no other node");
  await fails(second, "timeout 5 paxlock restart", "waiting: without node 2");
  assert.is(await site.pidOf(2), pid);

  const waiting = second.run("paxlock restart");
  await site.install(3, "next.deb", NEXT.version);
  assert.match(await waiting, "Node 2 runs release");
  await site.admin("paxlock status");
}

async function assertApplicationIsUnharmed(site: Site): Promise<void> {
  const counts = await site.admin("systemctl stop application; cat /root/counts");
  const replies = counts.split("\n");
  assert.ok(replies.length > 100);
  for (const [index, reply] of replies.entries()) assert.is(reply, String(index + 1));
  assert.is(await site.admin("redis-cli -p 6300 GET job"), "first");
}

suite(
  "deployment/systemd-upgrade",
  (test) => {
    test("three nodes are upgraded, rolled back and confirmed without an error for the application", async () => {
      await withTemporaryDirectory(async (shared) => {
        chmodSync(shared, 0o755);
        const pack = [".build/linux/main.ts", "--runtime", paxlockCommand([]).command];
        const args = ["--import", "tsx", ...pack, "--out", shared];
        await output({ command: process.execPath, args, cwd: root });
        await output({ command: "sh", args: ["-ec", BUILD_NEXT], cwd: shared });
        const mounts = { "/opt/old": fileURLToPath(await releasedBuild(LAST_RELEASE.commit)) };
        await withSystemdHosts({ count: 3, mounts, shared }, async (hosts) => {
          const site = new Site(hosts);
          await startOldCluster(site);
          await upgradeFromOldRelease(site);
          await upgradeToNextRelease(site);
          await restartAfterMistakes(site);
          await assertApplicationIsUnharmed(site);
        });
      });
    });
  },
  { needs: ["root", "namespaces", "debootstrap", "nsenter", "patchelf"], timeoutMs: 1_800_000 },
);
