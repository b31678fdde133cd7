/** Prepares a pod's volume before each start of its node. */
import { randomUUID } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import type { Configuration } from "../../config/configuration.ts";
import { hasData } from "../../node/auto-join.ts";
import { VERDICT_FILE, wasRemoved } from "../../node/verdict-file.ts";
import { BOOTSTRAP_SIGNAL, RESTORE_SIGNAL, SET_ASIDE_PREFIX } from "../../storage/format.ts";
import { syncFolder } from "../../storage/rewrite.ts";
import { ApiFailure, HTTP, unless, type Api } from "./api.ts";
import { podAt, type PodName } from "./members.ts";

/** Exists only until the volume knows whether it may bootstrap. */
const VOLUME_ID_FILE = "volume-id";

export type VolumeSettings = Pick<
  Configuration,
  "directory" | "clusterId" | "peers" | "peerAddress" | "awaitsRestore"
>;

/** Rejects with `ApiFailure` only if the volume is empty: a node with data must start without the API server. */
export async function prepareVolume(
  api: Api,
  settings: VolumeSettings,
  log: (text: string) => void,
): Promise<void> {
  const { directory, clusterId, peers, peerAddress } = settings;
  if (wasRemoved(directory)) log(`moved the data of a removed node to ${setAside(directory)}`);
  if (!peers.some(({ address }) => address === peerAddress)) return;
  const own = podAt(peerAddress);
  const records = new FoundingRecords(api, clusterId);
  if (hasData(directory)) {
    try {
      // Without records, a lost volume would bootstrap again. The pod's own comes last, because it marks the work as done.
      if ((await records.read(own)) !== null) return;
      for (const { address } of peers)
        if (address !== peerAddress) await records.claim(podAt(address), "");
      await records.claim(own, "");
    } catch (thrown) {
      if (!(thrown instanceof ApiFailure)) throw thrown;
      log(`cannot check the ConfigMap ${records.nameOf(own)}: ${thrown.message}`);
    }
    return;
  }
  const signals = [BOOTSTRAP_SIGNAL, RESTORE_SIGNAL].map((name) => join(directory, name));
  if (!signals.some(existsSync)) {
    const id = volumeId(directory);
    if ((await records.claim(own, id)) === id) {
      const signal = settings.awaitsRestore ? RESTORE_SIGNAL : BOOTSTRAP_SIGNAL;
      writeFileSync(join(directory, signal), "", { flush: true });
      syncFolder(directory);
    } else {
      log(
        `this volume can only join cluster "${clusterId}", because the ConfigMap ${records.nameOf(own)} names an earlier one. If a majority of the volumes is lost, restore a backup`,
      );
    }
  }
  // From here on, only the signal file permits a bootstrap, and the node deletes it after use.
  rmSync(join(directory, VOLUME_ID_FILE), { force: true });
  syncFolder(directory);
}

/** One immutable ConfigMap for each founding pod names the only volume on which that pod may bootstrap. */
class FoundingRecords {
  readonly #api: Api;
  readonly #clusterId: string;

  constructor(api: Api, clusterId: string) {
    this.#api = api;
    this.#clusterId = clusterId;
  }

  nameOf({ set, ordinal }: PodName): string {
    return `${set}-${ordinal}-founded-${this.#clusterId.toLowerCase().replaceAll("_", "-")}`;
  }

  async read(pod: PodName): Promise<string | null> {
    const reply = this.#api("GET", { kind: "configmaps", name: this.nameOf(pod) });
    const record = await unless(HTTP.notFound, reply);
    return record === null ? null : (record.data?.["volume"] ?? "");
  }

  /** Records the volume unless the pod has a record, and returns the recorded volume. */
  async claim(pod: PodName, volume: string): Promise<string | null> {
    const name = this.nameOf(pod);
    const metadata = { name, labels: { app: pod.set } };
    const body = { metadata, immutable: true, data: { volume } };
    const reply = this.#api("POST", { kind: "configmaps", name }, body);
    return (await unless(HTTP.conflict, reply)) === null ? this.read(pod) : volume;
  }
}

/** The ID is stored before it is claimed, so that a crash in between does not use up the pod's bootstrap. */
function volumeId(directory: string): string {
  const path = join(directory, VOLUME_ID_FILE);
  if (!existsSync(path) || statSync(path).size === 0) {
    writeFileSync(path, randomUUID(), { flush: true });
    syncFolder(directory);
  }
  return readFileSync(path, "utf8");
}

/**
 * Moves a node's files to a subdirectory, because the data directory is a mount point, and deletes any earlier one.
 * The verdict moves last, so the next start finishes an interrupted move.
 */
function setAside(directory: string): string {
  const stamp = statSync(join(directory, VERDICT_FILE)).mtime.toISOString().replace(/[-:.]/g, "");
  const target = join(directory, SET_ASIDE_PREFIX + stamp);
  mkdirSync(target, { recursive: true, mode: 0o700 });
  for (const name of readdirSync(directory)) {
    const path = join(directory, name);
    if (path === target || name === VERDICT_FILE || name === "lost+found") continue;
    if (name.startsWith(SET_ASIDE_PREFIX)) rmSync(path, { recursive: true });
    else renameSync(path, join(target, name));
  }
  syncFolder(target);
  syncFolder(directory);
  renameSync(join(directory, VERDICT_FILE), join(target, VERDICT_FILE));
  syncFolder(directory);
  return target;
}
