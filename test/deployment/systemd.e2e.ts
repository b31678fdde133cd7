/** Runs the generated units and install scripts under a real systemd, on a machine that also has Redis. */
// runner: release
// runner: online
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { LAST_RELEASE, releasedBuild } from "../upgrade/released-build.ts";
import { block } from "./site.ts";
import { withSystemdHost, type SystemdHost } from "./systemd-host.ts";

const ADMIN = "--config admin/paxlock.conf";
const AGENT = "paxlock-agent-billing";
const READY = `paxlock agent --config /etc/${AGENT}/agent.conf --ready --wait 30s`;

/** Prints the number of refused connections during the restarts, and then uses a client from before them. */
const RESTARTS = `python3 - <<'END'
import redis, socket, subprocess, time
client = redis.Redis()
client.ping()
restarts = subprocess.Popen("for n in 1 2 3; do systemctl restart ${AGENT}; done", shell=True)
refused = 0
while restarts.poll() is None:
    for host in ("127.0.0.1", "::1"):
        try:
            socket.create_connection((host, 6379)).close()
        except ConnectionRefusedError:
            refused += 1
    time.sleep(0.05)
print(refused, client.get("job").decode())
END`;

async function useRelease(host: SystemdHost, name: "old" | "new"): Promise<void> {
  await host.run(`printf '#!/bin/sh\\nexec /opt/node /opt/${name}/dist/cli/main.js "$@"\\n' >/usr/bin/paxlock
chmod 755 /usr/bin/paxlock`);
}

async function fails(host: SystemdHost, script: string, message: RegExp | string): Promise<void> {
  const shell = await host.attempt(script);
  assert.is(shell.exit?.code, 1, shell.describe());
  assert.match(shell.stderr, message, shell.describe());
  assert.not.match(shell.stdout, "Installed");
}

async function assertLockIsHeld(host: SystemdHost, port = 6379): Promise<void> {
  for (const address of ["127.0.0.1", "::1"])
    assert.is(await host.run(`redis-cli -h ${address} -p ${port} GET job`), "first", address);
}

/** The node's first start fails, because its sandbox does not let it write the data directory. */
async function installNode(host: SystemdHost): Promise<void> {
  await useRelease(host, "new");
  await host.run(
    "paxlock init 127.0.10.1; cp -r node-1 broken; sed -i 's#^dir .*#dir /srv/data#' broken/node.conf",
  );
  await fails(host, "sh broken/install.sh --bootstrap", /srv\/data[^]*does not stay running/);
  assert.match(await host.run("journalctl -u paxlock -p err -o cat"), /^paxlock: .*srv\/data/m);
  assert.not.match(await host.run("sh node-1/install.sh --bootstrap 2>&1"), "install.sh: warning");
}

async function upgradeOldAgent(host: SystemdHost): Promise<void> {
  await useRelease(host, "old");
  await host.run(`paxlock app create billing ${ADMIN}
printf 'user billing\\nrequirepass-file password\\n' >>app-billing/agent.conf
systemctl stop redis-server
sh app-billing/install.sh
redis-cli SET job first NX`);
  await useRelease(host, "new");
  await host.run(`systemctl restart ${AGENT}`);
  await assertLockIsHeld(host);
  const pid = await host.run(`systemctl show -p MainPID ${AGENT}`);
  await host.run("sh app-billing/install.sh");
  assert.is(await host.run(`systemctl show -p MainPID ${AGENT}`), pid);
}

async function rebootAndRestart(host: SystemdHost): Promise<void> {
  await host.powerOff();
  await host.boot();
  assert.match(await host.run("cat /var/log/redis/*.log"), "Address already in use");
  await assertLockIsHeld(host);
  assert.is(await host.run(RESTARTS), "0 first");
  // These connections wait in the socket's backlog until an agent has started.
  await host.run(`systemctl stop ${AGENT}.service`);
  await assertLockIsHeld(host);
}

async function breakAndRepairFiles(host: SystemdHost): Promise<void> {
  const ca = `/etc/${AGENT}/ca.pem`;
  await host.run(`mv ${ca} /root/ca.pem; systemctl restart ${AGENT}`);
  const pid = await host.run(`systemctl show -p MainPID ${AGENT}`);
  assert.match(await host.run("redis-cli GET job 2>&1"), /the agent cannot start: .*ca\.pem/);
  await host.run(`mv /root/ca.pem ${ca}; ${READY}`);
  await assertLockIsHeld(host);
  assert.is(await host.run(`systemctl show -p MainPID ${AGENT}`), pid);
}

async function freezeAgent(host: SystemdHost): Promise<void> {
  const pid = `$(systemctl show -p MainPID --value ${AGENT})`;
  const frozen = await host.run(`echo ${pid}`);
  // A working agent outlasts the watchdog's timeout.
  assert.is(await host.run(`sleep 15; echo ${pid}`), frozen);
  await host.run(`kill -STOP ${frozen}
for second in $(seq 100); do [ ${pid} = ${frozen} ] || break; sleep 1; done
${READY}`);
  assert.match(await host.run(`journalctl -u ${AGENT} -o cat`), "Watchdog timeout");
  await assertLockIsHeld(host);
  assert.match(await host.run(`paxlock status ${ADMIN}`), "1 agent vanished");
}

