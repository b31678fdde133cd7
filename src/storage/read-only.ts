/** Reads the data directory of a stopped node without changing it. The directory may be on a read-only file system. */
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NodeId } from "../base/ids.ts";
import type { AcceptedRecord, Recovery } from "../base/ports.ts";
import { checkIdentity } from "./folder.ts";
import { liveOwnerOf } from "./folder-owner.ts";
import { DATA_FILE, type FolderMeta, LMDB_FILE, META_ROW, type PeerStart } from "./format.ts";
import { isLmdb } from "./lmdb-reader.ts";
import { readLog } from "./log-reader.ts";
import { migrate } from "./migration.ts";
import { corrupt, StorageOpenError } from "./open-error.ts";
import { scan } from "./recovery.ts";
import { StateFile } from "./state-file.ts";
import { StateDamage } from "./state-rows.ts";

export interface StoppedFolder {
  readonly meta: FolderMeta;
  readonly recovery: Recovery;
  /** The nodes with which this one has been linked. */
  readonly peers: ReadonlyMap<NodeId, PeerStart>;
  /** Visits every record that is still in a log file, including those that a checkpoint has made obsolete. */
  readonly visitLogFiles: (visit: (record: AcceptedRecord) => void) => void;
}

/** Calls `read`, which must not keep its argument. Rejects with {@link StorageOpenError} or a file system error. */
export async function readStoppedFolder<T>(
  directory: string,
  read: (folder: StoppedFolder) => T,
): Promise<T> {
  await refuseIfInUse(directory);
  const name = [DATA_FILE, LMDB_FILE].find(
    (file) => (statSync(join(directory, file), { throwIfNoEntry: false })?.size ?? 0) > 0,
  );
  if (name === undefined || (name === LMDB_FILE && !isLmdb(join(directory, name)))) {
    const message = `${directory} is not a Paxlock data directory: it has no ${DATA_FILE}`;
    throw new StorageOpenError("not-ours", message);
  }
  let state: StateFile | null = null;
  try {
    const path = join(directory, name);
    state = name === DATA_FILE ? StateFile.openReadOnly(path) : convertToTemporaryFile(path);
    return read(stoppedFolder(directory, state));
  } catch (thrown) {
    throw thrown instanceof StateDamage ? corrupt(directory, name, thrown.message) : thrown;
  } finally {
    state?.close();
    // The directory cannot be locked without changing it, so a node may have started meanwhile.
    await refuseIfInUse(directory);
  }
}

/** Checks the state file and the log, and returns the directory's identity and peers. Throws if they cannot be read. */
export function readFolderIdentity(directory: string): Pick<StoppedFolder, "meta" | "peers"> {
  const state = StateFile.openReadOnly(join(directory, DATA_FILE));
  try {
    return stoppedFolder(directory, state);
  } finally {
    state.close();
  }
}

function stoppedFolder(directory: string, state: StateFile): StoppedFolder {
  const values = state.values();
  const meta = checkIdentity(values.get(META_ROW), { directory });
  const { recovery, peers, seed, logHead } = scan({ directory, meta, state, values });
  return {
    meta,
    recovery,
    peers,
    visitLogFiles: (visit) => {
      readLog({ directory, seed, head: logHead }, (_, { records }) => records.forEach(visit));
    },
  };
}

/**
 * Converts an LMDB file to a temporary state file. The temporary file is unlinked at once, and stays readable until it
 * is closed.
 */
function convertToTemporaryFile(path: string): StateFile {
  const place = mkdtempSync(join(tmpdir(), "paxlock-"));
  try {
    return StateFile.create(join(place, DATA_FILE), 0, (transaction) => migrate(path, transaction));
  } finally {
    rmSync(place, { recursive: true, force: true });
  }
}

async function refuseIfInUse(directory: string): Promise<void> {
  const pid = await liveOwnerOf(directory);
  if (pid === null) return;
  throw new StorageOpenError(
    "locked",
    `the data directory ${directory} is in use by process ${pid}; stop that node first`,
  );
}
