/** Reads and validates certificate and key files for the server and the CLI. Each error names the option and the cause. */
import { createPrivateKey, X509Certificate, type KeyObject } from "node:crypto";
import { readFileSync } from "node:fs";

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
  const [found] = readBlocks(file, "DH parameters", /^DH PARAMETERS$/);
  if (typeof found === "string") return found;
  // Node.js takes these parameters only as PEM.
  return `-----BEGIN DH PARAMETERS-----\n${found.toString("base64")}\n-----END DH PARAMETERS-----\n`;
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
  return readBlocks(file, "certificate", /^(TRUSTED |X509 )?CERTIFICATE$/).map((block, index) => {
    let certificate: X509Certificate;
    try {
      certificate = new X509Certificate(block);
    } catch {
      throw undecodable(file, `certificate ${index + 1}`);
    }
    if (typeof block === "string") return { pem: block, certificate };
    if (certificate.raw.length === block.length) return { pem: String(certificate), certificate };
    throw new TlsFileError(
      file,
      "has data after its DER certificate; give several certificates as PEM",
    );
  });
}

/** DER does not name the structure of a key. */
const DER_KEY_TYPES = ["pkcs8", "pkcs1", "sec1"] as const;

function readPrivateKey(file: KeyFile): KeyObject {
  const [key] = readBlocks(file, "private key", /^(RSA |EC |DSA |ENCRYPTED )?PRIVATE KEY$/);
  const forms =
    typeof key === "string"
      ? [{}]
      : DER_KEY_TYPES.map((type) => ({ type, format: "der" as const }));
  const { option, passphrase = "" } = file;
  for (const form of forms) {
    try {
      return createPrivateKey({ key, ...form, passphrase: Buffer.from(passphrase, "latin1") });
    } catch {
      // The error does not tell a wrong passphrase from a wrong structure.
    }
  }
  if (typeof key === "string" && !key.includes("ENCRYPTED"))
    throw undecodable(file, "the private key");
  const state = typeof key === "string" ? "is encrypted" : "is encrypted, or no DER private key";
  if (passphrase !== "")
    throw new TlsFileError(file, `cannot be decrypted with --${option}-pass; check the passphrase`);
  const give = file.passphrase === undefined ? "" : `give --${option}-pass, or `;
  throw new TlsFileError(file, `${state}; ${give}decrypt it with "openssl pkey -in FILE"`);
}

const REMEDY =
  'save it as ASCII text with its original lines, or convert a PKCS#12 or PKCS#7 file with "openssl pkcs12" or "openssl pkcs7"';

function undecodable(file: OptionFile, what: string): TlsFileError {
  return new TlsFileError(
    file,
    `is damaged or in another format: ${what} cannot be decoded; ${REMEDY}`,
  );
}

/** A block that is commented out does not match. One without an END line reaches to the next block. */
const PEM_BLOCK =
  /(?<=^|-----)-----BEGIN ([A-Z0-9 ]+)-----[^]*?(?:-----END \1-----|(?=-----BEGIN |(?![^])))/gm;
const DER_SEQUENCE = 0x30;

/** Splits PEM text, because Node.js decodes only the first block of a file. */
export function pemBlocks(text: string): { readonly label: string; readonly pem: string }[] {
  const lines = text.split(/\r*\n|\r/).map((line) => line.trim());
  const blocks = [...lines.join("\n").matchAll(PEM_BLOCK)];
  return blocks.map(([pem, label = ""]) => ({ label, pem: `${pem}\n` }));
}

type Block = string | Buffer;

/** Returns the PEM blocks with a wanted label, or the bytes of a DER file. */
function readBlocks(file: OptionFile, what: string, wanted: RegExp): [Block, ...Block[]] {
  const bytes = readBytes(file);
  if (bytes.length === 0) throw new TlsFileError(file, "is empty");
  const blocks = pemBlocks(bytes.toString());
  if (blocks.length === 0 && bytes[0] === DER_SEQUENCE) return [bytes];
  const [first, ...others] = blocks.filter(({ label }) => wanted.test(label)).map(({ pem }) => pem);
  if (first !== undefined) return [first, ...others];
  throw new TlsFileError(file, `contains no ${what}${instead(blocks.map(({ label }) => label))}`);
}

/** Files that are commonly given by mistake, by PEM label. The first match applies. */
const MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^PKCS7$/, 'a PKCS#7 bundle; convert it with "openssl pkcs7 -print_certs -in FILE"'],
  [/^OPENSSH /, 'an OpenSSH key; convert a copy with "ssh-keygen -p -m PKCS8 -f FILE"'],
  [/REQUEST$/, "a certificate signing request; give the certificate that was issued for it"],
  [/PRIVATE KEY$/, "a private key; check that the options are not swapped"],
  [/CERTIFICATE$/, "a certificate; check that the options are not swapped"],
  [/PUBLIC KEY$/, "a public key"],
];

function instead(labels: readonly string[]): string {
  if (labels.length === 0) return ` in PEM or DER format; ${REMEDY}`;
  const mistake = MISTAKES.find(([pattern]) => labels.some((label) => pattern.test(label)));
  return `, but ${mistake?.[1] ?? `a block of type ${labels[0]}`}`;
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
