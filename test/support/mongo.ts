/** A temporary MongoDB server on a loopback port. */
import type { Db } from "mongodb";
import { MongoClient } from "mongodb";
import { ManagedProcess } from "./managed-process.ts";
import { freePort } from "./ports.ts";
import { findProgram } from "./programs.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

const LIMIT_MS = 60_000;

export interface Mongo {
  url(database?: string): string;
  /** Runs `body` with a connection of its own. */
  use<T>(body: (database: Db) => Promise<T>, database?: string): Promise<T>;
  crash(): Promise<void>;
  start(): Promise<void>;
}

export async function withMongo(body: (mongo: Mongo) => Promise<void>): Promise<void> {
  const command = findProgram("mongod");
  if (command === null) throw new Error("mongod is not installed; declare it in `needs`");
  await withTemporaryDirectory(async (directory) => {
    const port = await freePort();
    let server: ManagedProcess | undefined;
    const mongo: Mongo = {
      url: (database = "paxlock") => `mongodb://127.0.0.1:${port}/${database}`,
      async use(use, database) {
        const client = await MongoClient.connect(mongo.url(database));
        try {
          return await use(client.db());
        } finally {
          await client.close();
        }
      },
      async crash() {
        await server?.end("SIGKILL", LIMIT_MS);
      },
      async start() {
        const network = ["--bind_ip", "127.0.0.1", "--port", String(port), "--nounixsocket"];
        const args = ["--dbpath", directory, "--wiredTigerCacheSizeGB", "0.25", ...network];
        const started = new ManagedProcess({ command, args, cwd: directory, env: process.env });
        server = started;
        const isReady = (): boolean => started.stdout.includes("Waiting for connections");
        await started.until(() => isReady() || null, LIMIT_MS);
      },
    };
    try {
      await mongo.start();
      await body(mongo);
    } finally {
      await mongo.crash();
    }
  });
}
