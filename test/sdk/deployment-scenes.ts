/** The scenes of the conformance test against clusters that are set up as the manual describes. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../support/managed-process.ts";
import { withUnstartedCluster } from "../support/paxlock-cluster.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import type { Test } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { withDeployedCluster } from "./deployed-cluster.ts";
import { withPrograms, type Driver } from "./driver.ts";
import { printed } from "./printed.ts";
import { output } from "./projects.ts";
import { LEASE_MS, programsOf, takeTurns, urlOf, WAIT_MS, type Clients } from "./stage.ts";

async function shell(cwd: string, lines: readonly string[]): Promise<string> {
  return output({ command: "sh", args: ["-ec", lines.join("\n")], cwd });
}

/** Creates the nodes' certificates, and in `clients` a client certificate from another CA. */
async function createCertificates(cwd: string): Promise<void> {
  mkdirSync(join(cwd, "clients"));
  for (const directory of [cwd, join(cwd, "clients")]) {
    await shell(directory, [
      ...printed("security.md", /^openssl req[^`]+/gm),
      // Python 3.13 and later verify like this.
      "openssl verify -x509_strict -CAfile ca.pem node.pem",
      "cp node.pem client.pem; cp node.key client.key",
      ...printed("java.md", /^keytool [^`]+/gm),
    ]);
  }
}

interface SecureCluster {
  readonly cwd: string;
  readonly ports: readonly number[];
  readonly nodes: readonly ManagedProcess[];
}

