/** Starts the sketches: Node processes that do only the minimum work of a replicated request. */
import { mkdirSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { compile } from "../../test/support/bundle.ts";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { freePort } from "../../test/support/ports.ts";
import { START_LIMIT_MS, type RunningService } from "../peers/servers/contract.ts";
import { end } from "../peers/servers/redis.ts";

const FOLLOWERS = 2;

/** Starts a process that listens on `port`. Its other arguments may depend on that port. */
type Begin = (program: string, rest: readonly (number | string)[]) => Promise<number>;

/**
 * Starts the data path sketch: a leader, and two followers that only fsync. Only the leader has a client port, and it
 * supports only SET NX.
 */
export function startSketch(directory: string): Promise<RunningService> {
  return started(join(directory, "sketch"), async (begin) => {
    const followers: number[] = [];
    while (followers.length < FOLLOWERS) followers.push(await begin("data-path.ts", []));
    return [await begin("data-path.ts", followers)];
  });
}

/**
 * Starts the hand-off sketch with three nodes. The first port is the leader's. It supports only LOCK.ACQUIRE with WAIT,
 * and LOCK.RELEASE by the holder.
 */
export function startHandOffSketch(directory: string): Promise<RunningService> {
  return started(join(directory, "hand-off-sketch"), async (begin) => {
    const peerPort = await freePort();
    const ports = [await begin("hand-off.ts", [peerPort, "leads"])];
    while (ports.length <= FOLLOWERS) ports.push(await begin("hand-off.ts", [peerPort]));
    return ports;
  });
}

async function started(
  folder: string,
  start: (begin: Begin) => Promise<readonly number[]>,
): Promise<RunningService> {
  mkdirSync(folder, { recursive: true });
  const processes: ManagedProcess[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(processes.map(end));
  };
  const begin: Begin = async (program, rest) => {
    const port = await freePort();
    const path = fileURLToPath(new URL(program, import.meta.url));
    const args = [await compile(path), port, join(folder, `log-${port}`)];
    const child = new ManagedProcess({
      command: process.execPath,
      args: [...args, ...rest].map(String),
    });
    processes.push(child);
    await child.until(() => listens(port), START_LIMIT_MS);
    return port;
  };
  try {
    const ports = await start(begin);
    return { ports, pids: () => processes.map(({ pid }) => pid), stop };
  } catch (thrown) {
    await stop();
    throw thrown;
  }
}

function listens(port: number): Promise<true | null> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => {
      resolve(null);
    });
  });
}
