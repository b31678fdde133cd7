/** Runs HAProxy with the configuration that Paxlock ships. */
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "./managed-process.ts";
import type { PaxlockCluster } from "./paxlock-cluster.ts";
import { freePort } from "./ports.ts";
import { findProgram } from "./programs.ts";
import { RespClient } from "./resp-client.ts";

/** Starts HAProxy, configured through environment variables, and runs `body` with its client port. */
export async function withHaproxy(
  env: Readonly<Record<string, string>>,
  body: (port: number, haproxy: ManagedProcess) => Promise<void>,
  file = fileURLToPath(new URL("../../docker/haproxy.cfg", import.meta.url)),
): Promise<void> {
  const port = await freePort();
  const haproxy = new ManagedProcess({
    command: findProgram("haproxy") ?? "",
    args: ["-db", "-f", file],
    env: { ...process.env, ...env, PAXLOCK_BIND: `127.0.0.1:${port}` },
  });
  try {
    await haproxy.until(async () => {
      const client = await RespClient.connect({ port }).catch(() => null);
      client?.close();
      return client;
    });
    await body(port, haproxy);
  } finally {
    await haproxy.end("SIGTERM");
  }
}

/** Returns the environment variables that give HAProxy the nodes' addresses. */
export function haproxyVariables(cluster: PaxlockCluster): Readonly<Record<string, string>> {
  return Object.fromEntries(
    cluster.ids.flatMap((id) => [
      [`PAXLOCK_NODE${id}`, `127.0.0.1:${cluster.clientPort(id)}`],
      [`PAXLOCK_HTTP${id}`, String(cluster.doorPort(id, "http"))],
    ]),
  );
}
