/** Translates the Redis options for TLS versions, ciphers and sessions into options of Node's TLS. */
import { constants } from "node:crypto";
import { DEFAULT_CIPHERS, type SecureContextOptions } from "node:tls";
import type { TlsPolicy } from "../base/tls-settings.ts";

export const DEFAULT_TLS_POLICY: TlsPolicy = {
  protocols: "",
  ciphers: "",
  ciphersuites: "",
  preferServerCiphers: true,
  sessionTimeoutSeconds: 300,
  dhParamsFile: "",
};

export type PolicyOptions = Pick<
  SecureContextOptions,
  "minVersion" | "maxVersion" | "ciphers" | "honorCipherOrder" | "sessionTimeout" | "secureOptions"
>;

export function policyOptions(policy: TlsPolicy): PolicyOptions {
  const { protocols, sessionTimeoutSeconds } = policy;
  // Node takes one list for both versions, and recognizes the suites of TLS 1.3 by their prefix.
  const defaults = DEFAULT_CIPHERS.split(":");
  const suites = policy.ciphersuites || defaults.filter(isSuite).join(":");
  const ciphers = policy.ciphers || defaults.filter((name) => !isSuite(name)).join(":");
  return {
    minVersion: protocols === "TLSv1.3" ? "TLSv1.3" : "TLSv1.2",
    maxVersion: protocols === "TLSv1.2" ? "TLSv1.2" : "TLSv1.3",
    ciphers: `${suites}:${ciphers}`,
    honorCipherOrder: policy.preferServerCiphers,
    // Node keeps no session cache, so without tickets no session can be resumed.
    ...(sessionTimeoutSeconds === 0
      ? { secureOptions: constants.SSL_OP_NO_TICKET }
      : { sessionTimeout: sessionTimeoutSeconds }),
  };
}

function isSuite(name: string): boolean {
  return name.startsWith("TLS_");
}
