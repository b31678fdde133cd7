/** The release stage `kubernetes`: the chart's whole life on a real kubelet. It needs a build. */
import { X509Certificate } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { newAuthority, newNodeIdentity } from "../../src/cli/init/certificates.ts";
import { printed } from "../sdk/printed.ts";
import { suite } from "../support/suite.ts";
import { Application } from "./application.ts";
import { isReady, LIMIT, Namespace, startCluster, until, whyNoKubelet } from "./cluster.ts";

/** Five nodes must fit on two cores. The test cluster updates Secrets within seconds. */
const SMALL =
  "--set resources.requests.cpu=20m,backup.resources.requests.cpu=20m,secretDelaySeconds=15";
const IMAGE = `paxlock,image.tag=a ${SMALL} --timeout ${LIMIT}`;
const WAIT = `--wait --wait-for-jobs --timeout ${LIMIT}`;

/** Returns the manual's shell commands, from the one that matches `first` to the end of its block. */
function commands(page: string, first: string): string {
  return printed(page, new RegExp(`^${first}[^\`]*`, "gm"))[0] ?? "";
}

async function upgrade(locks: Namespace, values: string, wait = WAIT): Promise<void> {
  await locks.sh(`helm upgrade paxlock docker/helm --reuse-values --set '${values}' ${wait}`);
}

const call = async (locks: Namespace, words: string): Promise<string> =>
  (await locks.sh(`kubectl exec paxlock-1 -- paxlock call ${words}`)).trim();

const failureOf = async (work: Promise<unknown>): Promise<string> => work.then(() => "", String);

async function step(title: string, body: () => Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  await body();
  console.log(`${title}: ${Math.round((performance.now() - startMs) / 1000)} s`);
}

async function install(locks: Namespace, shop: Namespace): Promise<void> {
  const script = commands("kubernetes.md", "helm install paxlock docker/helm --set image");
  assert.ok(script.trim().split("\n").length <= 4);
  assert.match(await locks.sh(script.replace("REGISTRY/paxlock", IMAGE)), /^token \d+$/m);
  await locks.sh(`helm upgrade paxlock docker/helm --reuse-values ${WAIT} \
    --set apps.billing.namespace=${shop.name},apps.billing.limits.locks=7,backup.enabled=true`);
  assert.equal(await locks.untilMembers(3), [1, 2, 3]);
  assert.match(await call(locks, "TENANT GET billing"), /locks\s+\d+\) 7$/m);
  assert.is(await locks.sh("kubectl exec paxlock-1 -- sh -c 'echo $PAXLOCK_ZONE'"), "east\n");
}

async function scale(locks: Namespace): Promise<void> {
  await upgrade(locks, "replicas=5");
  assert.equal((await locks.untilMembers(5)).toSorted(), [1, 2, 3, 4, 5]);
  await upgrade(locks, "replicas=3");
  assert.equal(await locks.untilMembers(3), [1, 2, 3]);
}

/** Stopping three of six voters would lose the majority. `kubectl scale` starts no Job. */
async function scaleOntoOldVolumes(locks: Namespace): Promise<void> {
  await locks.sh("kubectl scale statefulset paxlock --replicas 6");
  assert.equal((await locks.untilMembers(6)).toSorted(), [1, 2, 3, 6, 7, 8]);
  assert.match(await locks.sh("kubectl exec paxlock-4 -- ls"), /^removed-/m);
  await locks.sh("kubectl scale statefulset paxlock --replicas 3");
  assert.equal(await locks.untilMembers(3), [1, 2, 3]);
}

async function loseVolume(locks: Namespace, ids: readonly number[]): Promise<void> {
  await locks.sh(commands("kubernetes.md", "kubectl delete pvc data-paxlock-2"));
  assert.equal(await locks.untilMembers(3), ids);
}

/** With one machine, the evicted pod has nowhere to go, so the budget must stop the drain. */
async function drain(locks: Namespace): Promise<void> {
  const selector = "app=paxlock,app.kubernetes.io/instance=paxlock";
  const drained = locks.sh(`kubectl drain node --pod-selector ${selector} --timeout 30s`);
  assert.match(await failureOf(drained), "would violate the pod's disruption budget");
  assert.is((await locks.pods("paxlock")).filter(isReady).length, 2);
  await locks.sh("kubectl uncordon node");
  await locks.untilMembers(3);
}

