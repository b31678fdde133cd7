/** Three etcd members with TLS on all links and a login, and the same kind of certificate as Paxlock has. */
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { Etcd3 } from "etcd3";
import { newAuthority, newNodeIdentity } from "../../src/cli/init/certificates.ts";
import { freePort } from "../../test/support/ports.ts";
import { etcdServer, LOOPBACK, type Member, type Servers } from "../faults/systems.ts";
import { HOST_ADDRESSES } from "./hosts.ts";

/** For any other user, each write checks the permissions of all keys that share its lease. */
const USER = "root";
const CALL_LIMIT_MS = 30_000;

const fileOf = (member: Member, name: string): string => join(dirname(member.directory), name);

export async function secureEtcd(): Promise<Servers & { loginFlags(member: Member): string[] }> {
  const authority = await newAuthority();
  const identity = await newNodeIdentity(authority, "etcd", [
    LOOPBACK,
    "localhost",
    ...HOST_ADDRESSES,
  ]);
  const password = randomUUID();
  const httpPorts = [await freePort(), await freePort(), await freePort()];
  const statePort = ({ id }: Member): number => httpPorts[id - 1] ?? NaN;
  const httpUrl = (member: Member): string => `http://${LOOPBACK}:${statePort(member)}`;
  return {
    statePort,
    prepare(_, directory) {
      writeFileSync(join(directory, "ca.pem"), authority.certificate);
      writeFileSync(join(directory, "node.pem"), identity.certificate);
      writeFileSync(join(directory, "node.key"), identity.key, { mode: 0o600 });
    },
    command(member, all) {
      const { command, args } = etcdServer(member, all, "https");
      const [certificate, key] = [fileOf(member, "node.pem"), fileOf(member, "node.key")];
      const secure = [
        ...["--cert-file", certificate, "--key-file", key],
        ...["--peer-cert-file", certificate, "--peer-key-file", key],
        ...["--peer-client-cert-auth", "--peer-trusted-ca-file", fileOf(member, "ca.pem")],
        // On a TLS port that also serves HTTP, gRPC passes through Go's slower HTTP/2 server.
        ...["--listen-client-http-urls", httpUrl(member)],
      ];
      return { command, args: [...args, ...secure] };
    },
    callerOf: () => undefined,
    async state(member) {
      const metrics = await fetch(`${httpUrl(member)}/metrics`, {
        signal: AbortSignal.timeout(1_000),
      })
        .then(async (response) => response.text())
        .catch(() => "");
      if (!/^etcd_server_has_leader 1$/m.test(metrics)) return null;
      return { leads: /^etcd_server_is_leader 1$/m.test(metrics), leader: "elected" };
    },
    async admitClients(all) {
      const etcd = new Etcd3({
        hosts: all.map(({ clientPort }) => `https://${LOOPBACK}:${clientPort}`),
        // The address needs no DNS query, and TLS needs a name.
        grpcOptions: { "grpc.ssl_target_name_override": "localhost" },
        credentials: { rootCertificate: Buffer.from(authority.certificate) },
        defaultCallOptions: () => ({ deadline: Date.now() + CALL_LIMIT_MS }),
      });
      try {
        await etcd.role("root").create();
        await (await etcd.user(USER).create(password)).addRole("root");
        await etcd.auth.authEnable();
      } finally {
        etcd.close();
      }
      return [];
    },
    loginFlags: (member) => [
      `-ca=${fileOf(member, "ca.pem")}`,
      `-user=${USER}`,
      `-password=${password}`,
    ],
  };
}
