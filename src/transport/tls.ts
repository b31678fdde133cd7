/** The TLS identity of a node for peers and for clients: loaded at startup, and reloaded when its files change. */
import { statSync } from "node:fs";
import { createSecureContext, type Server as TlsServer, type TLSSocket } from "node:tls";
import type { CertificateStatus, TlsFiles, TlsPolicy } from "../base/tls-settings.ts";
import { WarningThrottle } from "../base/scheduling/warning-throttle.ts";
import { callerCertificateError, NO_CERTIFICATE } from "./caller-certificate.ts";
import {
  chainExpiry,
  expiryState,
  firstToExpire,
  parseCertificates,
  type Validity,
} from "./certificate-expiry.ts";
import type { OptionFile, Usage } from "./tls-files.ts";
import {
  certificateProblem,
  readAuthorities,
  readDhParameters,
  readKeyPair,
  TlsFileError,
} from "./tls-files.ts";
import type { PolicyOptions } from "./tls-policy.ts";
import { DEFAULT_TLS_POLICY, policyOptions } from "./tls-policy.ts";

/** The options that name the files, for messages. */
const PEER_OPTIONS: TlsFiles = { cert: "peer-tls-cert", key: "peer-tls-key", ca: "peer-tls-ca" };
export const CLIENT_OPTIONS: TlsFiles = {
  cert: "tls-cert-file",
  key: "tls-key-file",
  ca: "tls-ca-cert-file",
};

/** Everything that an identity is loaded from. */
interface Source {
  readonly kind: "client" | "peer";
  readonly files: TlsFiles;
  readonly options: TlsFiles;
  readonly policy: TlsPolicy;
  /** The extended key usages that the certificate must allow. */
  readonly usages: readonly Usage[];
  readonly passphrase?: string;
}

export type LoadedTls =
  | { readonly ok: true; readonly tls: TlsIdentity }
  /** One line: what is wrong with the files, and what to do. */
  | { readonly ok: false; readonly message: string };

/** Loads the identity for peer links. A node both accepts and opens links, so it needs both key usages. */
export function loadPeerTls(files: TlsFiles, policy = DEFAULT_TLS_POLICY): LoadedTls {
  const usages = ["serverAuth", "clientAuth"] as const;
  return load({ kind: "peer", files, options: PEER_OPTIONS, policy, usages });
}

/** Loads the identity for the client ports. */
export function loadClientTls(
  files: TlsFiles,
  policy = DEFAULT_TLS_POLICY,
  passphrase = "",
): LoadedTls {
  return load({ kind: "client", files, options: CLIENT_OPTIONS, policy, usages: [], passphrase });
}

function load(source: Source): LoadedTls {
  const read = readFiles(source);
  return read.ok ? { ok: true, tls: new TlsIdentity(source, read) } : read;
}

/** Certificate and key that a node presents, and the authorities by which it checks others. */
export class TlsIdentity {
  readonly #source: Source;
  #read: ReadFiles;
  /** A renewed certificate that is not valid yet. */
  #next: ReadFiles | null = null;
  /** The version stamp of the most recently read files, even if they were invalid. */
  #stamp: string;

  constructor(source: Source, read: ReadFiles) {
    this.#source = source;
    this.#read = read;
    this.#stamp = read.stamp;
  }

