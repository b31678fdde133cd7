/** The TLS settings that `config` produces and `transport` uses. */

/** Applies to every TLS connection of a node: clients, HTTPS and peers. */
export interface TlsPolicy {
  /** `TLSv1.2`, `TLSv1.3` or both, with a space between them. Empty: both. */
  readonly protocols: string;
  /** OpenSSL cipher list for TLS 1.2. Empty: Node's default. */
  readonly ciphers: string;
  /** Cipher suites for TLS 1.3, with colons between them. Empty: Node's default. */
  readonly ciphersuites: string;
  readonly preferServerCiphers: boolean;
  /** 0: sessions are not resumed. */
  readonly sessionTimeoutSeconds: number;
  /** Absolute path. Empty: OpenSSL chooses the parameters. */
  readonly dhParamsFile: string;
}

/** The absolute paths of PEM files. A path is empty if its option was not given. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** The trusted certificate authorities. Empty: Node's built-in list. */
  readonly ca: string;
}

/** The option that names each kind of certificate. */
export const CERTIFICATE_OPTIONS = {
  client: "tls-cert-file",
  "client-ca": "tls-ca-cert-file",
  peer: "peer-tls-cert",
  "peer-ca": "peer-tls-ca",
} as const;

/** The start of the problem that an agent reports if its next connection to a node would fail. */
export const UNTRUSTED_NODE = "does not trust the current certificate of";

/** The start of the problem that an agent reports if a certificate in its own files is expiring or has expired. */
export const OLD_CERTIFICATE = "needs a renewed certificate in";

export const CERTIFICATE_STATES = ["valid", "expiring", "expired"] as const;

/** The certificate that expires first among those that a node has loaded from one file. */
export interface CertificateStatus {
  readonly kind: keyof typeof CERTIFICATE_OPTIONS;
  readonly subject: string;
  /** Unix time. */
  readonly validFromMs: number;
  readonly validToMs: number;
  /** 0 once it has expired. */
  readonly remainingMs: number;
  /** By the node's clock. `expiring`: less than 14 days and less than a quarter of the lifetime are left. */
  readonly state: (typeof CERTIFICATE_STATES)[number];
}
