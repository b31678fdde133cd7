/**
 * Opens a data directory and checks that it is valid, not in use, and belongs to this node and cluster.
 *
 * Existing data is not modified until all checks pass. Files that the checks need, such as the owner record,
 * are created separately and removed on failure.
 */
import {
  accessSync,
  chmodSync,
  constants,
  existsSync,
  mkdirSync,
  readdirSync,
  rmdirSync,
  rmSync,
  statSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { assert } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import { isDescendantOf } from "../base/identity/lineage.ts";
import { ownFolder } from "./folder-owner.ts";
import {
  BOOT_ROW,
  DATA_FILE,
  decodeFolderMeta,
  encodeCounter,
  encodeFolderMeta,
  encodeLogHead,
  FOLDER_FORMAT,
  JOIN_FILE,
  BOOTSTRAP_SIGNAL,
  PROTECTED_PEERS_FILE,
  RESTORE_SIGNAL,
  SET_ASIDE_PREFIX,
  LMDB_FILE,
  LMDB_LOCK_FILE,
  LOG_ROW,
  META_ROW,
  NEW_LOG,
  type FolderMeta,
} from "./format.ts";
import { isLmdb } from "./lmdb-reader.ts";
import { frameSeed, segmentNumber } from "./log-segment.ts";
import { migrate } from "./migration.ts";
import { corrupt, StorageOpenError } from "./open-error.ts";
import { isFull, syncAncestors, syncFolder } from "./rewrite.ts";
import { StateFile } from "./state-file.ts";
import { StateDamage } from "./state-rows.ts";

/** The pause between two verifications of a file. Damage can be repaired only if it is found before the node stops. */
export const VERIFY_PAUSE_MS = 30_000;

export interface StorageOptions {
  /** Absolute or relative to the working directory; created if missing. */
  readonly directory: string;
  /** The identity of a new directory. Ignored for an existing one. */
  readonly create: FolderMeta;
  /** The identity that an existing directory must have. Omitted fields are not checked. */
  readonly expect?: {
    readonly clusterId?: string;
    readonly nodeId?: NodeId;
    readonly groups?: number;
  };
  /**
   * Returns the initial members for an existing directory that has never stored a vote or met a peer. Nothing depends on
   * its old list yet. Not called for any other directory.
   */
  readonly initialMembersIfUnused?: (stored: FolderMeta) => string;
  /** The size of a log segment. Defaults to {@link LOG_SEGMENT_BYTES}. */
  readonly segmentBytes?: number;
  /** Defaults to {@link VERIFY_PAUSE_MS}. */
  readonly verifyPauseMs?: number;
  /** Receives a log line when damage is found or repaired, and when background work fails. */
  readonly onReport?: (level: "info" | "warn" | "error", message: string) => void;
  /** Called when a storage thread has died. All later writes to that thread fail. */
  readonly onFatal?: (error: Error) => void;
  /** Called just before the process kills itself because a stalled write blocks its exit. */
  readonly onKill?: (reason: string) => void;
}

export interface OpenFolder {
  readonly directory: string;
  readonly meta: FolderMeta;
  readonly state: StateFile;
  /** The directory's metadata, by row ID. */
  readonly values: ReadonlyMap<number, Uint8Array>;
  /** Gives a new or migrated state file its final name. Call it after this start has been written to the file. */
  readonly nameState: () => void;
  /** Closes the state file, but keeps the directory locked. Idempotent. */
  readonly closeState: () => void;
  /** Closes the state file and unlocks the directory. */
  readonly close: () => void;
}

/** Opens the data directory, or rejects with {@link StorageOpenError}. */
export async function openFolder(options: StorageOptions): Promise<OpenFolder> {
  const { directory, create } = options;
  assert(create.groups >= 1 && create.groups <= GROUPS_MAX, "the number of groups is in bounds");
  let made = false;
  try {
    made = makeDirectory(directory);
    checkNames(directory);
    return await openOwned(options);
  } catch (thrown) {
    if (made) removeIfEmpty(directory);
    if (thrown instanceof StorageOpenError || isFull(thrown)) throw thrown;
    if (!(thrown instanceof StateDamage)) throw unwritable(directory, thrown);
    const name = existsSync(join(directory, DATA_FILE)) ? DATA_FILE : LMDB_FILE;
    throw corrupt(directory, name, thrown.message);
  }
}

/** Returns true if the directory had to be created. */
function makeDirectory(directory: string): boolean {
  if (!existsSync(directory)) {
    makeMissing(directory);
    return true;
  }
  if (!statSync(directory).isDirectory()) throw new Error("it is a file");
  accessSync(directory, constants.R_OK | constants.W_OK | constants.X_OK);
  return false;
}

/**
 * Creates a directory and its missing ancestors. Node's `recursive` option loops forever if mkdir returns ENOENT
 * although the parent exists, as it does in `/proc`.
 */
function makeMissing(directory: string): void {
  const parent = dirname(directory);
  if (!existsSync(parent)) makeMissing(parent);
  mkdirSync(directory, { mode: 0o700 });
}

/** Rejects a directory that has no state file, but contains log segments or unrelated files. */
function checkNames(directory: string): void {
  const names = readdirSync(directory);
  if (names.some((name) => name === DATA_FILE || name === LMDB_FILE)) return;
  if (names.some((name) => segmentNumber(name) !== null)) {
    throw corrupt(directory, DATA_FILE, "it is missing");
  }
  const strange = names.find((name) => !OWN_FILES.test(name));
  if (strange === undefined) return;
  throw notOurs(directory, `it has no ${DATA_FILE}, but contains other files, such as ${strange}`);
}

async function openOwned(options: StorageOptions): Promise<OpenFolder> {
  const { directory } = options;
  const [path, newPath] = [join(directory, DATA_FILE), join(directory, NEW_DATA_FILE)];
  const release = await ownFolder(directory);
  let state: StateFile | null = null;
  const closeState = (): void => {
    state?.close();
    state = null;
  };
  const close = (): void => {
    closeState();
    rmSync(newPath, { force: true });
    release();
  };
  try {
    restrict(directory);
    // An interrupted merge or first start may have left this file behind.
    rmSync(newPath, { force: true });
    const opened = (state = openState(options));
    const values = opened.values();
    const meta = checkIdentity(values.get(META_ROW), options);
    const nameState = (): void => {
      opened.rename(path);
      syncFolder(directory);
      for (const name of [LMDB_FILE, LMDB_LOCK_FILE])
        rmSync(join(directory, name), { force: true });
    };
    return { directory, meta, state: opened, values, nameState, closeState, close };
  } catch (thrown) {
    close();
    throw thrown;
  }
}

/** Opens the state file. For a new directory or an older format, creates it under a temporary name. */
function openState({ directory, create }: StorageOptions): StateFile {
  const [path, old] = [join(directory, DATA_FILE), join(directory, LMDB_FILE)];
  if (existsSync(path)) return StateFile.open(path);
  // An empty LMDB file is left over from an interrupted first start.
  const isOld = existsSync(old) && statSync(old).size > 0;
  if (isOld && !isLmdb(old)) {
    throw notOurs(
      directory,
      `its ${LMDB_FILE} is not a Paxlock data file, or has a damaged header (in that case, ` +
        "restore it from a backup)",
    );
  }
  // Sync even if the directory existed: an operator or an interrupted start may have just created it.
  syncAncestors(directory);
  return StateFile.create(`${path}.new`, frameSeed(create.incarnation), (transaction) => {
    if (isOld) {
      migrate(old, transaction);
      return;
    }
    transaction.value(META_ROW, encodeFolderMeta(create));
    transaction.value(BOOT_ROW, encodeCounter(0));
    transaction.value(LOG_ROW, encodeLogHead(NEW_LOG));
  });
}

/** Removes other users' permissions from the directory and its files, because owners and keys may be secrets. */
function restrict(directory: string): void {
  const own = readdirSync(directory).filter(
    (name) => OWN_FILES.test(name) || segmentNumber(name) !== null,
  );
  for (const path of [directory, ...own.map((name) => join(directory, name))]) {
    const { mode } = statSync(path);
    if ((mode & OTHERS) === 0) continue;
    try {
      chmodSync(path, mode & OWNER);
    } catch {
      // The file belongs to another user, for example on a volume that is shared through a group.
    }
  }
}

/** Decodes the directory's identity, and throws unless it matches the expected one. */
export function checkIdentity(
  bytes: Uint8Array | undefined,
  options: Pick<StorageOptions, "directory" | "expect">,
): FolderMeta {
  const { directory } = options;
  if (bytes === undefined) {
    throw notOurs(
      directory,
      "its data belongs to another program, or is damaged (in that case, restore it from a backup)",
    );
  }
  const decoded = decodeFolderMeta(bytes);
  if (decoded === null) throw corrupt(directory, "its identity record", "it cannot be read");
  if (decoded.kind === "newer") {
    throw new StorageOpenError(
      "newer-format",
      `the data directory ${directory} has format ${decoded.format}, but this version of ` +
        `Paxlock reads up to ${FOLDER_FORMAT}; use the newer version that wrote it`,
    );
  }
  if (decoded.kind !== "meta") {
    throw new StorageOpenError(
      "older-format",
      `the data directory ${directory} has format ${decoded.format}, from an unreleased ` +
        "version of Paxlock; start with a new or empty directory, or use the version that wrote " +
        "it",
    );
  }
  checkExpected(decoded.meta, options);
  return decoded.meta;
}

/** Throws unless the directory has the expected identity. */
export function checkExpected(
  meta: FolderMeta,
  { directory, expect = {} }: Pick<StorageOptions, "directory" | "expect">,
): void {
  const { clusterId = meta.clusterId, nodeId = meta.nodeId, groups = meta.groups } = expect;
  // A split changes the id in group 0, but not here. The node starts with the old or the new id.
  if (clusterId !== meta.clusterId && !isDescendantOf(clusterId, meta.clusterId)) {
    throw new StorageOpenError(
      "other-cluster",
      `the data directory ${directory} belongs to cluster ${meta.clusterId}, not ${clusterId}; ` +
        `choose another --dir, or pass --cluster-id ${meta.clusterId} to restart the node of that cluster`,
    );
  }
  if (nodeId !== meta.nodeId) {
    throw new StorageOpenError(
      "other-node",
      `the data directory ${directory} belongs to node ${meta.nodeId}, not ${nodeId}; choose another --dir`,
    );
  }
  if (groups !== meta.groups) {
    throw new StorageOpenError(
      "other-groups",
      `the data directory ${directory} was created with ${meta.groups} groups, not ${groups}; ` +
        `start with --groups ${meta.groups} or choose another --dir, and change the number with ` +
        "PAXOS.GROUPS",
    );
  }
}

function removeIfEmpty(directory: string): void {
  try {
    rmdirSync(directory);
  } catch {
    // Another process has created a file in the directory.
  }
}

function notOurs(directory: string, reason: string): StorageOpenError {
  return new StorageOpenError(
    "not-ours",
    `${directory} is not a Paxlock data directory: ${reason}; choose a new or empty directory with --dir`,
  );
}

function unwritable(directory: string, thrown: unknown): StorageOpenError {
  const reason = thrown instanceof Error ? thrown.message : String(thrown);
  return new StorageOpenError(
    "unwritable",
    `the data directory ${directory} cannot be used (${reason}); make it a directory that ` +
      "this user can write to, or choose another --dir",
  );
}

/** The temporary name of a state file that is being created or merged. */
const NEW_DATA_FILE = `${DATA_FILE}.new`;

/**
 * The names in a data directory, other than log segments. `paxlock local --nodes 1` creates `embedded-history` first.
 */
const OWN_FILES = new RegExp(
  `^(${DATA_FILE}(\\.new)?|${LMDB_FILE}|${LMDB_LOCK_FILE}|owner(-[0-9a-f]+|-next)?\\.(json|sock)(\\.new)?|${JOIN_FILE}|${PROTECTED_PEERS_FILE}|${BOOTSTRAP_SIGNAL}|${RESTORE_SIGNAL}|${SET_ASIDE_PREFIX}\\w+|embedded-history|lost\\+found)$`,
);

/** The permission bits of a file's owner, and of all other users. */
const OWNER = 0o700;
const OTHERS = 0o077;
