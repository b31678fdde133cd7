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

/** The only record in folders before format 4. */
export const OWNER_FILE = "owner.json";

const SPARE_FILE = "owner-next.json";

const RECORD_NAME = /^owner-(\d{8})\.json$/;

interface OwnerRecord {
  readonly pid: number;
  /** Name of the socket in the folder, or null on a file system without sockets. */
  readonly socket: string | null;
}

/** The longest path that fits into a socket address everywhere. */
const SOCKET_PATH_BYTES = 100;

/**
 * Makes this process the owner of the folder until it calls what it gets, or rejects with {@link StorageOpenError} `locked`
 * while another one is, having changed nothing.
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

/** Takes the owner out of a record, which keeps its block of the disk: the next start needs one for its spare file. */
function blank(path: string): void {
  writeFileSync(path, " ".repeat(statSync(path).size), { flag: "r+" });
}

/** Makes the spare file a draft, if there is one. */
function takeSpare(directory: string, draft: string): void {
  try {
    renameSync(join(directory, SPARE_FILE), draft);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== "ENOENT") throw thrown;
  }
}

/** Makes sure that the spare file is there and has a block of the disk, if there is one left. */
function keepSpare(directory: string): void {
  try {
    appendFileSync(join(directory, SPARE_FILE), "\n", { mode: 0o600 });
  } catch {
    // The next start may find room even so.
  }
}

/** The name of the record that counts. */
function newestRecord(directory: string): string {
  const records = readdirSync(directory).filter((name) => RECORD_NAME.test(name));
  return records.sort().at(-1) ?? OWNER_FILE;
}

/** Makes the record after another one; null when some other process was faster. */
function takeNext(directory: string, draft: string, before: string): string | null {
  const number = Number(RECORD_NAME.exec(before)?.[1] ?? 0) + 1;
  const record = `owner-${String(number).padStart(8, "0")}.json`;
  try {
    linkSync(draft, join(directory, record));
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "EEXIST") return null;
    throw thrown;
  }
  // One that is not the newest any more was made, used and removed meanwhile.
  if (newestRecord(directory) === record) return record;
  rmSync(join(directory, record));
  return null;
}

/** Removes the records and sockets of owners that are gone. */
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
    // Nothing but a name as written here may be connected to, or removed.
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
    // Without the socket's file nothing can be told from it; any other trouble counts as life.
    if (answer !== "ENOENT") return answer !== "ECONNREFUSED";
    // Archives leave sockets out, and where one is unpacked any process may have that id. Linux lists a socket
    // for as long as somebody listens on it, also a deleted one.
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

/** Connects and hangs up; the error code of a failure, else null. */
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

/** A server on a socket in the folder, or null where the file system has none. */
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

/** Calls `use` with a path to the socket that fits into an address, by a short link if need be. */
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
