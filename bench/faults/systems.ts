/** How the fault benchmark starts, loads and observes each system. Both have their default settings. */
import { readStatus } from "../../src/admin/status.ts";
import { viewCluster } from "../../src/commands/paxos/cluster-view.ts";
import type { AgentProcess } from "../../test/support/agent-process.ts";
import type { SpawnOptions } from "../../test/support/managed-process.ts";
import { paxlockCommand } from "../../test/support/paxlock-process.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { etcdProgram } from "../go-programs.ts";
import type { OpenClient } from "../peers/clients/contract.ts";
import { openEtcdTransaction } from "../peers/clients/etcd.ts";
import { openRedisScript } from "../peers/clients/redis.ts";

const ASK_LIMIT_MS = 1_000;

export const LOOPBACK = "127.0.0.1";

export interface Member {
  readonly id: number;
  readonly directory: string;
  /** The address at which other hosts reach the member. The benchmark itself always uses the loopback address. */
  readonly host: string;
  readonly clientPort: number;
  readonly peerPort: number;
  /** The port through which the peers reach `peerPort`. */
  readonly proxyPort: number;
}

export interface MemberState {
  readonly leads: boolean;
  /** Identifies the leader that the member knows, and its term. Null without one. */
  readonly leader: string | null;
  readonly appliedIndex: number;
}

/** The part of a system that a testbed needs to start its servers and find their leader. */
export interface Servers {
  /** The ID of the member that takes over from the winner of the first election, a few seconds later. */
  readonly preferredLeader?: number;
  /** Writes the files that the servers need. `directory` is the parent of their data directories. */
  prepare?(all: readonly Member[], directory: string): void | Promise<void>;
  /** Creates the clients' login once there is a leader. Returns no agents, or a new one for each member. */
  admitClients?(
    all: readonly Member[],
    directory: string,
    onHostOf: (member: Member, launch: SpawnOptions) => SpawnOptions,
  ): Promise<readonly AgentProcess[]>;
  /** The port that `state` uses, if that is not the client port. */
  statePort?(member: Member): number;
  command(member: Member, all: readonly Member[]): SpawnOptions;
  /** Identifies the member that opened a peer connection, unless it uses Paxlock's handshake. */
  callerOf?(firstBytes: Buffer, all: readonly Member[]): number | undefined;
  state(member: Member): Promise<Pick<MemberState, "leads" | "leader"> | null>;
}

export interface System extends Servers {
  readonly name: "Paxlock" | "etcd";
  readonly openClient: OpenClient;
  state(member: Member): Promise<MemberState | null>;
  store(member: Member, key: string, value: string): Promise<unknown>;
  /** The problems and warnings of the system's status command, if it has any. */
  findings?(asked: Member, all: readonly Member[]): Promise<readonly string[]>;
}

async function call({ clientPort: port }: Member, ...words: readonly string[]) {
  const client = await RespClient.connect({ port, timeoutMs: ASK_LIMIT_MS });
  return client.call(...words).finally(() => client.close());
}

const statusOf = (asked: Member, { id } = asked, send = call) =>
  send(asked, "PAXOS.STATUS", `${id}`).then(readStatus, () => null);

export function peerOptions({ host, peerPort }: Member, all: readonly Member[]): string[] {
  const peers = all.map((peer) => `${peer.id}=${peer.host}:${peer.proxyPort}`);
  return ["--peer-bind", `${host}:${peerPort}`, "--peers", peers.join()];
}

/** `root` selects the build of another commit. */
export function paxlockServer(member: Member, all: readonly Member[], root?: URL): SpawnOptions {
  const { id, directory, clientPort } = member;
  const args = ["serve", "--node-id", `${id}`, "--dir", directory, "--port", `${clientPort}`];
  return paxlockCommand(
    [...args, "--bootstrap", "yes", "--protected-mode", "no", ...peerOptions(member, all)],
    {},
    undefined,
    root,
  );
}

export async function paxlockState(member: Member, send = call): Promise<MemberState | null> {
  const group = (await statusOf(member, member, send))?.groups[0];
  if (group === undefined) return null;
  const { leader, ballot, appliedIndex } = group;
  return {
    leads: leader === member.id,
    leader: leader ? `${leader} ${ballot}` : null,
    appliedIndex,
  };
}

export const PAXLOCK: System = {
  name: "Paxlock",
  preferredLeader: 1,
  openClient: openRedisScript,
  command: paxlockServer,
  state: paxlockState,
  store: (member, key, value) => call(member, "SET", key, value),
  async findings(asked, all) {
    const replies = await Promise.all(all.map((member) => statusOf(asked, member)));
    const statuses = replies.filter((status) => status !== null);
    const own = statuses.find(({ node }) => node === asked.id);
    if (own === undefined) return [];
    const { problems, warnings } = viewCluster(own, statuses);
    return [...problems, ...warnings];
  },
};

const urlOf = (port: number): string => `http://127.0.0.1:${port}`;

async function post<T>({ clientPort }: Member, path: string, body: object): Promise<T> {
  const response = await fetch(`${urlOf(clientPort)}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(ASK_LIMIT_MS),
  });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as T;
}

interface EtcdStatus {
  readonly header: { readonly member_id: string };
  readonly leader?: string;
  readonly raftTerm: string;
  readonly raftAppliedIndex: string;
}

export function etcdServer(
  { id, directory, host, clientPort, peerPort, proxyPort }: Member,
  all: readonly Member[],
  scheme = "http",
): SpawnOptions {
  const url = (port: number, at = LOOPBACK): string => `${scheme}://${at}:${port}`;
  return {
    command: etcdProgram(),
    args: [
      ...["--name", `${id}`, "--data-dir", directory, "--logger", "zap", "--log-level", "error"],
      ...["--listen-client-urls", url(clientPort), "--advertise-client-urls", url(clientPort)],
      ...[
        "--listen-peer-urls",
        url(peerPort, host),
        "--initial-advertise-peer-urls",
        url(proxyPort, host),
      ],
      ...[
        "--initial-cluster",
        all.map((peer) => `${peer.id}=${url(peer.proxyPort, peer.host)}`).join(),
      ],
    ],
  };
}

export const ETCD: System = {
  name: "etcd",
  openClient: openEtcdTransaction,
  command: etcdServer,
  callerOf(firstBytes, all) {
    const url = /^x-peerurls: (\S+)/im.exec(firstBytes.toString("latin1"))?.[1];
    return all.find(({ proxyPort }) => urlOf(proxyPort) === url)?.id;
  },
  async state(member) {
    const status = await post<EtcdStatus>(member, "maintenance/status", {}).catch(() => null);
    if (status === null) return null;
    const { header, leader, raftTerm, raftAppliedIndex } = status;
    return {
      leads: leader === header.member_id,
      leader: leader ? `${leader} ${raftTerm}` : null,
      appliedIndex: Number(raftAppliedIndex),
    };
  },
  store: (member, key, value) => post(member, "kv/put", { key: btoa(key), value: btoa(value) }),
};
