/** Provides the programs of the deployments benchmark. */
import { freePortRange } from "../../test/support/ports.ts";
import { earlierBuild } from "../earlier-build.ts";
import { ETCD, PAXLOCK, paxlockServer, type Member, type Servers } from "../faults/systems.ts";
import { etcdVersion } from "../go-programs.ts";
import { paxlockService } from "../peers/servers/paxlock.ts";
import {
  askMode,
  configureZookeeper,
  zookeeperCommand,
  zookeeperService,
} from "../peers/servers/zookeeper.ts";
import { generatedDeployment } from "./generated.ts";
import type { Load, SystemName } from "./plan.ts";
import { secureEtcd } from "./secure-etcd.ts";

export interface Subject extends Servers {
  readonly name: string;
  /** Selects the load generator's client. */
  readonly client: "paxlock" | "etcd" | "zookeeper";
  readonly title: string;
  /** @default simple and queued */
  readonly locks?: readonly Load["lock"][];
  /** The load generator's flags for TLS and a login. */
  loginFlags?(member: Member): string[];
}

export function takesLock({ locks = ["simple", "queued"] }: Subject, lock: Load["lock"]): boolean {
  return locks.includes(lock);
}

export async function prepareSubject(name: SystemName): Promise<Subject> {
  switch (name) {
    case "paxlock":
      return { ...PAXLOCK, name, client: name, title: paxlockService().title() };
    case "etcd":
      return {
        ...ETCD,
        name,
        client: name,
        title: `three etcd ${etcdVersion()}`,
      };
    case "paxlock-deployed":
      return {
        ...generatedDeployment(),
        name,
        client: "paxlock",
        title: `${paxlockService().title()} with TLS, a tenant and agents`,
        locks: ["simple", "Redisson"],
      };
    case "etcd-tls":
      return {
        ...(await secureEtcd()),
        name,
        client: "etcd",
        title: `three etcd ${etcdVersion()} with TLS and a login`,
        locks: ["simple", "Redisson"],
      };
    case "zookeeper":
      return prepareZookeeper();
  }
}

export async function prepareCommit(revision: string): Promise<Subject> {
  const { name, root } = await earlierBuild(revision);
  return {
    ...PAXLOCK,
    name,
    client: "paxlock",
    title: `three Paxlock of commit ${name}`,
    command: (member, all) => paxlockServer(member, all, root),
  };
}

async function prepareZookeeper(): Promise<Subject> {
  const { missing, title } = zookeeperService();
  if (missing().length > 0) {
    throw new Error(
      `run apt-get install ${missing().join(" ")}, or leave out ZooKeeper with --system`,
    );
  }
  const firstElectionPort = await freePortRange(3, 100);
  return {
    name: "zookeeper",
    client: "zookeeper",
    title: title(),
    command(member, all) {
      // A server listens on the address in its own entry, and reaches the others through their proxies.
      const ports = all.map((peer, index) => ({
        host: peer.host,
        client: peer.clientPort,
        quorum: peer === member ? peer.peerPort : peer.proxyPort,
        election: firstElectionPort + index,
      }));
      configureZookeeper(member.directory, all.indexOf(member), ports);
      return zookeeperCommand(member.directory);
    },
    callerOf: () => undefined,
    async state({ clientPort }) {
      // A server does not name its leader, but reports a mode only while it has one.
      const mode = await askMode(clientPort);
      return mode === null ? null : { leads: mode === "leader", leader: "elected" };
    },
  };
}
