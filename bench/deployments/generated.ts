/** The deployment that `paxlock init` and `paxlock app create` generate: TLS on all links, a tenant and agents. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import { AgentProcess } from "../../test/support/agent-process.ts";
import { paxlockCommand } from "../../test/support/paxlock-process.ts";
import { freePort } from "../../test/support/ports.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import {
  LOOPBACK,
  paxlockState,
  peerOptions,
  type Member,
  type Servers,
} from "../faults/systems.ts";
import { outputOf } from "../program-output.ts";

const IDLE_LISTENERS = ["--sentinel-port", "--cluster-port", "--https-port"];

/** An agent measures the distances of its nodes in its first second. */
const CHOOSING_MS = 1_500;
const STARTS_MAX = 40;

const fileOf = (member: Member, ...path: string[]): string =>
  join(dirname(member.directory), ...path);
const urlOf = ({ host, clientPort }: Member): string => `rediss://${host}:${clientPort}`;

/**
 * Agents on separate hosts choose their nodes. On one host, all nodes are equally near, and a free choice would forward
 * a different share of the requests in each run. Each agent is therefore pinned to one node, unless `alwaysChoose` is set.
 * `placement` names the node that each agent must choose at first, and keeps it free to switch.
 * `root` selects the build of another commit. `tenants` names the tenant of each agent, and may add further agents.
 */
export function generatedDeployment({
  alwaysChoose = false,
  placement,
  root,
  tenants = ["shop", "shop", "shop"],
}: {
  readonly alwaysChoose?: boolean;
  readonly placement?: readonly number[];
  readonly root?: URL;
  readonly tenants?: readonly string[];
} = {}): Servers {
  const paxlock = (args: readonly string[], cwd?: string) => paxlockCommand(args, {}, cwd, root);
  const listeners = new Map<Member, string[]>();
  return {
    preferredLeader: 1,
    async prepare(all, directory) {
      // `init` needs three different hosts. The options of `command` replace the addresses that it writes.
      const hosts = all.map(({ host, id }) => (host === LOOPBACK ? `127.0.0.${id}` : host));
      await outputOf(paxlock(["init", ...hosts, "--extra-hosts", LOOPBACK], directory));
      for (const member of all) {
        const options: string[] = [];
        for (const name of IDLE_LISTENERS) options.push(name, `${await freePort()}`);
        listeners.set(member, options);
      }
    },
    command: (member, all) =>
      paxlock([
        ...["serve", "--config", fileOf(member, `node-${member.id}`, "node.conf")],
        ...["--dir", member.directory, "--bootstrap", "yes"],
        ...["--bind", [...new Set([LOOPBACK, member.host])].join(), "--announce-host", member.host],
        ...["--tls-port", `${member.clientPort}`, ...peerOptions(member, all)],
        ...present(listeners.get(member), "the member has been prepared"),
      ]),
    callerOf: () => undefined,
    state: (member) => paxlockState(member, callAsAdmin),
    async admitClients(all, directory, onHostOf) {
      const admin = ["--config", "admin/paxlock.conf", "--address", all.map(urlOf).join()];
      for (const tenant of new Set(tenants)) {
        const create = paxlock(["app", "create", tenant, ...admin], directory);
        await outputOf(onHostOf(present(all[0], "there is a member"), create));
      }
      const agents: Promise<AgentProcess>[] = [];
      for (const [index, tenant] of tenants.entries()) {
        const member = present(all[index % all.length], "there is a member");
        // An agent stores its state in the directory of its configuration.
        const file = join(directory, `agent-${index + 1}`, "agent.conf");
        cpSync(join(directory, `app-${tenant}`), dirname(file), { recursive: true });
        const chooses = alwaysChoose || placement !== undefined || member.host !== LOOPBACK;
        if (!chooses)
          writeFileSync(
            file,
            readFileSync(file, "utf8").replace("follow-nodes yes", "follow-nodes no"),
          );
        // The benchmark's clients have no login, so the agent logs in for them, as a sidecar does.
        const login = ["--user", tenant, "--requirepass-file", join(dirname(file), "password")];
        const args = ["--config", file, ...login];
        const options = {
          nodes: (chooses ? all : [member]).map(urlOf),
          args,
          ...(root && { root }),
        };
        const start = async (): Promise<AgentProcess> =>
          new AgentProcess(options, await freePort(), (launch) => onHostOf(member, launch));
        const wanted = all.find(({ id }) => id === placement?.[index]);
        agents.push(wanted === undefined ? start() : startAt(wanted, start));
      }
      return Promise.all(agents);
    },
  };
}

/** An agent draws its order of equally near nodes when it starts, so it is restarted until it prefers `member`. */
async function startAt(member: Member, start: () => Promise<AgentProcess>): Promise<AgentProcess> {
  for (let attempt = 0; attempt < STARTS_MAX; attempt += 1) {
    const agent = await start();
    await agent.until(() => agent.nodePort);
    await sleep(CHOOSING_MS);
    if (agent.nodePort === member.clientPort) return agent;
    await agent.end("SIGTERM");
  }
  throw new Error(`no agent has chosen node ${member.id}`);
}

async function callAsAdmin(member: Member, ...words: readonly string[]) {
  const file = (name: string): string => fileOf(member, `node-${member.id}`, name);
  const tls = { cert: file("node.pem"), key: file("node.key"), ca: file("ca.pem") };
  const client = await RespClient.connect({ port: member.clientPort, tls });
  try {
    await client.call("AUTH", readFileSync(file("password"), "utf8").trim());
    return await client.call(...words);
  } finally {
    client.close();
  }
}
