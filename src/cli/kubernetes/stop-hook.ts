/** Decides when a terminating pod may stop its node. */
import { ApiFailure, HTTP, type Api } from "./api.ts";
import type { PodName } from "./members.ts";

/** An API server that is starting can deny a few requests. */
const DENIALS_MAX = 3;

/** Each method returns what the node must wait for, or null. */
export interface StoppingNode {
  /** Advances the removal of the members above `replicas`. */
  removeSurplus(replicas: number): Promise<string | null>;
  /** Runs the check of `paxlock status --before-stop`. */
  tryToStop(): Promise<string | null>;
}

export class StopHook {
  readonly #api: Api;
  readonly #pod: PodName;
  readonly #node: StoppingNode;
  #denials = 0;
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
      this.#denials = 0;
    } catch (thrown) {
      if (!(thrown instanceof ApiFailure)) throw thrown;
      // `helm uninstall` also deletes the ServiceAccount and its Role.
      const isDenied = thrown.status === HTTP.unauthorized || thrown.status === HTTP.forbidden;
      this.#denials = isDenied ? this.#denials + 1 : 0;
      if (thrown.status === HTTP.notFound || this.#denials >= DENIALS_MAX) this.#replicas = 0;
    }
  }
}
