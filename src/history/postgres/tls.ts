/** Translates libpq's `ssl…` parameters into the TLS options of Node.js. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import type { ConnectionOptions, PeerCertificate, SecureVersion } from "node:tls";
import { checkServerIdentity, createSecureContext } from "node:tls";
import type { ConnectionParameters } from "./parameters.ts";

/** For each mode, whether the first attempt and any second one use TLS. `no-verify` comes from the `pg` package. */
const ATTEMPTS = new Map([
  ["disable", [false]],
  ["allow", [false, true]],
  ["prefer", [true, false]],
  ["require", [true]],
  ["no-verify", [true]],
  ["verify-ca", [true]],
  ["verify-full", [true]],
]);

const MODE_OF_SSL = new Map([
  ["true", "require"],
  ["no-verify", "no-verify"],
  ["0", "disable"],
  ["false", "disable"],
]);

/** What is checked about the server's certificate. */
export type Verification = "nothing" | "authority" | "authority and host name";

export interface TlsPlan {
  readonly verification: Verification;
  readonly options: ConnectionOptions;
}

/** Returns the effective `sslmode`. An unknown value counts as `verify-full`. */
function modeOf(parameters: ConnectionParameters): string {
  const { sslmode, ssl, sslrootcert, sslnegotiation, requiressl } = parameters;
  if (sslrootcert === "system") return "verify-full";
  if (sslmode !== undefined) return ATTEMPTS.has(sslmode) ? sslmode : "verify-full";
  if (ssl !== undefined) return MODE_OF_SSL.get(ssl) ?? "verify-full";
  if (sslnegotiation === "direct") return "verify-full";
  return requiressl === "1" ? "require" : "prefer";
}

/** Returns whether each attempt to connect to a TCP address uses TLS. */
export function tlsAttempts(parameters: ConnectionParameters): readonly boolean[] {
  if (parameters.sslnegotiation === "direct") return [true];
  return ATTEMPTS.get(modeOf(parameters)) ?? [true];
}

/** Warns about parameters that ask for TLS, but get less verification than their author may expect. */
export function tlsWarnings(parameters: ConnectionParameters): string[] {
  const { sslmode, ssl, sslrootcert, sslcert, sslkey, uselibpqcompat } = parameters;
  if (sslmode !== undefined && !ATTEMPTS.has(sslmode)) {
    return ["sslmode has an unknown value, so verify-full applies"];
  }
  const mode = modeOf(parameters);
  const mentionsTls = (sslmode ?? ssl ?? sslrootcert ?? sslcert ?? sslkey) !== undefined;
  const isExplicit = ["disable", "no-verify", "verify-full"].includes(mode);
  // The `pg` package applies `uselibpqcompat` only to `sslmode`.
  const isIntended = uselibpqcompat === "true" && sslmode !== undefined;
  if (!mentionsTls || isExplicit || isIntended) return [];
  const risk = tlsAttempts(parameters).includes(false)
    ? "permits unencrypted connections"
    : "does not ensure that the certificate belongs to the server";
  return [`sslmode=${mode} ${risk}, as in psql; set sslmode=verify-full on an untrusted network`];
}

/** Reads the certificate files. Unlike libpq, it throws if a file that a parameter names is missing. */
export function planTls(parameters: ConnectionParameters, host: string): TlsPlan {
  const { sslrootcert, sslcert, sslkey, sslcrl, sslcrldir, sslcertmode, home } = parameters;
  const read = (named: string | undefined, usual: string): string | undefined => {
    const file = named ?? join(home, ".postgresql", usual);
    return named !== undefined || existsSync(file) ? readFileSync(file, "utf8") : undefined;
  };
  const mode = modeOf(parameters);
  const usesFile = sslrootcert !== "system" && mode !== "no-verify";
  const ca = usesFile ? read(sslrootcert, "root.crt") : undefined;
  const cert = sslcertmode === "disable" ? undefined : read(sslcert, "postgresql.crt");
  const revocations = [read(sslcrl, "root.crl"), ...revocationsIn(sslcrldir)].join("\n");
  const verification = verificationOf(mode, ca !== undefined);
  const secureContext = createSecureContext({
    // Inside an array, an empty CA file trusts no authority. Passed directly, it would select the
    // public authorities.
    ca: ca === undefined ? undefined : [ca],
    crl: revocations.match(/-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g) ?? undefined,
    cert,
    key: cert === undefined ? undefined : read(sslkey, "postgresql.key"),
    passphrase: parameters.sslpassword,
    minVersion: parameters.ssl_min_protocol_version as SecureVersion | undefined,
    maxVersion: parameters.ssl_max_protocol_version as SecureVersion | undefined,
  });
  const options: ConnectionOptions = {
    secureContext,
    servername: isIP(host) === 0 && parameters.sslsni !== "0" ? host : undefined,
    rejectUnauthorized: verification !== "nothing",
    checkServerIdentity: (_, certificate) =>
      verification === "authority and host name" ? checkHost(host, certificate) : undefined,
  };
  return { verification, options };
}

/**
 * Returns what to verify in the server's certificate. Anyone can get a certificate from a public authority, so a check
 * against public authorities always includes the host name.
 */
function verificationOf(mode: string, hasOwnAuthority: boolean): Verification {
  if (mode === "verify-full") return "authority and host name";
  if (hasOwnAuthority) return "authority";
  return mode === "verify-ca" ? "authority and host name" : "nothing";
}

/** Reads the certificate revocation lists in a directory, under the names that `openssl rehash` gives them. */
function revocationsIn(directory: string | undefined): string[] {
  if (directory === undefined) return [];
  const names = readdirSync(directory).filter((name) => /\.r\d+$/.test(name));
  return names.map((name) => readFileSync(join(directory, name), "utf8"));
}

/**
 * Checks the server's identity. Unlike Node.js, libpq also finds an IP address among a certificate's DNS names and in
 * its common name.
 */
function checkHost(host: string, certificate: PeerCertificate): Error | undefined {
  const names = certificate.subjectaltname?.split(", ") ?? [];
  const listsAddresses = names.some((name) => name.startsWith("IP Address:"));
  const { subject } = certificate as Partial<PeerCertificate>;
  const isNamed = names.includes(`DNS:${host}`) || (!listsAddresses && subject?.CN === host);
  return isIP(host) !== 0 && isNamed ? undefined : checkServerIdentity(host, certificate);
}
