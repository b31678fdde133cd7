/** The thread that runs PGlite. It posts one message when it listens, and closes the database when it receives one. */
import { once } from "node:events";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { parentPort, workerData } from "node:worker_threads";
import { present } from "../../base/assert.ts";
import { explainMissing } from "../drivers.ts";
import type { ThreadData } from "./database.ts";
import { serveConnection } from "./wire-server.ts";

/**
 * PGlite has no background processes. Without this work, its write-ahead log and the dead rows of the frequently
 * updated tables would grow without limit.
 */
const MAINTENANCE_MS = 10_000;
const MAINTENANCE = ["VACUUM (ANALYZE) paxlock.locks, paxlock.streams", "CHECKPOINT"];

const SETTINGS = ["shared_buffers=32MB", "min_wal_size=32MB", "max_wal_size=64MB"];

const { dataDirectory, socketPath } = workerData as ThreadData;
const parent = present(parentPort, "this file runs in a thread");

const { PGlite } = await explainMissing(
  import("@electric-sql/pglite"),
  "the embedded database",
  "@electric-sql/pglite@0.6",
);

// A first start that is killed leaves a partial database, which has no events yet.
const marker = `${dataDirectory}.incomplete`;
if (existsSync(marker)) rmSync(dataDirectory, { recursive: true, force: true });
if (!existsSync(dataDirectory)) writeFileSync(marker, "");
const database = await PGlite.create(dataDirectory, {
  startParams: [...PGlite.defaultStartParams, ...SETTINGS.flatMap((setting) => ["-c", setting])],
});
rmSync(marker, { force: true });

let isUsed = false;

function run(messages: Buffer): Buffer {
  isUsed = true;
  const replies: Buffer[] = [];
  // The statement has finished when the call returns. Unlike `execProtocolRaw`, this method retains no results.
  void database.execProtocolRawStream(messages, {
    syncToFs: false,
    onRawData: (bytes) => replies.push(Buffer.from(bytes)),
  });
  return Buffer.concat(replies);
}

async function maintain(): Promise<void> {
  if (!isUsed) return;
  isUsed = false;
  // The tables do not exist until a node has connected.
  for (const statement of MAINTENANCE) await database.exec(statement).catch(() => undefined);
}

rmSync(socketPath, { force: true });
const sockets = new Set<Socket>();
const server = createServer((socket) => {
  sockets.add(socket);
  socket.on("close", () => sockets.delete(socket));
  serveConnection(socket, run);
});
await once(server.listen(socketPath), "listening");
const timer = setInterval(() => void maintain(), MAINTENANCE_MS);
parent.postMessage("listening");

await once(parent, "message");
clearInterval(timer);
server.close();
for (const socket of sockets) socket.destroy();
await database.close();
process.exit(0);
