/** Reads and validates certificate and key files for the server and the CLI. Each error names the option and the cause. */
import { createPrivateKey, X509Certificate, type KeyObject } from "node:crypto";
import { readFileSync } from "node:fs";
import { pemBlocks, type PemBlock } from "./pem.ts";

/** A file and the option that names it. */
export interface OptionFile {
  readonly option: string;
  readonly path: string;
}

export interface KeyFile extends OptionFile {
  /** Byte string; empty if none was given. Left out if there is no `<option>-pass` option. */
  readonly passphrase?: string | undefined;
}

/** A file that cannot be used. The message is one line for the operator. */
export class TlsFileError extends Error {
  override readonly name = "TlsFileError";

  constructor({ option, path }: OptionFile, problem: string) {
    super(`--${option} ${path} ${problem}`);
  }
}

export interface KeyPair {
  /** PEM: the certificate of the key, followed by its chain. */
  readonly cert: string;
  /** PEM, not encrypted. */
  readonly key: string;
  readonly leaf: X509Certificate;
}

/** Reads a certificate chain in any order and its private key, which may be in the same file. */
export function readKeyPair(certFile: OptionFile, keyFile: KeyFile): KeyPair {
  const chain = readCertificates(certFile).map(({ certificate }) => certificate);
  const key = readPrivateKey(keyFile);
  // OpenSSL compares key and certificate only if both have the same algorithm.
  const leaf = chain.find((certificate) => certificate.checkPrivateKey(key));
  if (leaf === undefined) {
    const [own, wanted] = [key, chain[0]?.publicKey].map((each) =>
      each?.asymmetricKeyType?.toUpperCase(),
    );
    const types = own === wanted ? "" : ` (the key is ${own}, the certificate is for ${wanted})`;
    throw new TlsFileError(
      keyFile,
      `does not match --${certFile.option} ${certFile.path}${types}; give the key of that certificate`,
    );
  }
  return {
    cert: [leaf, ...chain.filter((other) => other !== leaf)].join(""),
    key: key.export({ type: "pkcs8", format: "pem" }).toString(),
    leaf,
  };
}

/** Reads the certificates of trusted authorities, as PEM. */
export function readAuthorities(file: OptionFile): string {
  return readCertificates(file)
    .map(({ pem }) => pem)
    .join("");
}

/** Reads Diffie-Hellman parameters, as PEM. */
export function readDhParameters(file: OptionFile): string {
  return readBlocks(file, "DH parameters", /^DH PARAMETERS$/).join("");
}

const USAGES = { serverAuth: "1.3.6.1.5.5.7.3.1", clientAuth: "1.3.6.1.5.5.7.3.2" } as const;

export type Usage = keyof typeof USAGES;

/** Says why the other side would reject the certificate for these usages, as the end of a sentence; otherwise null. */
export function certificateProblem(leaf: X509Certificate, usages: readonly Usage[]): string | null {
  if (Date.parse(leaf.validTo) < Date.now()) {
    return `has expired (${leaf.validTo}); give a renewed one`;
  }
  // Node's `keyUsage` is the extended key usage. Without that extension every usage is allowed.
  const allowed = leaf.keyUsage as readonly string[] | undefined;
  const missing = usages.filter((usage) => allowed?.includes(USAGES[usage]) === false);
  if (missing.length === 0) return null;
  return `lacks the extended key usage ${missing.join(" and ")}; issue a certificate with extendedKeyUsage=${usages.join(",")}`;
}

function readCertificates(file: OptionFile): { pem: string; certificate: X509Certificate }[] {
  return readBlocks(file, "certificate", /^(TRUSTED |X509 )?CERTIFICATE$/).map((pem, index) => {
    try {
      return { pem, certificate: new X509Certificate(pem) };
    } catch {
      throw new TlsFileError(file, `is damaged: certificate ${index + 1} cannot be decoded`);
    }
  });
}

function readPrivateKey(file: KeyFile): KeyObject {
  const [pem = ""] = readBlocks(file, "private key", /^(RSA |EC |DSA |ENCRYPTED )?PRIVATE KEY$/);
  const isEncrypted = /^(-----BEGIN ENCRYPTED |Proc-Type:)/m.test(pem);
  const { option, passphrase = "" } = file;
  if (isEncrypted && passphrase === "") {
    const give = file.passphrase === undefined ? "" : `give --${option}-pass, or `;
    throw new TlsFileError(file, `is encrypted; ${give}decrypt it with "openssl pkey -in FILE"`);
  }
  try {
    return createPrivateKey({ key: pem, passphrase: Buffer.from(passphrase, "latin1") });
  } catch {
    throw new TlsFileError(
      file,
      isEncrypted
        ? `cannot be decrypted with --${option}-pass; check the passphrase`
        : "is damaged: the private key cannot be decoded",
    );
  }
}

/** Returns the blocks with a wanted label; there is at least one. */
function readBlocks(file: OptionFile, what: string, wanted: RegExp): string[] {
  const bytes = readBytes(file);
  if (bytes.length === 0) throw new TlsFileError(file, "is empty");
  const blocks = pemBlocks(bytes);
  const found = blocks.filter(({ label }) => wanted.test(label));
  if (found.length === 0) throw new TlsFileError(file, `contains no ${what}${instead(blocks)}`);
  return found.map(({ label, pem }) => {
    if (pem !== null) return pem;
    throw new TlsFileError(file, `is truncated: the line -----END ${label}----- is missing`);
  });
}

/** Files that are commonly given by mistake, by PEM label. The first match applies. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^PKCS12$/, 'a PKCS#12 archive; convert it with "openssl pkcs12 -nodes -in FILE"'],
  [/^PKCS7$/, 'a PKCS#7 bundle; convert it with "openssl pkcs7 -print_certs -in FILE"'],
  [/^OPENSSH /, 'an OpenSSH key; convert a copy with "ssh-keygen -p -m PKCS8 -f FILE"'],
  [/REQUEST$/, "a certificate signing request; give the certificate that was issued for it"],
  [/PRIVATE KEY$/, "a private key; check that the options are not swapped"],
  [/CERTIFICATE$/, "a certificate; check that the options are not swapped"],
  [/PUBLIC KEY$/, "a public key"],
];

function instead(blocks: readonly PemBlock[]): string {
  const [first] = blocks;
  if (first === undefined) return " in PEM or DER format";
  const mistake = MISTAKES.find(([pattern]) => blocks.some(({ label }) => pattern.test(label)));
  return `, but ${mistake?.[1] ?? `a block of type ${first.label}`}`;
}

const READ_FAILURES: ReadonlyMap<unknown, string> = new Map([
  ["ENOENT", "does not exist"],
  ["EACCES", "is not readable by this user"],
  ["EISDIR", "is a directory, not a file"],
]);

function readBytes(file: OptionFile): Buffer {
  try {
    return readFileSync(file.path);
  } catch (thrown) {
    const { code } = thrown as NodeJS.ErrnoException;
    throw new TlsFileError(file, READ_FAILURES.get(code) ?? `cannot be read (${code})`);
  }
}
