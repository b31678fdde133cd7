/** Detects a node that has a certificate for its clients, but still accepts their passwords without TLS. */
import type { Configuration } from "../config/configuration.ts";

/** Returns a warning that names each plaintext port and its remedy, or null. */
export function plaintextWarning(configuration: Configuration): string | null {
  const { tlsFiles, port, tlsPort, tlsCluster, httpPort } = configuration;
  if (tlsFiles.cert === "") return null;
  const open: string[] = [];
  if (port > 0) open.push(`port ${port} (set ${tlsPort === 0 ? "tls-port and " : ""}port 0)`);
  else if (tlsPort === 0) open.push("a random port (set tls-port, or port 0 means any free port)");
  for (const kind of ["redlock", "sentinel", "cluster"] as const) {
    const number = configuration[`${kind}Port`];
    if (number > 0 && !tlsCluster) open.push(`${kind}-port ${number} (set tls-cluster yes)`);
  }
  if (httpPort > 0) open.push(`http-port ${httpPort} (use only https-port)`);
  if (open.length === 0) return null;
  return `tls-cert-file is set, but passwords and commands are not encrypted on these plaintext ports: ${open.join(", ")}`;
}