async function addSecondApplication(host: SystemdHost): Promise<void> {
  assert.match(await host.run(`paxlock app create shop ${ADMIN}`), '"port 6300"');
  // This agent gets a Unix socket, and logs in for its application.
  await host.run("printf 'user shop\\nrequirepass-file password\\n' >>app-shop/agent.conf");
  await fails(
    host,
    "paxlock agent --config app-shop/agent.conf --ready --wait 3s",
    '"billing" instead of "shop"',
  );
  await host.run(`systemctl stop redis-server ${AGENT}.socket`);
  await fails(host, "sh app-shop/install.sh", `port 6379 is in use by ${AGENT}`);
  await host.run(
    "sed -i 's#^port .*#unixsocket /run/shop.socket#' app-shop/agent.conf; sh app-shop/install.sh",
  );
  await host.run("systemctl restart paxlock-agent-shop");
  assert.is(await host.run("redis-cli -s /run/shop.socket ACL WHOAMI"), "shop");
}

async function leavePortToRedis(host: SystemdHost): Promise<void> {
  await host.run("systemctl reset-failed; systemctl start redis-server");
  await fails(host, "sh app-billing/install.sh", "cannot get its port");
  await host.run(
    "sed -i 's/^port .*/port 6300/' app-billing/agent.conf; sh app-billing/install.sh",
  );
  await assertLockIsHeld(host, 6300);
}

/** The agent reads the relay's files and reaches Redis from inside its sandbox. Redis borrows the node's certificate. */
async function moveFromRedis(host: SystemdHost): Promise<void> {
  const url = "rediss://127.0.10.1:6390";
  const files = (prefix: string): string =>
    `--${prefix}-ca-cert-file node-1/ca.pem --${prefix}-cert-file node-1/node.pem --${prefix}-key-file node-1/node.key`;
  const migrate = (action: string): string =>
    `paxlock migrate ${action} billing ${url} ${files("source")} --yes ${ADMIN}`;
  const client = 'redis-cli --no-auth-warning -u "$(cat app-billing/url)"';
  await host.run(`paxlock init 127.0.10.1 --tls-port 6400; sh node-1/install.sh --bootstrap
touch users.acl
systemd-run --working-directory /root redis-server --port 6391 --tls-port 6390 --aclfile users.acl ${files("tls")}
paxlock app create billing --agent-port 6300 --relay ${url} ${files("relay")} ${ADMIN}
${migrate("prepare")} --match job
sh app-billing/install.sh`);
  assert.is(await host.run(`${client} SET job first NX; redis-cli -p 6391 GET job`), "OK\nfirst");
  assert.match(
    await host.run(`${migrate("move")} --watch 0 --max-pause 20s`),
    "Moved 1 key to Paxlock",
  );
  await host.run(migrate("finish"));
  assert.is(await host.run(`redis-cli -p 6391 DBSIZE; ${client} GET job`), "0\nfirst");
}

async function cleanUp(host: SystemdHost): Promise<void> {
  for (const name of ["billing", "shop"])
    await host.run(block(`disable --now ${AGENT}`).replaceAll("billing", name));
  const deleted = await host.run(
    `printf 'ACL DELUSER billing\\nTENANT DEL billing' | paxlock call ${ADMIN}`,
  );
  assert.is(deleted, "1\n1");
  await host.run(block("disable --now paxlock.service"));
  assert.is(
    await host.run(
      "find /etc /var -name 'paxlock*'; systemctl list-units -q --state active 'paxlock*'",
    ),
    "",
  );
}

suite(
  "deployment/systemd",
  (test) => {
    test("an agent keeps its port through an upgrade, a reboot with Redis enabled, restarts, broken files and a freeze", async () => {
      const mounts = {
        "/opt/new": fileURLToPath(new URL("../../", import.meta.url)),
        "/opt/old": fileURLToPath(await releasedBuild(LAST_RELEASE.commit)),
      };
      await withSystemdHost(mounts, async (host) => {
        await installNode(host);
        await upgradeOldAgent(host);
        await rebootAndRestart(host);
        await breakAndRepairFiles(host);
        await freezeAgent(host);
        await addSecondApplication(host);
        await leavePortToRedis(host);
        await cleanUp(host);
      });
    });

    test("an agent relays to a Redis with TLS until its locks have moved", async () => {
      const mounts = { "/opt/new": fileURLToPath(new URL("../../", import.meta.url)) };
      await withSystemdHost(mounts, async (host) => {
        await useRelease(host, "new");
        await moveFromRedis(host);
      });
    });
  },
  { needs: ["root", "namespaces", "debootstrap", "nsenter"], timeoutMs: 1_800_000 },
);
