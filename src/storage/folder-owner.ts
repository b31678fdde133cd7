/**
 * Ensures that only one process at a time uses a data directory.
 *
 * The owner listens on a Unix socket in the directory and records the socket's name in `owner.json`. Another
 * process tests the owner by connecting: a refused connection means that the owner has died. Unlike a process
 * ID check, this works across containers. The process ID is used only on file systems without sockets.
 *
 * The same record is also stored as `owner-<number>.json`. The file with the highest number is authoritative,
 * and only the next owner may delete it. A process takes over by creating a hard link with the next number,
 * which can succeed for only one process. On a clean exit, the owner deletes `owner.json` and blanks its
 * numbered file.
 *
 * The owner also preallocates `owner-next.json`, so that the next owner can write its record on a full disk.
 */
import { randomBytes } from "node:crypto";
import {
  appendFileSync,
  linkSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StorageOpenError } from "./open-error.ts";

/** Before format 4, this was the only owner record. */
export const OWNER_FILE = "owner.json";

const SPARE_FILE = "owner-next.json";

const RECORD_NAME = /^owner-(\d{8})\.json$/;

interface OwnerRecord {
  readonly pid: number;
  /** The socket's file name, or null on a file system without sockets. */
  readonly socket: string | null;
}

/** The longest Unix socket path that all platforms accept. */
const SOCKET_PATH_BYTES = 100;

/**
 * Locks the data directory and returns the unlock function. If another process has locked it, rejects with
 * {@link StorageOpenError} `locked` and changes nothing.
 */
export async function ownFolder(directory: string): Promise<() => void> {
  await refuseLiveOwner(directory, newestRecord(directory));
  const socket = `owner-${randomBytes(6).toString("hex")}.sock`;
  const server = await withShortPath(directory, socket, listen);
  const draft = join(directory, `${socket}.new`);
  let record: string | null = null;
  const release = (): void => {
    server?.close();
    rmSync(join(directory, socket), { force: true });
    rmSync(draft, { force: true });
    if (record === null) return;
    rmSync(join(directory, OWNER_FILE), { force: true });
    blank(join(directory, record));
  };
  try {
    const owner = { pid: process.pid, socket: server === null ? null : socket };
    takeSpare(directory, draft);
    appendFileSync(draft, `${JSON.stringify(owner)}\n`, { mode: 0o600 });
    while (record === null) {
      const before = newestRecord(directory);
      await refuseLiveOwner(directory, before);
      record = takeNext(directory, draft, before);
    }
    removeOlder(directory, record);
    renameSync(draft, join(directory, OWNER_FILE));
    keepSpare(directory);
    return release;
  } catch (thrown) {
    release();
    throw thrown;
  }
}

/**
 * Overwrites an owner record with spaces. The file keeps its disk block, which the next start needs for its spare file.
 */
function blank(path: string): void {
  writeFileSync(path, " ".repeat(statSync(path).size), { flag: "r+" });
}

/** Renames the preallocated spare file to `draft`, if it exists. */
function takeSpare(directory: string, draft: string): void {
  try {
    renameSync(join(directory, SPARE_FILE), draft);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "ENOENT") throw thrown;
  }
}

/** Preallocates the spare file, unless the disk is full. */
function keepSpare(directory: string): void {
  try {
    appendFileSync(join(directory, SPARE_FILE), "\n", { mode: 0o600 });
  } catch {
    // The spare file is optional: the disk may have space again by the next start.
  }
}

/** Returns the file name of the authoritative owner record. */
function newestRecord(directory: string): string {
  const records = readdirSync(directory).filter((name) => RECORD_NAME.test(name));
  return records.sort().at(-1) ?? OWNER_FILE;
}

/** Creates the owner record that follows `before`. Returns null if another process won the race. */
function takeNext(directory: string, draft: string, before: string): string | null {
  const number = Number(RECORD_NAME.exec(before)?.[1] ?? 0) + 1;
  const record = `owner-${String(number).padStart(8, "0")}.json`;
  try {
    linkSync(draft, join(directory, record));
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "EEXIST") return null;
    throw thrown;
  }
  // If a newer record exists, another process has already used this number, and its record was deleted.
  if (newestRecord(directory) === record) return record;
  rmSync(join(directory, record));
  return null;
}

