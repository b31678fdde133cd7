/** Notices that certificates will make the agent's next connection fail. Its open links would hide that until they close. */
import { X509Certificate } from "node:crypto";
import type { ConnectionOptions, DetailedPeerCertificate, TLSSocket } from "node:tls";
import type { Millis } from "../../base/ids.ts";
import { OLD_CERTIFICATE, UNTRUSTED_NODE } from "../../base/tls-settings.ts";
import { dialNode } from "../../client/connector/sockets.ts";
import type { Validity } from "../../transport/certificate-expiry.ts";
import {
  chainExpiry,
  expiryState,
  firstToExpire,
  isSignedBy,
} from "../../transport/certificate-expiry.ts";

export const TRUST_CHECK_MS: Millis = 30_000;

const HANDSHAKE_MS: Millis = 5_000;

/** The contents of the agent's files. A list is empty if its file is not configured. */
export interface OwnCertificates {
  readonly chain: readonly X509Certificate[];
  readonly authorities: readonly X509Certificate[];
}

export interface TrustProblem {
  /** Follows the words "the agent". */
  readonly text: string;
  readonly remedy: string;
}

/** Makes one handshake. Finds only problems with certificates, because the links report other failures. */
export function trustProblem(
  address: string,
  tls: ConnectionOptions,
  own: OwnCertificates,
): Promise<TrustProblem | null> {
  const socket = dialNode(address, tls) as TLSSocket;
  let nodeChain: readonly X509Certificate[] = [];
  socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
  socket.on("error", () => socket.destroy());
  socket.on("secureConnect", () => {
    nodeChain = chainOf(socket.getPeerCertificate(true));
    socket.destroySoon();
  });
  return new Promise((resolve) => {
    socket.on("close", () => {
      const code: unknown = socket.authorizationError;
      if (typeof code !== "string") return resolve(expiryProblem(own, nodeChain));
      resolve({
        text: `${UNTRUSTED_NODE} ${address} (${code})`,
        remedy: "add its CA to --tls-ca-cert-file before a node restarts",
      });
    });
  });
}

/** A root is its own issuer. */
function chainOf(leaf: DetailedPeerCertificate): X509Certificate[] {
  const chain = new Set<Partial<DetailedPeerCertificate>>([leaf]);
  for (const { issuerCertificate } of chain) if (issuerCertificate) chain.add(issuerCertificate);
  return [...chain].flatMap(({ raw }) => (raw === undefined ? [] : [new X509Certificate(raw)]));
}

/** Only the CAs of the node's chain count, because the file may be a system's bundle with expired roots. */
function expiryProblem(
  { chain, authorities }: OwnCertificates,
  nodeChain: readonly X509Certificate[],
): TrustProblem | null {
  const used = authorities.filter((ca) => nodeChain.some((each) => isSignedBy(each, ca)));
  return (
    (chain.length === 0 ? null : problemOf("tls-cert-file", chainExpiry(chain, authorities))) ??
    (used.length === 0 ? null : problemOf("tls-ca-cert-file", firstToExpire(used, nodeChain)))
  );
}

function problemOf(option: string, validity: Validity): TrustProblem | null {
  if (expiryState(validity, Date.now()) === "valid") return null;
  const end = new Date(validity.validToMs).toISOString();
  return {
    text: `${OLD_CERTIFICATE} --${option} by ${end} ("${validity.subject}")`,
    remedy: "new connections fail from then on",
  };
}
