/** Checks the certificate that the connecting side of a TLS connection has presented. */
import type { TLSSocket } from "node:tls";

/** The result of {@link callerCertificateError} for a caller that has presented no certificate. */
export const NO_CERTIFICATE = "NO_CERTIFICATE";

/**
 * Returns null if the caller has a valid certificate, otherwise {@link NO_CERTIFICATE} or OpenSSL's error code.
 *
 * `socket.authorized` alone is not enough, because a resumed session skips verification. Node reports a resumed
 * TLS 1.3 session without a certificate as authorized, and a session can outlive its certificate.
 */
export function callerCertificateError(socket: TLSSocket): string | null {
  const certificate = socket.getPeerCertificate() as { readonly valid_to?: string } | null;
  if (certificate?.valid_to === undefined) return NO_CERTIFICATE;
  if (!socket.authorized) return String(socket.authorizationError);
  return Date.parse(certificate.valid_to) < Date.now() ? "CERT_HAS_EXPIRED" : null;
}

/** The remedy for an error of {@link callerCertificateError} on the peer port. */
export function peerCertificateRemedy(code: string): string {
  switch (code) {
    case NO_CERTIFICATE:
      return "give the caller --peer-tls-cert and --peer-tls-key";
    case "INVALID_PURPOSE":
      return "the certificate or its issuer does not allow client authentication, so issue one with extendedKeyUsage=serverAuth,clientAuth";
    case "CERT_HAS_EXPIRED":
    case "CERT_NOT_YET_VALID":
      return "the certificate or its issuer is not valid now, so renew it or correct the clock";
    default:
      return "have it signed by a CA in that node's --peer-tls-ca";
  }
}
