/** Asks the kernel for the options of every socket, because Node ignores some that it is given, as in `tls.connect`. */
// runner: same-node (the Node versions differ in the options that they apply)
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { withAgent } from "../support/agent-process.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import { contents, RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";
import { Authority } from "./certificates.ts";

/** Each probe starts a process. */
const until = untilWith({ everyMs: 200, slowestMs: 2_000 });

const SCRIPT = fileURLToPath(new URL("socket-options.py", import.meta.url));

/** The default of `--tcp-keepalive`. The agent leaves the interval to the system. */
const KEEPALIVE_SECONDS = 60;

interface SocketOptions {
  readonly local: number;
  readonly remote: number;
  readonly noDelay: boolean;
  /** 0 without keepalive probes. */
  readonly keepAliveSeconds: number;
}

async function socketsOf(pid: number): Promise<SocketOptions[]> {
  const { stdout } = await promisify(execFile)("python3", [SCRIPT, String(pid)]);
  return JSON.parse(stdout) as SocketOptions[];
}

/**
 * Waits until the process has at least `count` such sockets, and all have the option. A socket that is still in its
 * handshake may not have it yet.
 */
async function untilAllHave(
  pid: number,
  what: string,
  [count, isMeant]: readonly [number, (socket: SocketOptions) => boolean],
  hasOption: (socket: SocketOptions) => boolean = ({ noDelay }) => noDelay,
): Promise<void> {
  let sockets: SocketOptions[] = [];
  await until(
    () => `${what}: ${JSON.stringify(sockets)}`,
    async () => {
      sockets = (await socketsOf(pid)).filter(isMeant);
      return sockets.length >= count && sockets.every(hasOption);
    },
  );
}

suite(
  "transport/socket-options",
  (test) => {
    for (const hasTls of [false, true]) {
      test(`${hasTls ? "with" : "without"} TLS, no socket uses Nagle's algorithm, and clients are probed`, () =>
        withTemporaryDirectory(async (folder) => {
          const files = await (await Authority.create(folder, "ours")).sign("node");
          const { cert, key, ca } = files;
          const peerTls = ["--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", ca];
          const agentTls = [
            "--tls-ca-cert-file",
            ca,
            "--tls-cert-file",
            cert,
            "--tls-key-file",
            key,
          ];
          await withPaxlockCluster(hasTls ? { tls: files, args: peerTls } : {}, async (cluster) => {
            const nodes = cluster.ids.map((id) => cluster.clientPort(id));
            const isProbed = ({ keepAliveSeconds }: SocketOptions): boolean =>
              keepAliveSeconds === KEEPALIVE_SECONDS;
            const isToNode = ({ remote }: SocketOptions): boolean => nodes.includes(remote);
            await withAgent(
              hasTls
                ? { nodes: nodes.map((port) => `rediss://127.0.0.1:${port}`), args: agentTls }
                : { nodes },
              async (agent) => {
                const application = await RespClient.connect({ port: agent.port });
                const addresses = [`127.0.0.1:${nodes[0]}`];
                const client = new ReleasingClient({
                  addresses,
                  ...(hasTls && { tls: contents(files) }),
                });
                try {
                  assert.is(await application.call("SET", "k", "v"), "OK");
                  await client.acquire("job", { ttlMs: 60_000 });

                  for (const [index, id] of cluster.ids.entries()) {
                    const { pid } = cluster.node(id);
                    // Each node has two peer links and a link of the agent.
                    await untilAllHave(pid, `node ${id}`, [3, () => true]);
                    const isClient = ({ local }: SocketOptions): boolean => local === nodes[index];
                    await untilAllHave(pid, `the clients of node ${id}`, [1, isClient], isProbed);
                  }
                  await untilAllHave(agent.pid, "the agent", [4, () => true]);
                  const isApplication = ({ local }: SocketOptions): boolean => local === agent.port;
                  await untilAllHave(
                    agent.pid,
                    "the agent's clients",
                    [1, isApplication],
                    ({ keepAliveSeconds }) => keepAliveSeconds > 0,
                  );
                  await untilAllHave(process.pid, "paxlock/client", [1, isToNode]);
                } finally {
                  application.close();
                  await client.close();
                }
              },
            );
          });
        }));
    }
  },
  { timeoutMs: 120_000, needs: ["python3", "root"] },
);
