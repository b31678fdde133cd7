/** Runs a real Redis as the reference for tests. Suites that use it declare `needs: "redis-server"`. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { ManagedProcess } from "./managed-process.ts";
import { freePort } from "./ports.ts";
import { findProgram, type Program } from "./programs.ts";
import { RespClient } from "./resp-client.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

export interface RedisServer {
  readonly port: number;
  readonly pid: number;
  readonly directory: string;
  /** Opens a connection, which is closed automatically with the server. */
  client(): Promise<RespClient>;
  /** Stops the server, runs `body`, and starts another process with the same port and directory. */
  whileStopped(body: () => Promise<void>, signal?: NodeJS.Signals): Promise<void>;
}

export interface RedisOptions {
  /** `redis-server-8` has the commands that Debian's Redis 7.0 lacks. */
  readonly program?: "redis-server" | "redis-server-8";
  /** More of redis-server's own flags, such as `["--appendonly", "yes"]`. */
  readonly args?: readonly string[];
  /** Gives Redis an empty `redis.conf` in its directory, for CONFIG REWRITE. @default false */
  readonly hasFile?: boolean;
}

/** Runs `body` with a Redis that keeps nothing on disk unless `args` says so, then stops it. */
export async function withRedisServer<T>(
  { program = "redis-server", args: flags = [], hasFile = false }: RedisOptions,
  body: (redis: RedisServer) => T | Promise<T>,
): Promise<T> {
  return withTemporaryDirectory(async (directory) => {
    const file = hasFile ? [join(directory, "redis.conf")] : [];
    for (const path of file) await writeFile(path, "");
    const args = { file, flags };
    const first = await start(program, directory, args);
    const { port } = first;
    let { server } = first;
    const clients: RespClient[] = [];
    try {
      return await body({
        port,
        pid: server.pid,
        directory,
        client: async () => {
          const client = await RespClient.connect({ port });
          clients.push(client);
          return client;
        },
        whileStopped: async (during, signal = "SIGTERM") => {
          await server.end(signal);
          await during();
          ({ server } = await start(program, directory, args, port));
        },
      });
    } finally {
      for (const client of clients) client.close();
      await server.end("SIGKILL");
    }
  });
}

async function start(
  program: Program,
  directory: string,
  { file, flags }: Readonly<Record<"file" | "flags", readonly string[]>>,
  fixedPort?: number,
): Promise<{ server: ManagedProcess; port: number }> {
  const command = findProgram(program);
  if (command === null) throw new Error(`${program} is not installed; declare it in "needs"`);
  for (let attempt = 1; ; attempt += 1) {
    const port = fixedPort ?? (await freePort());
    const address = ["--port", String(port), "--bind", "127.0.0.1", "--dir", directory];
    const memory = ["--save", "", "--appendonly", "no"];
    const server = new ManagedProcess({
      command,
      args: [...file, ...address, ...memory, ...flags],
    });
    try {
      await server.until(() => answersPing(port));
      return { server, port };
    } catch (error) {
      await server.end("SIGKILL");
      // Another process may have taken the port between the check and the bind.
      if (attempt === 3 || !server.stdout.includes("in use")) throw error;
    }
  }
}

async function answersPing(port: number): Promise<true | null> {
  try {
    const client = await RespClient.connect({ port });
    try {
      return (await client.call("PING")) === "PONG" ? true : null;
    } finally {
      client.close();
    }
  } catch {
    return null;
  }
}
