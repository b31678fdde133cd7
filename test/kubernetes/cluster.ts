/** Drives the Kubernetes cluster of `cluster.sh`. */
import { execFile, execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import type { Pod, PodList } from "kubernetes-types/core/v1.d.ts";
import type { ClusterView } from "../../src/commands/paxos/cluster-view.ts";
import { makeContext } from "../docker/build-context.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";
import { LAST_RELEASE, releasedBuild } from "../upgrade/released-build.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const SCRIPT = join(ROOT, "test/kubernetes/cluster.sh");

/** Less than the pods' grace period, so that a hook that never ends fails the wait. */
export const LIMIT = "8m";

export const until = untilWith({ limitMs: 480_000, everyMs: 1_000, slowestMs: 3_000 });

/** Returns why no kubelet can run here, or null. */
export function whyNoKubelet(): string | null {
  if (process.platform !== "linux") return "a kubelet needs Linux";
  const env = { ...process.env, KUBE_DIR: tmpdir() };
  return execFileSync(SCRIPT, ["check"], { env, encoding: "utf8" }).trim() || null;
}

/** Runs a shell script in the checkout, and returns its output. */
export async function sh(
  script: string,
  env: Readonly<Record<string, string>> = {},
): Promise<string> {
  const options = { cwd: ROOT, env: { ...process.env, ...env }, maxBuffer: 2 ** 26 };
  return (await promisify(execFile)("bash", ["-eo", "pipefail", "-c", script], options)).stdout;
}

let started: Promise<void> | undefined;

/** Starts the cluster once, with the images `paxlock:a` and `paxlock:b`. `KUBE_DIR` may name a running one. */
export function startCluster(): Promise<void> {
  started ??= (async () => {
    const directory = (process.env["KUBE_DIR"] ??= mkdtempSync(join(tmpdir(), "paxlock-kube-")));
    if (!existsSync(join(directory, "state"))) {
      const down = (): void => {
        execFileSync(SCRIPT, ["down"]);
        rmSync(directory, { recursive: true, force: true });
      };
      // The cluster is in a session of its own, so it would outlive an interrupted test.
      process
        .on("exit", down)
        .on("SIGINT", () => process.exit(1))
        .on("SIGTERM", () => process.exit(1));
      await sh(`"${SCRIPT}" up`);
    }
    process.env["PATH"] = join(directory, "bin") + delimiter + process.env["PATH"];
    await withTemporaryDirectory(async (folder) => buildImage(makeContext(folder), "a", "b"));
  })();
  return started;
}

/** Builds the image `paxlock:released`, and returns the path of that release's chart. */
export async function prepareLastRelease(directory: string): Promise<string> {
  await buildImage(realpathSync(await releasedBuild(LAST_RELEASE.commit)), "released");
  await sh(`git archive ${LAST_RELEASE.commit} docker | tar -x -C "${directory}"`);
  return join(directory, "docker/helm");
}

async function buildImage(context: string, ...tags: readonly string[]): Promise<void> {
  const names = tags.map((tag) => `paxlock:${tag}`);
  await sh(`docker build --network none --file docker/Dockerfile --tag ${names.join(" --tag ")} \
    --build-arg BASE=node-base --build-arg APP=checkout "${context}"
    docker save ${names.join(" ")} | ctr images import -`);
}

/** A namespace that enforces the restricted Pod Security Standard. */
export class Namespace {
  readonly name: string;

  private constructor(name: string) {
    this.name = name;
  }

  /** Describes the namespace if `body` fails, and deletes it otherwise. */
  static async with(prefix: string, body: (namespace: Namespace) => Promise<void>): Promise<void> {
    const namespace = new Namespace(`${prefix}-${randomBytes(2).toString("hex")}`);
    await sh(`kubectl create namespace ${namespace.name}
      kubectl label namespace ${namespace.name} pod-security.kubernetes.io/enforce=restricted`);
    try {
      await body(namespace);
    } catch (thrown) {
      console.error(
        await namespace.sh(`kubectl get pods,jobs; kubectl get events | tail -30
          for pod in $(kubectl get pods -o name); do kubectl logs $pod --all-containers --prefix --tail 25 || true; done`),
      );
      throw thrown;
    }
    // Kubernetes removes the namespace itself only after half of the pods' grace period.
    await sh(`kubectl delete namespace ${namespace.name} --wait=false`);
    await until(
      "the nodes have stopped",
      async () => (await namespace.pods("paxlock")).length === 0,
    );
  }

  /** Runs a shell script whose `kubectl` and `helm` use this namespace. */
  sh(script: string): Promise<string> {
    const kubectl = `kubectl() { command kubectl --namespace ${this.name} "$@"; }`;
    return sh(`${kubectl}\n${script}`, { HELM_NAMESPACE: this.name });
  }

  async pods(app: string): Promise<Pod[]> {
    return (JSON.parse(await this.sh(`kubectl get pods -l app=${app} -o json`)) as PodList).items;
  }

  async secret(name: string, key: string): Promise<string> {
    const path = `{.data.${key.replace(".", "\\.")}}`;
    const value = await this.sh(`kubectl get secret ${name} -o 'jsonpath=${path}'`);
    return Buffer.from(value, "base64").toString();
  }

  /** Waits until exactly the first `count` pods exist, and are the members and all ready. Returns their node IDs. */
  async untilMembers(count: number, set = "paxlock"): Promise<number[]> {
    const wanted = Array.from({ length: count }, (_, at) => `${set}-${at + 1}.${set}-nodes:16379`);
    return until(`the cluster has ${count} nodes`, async () => {
      const pods = await this.pods(set);
      if (pods.length !== count || !pods.every(isReady)) return null;
      const status = `kubectl exec ${set}-1 -- paxlock status --json`;
      const { nodes } = JSON.parse(
        await this.sh(status).catch(() => '{"nodes":[]}'),
      ) as ClusterView;
      const sorted = nodes.toSorted((a, b) => a.address.localeCompare(b.address));
      const isSettled = sorted.map(({ address }) => address).join() === wanted.join();
      return isSettled && sorted.map(({ node }) => node);
    });
  }
}

export function isReady({ metadata, status }: Pod): boolean {
  const ready = status?.conditions?.find(({ type }) => type === "Ready");
  return metadata?.deletionTimestamp === undefined && ready?.status === "True";
}
