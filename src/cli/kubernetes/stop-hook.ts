/** Decides when a terminating pod may stop its node. */
import { ApiFailure, HTTP, type Api } from "./api.ts";
import type { PodName } from "./members.ts";

export interface StoppingNode {
  /** Advances the removal of the members above `replicas`. Returns what remains to be done, or null. */
  removeSurplus(replicas: number): Promise<string | null>;
  /** Runs the check of `paxlock status --before-stop`. Returns what the node must wait for, or null. */
  tryToStop(): Promise<string | null>;
  /** True only if DNS replies that the cluster's Service does not exist. */
  isServiceGone(): Promise<boolean>;
}

export class StopHook {
  readonly #api: Api;
  readonly #pod: PodName;
  readonly #node: StoppingNode;
  /** The last known size of the StatefulSet. */
  #replicas = Infinity;

  constructor(api: Api, pod: PodName, node: StoppingNode) {
    this.#api = api;
    this.#pod = pod;
    this.#node = node;
  }

  /** Returns why the node must keep running, or null. */
  async obstacle(): Promise<string | null> {
    await this.#readReplicas();
    // No pod will return, so waiting would only keep a deleted cluster granting locks.
    if (this.#replicas === 0) return null;
    // A pod that will not return must not stay a voter, whether or not the Job runs.
    const isSurplus = this.#pod.ordinal > this.#replicas;
    const removal = isSurplus ? await this.#node.removeSurplus(this.#replicas) : null;
    return removal ?? this.#node.tryToStop();
  }

  async #readReplicas(): Promise<void> {
    try {
      const set = await this.#api("GET", { kind: "statefulsets", name: this.#pod.set });
      // A namespace that is being deleted keeps its StatefulSet until the pods are gone.
      const namespace = await this.#api("GET", { kind: "namespaces", name: "" });
      const isWanted = [set, namespace].every(({ metadata }) => !metadata.deletionTimestamp);
      this.#replicas = isWanted ? set.spec.replicas : 0;
    } catch (thrown) {
      if (!(thrown instanceof ApiFailure)) throw thrown;
      // `helm uninstall` also deletes the ServiceAccount and its Role, but a denial alone can have other causes.
      const isDenied = thrown.status === HTTP.unauthorized || thrown.status === HTTP.forbidden;
      if (thrown.status === HTTP.notFound || (isDenied && (await this.#node.isServiceGone())))
        this.#replicas = 0;
    }
  }
}