/** Runs the cluster of `docs/security.md`, with its users and the example tenant. Node 3 requires client certificates. */
async function withSecureCluster(
  body: (cluster: SecureCluster) => Promise<unknown>,
): Promise<void> {
  await withTemporaryDirectory(async (cwd) => {
    await createCertificates(cwd);
    const free = new Map<string, number>();
    for (const port of ["6379", "6380", "6381", "16379", "16380", "16381"])
      free.set(port, await freePort());
    const ported = (pattern: RegExp): string[] =>
      printed("security.md", pattern).map((text) =>
        text.replace(/\d+/g, (port) => String(free.get(port) ?? port)),
      );
    const ports = [...free.values()].slice(0, 3);
    writeFileSync(join(cwd, "tls.conf"), ported(/^# tls\.conf[^`]+/gm).join(""));
    const mutual = ["--tls-auth-clients=yes", "--tls-ca-cert-file=clients/ca.pem"];
    const nodes = ported(/(?<=^paxlock )serve .*(?= &$)/gm).map((line, index) => {
      const args = [...line.split(" "), ...(index === 2 ? mutual : [])];
      return new ManagedProcess(paxlockCommand(args, {}, cwd));
    });
    try {
      // Each status check starts a process, which would slow down the starting nodes.
      for (const node of nodes) await node.until(() => node.stdout.includes('"msg":"ready"'));
      const status = ["status", "--config=tls.conf", "--node-id=1", `--tls-port=${ports[0]}`];
      await until(
        "the cluster is well",
        async () => (await runPaxlock(status, { cwd })).code === 0,
      );
      const setup = [
        ...printed("security.md", /(?<=^\$ )(export .*|redis-cli .* ACL SETUSER .*)/gm),
        ...printed("tenants.md", /(?<=^\$ redis-cli )(ACL SETUSER|TENANT SET) .*/gm).map(
          (command) => `redis-cli --tls --cacert ca.pem ${command}`,
        ),
      ];
      const replies = await shell(
        cwd,
        setup.map((line) => line.replace("redis-cli", `$& -p ${ports[0]}`)),
      );
      assert.match(replies, /^(OK\n)+$/);
      await body({ cwd, ports, nodes });
    } finally {
      await Promise.all(nodes.map(async (node) => node.end("SIGKILL")));
    }
  });
}

function secureUrls(
  ports: readonly number[],
  login = "billing:s3cret",
  host = "127.0.0.1",
): string[] {
  return ports.map((port) => `rediss://${login}@${host}:${port}`);
}

/** A client that retries these errors during its wait exceeds the time limit of `until`. */
async function reportsMistakes(driver: Driver, { cwd, ports }: SecureCluster): Promise<void> {
  const key = `billing:${driver.language}`;
  const fails = async (urls: readonly string[], cause: RegExp): Promise<void> => {
    const job = driver.client(LEASE_MS.long, urls)(key, WAIT_MS);
    assert.match(await job.until("failed"), cause, job.name);
  };
  driver.send(`tls ${cwd}/clients/ca`);
  await fails(secureUrls(ports), /certific|PKIX/i);
  driver.send(`tls ${cwd}/ca`);
  await fails(secureUrls(ports, "billing:wrong"), /password/);
  await fails(secureUrls(ports.slice(0, 2), "billing:s3cret", "localhost"), /match/);
  await fails(secureUrls(ports.slice(2)), /certificate/i);
  // One node that rejects the client does not stop it from using the others.
  await takeTurns([driver.client(LEASE_MS.long, secureUrls(ports.toReversed()))(key, WAIT_MS)]);
}

export function deploymentScenes(test: Test, clients: Clients): void {
  test("clients work with the TLS recipe and the users of the manual, and report mistakes at once", async () => {
    await withPrograms(await programsOf(clients), async (drivers) =>
      withSecureCluster(async (cluster) => {
        const { cwd, ports, nodes } = cluster;
        const queues = await Promise.all(
          drivers.map(async (driver) => {
            await reportsMistakes(driver, cluster);
            const key = `billing:${driver.language}`;
            driver.send(`tls ${cwd}/ca ${cwd}/clients/client`);
            const tenant = driver.client(
              LEASE_MS.long,
              secureUrls(ports.slice(2), "orders-app:s3cret"),
            );
            await takeTurns([tenant(key, WAIT_MS)]);
            const acquire = driver.client(LEASE_MS.long, secureUrls(ports));
            const holder = acquire(key);
            await holder.token();
            return [holder, acquire(key, WAIT_MS)];
          }),
        );
        await nodes[0]?.end("SIGKILL");
        await Promise.all(queues.map(takeTurns));
      }),
    );
  });

  test("clients survive a leader kill in the cluster of the deployment page", async () => {
    const programs = await programsOf(clients);
    await withDeployedCluster(async (cluster) => {
      const files = join(cluster.cwd, "app-billing");
      await shell(files, printed("java.md", /^keytool .*/gm));
      const [leader] = cluster.machines;
      assert.ok(leader);
      await cluster.makeLeader(leader);
      const { LOCK_USER, LOCK_PASSWORD } = await cluster.variables();
      const urls = cluster.machines.map(
        ({ host }) => `rediss://${LOCK_USER}:${LOCK_PASSWORD}@${host}:${cluster.port(6379)}`,
      );
      await withPrograms(programs, async (drivers) => {
        const queues = await Promise.all(
          drivers.map(async (driver) => {
            const key = `billing:${driver.language}`;
            driver.send(`tls ${files}/ca`);
            const acquire = driver.client(LEASE_MS.long, urls);
            const holder = acquire(key);
            await holder.token();
            return [holder, acquire(key, WAIT_MS)];
          }),
        );
        await cluster.node(leader).end("SIGKILL");
        await Promise.all(queues.map(takeTurns));
      });
    });
  });

  test("a new cluster grants locks before its third node has started", async () => {
    await withPrograms(await programsOf(clients), async (drivers) =>
      withUnstartedCluster({}, async (cluster) => {
        await cluster.start([1, 2]);
        const urls = [3, 2, 1].map((id) => urlOf(cluster.clientPort(id)));
        const jobs = drivers.map((driver) =>
          driver.client(LEASE_MS.long, urls)(driver.language, WAIT_MS),
        );
        for (const job of jobs) await takeTurns([job]);
      }),
    );
  });
}