async function changeCertificates(locks: Namespace, shop: Namespace): Promise<void> {
  const certificate = async () => new X509Certificate(await locks.secret("paxlock-tls", "tls.crt"));
  const first = await certificate();
  await upgrade(locks, "tls.revision=2");
  assert.is.not((await certificate()).serialNumber, first.serialNumber);
  assert.match(await failureOf(upgrade(locks, "tls.authorities={second}")), /Job.*[fF]ailed/s);
  assert.is((await certificate()).issuer, first.issuer);
  for (const [, list] of printed("kubernetes.md", /tls\.authorities=\{.*?\}/g).map((each) =>
    each.split("="),
  ))
    await upgrade(locks, `tls.authorities=${list}`);
  const trusted = new X509Certificate(await shop.secret("billing-paxlock", "ca.pem"));
  assert.equal(
    [first.checkIssued(trusted), (await certificate()).checkIssued(trusted)],
    [false, true],
  );
}

/** Creates a Secret with the nodes' certificate from a new CA, and returns that CA. */
async function createOwnCertificate(locks: Namespace, name: string): Promise<string> {
  const rendered = await locks.sh("helm template paxlock docker/helm --set tls.issuerRef.name=x");
  const hosts = JSON.parse(/dnsNames: (.*)/.exec(rendered)?.[1] ?? "") as string[];
  const authority = await newAuthority();
  const { certificate, key } = await newNodeIdentity(authority, "paxlock", hosts);
  await locks.sh(`kubectl create secret generic ${name} --from-literal 'tls.crt=${certificate}' \
    --from-literal 'tls.key=${key}' --from-literal 'ca.crt=${authority.certificate}'`);
  return authority.certificate;
}

async function changeOwnCa(locks: Namespace, shop: Namespace): Promise<void> {
  const first = await createOwnCertificate(locks, "first");
  const both = `${first}\n${await createOwnCertificate(locks, "second")}`;
  await locks.sh(`kubectl create secret generic both --from-literal 'ca.crt=${both}'
    helm install paxlock docker/helm --set image.repository=${IMAGE} ${WAIT} \
      --set tls.secret=first,apps.billing.namespace=${shop.name}`);
  const application = await Application.install(shop);

  await upgrade(locks, "tls.secret=second", "");
  await until("a node runs with the new certificate", async () =>
    (await locks.pods("paxlock")).some(
      ({ spec, status }) =>
        spec?.volumes?.some(({ secret }) => secret?.secretName === "second") === true &&
        status?.containerStatuses?.[0]?.started === true,
    ),
  );
  await until("the Job waits", async () =>
    (await locks.sh("kubectl logs -l app=paxlock-sync || true")).includes(
      "CAs in the Secret second",
    ),
  );
  assert.is(await shop.secret("billing-paxlock", "ca.pem"), first);
  await application.check();

  for (const values of ["tls.secret=first,tls.caSecret=both", "tls.secret=second"]) {
    await upgrade(locks, values);
    await application.check();
  }
  assert.is(await shop.secret("billing-paxlock", "ca.pem"), both);
}

async function changePasswords(locks: Namespace, shop: Namespace): Promise<void> {
  const old = {
    default: await locks.secret("paxlock", "password"),
    billing: await shop.secret("billing-paxlock", "password"),
  };
  await upgrade(locks, "admin.revision=2,apps.billing.revision=2");
  for (const [user, password] of Object.entries(old))
    assert.match(await failureOf(call(locks, `AUTH ${user} ${password}`)), "WRONGPASS");
}

async function uninstall(locks: Namespace): Promise<void> {
  await locks.sh("helm uninstall paxlock");
  await until("the pods have stopped", async () => (await locks.pods("paxlock")).length === 0);
}

async function probeSidecars(application: Application): Promise<void> {
  await application.freezeFirstSidecar();
  await until(
    "the frozen sidecar restarts",
    async () => (await application.sidecarRestarts())[0] === 1,
  );
  assert.equal(await application.sidecarRestarts(), [1, 0]);
}

