/** Finds the certificate that expires first in a chain or in a file of certificate authorities. */
import { X509Certificate } from "node:crypto";
import type { CertificateStatus } from "../base/tls-settings.ts";
import { pemBlocks } from "./tls-files.ts";

const EXPIRING_MS_MAX = 14 * 24 * 3_600_000;

/** Tools that renew short-lived certificates do so with about a third of the lifetime left. */
const EXPIRING_SHARE = 1 / 4;

export type Validity = Omit<CertificateStatus, "kind" | "remainingMs" | "state">;

/**
 * `pem` holds at least one valid certificate. One that has a successor with the same subject is ignored, because a
 * file keeps both while an authority is being renewed.
 */
export function firstToExpire(pem: string): Validity {
  const all = pemBlocks(pem).map((block): Validity => {
    const { subject = "", validFrom, validTo } = new X509Certificate(block.pem);
    return {
      subject: subject.replaceAll("\n", ", ").replace(/[^ -~]/gu, "?"),
      validFromMs: Date.parse(validFrom),
      validToMs: Date.parse(validTo),
    };
  });
  const newest = new Map<string, Validity>();
  for (const each of all.sort((a, b) => a.validToMs - b.validToMs)) newest.set(each.subject, each);
  return [...newest.values()].reduce((a, b) => (b.validToMs < a.validToMs ? b : a));
}

export function expiryState(
  { validFromMs, validToMs }: Validity,
  nowMs: number,
): CertificateStatus["state"] {
  if (validToMs < nowMs) return "expired";
  const warningMs = Math.min(EXPIRING_MS_MAX, (validToMs - validFromMs) * EXPIRING_SHARE);
  return validToMs - nowMs < warningMs ? "expiring" : "valid";
}
