/** The deployment that `paxlock init` and `paxlock app create` generate: TLS on all links, a tenant and agents. */
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { present } from "../../src/base/assert.ts";
import { AgentProcess } from "../../test/support/agent-process.ts";
import { paxlockCommand } from "../../test/support/paxlock-process.ts";
import { freePort } from "../../test/support/ports.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { peerOptions, paxlockState, type Member, type Servers } from "../faults/systems.ts";
import { outputOf } from "../program-output.ts";

/** `init` needs three hosts. The nodes run on the testbed's addresses instead, so that it can delay their links. */
const HOSTS = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
const IDLE_LISTENERS = ["--sentinel-port", "--cluster-port", "--https-port"];

const fileOf = (member: Member, ...path: string[]): string =>
  join(dirname(member.directory), ...path);
const urlOf = ({ clientPort }: Member): string => `rediss://127.0.0.1:${clientPort}`;

export function generatedDeployment(): Servers {
  const listeners = new Map<Member, string[]>();
  return {
    preferredLeader: 1,
    async prepare(all, directory) {
      await outputOf(
        paxlockCommand(["init", ...HOSTS, "--extra-hosts", "127.0.0.1"], {}, directory),
      );
      for (const member of all) {
        const options: string[] = [];
        for (const name of IDLE_LISTENERS) options.push(name, `${await freePort()}`);
        listeners.set(member, options);
      }
    },
    command: (member, all) =>
      paxlockCommand([
        ...["serve", "--config", fileOf(member, `node-${member.id}`, "node.conf")],
        ...["--dir", member.directory, "--bootstrap", "yes"],
        ...["--bind", "127.0.0.1", "--tls-port", `${member.clientPort}`],
        ...peerOptions(member, all),
        ...present(listeners.get(member), "the member has been prepared"),
      ]),
    callerOf: () => undefined,
    state: (member) => paxlockState(member, callAsAdmin),
    async admitClients(all, directory) {
      const admin = ["--config", "admin/paxlock.conf", "--address", all.map(urlOf).join()];
      await outputOf(paxlockCommand(["app", "create", "shop", ...admin], {}, directory));
      // Three agents that chose their nodes at random would forward a different share of the requests in each run.
      const file = join(directory, "app-shop/agent.conf");
      writeFileSync(
        file,
        readFileSync(file, "utf8").replace("follow-nodes yes", "follow-nodes no"),
      );
      const args = ["--config", file];
      return Promise.all(
        all.map(
          async (member) => new AgentProcess({ nodes: [urlOf(member)], args }, await freePort()),
        ),
      );
    },
  };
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
