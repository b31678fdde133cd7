/** Opens a node's data directory, and converts storage errors into messages for the operator. */
import { randomBytes } from "node:crypto";
import { formatPeers } from "../base/address.ts";
import type { Configuration } from "../config/configuration.ts";
import { VERSION } from "../config/version.ts";
import type { StorageOptions } from "../storage/folder.ts";
import type { FolderMeta, OpenedStorage, StorageOpenCode } from "../storage/folder-storage.ts";
import { openStorage, StorageOpenError } from "../storage/folder-storage.ts";
import type { StartErrorCode } from "./start-error.ts";
import { folderError, StartError } from "./start-error.ts";

/** An open data directory: its storage, its stored state and the identity of its node. */
export type DataFolder = OpenedStorage;

const START_CODES: Readonly<Record<StorageOpenCode, StartErrorCode>> = {
  locked: "folder-in-use",
  unwritable: "folder-unwritable",
  "not-ours": "folder-not-ours",
  "newer-format": "folder-has-newer-format",
  "older-format": "folder-has-older-format",
  "other-cluster": "folder-of-another-cluster",
  "other-node": "folder-of-another-node",
  "other-groups": "folder-has-other-groups",
  corrupt: "folder-damaged",
};

/**
 * Opens the data directory, and initialises it for a new cluster if it is missing or empty. Explicit options must match
 * an existing directory, whose stored values override the defaults.
 *
 * Rejects with a {@link StartError}, and then leaves the directory unchanged.
 */
export async function openDataFolder(
  configuration: Configuration,
  told: Pick<StorageOptions, "onFatal" | "onKill" | "onReport">,
): Promise<DataFolder> {
  const { directory, clusterId, nodeId, groups, peers, join } = configuration;
  try {
    return await openStorage({
      directory,
      create: {
        clusterId: clusterId === "" ? randomBytes(16).toString("hex") : clusterId,
        nodeId,
        groups,
        createdBy: VERSION,
        incarnation: randomBytes(16).toString("hex"),
        initialMembers: join ? "" : formatPeers(peers),
      },
      expect: expectedIdentity(configuration),
      initialMembersIfUnused: (stored) => correctedMembers(configuration, stored),
      ...told,
    });
  } catch (thrown) {
    throw folderError(storageError(thrown), directory);
  }
}

/**
 * An unused directory takes the current options, as a new one would, and the bootstrap check runs again [D7]. A node that
 * was started to join never becomes an initial member, because `--join` may be dropped from its options at any time.
 */
function correctedMembers({ peers, join }: Configuration, stored: FolderMeta): string {
  const isListed = peers.some(({ id }) => id === stored.nodeId);
  if (stored.initialMembers === "" || !isListed) return stored.initialMembers;
  return join ? "" : formatPeers(peers);
}

/** Returns the explicit options that an existing directory must match. */
export function expectedIdentity({
  clusterId,
  nodeId,
  groups,
  given,
}: Configuration): NonNullable<StorageOptions["expect"]> {
  return {
    ...(clusterId === "" ? {} : { clusterId }),
    ...(given.has("node-id") ? { nodeId } : {}),
    ...(given.has("groups") ? { groups } : {}),
  };
}

/** Converts a storage error into a {@link StartError}. Returns other errors unchanged. */
export function storageError(thrown: unknown): unknown {
  if (!(thrown instanceof StorageOpenError)) return thrown;
  return new StartError(START_CODES[thrown.code], thrown.message, { cause: thrown });
}
