/** The release stage `kubernetes`: the chart's whole life on a real kubelet. It needs a build. */
import { X509Certificate } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { identityIn } from "../../src/cli/init/client-files.ts";
import { printed } from "../sdk/printed.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "../transport/certificates.ts";
import { Application } from "./application.ts";
import {
  isReady,
  LIMIT,
  Namespace,
  prepareLastRelease,
  sh,
  startCluster,
  until,
  whyNoKubelet,
} from "./cluster.ts";

/** Five nodes must fit on two cores. The test cluster updates Secrets within seconds. */
const SMALL =
  "--set resources.requests.cpu=20m,backup.resources.requests.cpu=20m,secretDelaySeconds=15";
const IMAGE = `paxlock,image.tag=a ${SMALL} --timeout ${LIMIT}`;
const BILLING = "billing-paxlock";
const WAIT = `--wait --wait-for-jobs --timeout ${LIMIT}`;

/** Returns the manual's shell commands, from the one that matches `first` to the end of its block. */
function commands(page: string, first: string): string {
  return printed(page, new RegExp(`^${first}[^\`]*`, "gm"))[0] ?? "";
}

async function upgrade(locks: Namespace, values: string, wait = WAIT): Promise<void> {
  await locks.sh(
    `helm upgrade paxlock docker/helm --reset-then-reuse-values --set '${values}' ${wait}`,
  );
}

const call = async (locks: Namespace, words: string): Promise<string> =>
  (await locks.sh(`kubectl exec paxlock-1 -- paxlock call ${words}`)).trim();

const failureOf = async (work: Promise<unknown>): Promise<string> => work.then(() => "", String);

async function step<Result>(title: string, body: () => Promise<Result>): Promise<Result> {
  const startMs = performance.now();
  const result = await body();
  console.log(`${title}: ${Math.round((performance.now() - startMs) / 1000)} s`);
  return result;
}

