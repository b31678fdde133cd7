/** Chooses and checks the ports of a `paxlock local` cluster. */
import { createServer } from "node:net";
import type { Configuration } from "../../config/configuration.ts";
import { CommandFailed, warn } from "../output/complain.ts";
import { LOCAL_AGENT_PORT } from "../commands/local.ts";

/** A node's peer port is its client port plus this offset. */
export const PEER_PORT_DISTANCE = 10_000;
const REDIS_PORT = 6379;
const SENTINEL_PORT = 26_379;

/**
 * Returns the first Sentinel port, or 0 for none. A cluster on Redis's standard port also opens Sentinel's standard
 * ports. The user has not asked for them, so a conflict causes only a warning.
 */
export async function firstSentinelPort(
  configuration: Configuration,
  nodes: number,
): Promise<number> {
  const { given, port, bind, sentinelPort, redlockPort, clusterPort, httpPort } = configuration;
  if (given.has("sentinel-port") || port !== REDIS_PORT) return sentinelPort;
  for (let tried = SENTINEL_PORT; tried < SENTINEL_PORT + nodes; tried += 1) {
    const isOwn = [redlockPort, clusterPort, httpPort].some(
      (first) => first <= tried && tried < first + nodes,
    );
    if (isOwn || !(await isAvailable(bind, tried))) {
      warn(
        `port ${tried} is not available, so this cluster has no Sentinel ports; choose others with --sentinel-port`,
      );
      return 0;
    }
  }
  return SENTINEL_PORT;
}

/** Returns the agent's port, or 0 for none. `given` is null without `--agent-port`; a conflict then causes only a warning. */
export async function agentPort(
  configuration: Configuration,
  nodes: number,
  given: number | null,
): Promise<number> {
  const { port, sentinelPort, redlockPort, clusterPort, httpPort } = configuration;
  const tried = given ?? LOCAL_AGENT_PORT;
  if (tried === 0) return 0;
  const isOwn = [
    port,
    port + PEER_PORT_DISTANCE,
    sentinelPort,
    redlockPort,
    clusterPort,
    httpPort,
  ].some((first) => first > 0 && first <= tried && tried < first + nodes);
  if (!isOwn && (await isAvailable(["127.0.0.1"], tried))) return tried;
  if (given !== null)
    throw new CommandFailed(`port ${tried} is not available; choose another --agent-port`);
  warn(
    `port ${tried} is not available, so this cluster has no agent; choose another with --agent-port`,
  );
  return 0;
}

async function isAvailable(bind: readonly string[], port: number): Promise<boolean> {
  for (const address of bind) {
    const code = await listenFailure(address === "*" ? undefined : address.replace(/^-/, ""), port);
    // Other errors concern the address, which is optional or fails for the main port too.
    if (code === "EADDRINUSE" || code === "EACCES") return false;
  }
  return true;
}

/** Returns an error message for the first client or peer port that is in use, or null if all are free. */
export async function takenPort(bound: string, ports: readonly number[]): Promise<string | null> {
  for (const port of ports) {
    for (const [host, tried] of [
      [bound === "*" ? undefined : bound, port],
      ["127.0.0.1", port + PEER_PORT_DISTANCE],
    ] as const) {
      const code = await listenFailure(host, tried);
      if (code === null) continue;
      const all = `${ports.join(", ")}, and each of these plus ${PEER_PORT_DISTANCE}`;
      return code === "EADDRINUSE"
        ? `port ${tried} is in use by another process; stop that process or choose another --port ` +
            `(this cluster uses ${all})`
        : `cannot listen on port ${tried} of ${host ?? "this machine"} (${code}); choose another --port or --bind`;
    }
  }
  return null;
}

function listenFailure(host: string | undefined, port: number): Promise<string | null> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once("error", (error: NodeJS.ErrnoException) => {
      resolve(error.code ?? error.message);
    });
    server.listen({ port, ...(host === undefined ? {} : { host }) }, () => {
      server.close(() => {
        resolve(null);
      });
    });
  });
}
