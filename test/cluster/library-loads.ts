/** Unmodified lock libraries that keep taking locks while a cluster changes. */
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import Redlock, { ExecutionError } from "redlock5";
import { ManagedProcess } from "../support/managed-process.ts";
import { findProgram } from "../support/programs.ts";
import { until } from "../support/until.ts";
import { environmentWith, type Load, type Login } from "./scaling.ts";

const RESOURCES = 6;
/** A lock whose reply is lost with a killed node blocks its resource for this long. */
const LEASE_MS = 10_000;

/** Two workers per resource take turns, with `redlock` on the given ports. */
export function redlockLoad(name: string, ports: readonly number[], login?: Login): Load {
  const connections = ports.map((port) => new Redis({ port, host: "127.0.0.1", ...login }));
  // The client reconnects when a killed node returns.
  for (const connection of connections) connection.on("error", () => undefined);
  const redlock = new Redlock(connections, { retryCount: 0 });
  const faults: string[] = [];
  const heldUntilMs = new Map<string, number>();
  const end = new AbortController();
  let turns = 0;
  const resumeDispatch = async (resource: string): Promise<void> => {
    const lock = await redlock.acquire([resource], LEASE_MS);
    if (lock.expiration > Date.now()) {
      if ((heldUntilMs.get(resource) ?? 0) > Date.now()) faults.push(`${resource} has two holders`);
      heldUntilMs.set(resource, lock.expiration);
      await sleep(150);
      if (heldUntilMs.get(resource) === lock.expiration) heldUntilMs.delete(resource);
      turns += 1;
    }
    await lock.release();
  };
  const workers = Array.from({ length: 2 * RESOURCES }, async (_, index) => {
    while (!end.signal.aborted) {
      await resumeDispatch(`${name}:${index % RESOURCES}`).catch((thrown: unknown) => {
        if (!(thrown instanceof ExecutionError)) faults.push(String(thrown));
      });
      await sleep(200 + index);
    }
  });
  return {
    progress: async () => {
      const wanted = turns + RESOURCES;
      await until(`${name} acquires locks`, async () => turns >= wanted);
    },
    stop: async () => {
      end.abort();
      for (const connection of connections) connection.disconnect();
      // Commands that wait for a dead node are never answered after the disconnect.
      await Promise.race([Promise.all(workers), sleep(500)]);
      return faults;
    },
  };
}

export function pythonLoad(ports: readonly number[], login?: Login): Load {
  const program = new ManagedProcess({
    command: findProgram("python3-redis") ?? "python3",
    args: ["-B", fileURLToPath(new URL("scaling.py", import.meta.url)), ...ports.map(String)],
    env: environmentWith(login),
  });
  const lines = (): string[] => program.stdout.split("\n").slice(0, -1);
  const turns = (): number => lines().filter((line) => line === "turn").length;
  return {
    progress: async () => {
      const wanted = turns() + RESOURCES;
      await program.until(() => (turns() >= wanted ? true : null));
    },
    stop: async () => {
      await program.end("SIGTERM");
      return [...lines().filter((line) => line !== "turn"), program.stderr].filter(
        (text) => text !== "",
      );
    },
  };
}
