/** Finds the certificate that expires first in a chain or in a file of certificate authorities. */
import { X509Certificate } from "node:crypto";
import type { CertificateStatus } from "../base/tls-settings.ts";
import { pemBlocks } from "./tls-files.ts";

const EXPIRING_MS_MAX = 14 * 24 * 3_600_000;

/** Tools that renew short-lived certificates do so with about a third of the lifetime left. */
const EXPIRING_SHARE = 1 / 4;

export type Validity = Omit<CertificateStatus, "kind" | "remainingMs" | "state">;

export function parseCertificates(pem: string): X509Certificate[] {
  return pemBlocks(pem).map((block) => new X509Certificate(block.pem));
}

/**
 * `chain` starts with the certificate that its owner presents, which counts even if the file has a later one.
 * `authorities` may have signed the others.
 */
export function chainExpiry(
  chain: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
): Validity {
  const issuers = chain.slice(1).filter(({ ca }) => ca);
  return earliest([...chain.slice(0, 1), ...withoutRenewed(issuers, authorities, chain)]);
}

/** `authorities` has at least one certificate. `chain` is a known chain that they may have issued. */
export function firstToExpire(
  authorities: readonly X509Certificate[],
  chain: readonly X509Certificate[],
): Validity {
  return earliest(withoutRenewed(authorities, [], chain));
}

/**
 * Omits each certificate that a later one replaces without a gap. That takes the same subject, key and signer, because
 * a new key verifies nothing that the old one has signed, and another signer may not be trusted. Even that is not enough
 * if a certificate of `chain` names its issuer's serial number.
 */
function withoutRenewed(
  all: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  chain: readonly X509Certificate[],
): X509Certificate[] {
  const signers = [...all, ...authorities];
  const renews = (next: X509Certificate, old: X509Certificate): boolean =>
    next.subject === old.subject &&
    Date.parse(next.validFrom) <= Date.parse(old.validTo) &&
    Date.parse(next.validTo) > Date.parse(old.validTo) &&
    signers.some((signer) => isSignedBy(old, signer) && isSignedBy(next, signer)) &&
    next.publicKey.equals(old.publicKey) &&
    chain.every(
      (each) => each.subject === old.subject || !each.checkIssued(old) || each.checkIssued(next),
    );
  return all.filter((old) => !all.some((next) => renews(next, old)));
}

export function isSignedBy(certificate: X509Certificate, signer: X509Certificate): boolean {
  try {
    return certificate.issuer === signer.subject && certificate.verify(signer.publicKey);
  } catch {
    // A bundle may contain a type of key that OpenSSL cannot load.
    return false;
  }
}

function earliest(certificates: readonly X509Certificate[]): Validity {
  return certificates
    .map(({ subject = "", validFrom, validTo }) => ({
      subject: subject.replaceAll("\n", ", ").replace(/[^ -~]/gu, "?"),
      validFromMs: Date.parse(validFrom),
      validToMs: Date.parse(validTo),
    }))
    .reduce((a, b) => (b.validToMs < a.validToMs ? b : a));
}

export function expiryState(
  { validFromMs, validToMs }: Validity,
  nowMs: number,
): CertificateStatus["state"] {
  if (validToMs < nowMs) return "expired";
  const warningMs = Math.min(EXPIRING_MS_MAX, (validToMs - validFromMs) * EXPIRING_SHARE);
  return validToMs - nowMs < warningMs ? "expiring" : "valid";
}
