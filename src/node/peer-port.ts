/** The peer protocol has no password, so protected mode must keep everyone but the nodes away from the peer port. */
import { lookup } from "node:dns/promises";
import { formatEndpoint, isLoopback } from "../base/address.ts";
import type { Configuration } from "../config/configuration.ts";
import { loadPeerTls, type ClientTls } from "../transport/tls.ts";
import { StartError } from "./start-error.ts";

const CERTIFICATE = /(?<=-----BEGIN CERTIFICATE-----)[^-]+/g;

/** Rejects with a {@link StartError} if other machines or the clients could act as nodes. */
export async function checkPeerPort(
  configuration: Configuration,
  clientTls: ClientTls | null,
): Promise<void> {
  const { protectedMode, peerBind, peerTls } = configuration;
  if (!protectedMode || peerBind === null) return;
  if (peerTls === null && !(await isLocal(peerBind.host))) {
    throw new StartError(
      "bad-option",
      `the peer port ${formatEndpoint(peerBind)} has no TLS and is not on a loopback address, so anyone who can reach it could read and change every lock. Give all nodes --peer-tls-cert, --peer-tls-key and --peer-tls-ca. If only nodes can reach that port, --protected-mode no allows it`,
    );
  }
  if (clientTls !== null && trustsClients(configuration, clientTls)) {
    throw new StartError(
      "bad-option",
      "--tls-ca-cert-file and --peer-tls-ca share a CA, so a client could use its certificate to act as a node, without the password. Sign the clients' certificates with another CA. If only nodes can reach the peer port, --protected-mode no allows it",
    );
  }
}

async function isLocal(host: string): Promise<boolean> {
  if (host === "*") return false;
  const found = await lookup(host).catch(() => null);
  return found !== null && isLoopback(found.address);
}

/** Without a password, a client's certificate already grants everything. */
function trustsClients(configuration: Configuration, { identity, warn }: ClientTls): boolean {
  const { password, peerTls, tlsPort, tlsAuthClients, httpsPort, httpsAuthClients } = configuration;
  const asksForCertificates =
    (tlsPort > 0 && tlsAuthClients !== "no") || (httpsPort > 0 && httpsAuthClients !== "no");
  const peers = password === "" || peerTls === null ? null : loadPeerTls(peerTls);
  if (!asksForCertificates || peers?.ok !== true) return false;
  const ofPeers = authorities(peers.tls.current(warn).ca);
  return authorities(identity.current(warn).ca).some((each) => ofPeers.includes(each));
}

function authorities(pem = ""): string[] {
  return (pem.match(CERTIFICATE) ?? []).map((body) => body.replace(/\s/g, ""));
}