async function install(locks: Namespace, shop: Namespace): Promise<void> {
  const script = commands("kubernetes.md", "helm install paxlock docker/helm --set image");
  assert.ok(script.trim().split("\n").length <= 4);
  assert.match(await locks.sh(script.replace("REGISTRY/paxlock", IMAGE)), /^token \d+$/m);
  await locks.sh(`helm upgrade paxlock docker/helm --reset-then-reuse-values ${WAIT} \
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
  const trusted = new X509Certificate(await shop.secret(BILLING, "ca.pem"));
  assert.equal(
    [first.checkIssued(trusted), (await certificate()).checkIssued(trusted)],
    [false, true],
  );
}

/** Writes a Secret with the nodes' certificate from a new CA, and returns that CA. All these CAs have the same name. */
async function issueOwnCertificate(locks: Namespace, name: string): Promise<string> {
  const rendered = await locks.sh("helm template paxlock docker/helm --set tls.issuerRef.name=x");
  const hosts = JSON.parse(/dnsNames: (.*)/.exec(rendered)?.[1] ?? "") as string[];
  await withTemporaryDirectory(async (folder) => {
    const names = hosts.map((host) => `DNS:${host}`).join();
    const { cert, key, ca } = await (await Authority.create(folder, "own")).sign("node", { names });
    await locks.sh(`kubectl create secret generic ${name} --dry-run=client -o yaml \
      --from-file tls.crt=${cert},tls.key=${key},ca.crt=${ca} | kubectl apply -f -`);
  });
  return locks.secret(name, "ca.crt");
}

async function restartNodes(locks: Namespace): Promise<void> {
  await locks.sh(`kubectl rollout restart statefulset/paxlock
    kubectl rollout status statefulset/paxlock --timeout ${LIMIT}`);
}

async function renewOwnCa(locks: Namespace, shop: Namespace): Promise<void> {
  await issueOwnCertificate(locks, "issued");
  await locks.sh(`helm install paxlock docker/helm --set image.repository=${IMAGE} ${WAIT} \
    --set tls.secret=issued,apps.billing.namespace=${shop.name}`);
  const application = await Application.install(shop);
  const untilTrustsOnly = async (ca: string): Promise<unknown> =>
    until("only the new CA is left", async () => (await shop.secret(BILLING, "ca.pem")) === ca);

  const renewed = await issueOwnCertificate(locks, "issued");
  // The restart overlaps every step of the change.
  await Promise.all([restartNodes(locks), untilTrustsOnly(renewed), application.startAnotherPod()]);
  await application.check();

  const other = await issueOwnCertificate(locks, "other");
  await upgrade(locks, "tls.secret=other");
  assert.is(
    await locks.secret("paxlock-tls-in-use", "tls.crt"),
    await locks.secret("other", "tls.crt"),
  );
  await untilTrustsOnly(other);
  await restartNodes(locks);
  await application.startAnotherPod();
  await application.check();
}

const generated = async (locks: Namespace, shop: Namespace): Promise<string[]> => [
  await locks.secret("paxlock", "password"),
  await locks.secret("paxlock-ca", "first.key"),
  await locks.secret("paxlock-tls", "tls.crt"),
  await shop.secret(BILLING, "password"),
  await shop.secret(BILLING, "ca.pem"),
  identityIn(await shop.secret(BILLING, "agent.conf")) ?? "",
];

async function upgradeFromLastRelease(locks: Namespace, shop: Namespace): Promise<Application> {
  await withTemporaryDirectory(async (directory) => {
    const chart = await prepareLastRelease(directory);
    await locks.sh(`helm install paxlock ${chart} --set image.repository=${IMAGE} ${WAIT} \
      --set image.tag=released,apps.billing.namespace=${shop.name},apps.mail.revision=1,backup.enabled=true
      helm upgrade paxlock ${chart} --reuse-values --set admin.revision=2 ${WAIT}`);
  });
  const application = await Application.install(shop);
  const before = await generated(locks, shop);
  await call(locks, "PAXOS.UPGRADE HOLD");
  await upgrade(locks, "image.tag=a");
  await locks.sh(`helm rollback paxlock ${WAIT}`);
  await upgrade(locks, "image.tag=a");
  await call(locks, "PAXOS.UPGRADE CONFIRM");
  assert.equal(await generated(locks, shop), before);
  return application;
}

/** No Job runs after `kubectl replace`. Kubernetes refuses to replace a claim that is bound. */
async function replaceAll(locks: Namespace, shop: Namespace): Promise<void> {
  const before = await generated(locks, shop);
  const output = await sh(
    `helm get manifest paxlock -n ${locks.name} | kubectl replace -f - 2>&1 || true`,
  );
  assert.match(output, `secret/${BILLING} replaced`);
  assert.equal(output.match(/\S+ "[^"]+" is invalid/g), [
    'PersistentVolumeClaim "paxlock-backups" is invalid',
  ]);
  await until("the Secrets are filled", async () => !(await generated(locks, shop)).includes(""));
  assert.equal(await generated(locks, shop), before);
}

async function backUp(locks: Namespace): Promise<void> {
  await locks.sh(`kubectl create job backup --from cronjob/paxlock-backup
    kubectl wait job/backup --for condition=Complete --timeout ${LIMIT}`);
}

async function removeApplication(locks: Namespace): Promise<void> {
  const password = await locks.secret("mail-paxlock", "password");
  const [value = ""] = printed("kubernetes.md", /apps\.billing=null/g);
  for (let time = 0; time < 2; time += 1) {
    await upgrade(locks, value.replace("billing", "mail"));
    assert.match(await failureOf(call(locks, `AUTH mail ${password}`)), "WRONGPASS");
    assert.not.match(await locks.sh("kubectl get secrets"), "mail");
  }
}

async function resetPassword(locks: Namespace): Promise<void> {
  await call(locks, "ACL SETUSER default resetpass '>lost'");
  assert.match(await failureOf(call(locks, "PING")), "WRONGPASS");
  await locks.sh(commands("kubernetes.md", "kubectl patch configmap"));
  await locks.untilMembers(3);
  assert.not.match(await locks.sh("kubectl exec paxlock-2 -- paxlock status"), "rescue");
}

/** The backup still has the application `mail`, and the new namespace has none of the Secrets. */
async function restoreElsewhere(file: string): Promise<void> {
  await Namespace.with("new-shop", async (shop) =>
    Namespace.with("new", async (locks) => {
      const script = commands("backup.md", "helm install paxlock")
        .replace(
          "--values values.yaml",
          `--set apps.billing.namespace=${shop.name},image.repository=${IMAGE}`,
        )
        .replace("< FILE", `< ${file}`);
      await locks.sh(script);
      assert.equal((await call(locks, "ACL USERS")).match(/billing|mail/g), ["billing"]);
      await (await Application.install(shop)).untilResumed(0);
      await shop.sh("helm uninstall counter");
    }),
  );
}

async function changePasswords(locks: Namespace, shop: Namespace): Promise<void> {
  const old = {
    default: await locks.secret("paxlock", "password"),
    billing: await shop.secret(BILLING, "password"),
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
  assert.not.match(await locks.sh("kubectl logs paxlock-1"), "--bootstrap");
  // Several times as long as a bootstrap takes.
  await sleep(20_000);
  assert.equal((await locks.pods("paxlock")).map(isReady), [false, false, false]);
  assert.is(await locks.sh("kubectl exec paxlock-1 -- ls"), "join-request\nlost+found\n");
}

/** Restores the newest backup. The CronJob adds one if its scheduled time falls within the test. */
async function restore(locks: Namespace): Promise<void> {
  const blocks = ["helm upgrade .*replicas=0", "kubectl delete pvc -l"].map((first) =>
    commands("backup.md", first).replaceAll(
      "FILE",
      "$(kubectl exec deploy/paxlock-restore -- ls | grep backup | tail -n 1)",
    ),
  );
  await locks.sh(blocks.join(""));
  assert.equal(await locks.untilMembers(3), [1, 2, 3]);
}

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
          await step("backup", async () => backUp(locks));
          const values = await locks.sh("helm get values paxlock --output json");
          await step("uninstall", async () => uninstall(locks));
          await step("all volumes lost", async () => loseAllVolumes(locks, values));
          await step("sidecars without a cluster", async () => probeSidecars(application));
          await step("restore", async () => restore(locks));
          await application.untilResumed(1);
        }),
      );
    });

    test("the last release upgrades, and survives replaced resources, a lost password and a lost namespace", async () => {
      await startCluster();
      await withTemporaryDirectory(async (directory) => {
        const file = `${directory}/copy.backup`;
        await Namespace.with("old-shop", async (shop) =>
          Namespace.with("old", async (locks) => {
            const application = await step("upgrade", async () =>
              upgradeFromLastRelease(locks, shop),
            );
            await application.check();
            await step("replace", async () => replaceAll(locks, shop));
            await application.startAnotherPod();
            await locks.sh(
              `kubectl exec paxlock-1 -- sh -c 'paxlock backup copy >&2 && cat copy && rm copy' > ${file}`,
            );
            await step("remove an application", async () => removeApplication(locks));
            await application.check();
            await step("lost password", async () => resetPassword(locks));
            await application.check();
            await shop.sh("helm uninstall counter");
          }),
        );
        await step("restore into an empty namespace", async () => restoreElsewhere(file));
      });
    });

    test("an application sees no error when the operator's CA changes, with or without Helm", async () => {
      await startCluster();
      await Namespace.with("own-shop", async (shop) =>
        Namespace.with("own", async (locks) => {
          await step("own CA", async () => renewOwnCa(locks, shop));
          await shop.sh("helm uninstall counter");
          await uninstall(locks);
        }),
      );
    });

    test("the output of helm template repairs a wrong image, can be applied twice, and needs no pruning", async () => {
      await startCluster();
      await Namespace.with("gitops", async (locks) => {
        const apply = async (tag: string, locksMax = 7): Promise<string> =>
          locks.sh(
            `helm template team docker/helm ${SMALL} --set image.tag=${tag},apps.mail.limits.locks=${locksMax} | kubectl apply -f -`,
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

        await until("the Job is complete", async () =>
          /Complete/.test(await locks.sh("kubectl get jobs")),
        );
        for (const locksMax of [8, 7]) {
          await apply("a", locksMax);
          await until(`the limit is ${locksMax}`, async () =>
            new RegExp(`locks\\s+\\d+\\) ${locksMax}$`, "m").test(
              await locks.sh("kubectl exec team-paxlock-1 -- paxlock call TENANT GET mail || true"),
            ),
          );
        }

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
