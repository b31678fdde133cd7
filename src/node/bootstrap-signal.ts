/**
 * Lets a node with `--bootstrap no` bootstrap once. The permission is a file in the data directory, so it is lost with
 * the disk, and the node deletes it once the cluster has formed.
 */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Configuration } from "../config/configuration.ts";
import type { Group } from "../group/group.ts";
import { BOOTSTRAP_SIGNAL, RESTORE_SIGNAL } from "../storage/format.ts";
import type { Logger } from "./log.ts";

const POLL_MS = 100;

/** Returns the configuration as if `--bootstrap` had the value that a signal file stands for. */
export function withBootstrapSignal(configuration: Configuration): Configuration {
  const has = (name: string): boolean => existsSync(join(configuration.directory, name));
  if (has(RESTORE_SIGNAL)) return { ...configuration, bootstrap: true, awaitsRestore: true };
  return has(BOOTSTRAP_SIGNAL) ? { ...configuration, bootstrap: true } : configuration;
}

/** Deletes the signal files as soon as a restart no longer needs them. `first` returns group 0. */
export function deleteSignalsOnceUsed(directory: string, first: () => Group, log: Logger): void {
  const watch = (name: string, isUsed: (group: Group) => boolean): void => {
    const path = join(directory, name);
    if (!existsSync(path)) return;
    const timer = setInterval(() => {
      if (!isUsed(first())) return;
      clearInterval(timer);
      try {
        rmSync(path, { force: true });
        log.info(`the cluster has formed: deleted ${path}`);
      } catch (thrown) {
        log.error({ err: thrown }, `delete ${path}, which allows a second bootstrap`);
      }
    }, POLL_MS).unref();
  };
  const hasFormed = ({ summary }: Group): boolean => summary.leader !== 0;
  watch(BOOTSTRAP_SIGNAL, hasFormed);
  // Until the log records the restore, only this file keeps a restarted node from serving keys.
  watch(RESTORE_SIGNAL, (group) => hasFormed(group) && group.hosted?.restoreStage !== "none");
}
