/**
 * The entry point of `paxlock/testing`, which runs a real server for unit tests:
 *
 *     await using server = await startPaxlock();
 */
import { randomBytes } from "node:crypto";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { platformProblem } from "../config/platform.ts";
import type { LossMessage } from "./messages.ts";
import { ServerProcess } from "./server-process.ts";

export interface TestServerOptions {
  /** The password that clients need. @default none */
  readonly password?: string;
  /** The server's `--nx-wait` in ms. @default 0 */
  readonly nxWaitMs?: number;
  /** Issues 16-digit fencing tokens, as a real cluster does, instead of starting at 1. @default false */
  readonly largeTokens?: boolean;
}

export interface LossOptions {
  /** The lock's database. @default 0 */
  readonly db?: number;
}

export interface TestServer {
  /** The server's port on 127.0.0.1. */
  readonly port: number;
  /** `redis://127.0.0.1:port`, with the password if there is one. */
  readonly url: string;
  /** Ends the leases of the lock's current holders. Rejects if the lock is not held. */
  expire(key: string, options?: LossOptions): Promise<void>;
  /** Takes the lock from its holders, as `LOCK.BREAK` does. Rejects if the lock is not held. */
  break(key: string, options?: LossOptions): Promise<void>;
  /** Stops the server and deletes its data. Idempotent. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Starts an empty one-node cluster on a free port. The server and its data do not outlive this process. */
export async function startPaxlock(options: TestServerOptions = {}): Promise<TestServer> {
  const { password = "", nxWaitMs = 0, largeTokens = false, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown !== undefined) {
    throw new TypeError(
      `startPaxlock has no option "${unknown}", only password, nxWaitMs and largeTokens`,
    );
  }
  if (typeof largeTokens !== "boolean") throw new TypeError("largeTokens must be true or false");
  const problem = platformProblem("paxlock/testing");
  if (problem !== null) throw new Error(problem);
  const directory = resolve(tmpdir(), `paxlock-${randomBytes(8).toString("hex")}`);
  const server = new ServerProcess();
  const stop = async (): Promise<void> => {
    await server.stop();
    // A server that was killed has not deleted its data.
    await rm(directory, { recursive: true, force: true });
  };
  const lose =
    (action: LossMessage["action"]) =>
    async (key: string, { db = 0 }: LossOptions = {}): Promise<void> => {
      await server.request({ action, key, db });
    };
  try {
    const port = await server.request({ directory, password, nxWaitMs, largeTokens });
    const login = password === "" ? "" : `:${encodeURIComponent(password)}@`;
    const url = `redis://${login}127.0.0.1:${port}`;
    return {
      port,
      url,
      expire: lose("expire"),
      break: lose("break"),
      stop,
      [Symbol.asyncDispose]: stop,
    };
  } catch (thrown) {
    await stop();
    throw thrown;
  }
}
