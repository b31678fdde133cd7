/** Builds the TLS settings that CLI commands use to connect to a node, from the same options as the server. */
import type { ConnectionOptions } from "node:tls";
import { isIpv4, type Endpoint } from "../../base/address.ts";
import type { Configuration } from "../../config/configuration.ts";
import {
  certificateProblem,
  readAuthorities,
  readKeyPair,
  TlsFileError,
} from "../../transport/tls-files.ts";
import { policyOptions } from "../../transport/tls-policy.ts";
import { CLIENT_OPTIONS } from "../../transport/tls.ts";
import { UsageError, warn } from "../output/complain.ts";

/** Returns the port to connect to, preferring the TLS port. */
export function askedPort({ port, tlsPort }: Configuration): number {
  return tlsPort > 0 ? tlsPort : port;
}

/**
 * Returns the options for `tls.connect`. Throws a `UsageError` if a file is unusable.
 * The server's certificate is always verified,
 * except when a command reaches a node over loopback by that node's own `tls-port`, as a health check does.
 */
export function clientTls(
  configuration: Configuration,
  endpoints: readonly Endpoint[],
): ConnectionOptions {
  const { tlsPort, tlsFiles, tlsPolicy } = configuration;
  const isOwnNode = tlsPort > 0 && endpoints.every(({ host }) => isLocal(host));
  try {
    const ca = { option: CLIENT_OPTIONS.ca, path: tlsFiles.ca };
    return {
      ...policyOptions(tlsPolicy),
      ...(ca.path === "" ? {} : { ca: readAuthorities(ca) }),
      ...clientCertificate(configuration),
      ...(isOwnNode ? { rejectUnauthorized: false } : {}),
    };
  } catch (thrown) {
    if (!(thrown instanceof TlsFileError)) throw thrown;
    throw new UsageError(thrown.message);
  }
}

/**
 * Loads the TLS client certificate. A certificate that the node would reject is left out, because the node may accept
 * clients without one.
 */
function clientCertificate(configuration: Configuration): ConnectionOptions {
  const { tlsFiles, tlsKeyPassphrase, tlsAuthClients } = configuration;
  if (tlsFiles.cert === "" && tlsFiles.key === "") return {};
  if (tlsFiles.cert === "" || tlsFiles.key === "") {
    warn("no client certificate is presented: give both --tls-cert-file and --tls-key-file");
    return {};
  }
  const { cert, key, leaf } = readKeyPair(
    { option: CLIENT_OPTIONS.cert, path: tlsFiles.cert },
    { option: CLIENT_OPTIONS.key, path: tlsFiles.key, passphrase: tlsKeyPassphrase },
  );
  const problem = certificateProblem(leaf, ["clientAuth"]);
  if (problem === null) return { cert, key };
  if (tlsAuthClients === "yes") {
    warn(`no client certificate is presented: --tls-cert-file ${tlsFiles.cert} ${problem}`);
  }
  return {};
}

function isLocal(host: string): boolean {
  return host === "localhost" || host === "::1" || (isIpv4(host) && host.startsWith("127."));
}
