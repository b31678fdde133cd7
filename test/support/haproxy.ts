/** Runs HAProxy with the configuration that Paxlock ships. */
import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "./managed-process.ts";
import type { PaxlockCluster } from "./paxlock-cluster.ts";
import { freePort } from "./ports.ts";
import { findProgram } from "./programs.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

/** Starts HAProxy, configured through environment variables, and runs `body` with its client port. */
export async function withHaproxy(
  env: Readonly<Record<string, string>>,
  body: (port: number, haproxy: ManagedProcess) => Promise<void>,
  file = fileURLToPath(new URL("../../docker/haproxy.cfg", import.meta.url)),
): Promise<void> {
  await withTemporaryDirectory(async (scratch) => {
    const [port, statsPort] = [await freePort(), await freePort()];
    const statsFile = join(scratch, "stats.cfg");
    await writeFile(statsFile, `global\n  stats socket 127.0.0.1:${statsPort} level user\n`);
    const haproxy = new ManagedProcess({
      command: findProgram("haproxy") ?? "",
      args: ["-db", "-f", statsFile, "-f", file],
      env: { ...process.env, ...env, PAXLOCK_BIND: `127.0.0.1:${port}` },
    });
    try {
      await haproxy.until(async () => (await hasCheckedServers(statsPort)) || null);
      await body(port, haproxy);
    } finally {
      await haproxy.end("SIGTERM");
    }
  });
}

/**
 * True once every server that has an address has passed a check. Until then, one failed check closes a server's
 * connections, and a node that has never been ready fails its check during any election.
 */
async function hasCheckedServers(statsPort: number): Promise<boolean> {
  const socket = connect(statsPort, "127.0.0.1");
  socket.write("show stat\n");
  const lines = (await text(socket).catch(() => "")).split("\n");
  const servers = lines.filter((line) => /^\w+,node\d,/.test(line));
  return servers.length > 0 && servers.every((line) => /,UP,.*L7OK,|,MAINT/.test(line));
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
