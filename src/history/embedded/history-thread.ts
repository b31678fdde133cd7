/** The thread that runs PGlite. It posts a {@link ThreadMessage} regularly, and closes the database on any message. */
import { once } from "node:events";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Socket } from "node:net";
import { parentPort, workerData } from "node:worker_threads";
import { present } from "../../base/assert.ts";
import { explainMissing } from "../drivers.ts";
import type { ThreadData, ThreadMessage } from "./database.ts";
import { serveConnection } from "./wire-server.ts";

/**
 * PGlite has no background processes. Without this work, its write-ahead log and the dead rows of the frequently
 * updated tables would grow without limit.
 */
const MAINTENANCE_MS = 10_000;
const MAINTENANCE = ["VACUUM (ANALYZE) paxlock.locks, paxlock.streams", "CHECKPOINT"];

/** An ErrorResponse after which PostgreSQL would exit. PGlite loops forever instead. */
const FATAL_ERROR = /S(PANIC|FATAL)\0V\1\0C\w{5}\0M([^\0]*)/;

const SETTINGS = ["shared_buffers=32MB", "min_wal_size=32MB", "max_wal_size=64MB"];

const { dataDirectory, socketPath } = workerData as ThreadData;
const parent = present(parentPort, "this file runs in a thread");

const { PGlite, protocol } = await explainMissing(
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

function post(message: ThreadMessage): void {
  parent.postMessage(message);
}

function run(messages: Buffer): Buffer {
  isUsed = true;
  const replies: Buffer[] = [];
  // The statement has finished when the call returns. Unlike `execProtocolRaw`, this method retains no results.
  void database.execProtocolRawStream(messages, {
    syncToFs: false,
    onRawData: (bytes) => {
      const reply = Buffer.from(bytes);
      const cause = FATAL_ERROR.exec(reply.toString("latin1"))?.[2];
      if (cause !== undefined) post(cause);
      replies.push(reply);
    },
  });
  return Buffer.concat(replies);
}

function maintain(): void {
  post(null);
  if (!isUsed) return;
  // Errors are ignored, because the tables do not exist until a node has connected.
  for (const statement of MAINTENANCE) run(Buffer.from(protocol.serialize.query(statement)));
  isUsed = false;
}

rmSync(socketPath, { force: true });
const sockets = new Set<Socket>();
const server = createServer((socket) => {
  sockets.add(socket);
  socket.on("close", () => sockets.delete(socket));
  serveConnection(socket, run);
});
await once(server.listen(socketPath), "listening");
const timer = setInterval(maintain, MAINTENANCE_MS);
post(null);

await once(parent, "message");
clearInterval(timer);
server.close();
for (const socket of sockets) socket.destroy();
await database.close();
process.exit(0);
