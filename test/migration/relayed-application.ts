/** An application as `paxlock app create --relay` generates it, between a Redis and a cluster that both use TLS. */
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ManagedProcess } from "../support/managed-process.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { paxlockCommand, runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "../transport/certificates.ts";
import {
  fileOptions,
  withSourceRedis,
  type SourceOptions,
  type SourceRedis,
} from "./source-redis.ts";

export const APPLICATION = "billing";

export interface RunningAgent {
  readonly process: ManagedProcess;
  readonly port: number;
}

export interface Testbed {
  readonly source: SourceRedis;
  readonly cluster: PaxlockCluster;
  /** The administrator's working directory. */
  readonly cwd: string;
  /** The nodes' URLs, and the file with their CA. */
  readonly addresses: readonly string[];
  readonly ca: string;
  /** Runs a command as the cluster's administrator, and returns its output. It must succeed. */
  readonly paxlock: (...args: readonly string[]) => Promise<string>;
  /** Runs an action of `paxlock migrate` for {@link APPLICATION}. A move does not search for direct clients. */
  readonly migrate: (action: string, ...args: readonly string[]) => Promise<string>;
  /** Starts `paxlock agent` on a free port, and waits until it has a node. It is killed with the testbed. */
  readonly startAgent: (...args: readonly string[]) => Promise<RunningAgent>;
}

export interface TestbedOptions extends SourceOptions {
  /** @default 3 */
  readonly nodes?: number;
  /** Where the nodes keep their data. */
  readonly parent?: string;
}

export async function withTestbed<T>(
  { nodes = 3, parent, ...sourceOptions }: TestbedOptions,
  body: (testbed: Testbed) => Promise<T>,
): Promise<T> {
  return withTemporaryDirectory(async (cwd) => {
    const tls = await (await Authority.create(cwd, "cluster")).sign("node");
    const options = { nodes, parent, tls, args: ["--tls-auth-clients", "no"] };
    return withSourceRedis(sourceOptions, async (source) =>
      withPaxlockCluster(options, async (cluster) => {
        const addresses = cluster.ids.map((id) => `rediss://127.0.0.1:${cluster.clientPort(id)}`);
        const paxlock: Testbed["paxlock"] = async (...args) => {
          const all = [...args, "--address", addresses.join(), "--tls-ca-cert-file", tls.ca];
          const { code, stdout, stderr } = await runPaxlock(all, { cwd, limitMs: 120_000 });
          if (code !== 0) throw new Error(`paxlock ${args.join(" ")}: ${stdout}${stderr}`);
          return stdout;
        };
        const migrate: Testbed["migrate"] = async (action, ...args) =>
          paxlock(
            ...["migrate", action, APPLICATION, source.url, ...fileOptions("source", source.tls)],
            ...["--yes", ...(action === "move" ? ["--watch", "0"] : []), ...args],
          );
        const agents: ManagedProcess[] = [];
        const startAgent: Testbed["startAgent"] = async (...args) => {
          const port = await freePort();
          const all = ["agent", ...args, "--port", String(port)];
          const agent = new ManagedProcess(paxlockCommand(all, { STATE_DIRECTORY: "" }, cwd));
          agents.push(agent);
          await agent.until(() => agent.stdout.includes('"to":'));
          return { process: agent, port };
        };
        try {
          return await body({
            source,
            cluster,
            cwd,
            addresses,
            ca: tls.ca,
            paxlock,
            migrate,
            startAgent,
          });
        } catch (thrown) {
          for (const agent of agents) console.error(agent.describe());
          throw thrown;
        } finally {
          await Promise.all(agents.map(async (agent) => agent.end("SIGKILL")));
        }
      }),
    );
  });
}

/** Creates {@link APPLICATION}, and runs the command that this prints, with `match` as its patterns. */
export async function createRelayed({ paxlock, source }: Testbed, match: string): Promise<void> {
  const relay = ["--relay", source.url, ...fileOptions("relay", source.tls)];
  const printed = await paxlock("app", "create", APPLICATION, ...relay);
  const words = /(?<=^ {2}paxlock )migrate prepare .* --match/m.exec(printed)?.[0].split(" ") ?? [];
  await paxlock(...words, match, "--yes");
}

/** Starts an agent with its own copy of an application's directory. `url` is the generated one, with the agent's port. */
export async function installAgent(
  { cwd, startAgent }: Testbed,
  machine: string,
  application = APPLICATION,
): Promise<RunningAgent & { readonly url: string }> {
  const directory = join(cwd, machine);
  cpSync(join(cwd, `app-${application}`), directory, { recursive: true });
  const agent = await startAgent("--config", join(directory, "agent.conf"));
  const url = readFileSync(join(directory, "url"), "utf8").replace(/\d+\n$/, String(agent.port));
  return { ...agent, url };
}
