/** The chart's Job and its watcher, which bring the Secrets and the cluster in line with the values. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Millis } from "../../base/ids.ts";
import { toBytes } from "../../config/values.ts";
import { withCluster } from "../connection/cluster-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { timeSinceFailure } from "../connection/retry.ts";
import type { Request } from "../init/users.ts";
import { UsageError } from "../output/complain.ts";
import { HTTP, unless, type Api, type StatefulSet } from "./api.ts";
import { syncCertificates } from "./certificates.ts";
import { CLIENT_PORT, clusterStatus, removeSurplus } from "./members.ts";
import { followCertificate } from "./own-certificate.ts";
import { persist } from "./persist.ts";
import { Secret } from "./secret.ts";
import type { Login, SyncSettings } from "./settings.ts";
import { Store } from "./store.ts";
import { deleteStuckPods } from "./stuck-pods.ts";
import { applyUsers, currentPassword, dropOldPasswords, withOldPasswords } from "./users.ts";

const HASH_ANNOTATION = "paxlock/values-hash";

/** How long after the Job a deployment tool may update the StatefulSet. */
const APPLY_MS: Millis = 300_000;

const WATCH_MS: Millis = 5_000;

type Obstacle = Promise<string | null>;

export class Sync {
  readonly #store: Store;
  readonly #api: Api;
  readonly #settings: SyncSettings;
  readonly #log: (text: string) => void;

  constructor(api: Api, settings: SyncSettings, log: (text: string) => void) {
    this.#store = new Store(api, settings, log);
    this.#api = this.#store.api;
    this.#settings = settings;
    this.#log = log;
  }

  /** Waits as long as necessary. Rejects with `UsageError` if the values cannot be applied, but removes members first. */
  async run(): Promise<void> {
    await this.#persist(async () => {
      await this.#store.restore();
      await this.#store.noteStarted(this.#settings.hash);
      await currentPassword(this.#api, this.#settings.admin);
      return null;
    });
    const certificates = this.#persist(async (set) => this.#followCertificate(set)).then(async () =>
      this.#persist(async () => syncCertificates(this.#api, this.#settings)),
    );
    const members = this.#persist(async (set) => this.#syncMembers(set));
    // The users' Secrets also receive the CAs, and concurrent updates would conflict.
    const users = certificates.then(async () => this.#syncUsers());
    await Promise.allSettled([members, users]);
    await Promise.all([members, users]);
    await this.#persist(async () => this.#store.noteApplied(this.#settings.hash).then(() => null));
    this.#log("the cluster matches the values");
  }

  /** Repairs what changes without new values: Secrets that a tool has emptied, and a renewed certificate. */
  async watch(): Promise<never> {
    const { name, hash } = this.#settings;
    const job = { kind: "jobs", name: `${name}-sync-${hash}` } as const;
    const work = { isChecked: false, isLeft: false };
    for (; ; await sleep(WATCH_MS)) {
      await this.#persist(async (set) => {
        await this.#store.restore();
        if (!work.isChecked) {
          // A tool that does not prune keeps the finished Job of values that return. Two runs must not overlap.
          const { conditions = [] } =
            (await unless(HTTP.notFound, this.#api("GET", job)))?.status ?? {};
          const isFinished = conditions.some(
            ({ type }) => type === "Complete" || type === "Failed",
          );
          work.isLeft = isFinished && (await this.#store.applied()) !== hash;
          work.isChecked = isFinished;
        }
        return this.#followCertificate(set);
      });
      if (work.isLeft) void this.run().catch((thrown: unknown) => this.#log(String(thrown)));
      work.isLeft = false;
    }
  }

  #followCertificate(set: StatefulSet): Obstacle {
    const isEnough = async (ca: string): Promise<boolean> =>
      this.#inCluster(set, async () => Promise.resolve(null), ca).then(
        () => true,
        (thrown: unknown) => {
          if (thrown instanceof NodeUnreachable) return false;
          throw thrown;
        },
      );
    return followCertificate(this.#api, this.#settings, isEnough);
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
  async #inCluster(
    set: StatefulSet,
    use: (request: Request) => Obstacle,
    trusted?: string,
  ): Obstacle {
    if (set.spec.replicas === 0) return null;
    const { name: host, admin, trust } = this.#settings;
    const password = toBytes(await currentPassword(this.#api, admin));
    const ca = trusted ?? (await Secret.read(this.#api, trust)).require("ca.crt");
    return withCluster({ host, port: CLIENT_PORT, password, tls: { ca } }, async (cluster) =>
      use(async (...words) => cluster.request(...words)),
    );
  }
}
