/** Runs the cluster of `docs/deployment.md`. Only the addresses and paths differ from the printed configuration. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { Ports } from "../recipes/programs.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";
import { printed } from "./printed.ts";

const IDS = [1, 2, 3];
const until = untilWith({ everyMs: 500 });

interface DeployedCluster {
  readonly cwd: string;
  readonly ports: Ports;
  readonly password: string;
  readonly nodes: readonly ManagedProcess[];
}

async function threePorts(): Promise<number[]> {
  return [await freePort(), await freePort(), await freePort()];
}

async function writeConfigurations(cwd: string): Promise<Ports> {
  const [main, sentinel] = [await threePorts(), await threePorts()];
  const [peer, http] = [await threePorts(), await threePorts()];
  const [configuration = ""] = printed("deployment.md", /^node-id 1\n[^`]+/gm);
  assert.match(configuration, "sentinel-port 26379");
  for (const id of IDS) {
    const text = configuration
      .replace("node-id 1", `node-id ${id}\nport ${main[id - 1]}`)
      .replace(/(\d)=[\d.]+:16379/g, (_, to) => `${to}=127.0.0.1:${peer[Number(to) - 1]}`)
      .replace(/(?<=^sentinel-port )\d+/m, String(sentinel[id - 1]))
      .replace(/(?<=^http-port )\d+/m, String(http[id - 1]))
      .replace(/(?<=^dir ).*/m, join(cwd, `data-${id}`))
      .replaceAll("/etc/paxlock", cwd);
    writeFileSync(join(cwd, `${id}.conf`), text);
  }
  return { main, sentinel };
}

export async function withDeployedCluster(
  body: (cluster: DeployedCluster) => Promise<unknown>,
): Promise<void> {
  await withTemporaryDirectory(async (cwd) => {
    const password = randomBytes(24).toString("hex");
    writeFileSync(join(cwd, "password"), `${password}\n`, { mode: 0o600 });
    const ports = await writeConfigurations(cwd);
    let nodes: ManagedProcess[] = [];
    const start = async (...args: string[]): Promise<void> => {
      nodes = IDS.map(
        (id) =>
          new ManagedProcess(paxlockCommand(["serve", `--config=${id}.conf`, ...args], {}, cwd)),
      );
      for (const node of nodes) await node.until(() => node.stdout.includes('"msg":"ready"'));
      await until(
        "the cluster is well",
        async () => (await runPaxlock(["status", "--config=1.conf"], { cwd })).code === 0,
      );
    };
    try {
      await start("--bootstrap=yes");
      await Promise.all(nodes.map(async (node) => node.end("SIGINT")));
      await start();
      await body({ cwd, ports, password, nodes });
    } finally {
      await Promise.all(nodes.map(async (node) => node.end("SIGKILL")));
    }
  });
}
