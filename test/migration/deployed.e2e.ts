/** Moves a held lock from Redis through the agents that an install script and the Helm chart set up. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import type { PodSpec } from "kubernetes-types/core/v1.d.ts";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { withRequests } from "../../src/cli/init/users.ts";
import { applyUsers } from "../../src/cli/kubernetes/users.ts";
import { FakeApi } from "../cli/kubernetes/fake-api.ts";
import { local, withSite } from "../deployment/site.ts";
import { applicationChart, podsIn, render, settingsOf } from "../kubernetes/chart.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { withTestbed, type Testbed } from "./relayed-application.ts";
import { fileOptions, withSourceRedis, type SourceRedis } from "./source-redis.ts";

/** A busy machine can exceed the default. */
const PATIENT = ["--max-pause", "20s"];

const read = (path: string): string => readFileSync(path, "utf8");

/** `moveAndFinish` must leave the lock held on the same connection, and only in Paxlock. */
async function holdAcross(
  url: string,
  { master }: SourceRedis,
  moveAndFinish: () => Promise<unknown>,
): Promise<void> {
  const [application, redis] = [new Redis(url, { retryStrategy: null }), await master.client()];
  try {
    assert.is(await application.set("lock:job", "first", "PX", 600_000, "NX"), "OK");
    assert.is(await redis.call("DBSIZE"), 1);
    // Redisson starts with such a probe, which must not count as a forgotten lock.
    const probe = await application.eval("return 1", 2, "test1", "test2").catch(String);
    assert.match(String(probe), "NOPERM");
    await moveAndFinish();
    assert.is(await redis.call("DBSIZE"), 0);
    assert.is(await application.set("lock:job", "second", "NX"), null);
  } finally {
    application.disconnect();
  }
}

/** Does the work of the chart's Job, and returns the API with the application's Secret. */
async function applyChart({ source, cluster, addresses, ca }: Testbed): Promise<FakeApi> {
  const relay = { url: source.url, secret: "redis" };
  const settings = settingsOf(render({ apps: { billing: { relay } } }));
  const { tls } = source;
  const fake = new FakeApi();
  fake.putSecret("redis", {
    "ca.crt": read(tls.ca),
    "tls.crt": read(tls.cert),
    "tls.key": read(tls.key),
  });
  fake.putSecret("billing-paxlock", { "ca.pem": read(ca) });
  fake.putSecret("paxlock");
  const node = {
    host: "127.0.0.1",
    port: cluster.clientPort(1),
    password: "",
    tls: { ca: read(ca) },
  };
  await withRequests(node, async (request) =>
    applyUsers(fake.api, request, { ...settings, addresses }),
  );
  return fake;
}

/** Writes the sidecar's volumes below `root` as the kubelet does, and returns the agent's options with those paths. */
function mountSidecar(
  { initContainers = [], volumes = [] }: PodSpec,
  fake: FakeApi,
  root: string,
): string[] {
  const { args = [], volumeMounts = [] } = present(initContainers[0], "the pod has a sidecar");
  for (const { name, mountPath } of volumeMounts) {
    mkdirSync(root + mountPath, { recursive: true });
    for (const { secret } of volumes.find((each) => each.name === name)?.projected?.sources ?? []) {
      for (const { key, path } of secret?.items ?? []) {
        const text = fake.secret(secret?.name ?? "", key);
        if (text === "") assert.ok(secret?.optional, `the Secret has ${key}`);
        else writeFileSync(join(root, mountPath, path), text);
      }
    }
  }
  const paths = args.slice(1).filter((option) => !/^--(port|metrics-address)=/.test(option));
  return paths.map((option) => option.replace("=/", `=${root}/`));
}

suite(
  "migration/deployed",
  (test) => {
    test("the printed steps of app create install a relay, which can be removed after the move", () =>
      withSourceRedis({}, async (source) =>
        withSite(async (site) => {
          site.linkCheckout();
          const install = (directory: string, host: string): string =>
            `scp -r ${directory} ${host}: && ssh -t ${host} sudo sh ${directory}/install.sh`;
          const installed = (): string[] =>
            readdirSync(site.path(local("10.0.1.1"), "etc/paxlock-agent-billing"))
              .filter((name) => name.startsWith("relay"))
              .sort();
          const printed = await site.run(`paxlock init 10.0.0.1
${install("node-1", "10.0.0.1")} --bootstrap
export PAXLOCK_CONFIG=$PWD/admin/paxlock.conf
paxlock app create billing --relay ${source.url} ${fileOptions("relay", source.tls).join(" ")}`);
          const prepare = /paxlock migrate prepare .*(?= --match)/.exec(printed)?.[0] ?? "false";
          const act = (action: string): string => `${prepare.replace("prepare", action)} --yes`;
          await site.run(
            `${act("prepare")} --match 'lock:*'\n${install("app-billing", "10.0.1.1")}`,
          );
          assert.equal(installed(), ["relay-ca.pem", "relay.key", "relay.pem"]);

          const url = read(join(site.cwd, "app-billing/url")).trim();
          await holdAcross(url, source, async () =>
            site.run(`${act("move")} --watch 0 ${PATIENT.join(" ")}
${act("finish")}
sed -i /^relay/d app-billing/agent.conf
rm app-billing/relay*
ssh 10.0.1.1 rm -r app-billing
${install("app-billing", "10.0.1.1")}`),
          );
          assert.equal(installed(), []);
        }),
      ));

    test("the chart's sidecar relays with the agent's own login", () =>
      withTestbed({ nodes: 1 }, async (testbed) => {
        const { cwd, source, migrate, startAgent } = testbed;
        const fake = await applyChart(testbed);
        const [pod] = podsIn(render({}, "shop", applicationChart(cwd)));
        const options = mountSidecar(present(pod, "the chart has a pod"), fake, join(cwd, "pod"));
        // The Job has given the administrator a password.
        writeFileSync(join(cwd, "password"), fake.secret("paxlock", "password"));
        const login = ["--requirepass-file", "password"];
        await migrate("prepare", "--match", "lock:*", ...login);
        const probes = `127.0.0.1:${await freePort()}`;
        const { port } = await startAgent(...options, "--metrics-address", probes);
        await until(
          "the sidecar is ready",
          async () => (await fetch(`http://${probes}/readyz`)).ok,
        );

        await holdAcross(`redis://127.0.0.1:${port}`, source, async () => {
          await migrate("move", ...PATIENT, ...login);
          await migrate("finish", ...login);
        });
      }));
  },
  { needs: ["redis-server", "openssl", "helm"], timeoutMs: 300_000 },
);
