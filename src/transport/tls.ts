/** TLS with other nodes and with clients: the files of the options, read, checked, and read again when changed. */
import { X509Certificate } from "node:crypto";
import { readFileSync, statSync } from "node:fs";
import { createSecureContext, type Server as TlsServer } from "node:tls";
import { callerCertificateError, NO_CERTIFICATE } from "./caller-certificate.ts";

/** Paths of PEM files. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** Empty: the authorities that Node knows. */
  readonly ca: string;
}

/** The options that name the files, for messages. */
const PEER_OPTIONS: TlsFiles = { cert: "peer-tls-cert", key: "peer-tls-key", ca: "peer-tls-ca" };
const CLIENT_OPTIONS: TlsFiles = {
  cert: "tls-cert-file",
  key: "tls-key-file",
  ca: "tls-ca-cert-file",
};

export type LoadedTls =
  | { readonly ok: true; readonly tls: TlsIdentity }
  /** One line: what is wrong with the files, and what to do. */
  | { readonly ok: false; readonly message: string };

/** Reads and checks the files of links to other nodes, for a start that must fail when they are wrong. */
export function loadPeerTls(files: TlsFiles): LoadedTls {
  return load(files, PEER_OPTIONS);
}

/** The same for what clients connect to. */
export function loadClientTls(files: TlsFiles): LoadedTls {
  return load(files, CLIENT_OPTIONS);
}

function load(files: TlsFiles, options: TlsFiles): LoadedTls {
  const read = readFiles(files, options);
  return read.ok ? { ok: true, tls: new TlsIdentity({ files, options, read }) } : read;
}

/** Certificate and key that a node presents, and the authorities by which it checks others. */
export class TlsIdentity {
  readonly #files: TlsFiles;
  readonly #options: TlsFiles;
  #read: ReadFiles;
  /** Of the files that were looked at last, good or not. */
  #stamp: string;

  constructor(from: {
    readonly files: TlsFiles;
    readonly options: TlsFiles;
    readonly read: ReadFiles;
  }) {
    this.#files = from.files;
    this.#options = from.options;
    this.#read = from.read;
    this.#stamp = from.read.stamp;
  }

  /**
   * Certificate, key and authorities to use now, for both directions; the same object until files change.
   * Changed files are read anew, so that certificates can be renewed while the node runs; `warn` is told
   * when the new ones are no good, and the old ones stay.
   */
  current(warn: (line: string) => void): TlsMaterial {
    const stamp = stampOf(this.#files);
    if (stamp !== this.#stamp) {
      this.#stamp = stamp;
      const read = readFiles(this.#files, this.#options);
      if (read.ok) this.#read = read;
      else warn(`${read.message}; the certificate read before stays in use`);
    }
    return this.#read.material;
  }
}

/** The certificate that a port shows to clients, and whether it asks for theirs. */
export interface ClientTls {
  readonly identity: TlsIdentity;
  /** `optional`: a client may show none, but not a bad one. */
  readonly authClients: "yes" | "no" | "optional";
  /** Is told when a changed certificate is no good. */
  readonly warn: (line: string) => void;
}

/** Time for the handshake, which a client may begin and leave. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** Options to make a listener with, for {@link secureListener}. */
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
  // Before the handshake begins.
  listener.prependListener("connection", () => {
    const material = identity.current(warn);
    if (material === shown) return;
    shown = material;
    listener.setSecureContext(material);
  });
  if (authClients === "no") return;
  listener.prependListener("secureConnection", (socket) => {
    const error = callerCertificateError(socket);
    if (error === null || (error === NO_CERTIFICATE && authClients === "optional")) return;
    socket.destroy();
  });
}

/** The contents of the files, as Node's TLS takes them. */
export interface TlsMaterial {
  readonly cert: string;
  readonly key: string;
  /** Left out: the authorities that Node knows. */
  readonly ca?: string;
  readonly minVersion: "TLSv1.2";
}

interface ReadFiles {
  readonly ok: true;
  readonly material: TlsMaterial;
  /** Changes when a file does. */
  readonly stamp: string;
}

function readFiles(
  files: TlsFiles,
  options: TlsFiles,
): ReadFiles | { readonly ok: false; readonly message: string } {
  const stamp = stampOf(files);
  const contents: Record<string, string> = {};
  for (const [name, path] of Object.entries(files) as [keyof TlsFiles, string][]) {
    if (name === "ca" && path === "") continue;
    try {
      contents[name] = readFileSync(path, "latin1");
    } catch (thrown) {
      return bad(`--${options[name]} ${path} cannot be read (${messageOf(thrown)})`);
    }
  }
  const { cert = "", key = "", ca = "" } = contents;
  for (const [name, content] of [
    ["cert", cert],
    ["ca", ca],
  ] as const) {
    if (name === "ca" && files.ca === "") continue;
    try {
      new X509Certificate(content);
    } catch {
      return bad(`--${options[name]} ${files[name]} holds no PEM certificate; give one that does`);
    }
  }
  const { validTo } = new X509Certificate(cert);
  if (Date.parse(validTo) < Date.now()) {
    return bad(`--${options.cert} ${files.cert} has expired (${validTo}); give a renewed one`);
  }
  try {
    const material: TlsMaterial = {
      cert,
      key,
      ...(files.ca === "" ? {} : { ca }),
      minVersion: "TLSv1.2",
    };
    createSecureContext(material);
    return { ok: true, material, stamp };
  } catch (thrown) {
    return bad(
      `--${options.key} ${files.key} is no PEM private key without a passphrase that fits --${options.cert} ${files.cert} (${messageOf(thrown)}); give the key of that certificate`,
    );
  }
}

/** Sizes and times of change of the files, those of their rights included; of one that cannot be looked at, why. */
function stampOf(files: TlsFiles): string {
  return Object.values(files)
    .map((path: string) => {
      try {
        const { ctimeMs, mtimeMs, size, ino } = statSync(path);
        return `${ctimeMs} ${mtimeMs} ${size} ${ino}`;
      } catch (thrown) {
        return messageOf(thrown);
      }
    })
    .join(",");
}

function bad(message: string): { readonly ok: false; readonly message: string } {
  return { ok: false, message };
}

function messageOf(thrown: unknown): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  if ("code" in thrown && typeof thrown.code === "string") return thrown.code;
  return thrown instanceof Error ? thrown.message : "unknown error";
}