  /**
   * Returns the material to use now, for both directions; it is the same object until the files change. Changed files
   * are reloaded, so that certificates can be renewed while the node runs. If they are invalid, `warn` is called and
   * the previous material stays in use.
   */
  current(warn: (line: string) => void): TlsMaterial {
    const stamp = stampOf(this.#source);
    if (stamp !== this.#stamp) {
      this.#stamp = stamp;
      const read = readFiles(this.#source);
      this.#next = read.ok ? read : null;
      const problem = read.ok ? this.#notYetValid(read) : read.message;
      if (problem !== null) warn(`${problem}; the previous certificate stays in use`);
    }
    if (this.#next !== null && this.#notYetValid(this.#next) === null) {
      this.#read = this.#next;
      this.#next = null;
    }
    return this.#read.material;
  }

  /** Reports the expiry of the certificates that the next connection would use. Reloads like {@link current}. */
  certificates(warn: (line: string) => void, nowMs = Date.now()): CertificateStatus[] {
    this.current(warn);
    return this.#read.expiries.map((each) => ({
      ...each,
      remainingMs: Math.max(0, each.validToMs - nowMs),
      state: expiryState(each, nowMs),
    }));
  }

  /**
   * Returns the reason to postpone a renewed certificate that is not valid yet, unless the current one is invalid
   * too.
   */
  #notYetValid({ validFromMs }: ReadFiles): string | null {
    if (validFromMs <= Math.max(Date.now(), this.#read.validFromMs)) return null;
    const { options, files } = this.#source;
    return (
      `--${options.cert} ${files.cert} is not valid before ` +
      `${new Date(validFromMs).toISOString()}, and will be used from then on`
    );
  }
}

/** The certificate that a port shows to clients, and whether it asks for theirs. */
export interface ClientTls {
  readonly identity: TlsIdentity;
  /** With `optional`, a client may omit its certificate but may not present an invalid one. */
  readonly authClients: "yes" | "no" | "optional";
  /** Receives a line for an invalid renewal or a rejected client. */
  readonly warn: (line: string) => void;
}

/** Limits how long a client may leave a TLS handshake unfinished. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Returns the options for creating a TLS server that is then passed to {@link secureListener}. */
export function listenerOptions({ identity, authClients, warn }: ClientTls): TlsMaterial & {
  readonly requestCert: boolean;
  readonly rejectUnauthorized: boolean;
  readonly handshakeTimeout: number;
} {
  return {
    ...identity.current(warn),
    requestCert: authClients !== "no",
    rejectUnauthorized: authClients === "yes",
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
  };
}

/**
 * Makes a listener present the current certificate on each connection and check client certificates, also on
 * resumed sessions. A rejected socket is destroyed before other `secureConnection` listeners receive it.
 */
export function secureListener(
  listener: TlsServer,
  { identity, authClients, warn }: ClientTls,
): void {
  let shown = identity.current(warn);
  // Reload the certificate before the handshake starts.
  listener.prependListener("connection", () => {
    const material = identity.current(warn);
    if (material === shown) return;
    shown = material;
    listener.setSecureContext(material);
  });
  const throttle = new WarningThrottle();
  const report = (code: string): void => {
    if (!throttle.allows(performance.now())) return;
    warn(`rejected a TLS client (${code})${clientAdvice(code)}`);
  };
  listener.on("tlsClientError", (error: NodeJS.ErrnoException, socket: TLSSocket) => {
    // Node closes the socket of a certificate that fails verification, and reports only the closing.
    const code: unknown = socket.authorizationError;
    if (typeof code === "string") report(code);
    else if (error.code?.startsWith("ERR_SSL_") === true) report(error.code);
  });
  if (authClients === "no") return;
  listener.prependListener("secureConnection", (socket) => {
    const error = callerCertificateError(socket);
    if (error === null || (error === NO_CERTIFICATE && authClients === "optional")) return;
    report(error);
    socket.destroy();
  });
}

const CLIENT_ADVICE: readonly (readonly [RegExp, string])[] = [
  [/^INVALID_PURPOSE/, "its certificate lacks the extended key usage clientAuth"],
  [/^CERT_(HAS_EXPIRED|NOT_YET)/, "its certificate is not valid now"],
  [/^(UNABLE_TO|SELF_SIGNED|DEPTH_ZERO)/, "its issuer is not in tls-ca-cert-file"],
  [/DID_NOT_RETURN_A_CERT/, "it has presented no certificate"],
  [/UNSUPPORTED_PROTOCOL/, "it offers no version that tls-protocols allows"],
  [/NO_SHARED_CIPHER/, "it offers no cipher that tls-ciphers or tls-ciphersuites allows"],
  [/WRONG_VERSION_NUMBER|HTTP_REQUEST/, "it does not speak TLS"],
];

