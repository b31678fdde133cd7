/** The chart's Job, which brings the Secrets and the cluster in line with the values. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Millis } from "../../base/ids.ts";
import { toBytes } from "../../config/values.ts";
import { withCluster } from "../connection/cluster-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { timeSinceFailure } from "../connection/retry.ts";
import type { Request } from "../init/users.ts";
import { UsageError } from "../output/complain.ts";
import type { Api, StatefulSet } from "./api.ts";
import { syncCertificates, trustedIn } from "./certificates.ts";
import { CLIENT_PORT, clusterStatus, removeSurplus } from "./members.ts";
import { persist } from "./persist.ts";
import { Secret } from "./secret.ts";
import type { Login, SyncSettings } from "./settings.ts";
import { deleteStuckPods } from "./stuck-pods.ts";
import { applyUsers, currentPassword, dropOldPasswords, withOldPasswords } from "./users.ts";

const HASH_ANNOTATION = "paxlock/values-hash";

/** How long after the Job a deployment tool may update the StatefulSet. */
const APPLY_MS: Millis = 300_000;

type Obstacle = Promise<string | null>;

export class Sync {
  readonly #api: Api;
  readonly #settings: SyncSettings;
  readonly #log: (text: string) => void;

  constructor(api: Api, settings: SyncSettings, log: (text: string) => void) {
    this.#api = api;
    this.#settings = settings;
    this.#log = log;
  }

  /** Waits as long as necessary. Rejects with `UsageError` if the values cannot be applied, but removes members first. */
  async run(): Promise<void> {
    await this.#persist(async () => {
      await currentPassword(this.#api, this.#settings.admin);
      return null;
    });
    const certificates = this.#persist(async (set) => this.#syncCertificates(set));
    const members = this.#persist(async (set) => this.#syncMembers(set));
    // The users' Secrets also receive the CAs, and concurrent updates would conflict.
    const users = certificates.then(async () => this.#syncUsers());
    await Promise.allSettled([members, users]);
    await Promise.all([members, users]);
    this.#log("the cluster matches the values");
  }

  async #syncCertificates(set: StatefulSet): Obstacle {
    const { certificates, trust } = this.#settings;
    try {
      // The operator's CAs would cut off the agents unless one has signed the certificate of a ready node.
      if (certificates === null) await this.#inCluster(set, async () => Promise.resolve(null));
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      return `no ready node works with the CAs in the Secret ${trust.name} yet (${thrown.message}); if you are changing the CA, first put both in tls.caSecret`;
    }
    return syncCertificates(this.#api, this.#settings);
  }

  async #syncMembers(set: StatefulSet): Obstacle {
    const { name } = this.#settings;
    if (set.status?.observedGeneration !== set.metadata.generation)
      return "the StatefulSet has not been updated yet";
    for (const pod of await deleteStuckPods(this.#api, name, set))
      this.#log(`deleted the pod ${pod}, which was not running and had an earlier template`);
    return this.#inCluster(set, async (request) => removeSurplus(request, name, set.spec.replicas));
  }

  async #syncUsers(): Promise<void> {
    let changed: readonly Login[] = [];
    await this.#persist(async (set) =>
      this.#inCluster(set, async (request) => {
        const { recovery } = await clusterStatus(request);
        if (recovery !== undefined && recovery.state !== "held") return "run paxlock restore";
        await applyUsers(this.#api, request, this.#settings);
        changed = await withOldPasswords(request, this.#settings);
        return null;
      }),
    );
    if (changed.length === 0) return;
    this.#log(
      `waiting: the new password of ${changed.map(({ name }) => name).join(", ")} must reach every pod`,
    );
    await sleep(this.#settings.secretDelayMs);
    for (const login of changed) {
      await this.#persist(async (set) =>
        this.#inCluster(set, async (request) => {
          await dropOldPasswords(this.#api, request, login);
          return null;
        }),
      );
    }
  }

  /** An earlier Job may still be running, and must not undo the work of a later one. */
  #persist(step: (set: StatefulSet) => Obstacle): Promise<void> {
    const { name, hash } = this.#settings;
    const mismatch = timeSinceFailure(APPLY_MS);
    return persist(async () => {
      const set = await this.#api("GET", { kind: "statefulsets", name });
      if (set.metadata.annotations?.[HASH_ANNOTATION] === hash) return step(set);
      if (!mismatch.allowsRetry()) throw new UsageError("a later Job has replaced this one");
      return "the StatefulSet has other values than this Job";
    }, this.#log);
  }

  /** Does nothing if the cluster has been stopped. */
  async #inCluster(set: StatefulSet, use: (request: Request) => Obstacle): Obstacle {
    if (set.spec.replicas === 0) return null;
    const { name: host, admin, trust } = this.#settings;
    const password = toBytes(await currentPassword(this.#api, admin));
    const ca = trustedIn(await Secret.read(this.#api, trust), this.#settings);
    return withCluster({ host, port: CLIENT_PORT, password, tls: { ca } }, async (cluster) =>
      use(async (...words) => cluster.request(...words)),
    );
  }
}
