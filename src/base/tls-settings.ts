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