function clientAdvice(code: string): string {
  const advice = CLIENT_ADVICE.find(([pattern]) => pattern.test(code));
  return advice === undefined ? "" : `: ${advice[1]}`;
}

/** The contents of the files and the policy, as Node's TLS takes them. */
export interface TlsMaterial extends PolicyOptions {
  readonly cert: string;
  readonly key: string;
  /** The trusted certificate authorities. Defaults to Node's built-in list. */
  readonly ca?: string;
  readonly dhparam?: string;
}

interface ReadFiles {
  readonly ok: true;
  readonly material: TlsMaterial;
  readonly validFromMs: number;
  readonly expiries: readonly (Validity & Pick<CertificateStatus, "kind">)[];
  /** A version stamp that changes whenever one of the files changes. */
  readonly stamp: string;
}

function readFiles(source: Source): ReadFiles | { readonly ok: false; readonly message: string } {
  const stamp = stampOf(source);
  const { kind, files, options, policy, usages, passphrase } = source;
  const file = (name: keyof TlsFiles): OptionFile => ({ option: options[name], path: files[name] });
  try {
    const { cert, key, leaf } = readKeyPair(file("cert"), { ...file("key"), passphrase });
    const problem = certificateProblem(leaf, usages);
    if (problem !== null) throw new TlsFileError(file("cert"), problem);
    const ca = files.ca === "" ? {} : { ca: readAuthorities(file("ca")) };
    const base = { cert, key, ...ca, ...policyOptions(policy) };
    checkContext(base, file("cert"));
    const material = { ...base, ...dhParameters(policy) };
    const [chain, authorities] = [parseCertificates(cert), parseCertificates(ca.ca ?? "")];
    const expiries = [
      { kind, ...chainExpiry(chain, authorities) },
      ...(ca.ca === undefined
        ? []
        : [{ kind: `${kind}-ca` as const, ...firstToExpire(authorities, chain) }]),
    ];
    return { ok: true, material, validFromMs: Date.parse(leaf.validFrom), expiries, stamp };
  } catch (thrown) {
    if (!(thrown instanceof TlsFileError)) throw thrown;
    return { ok: false, message: thrown.message };
  }
}

/** Node enables DHE ciphers only if it has parameters, so a cipher list that names them needs some. */
function dhParameters({ dhParamsFile, ciphers }: TlsPolicy): { readonly dhparam?: string } {
  if (dhParamsFile === "") return ciphers === "" ? {} : { dhparam: "auto" };
  const file = { option: "tls-dh-params-file", path: dhParamsFile };
  const parameters = { dhparam: readDhParameters(file) };
  checkContext(parameters, file);
  return parameters;
}

/** OpenSSL has requirements of its own, such as a minimum key size. */
function checkContext(material: Partial<TlsMaterial>, blamed: OptionFile): void {
  try {
    createSecureContext(material);
  } catch (thrown) {
    const { reason, message } = thrown as Error & { readonly reason?: string };
    throw new TlsFileError(blamed, `is rejected by OpenSSL (${reason ?? message})`);
  }
}

/** Identifies the current version of the files, including their permissions. */
function stampOf({ files, policy }: Source): string {
  return [files.cert, files.key, files.ca, policy.dhParamsFile]
    .filter((path) => path !== "")
    .map((path) => {
      try {
        const { ctimeMs, mtimeMs, size, ino } = statSync(path);
        return `${ctimeMs} ${mtimeMs} ${size} ${ino}`;
      } catch (thrown) {
        return (thrown as NodeJS.ErrnoException).code;
      }
    })
    .join(",");
}
