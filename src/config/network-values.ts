/** Validates option values that name a host, TLS versions or TLS ciphers. The caller handles empty values. */
import { createSecureContext, getCiphers } from "node:tls";
import { formatEndpoint, isHostName, isIpv4, isIpv6, parseEndpoint } from "../base/address.ts";

/** The syntax of a text option. */
export interface Syntax {
  /** The accepted values, as a phrase for help and errors. */
  readonly description: string;
  /** A valid value. */
  readonly example: string;
  /** True for key patterns, which add up when the option is repeated. */
  readonly isPatternList?: true;
  /** Returns the canonical value, or the problem as the end of a sentence that begins with the text. */
  readonly parse: (text: string) => string | { readonly problem: string };
}

export const HOST: Syntax = {
  description: "a host name, or an IPv4 or IPv6 address",
  example: "2001:db8::1",
  parse: (text) => {
    const bare = text.replace(/^\[(.*)\]$/, "$1");
    if (isIpv6(bare)) return bare.toLowerCase();
    // Container names may begin or end with an underscore.
    if (isIpv4(text) || isHostName(text.replaceAll("_", "x"))) return text;
    return /^(\[.*\]|[^:]+):[0-9]+$/.test(text)
      ? { problem: "includes a port; give the host alone, and the port with announce-port" }
      : { problem: "is neither a host name nor an IP address" };
  },
};

export const PEER_ADDRESS: Syntax = {
  description: "host:port",
  example: "10.0.0.4:16379",
  parse: (text) => {
    const parsed = parseEndpoint(text);
    return parsed.ok ? formatEndpoint(parsed.endpoint) : parsed;
  },
};

const VERSIONS = ["TLSv1.2", "TLSv1.3"];

/** A redis.conf may allow these too. They are accepted in the list, but never enabled. */
const OBSOLETE_VERSIONS = ["TLSv1", "TLSv1.1"];

export const TLS_PROTOCOLS: Syntax = {
  description: "TLSv1.2, TLSv1.3 or both",
  example: "TLSv1.3",
  parse: (text) => {
    const names = words(text).map((name) => name.replace(/^tlsv/i, "TLSv"));
    const unknown = names.find((name) => ![...VERSIONS, ...OBSOLETE_VERSIONS].includes(name));
    const enabled = VERSIONS.filter((version) => names.includes(version));
    if (unknown === undefined && enabled.length > 0) return enabled.join(" ");
    const fault = unknown === undefined ? "no supported" : "an unknown";
    return { problem: `names ${fault} TLS version; give ${TLS_PROTOCOLS.description}` };
  },
};

export const TLS_CIPHERS: Syntax = {
  description: "an OpenSSL cipher list",
  example: "ECDHE+AESGCM",
  parse: (text) => {
    // As in Redis, names of TLS 1.3 suites have no effect in this list.
    const ciphers = words(text)
      .filter((name) => !/^!?TLS_/.test(name))
      .join(":");
    if (ciphers !== "" && selectsCipher(ciphers)) return ciphers;
    return {
      problem: 'selects no TLS 1.2 cipher; see "openssl ciphers", and tls-ciphersuites for TLS 1.3',
    };
  },
};

export const TLS_CIPHERSUITES: Syntax = {
  description: "TLS 1.3 cipher suites, separated by colons",
  example: "TLS_AES_256_GCM_SHA384",
  parse: (text) => {
    const known = getCiphers()
      .map((name) => name.toUpperCase())
      .filter((name) => name.startsWith("TLS_"));
    const suites = words(text.toUpperCase());
    if (suites.length > 0 && suites.every((name) => known.includes(name))) return suites.join(":");
    return { problem: `is not a list of TLS 1.3 cipher suites; choose from ${known.join(", ")}` };
  },
};

function words(text: string): string[] {
  return text.split(/[\s:,]+/).filter((word) => word !== "");
}

function selectsCipher(ciphers: string): boolean {
  try {
    createSecureContext({ ciphers });
    return true;
  } catch {
    return false;
  }
}
