/** Certificates with chosen keys and periods of validity. */
// The X.509 library needs this polyfill before it loads.
import "reflect-metadata";
import { KeyObject, randomBytes, webcrypto } from "node:crypto";
import * as x509 from "@peculiar/x509";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const DAY_MS = 86_400_000;

export interface Dated {
  readonly subject: string;
  readonly keys: webcrypto.CryptoKeyPair;
  readonly cert: string;
  readonly key: string;
}

interface Options {
  /** @default the certificate itself */
  readonly signer?: Dated;
  /** The certificate whose key is used again. */
  readonly keyOf?: Dated;
  readonly isLeaf?: boolean;
  readonly fromDay?: number;
  /** Names the signer by its serial number instead of its key. */
  readonly namesSerial?: boolean;
}

/** Returns a CA, or a leaf for 127.0.0.1. Days count from now, and the period starts 90 days ago by default. */
export async function dated(name: string, toDay: number, options: Options = {}): Promise<Dated> {
  const { keyOf, isLeaf = false, fromDay = -90 } = options;
  const subject = `CN=${name}`;
  const keys =
    keyOf?.keys ?? (await webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]));
  const signer = options.signer ?? { subject, keys };
  const certificate = await x509.X509CertificateGenerator.create({
    // The library encodes a reference to a serial number wrongly if its first bit is set.
    serialNumber: `01${randomBytes(8).toString("hex")}`,
    subject,
    issuer: signer.subject,
    notBefore: new Date(Date.now() + fromDay * DAY_MS),
    notAfter: new Date(Date.now() + toDay * DAY_MS),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: signer.keys.privateKey,
    extensions: [
      new x509.BasicConstraintsExtension(!isLeaf, undefined, true),
      new x509.SubjectAlternativeNameExtension([{ type: "ip", value: "127.0.0.1" }]),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      options.namesSerial === true && options.signer !== undefined
        ? serialOf(options.signer)
        : await x509.AuthorityKeyIdentifierExtension.create(signer.keys.publicKey),
    ],
  });
  const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" }).toString();
  return { subject, keys, key, cert: `${certificate.toString("pem")}\n` };
}

function serialOf({ cert }: Dated): x509.Extension {
  const { issuer, serialNumber } = new x509.X509Certificate(cert);
  const name = new x509.GeneralNames([{ type: "dn", value: issuer }]);
  return new x509.AuthorityKeyIdentifierExtension({ name, serialNumber });
}

export function pemOf(...certificates: readonly Dated[]): string {
  return certificates.map(({ cert }) => cert).join("");
}
