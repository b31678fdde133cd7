/** Explains the TLS errors that commands commonly get when they connect to a node. */

const FAILURES: readonly (readonly [RegExp, string])[] = [
  [
    /self.signed certificate|unable to (verify the first|get (local )?issuer) certificate/,
    "the node's certificate is not trusted; give the issuer with --tls-ca-cert-file",
  ],
  [
    /alert certificate required/,
    "the node requires a client certificate; give --tls-cert-file and --tls-key-file",
  ],
  [/:wrong version number:/, "the port does not speak TLS"],
  [/alert protocol version/, "the node accepts no version of --tls-protocols"],
];

/** Returns the cause and the remedy for an error message of OpenSSL, or null for any other message. */
export function tlsFailure(message: string): string | null {
  return FAILURES.find(([pattern]) => pattern.test(message))?.[1] ?? null;
}