async function loseAllVolumes(locks: Namespace, values: string): Promise<void> {
  await locks.sh(`kubectl delete pvc -l app=paxlock
    helm install paxlock docker/helm --values - <<'END'\n${values}\nEND`);
  for (const ordinal of [1, 2, 3]) {
    await until(`pod ${ordinal} waits`, async () =>
      /can only join[^]*waiting for a node ID/.test(
        await locks.sh(`kubectl logs paxlock-${ordinal} || true`),
      ),
    );
  }
  // Several times as long as a bootstrap takes.
  await sleep(20_000);
  assert.equal((await locks.pods("paxlock")).map(isReady), [false, false, false]);
  assert.is(await locks.sh("kubectl exec paxlock-1 -- ls"), "join-request\nlost+found\n");
}

async function restore(locks: Namespace): Promise<void> {
  const blocks = ["helm upgrade .*replicas=0", "kubectl delete pvc -l"].map((first) =>
    commands("backup.md", first).replaceAll(
      "FILE",
      "$(kubectl exec deploy/paxlock-restore -- ls | grep backup)",
    ),
  );
  await locks.sh(blocks.join(""));
  assert.equal(await locks.untilMembers(3), [1, 2, 3]);
}

/** Follows the manual of that release. Its pods would need three machines and three cores. */
suite(
  "kubernetes/kubelet",
  (test) => {
    test("an application keeps counting through the life of a cluster, and lost volumes form no second one", async () => {
      await step("start Kubernetes", startCluster);
      await Namespace.with("shop", async (shop) =>
        Namespace.with("locks", async (locks) => {
          await step("install", async () => install(locks, shop));
          const application = await Application.install(shop);
          for (const [title, change] of Object.entries({
            "3, 5 and 3 pods": async () => scale(locks),
            "3, 6 and 3 pods": async () => scaleOntoOldVolumes(locks),
            "lost volume": async () => loseVolume(locks, [1, 9, 3]),
            drain: async () => drain(locks),
            certificates: async () => changeCertificates(locks, shop),
            passwords: async () => changePasswords(locks, shop),
            // Every link and login is new afterwards, which tests the two steps above.
            "new image": async () => upgrade(locks, "image.tag=b"),
          })) {
            await step(title, change);
            await application.check();
          }
          const images = (await locks.pods("paxlock")).map(
            ({ spec }) => spec?.containers[0]?.image,
          );
          assert.equal(images, ["paxlock:b", "paxlock:b", "paxlock:b"]);
          await step("backup", async () =>
            locks.sh(`kubectl create job backup --from cronjob/paxlock-backup
              kubectl wait job/backup --for condition=Complete --timeout ${LIMIT}`),
          );
          const values = await locks.sh("helm get values paxlock --output json");
          await step("uninstall", async () => uninstall(locks));
          await step("all volumes lost", async () => loseAllVolumes(locks, values));
          await step("sidecars without a cluster", async () => probeSidecars(application));
          await step("restore", async () => restore(locks));
          await application.untilResumed();
        }),
      );
    });

    test("agents keep their CA if the operator's certificate changes in one step, and follow two steps", async () => {
      await startCluster();
      await Namespace.with("own-shop", async (shop) =>
        Namespace.with("own", async (locks) => {
          await step("own CA", async () => changeOwnCa(locks, shop));
          await shop.sh("helm uninstall counter");
          await uninstall(locks);
        }),
      );
    });

    test("the output of helm template repairs a wrong image, and can be applied twice", async () => {
      await startCluster();
      await Namespace.with("gitops", async (locks) => {
        const apply = async (tag: string): Promise<string> =>
          locks.sh(
            `helm template team docker/helm ${SMALL} --set image.tag=${tag} | kubectl apply -f -`,
          );
        const state = async (): Promise<unknown[]> => [
          await locks.untilMembers(3, "team-paxlock"),
          (await locks.pods("team-paxlock")).map(({ metadata }) => metadata?.uid),
          await locks.secret("team-paxlock", "password"),
          await locks.secret("team-paxlock-tls", "tls.crt"),
        ];
        await apply("missing");
        await until("the pods exist", async () => (await locks.pods("team-paxlock")).length === 3);
        await apply("a");
        const before = await state();
        assert.not.match(await apply("a"), "created");
        assert.equal(await state(), before);

        await locks.sh("kubectl delete statefulset team-paxlock");
        await until(
          "the pods have stopped",
          async () => (await locks.pods("team-paxlock")).length === 0,
        );
      });
    });
  },
  { timeoutMs: 3_600_000, unavailable: whyNoKubelet() },
);