/** Removes the records and sockets of previous owners. */
function removeOlder(directory: string, record: string): void {
  for (const name of readdirSync(directory)) {
    if (name === record || (name !== OWNER_FILE && !RECORD_NAME.test(name))) continue;
    const { socket } = readOwner(join(directory, name)) ?? {};
    if (socket) rmSync(join(directory, socket), { force: true });
    rmSync(join(directory, name));
  }
}

function readText(file: string): string | null {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return null;
  }
}

function readOwner(file: string): OwnerRecord | null {
  try {
    const { pid, socket } = JSON.parse(readFileSync(file, "utf8")) as Partial<OwnerRecord>;
    if (typeof pid !== "number") return null;
    // Validate the name, because the socket will be connected to and later deleted.
    const named = typeof socket === "string" && /^owner-[0-9a-f]{12}\.sock$/.test(socket);
    return { pid, socket: named ? socket : null };
  } catch {
    return null;
  }
}

/** Returns the id of the process that uses the directory, or null. It changes nothing in the directory. */
export async function liveOwnerOf(directory: string): Promise<number | null> {
  const owner = readOwner(join(directory, newestRecord(directory)));
  return owner !== null && (await lives(directory, owner)) ? owner.pid : null;
}

async function refuseLiveOwner(directory: string, record: string): Promise<void> {
  const owner = readOwner(join(directory, record));
  if (owner === null || !(await lives(directory, owner))) return;
  throw new StorageOpenError(
    "locked",
    `the data directory ${directory} is in use by process ${owner.pid}; stop that process or ` +
      `choose another --dir (if ${owner.pid} is not a Paxlock node using this directory, ` +
      "delete owner*.json in it)",
  );
}

async function lives(directory: string, owner: OwnerRecord): Promise<boolean> {
  if (owner.socket !== null) {
    const answer = await withShortPath(directory, owner.socket, knock);
    // A missing socket file is inconclusive. Otherwise only a refused connection proves that the owner has died.
    if (answer !== "ENOENT") return answer !== "ECONNREFUSED";
    // Archives omit sockets, and an unrelated process may have the same ID where one is unpacked. Linux lists a socket
    // for as long as a process listens on it, even if its file was deleted.
    const sockets = readText(`/proc/${owner.pid}/net/unix`);
    if (sockets !== null) return sockets.includes(owner.socket);
  }
  if (owner.pid === process.pid) return false;
  try {
    process.kill(owner.pid, 0);
    return true;
  } catch (thrown) {
    return (thrown as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Connects and disconnects. Returns the error code, or null on success. */
function knock(path: string): Promise<string | null> {
  return new Promise((resolve) => {
    const connection = connect(path);
    connection.once("connect", () => {
      connection.destroy();
      resolve(null);
    });
    connection.once("error", (error: NodeJS.ErrnoException) => {
      resolve(error.code ?? "unknown");
    });
  });
}

/** Listens on a Unix socket. Returns null if the file system does not support sockets. */
function listen(path: string): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((connection) => {
      connection.destroy();
    });
    server.once("error", () => {
      resolve(null);
    });
    server.listen(path, () => {
      server.unref();
      resolve(server);
    });
  });
}

/** Calls `use` with the socket's path. If the path is too long for a socket address, uses a temporary symlink. */
async function withShortPath<T>(
  directory: string,
  socket: string,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const direct = join(directory, socket);
  if (Buffer.byteLength(direct) <= SOCKET_PATH_BYTES) return use(direct);
  const place = mkdtempSync(join(tmpdir(), "paxlock-"));
  try {
    symlinkSync(directory, join(place, "d"));
    return await use(join(place, "d", socket));
  } finally {
    rmSync(place, { recursive: true, force: true });
  }
}
