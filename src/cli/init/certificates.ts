/** Creates certificate authorities and node certificates. All keys are ECDSA P-256, and all texts are PEM. */
// The X.509 library needs this polyfill before it loads.
import "reflect-metadata";
import { createPrivateKey, KeyObject, randomBytes, webcrypto, X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

const DAY_MS = 86_400_000;
export const AUTHORITY_DAYS = 3_650;
export const NODE_DAYS = 365;

export interface Identity {
  readonly certificate: string;
  readonly key: string;
}

export async function newAuthority(): Promise<Identity> {
  const keys = await newKeys();
  const { keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    // Some clients select a trusted CA by its name alone, so the old and the new CA of a cluster must differ in it.
    name: `CN=Paxlock CA ${randomBytes(4).toString("hex")}`,
    ...validity(AUTHORITY_DAYS),
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(keyCertSign | cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return identityOf(certificate, keys);
}

/** Issues a certificate that is valid for clients and peers at each of the hosts. */
export async function newNodeIdentity(
  authority: Identity,
  name: string,
  hosts: readonly string[],
  days = NODE_DAYS,
): Promise<Identity> {
  const keys = await newKeys();
  const issuer = new x509.X509Certificate(authority.certificate);
  const key = createPrivateKey(authority.key).export({ type: "pkcs8", format: "der" });
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const certificate = await x509.X509CertificateGenerator.create({
    subject: `CN=${name}`,
    issuer: issuer.subjectName,
    ...validity(days),
    signingAlgorithm: ALGORITHM,
    publicKey: keys.publicKey,
    signingKey: await webcrypto.subtle.importKey("pkcs8", key, ALGORITHM, false, ["sign"]),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension([serverAuth, clientAuth]),
      new x509.SubjectAlternativeNameExtension(
        hosts.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
      ),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return identityOf(certificate, keys);
}

/** Splits a file of certificates. */
export function certificatesIn(text: string): string[] {
  return text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n?/g) ?? [];
}

/** Returns the certificate of `key` among those in `text`, or null. */
export function certificateOf(key: string, text: string): string | null {
  try {
    const privateKey = createPrivateKey(key);
    return (
      certificatesIn(text).find((each) => new X509Certificate(each).checkPrivateKey(privateKey)) ??
      null
    );
  } catch {
    // One of the files is damaged.
    return null;
  }
}

function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
}

/** The period starts a day early, because the machines' clocks may be behind this one. */
function validity(days: number): { notBefore: Date; notAfter: Date } {
  return {
    notBefore: new Date(Date.now() - DAY_MS),
    notAfter: new Date(Date.now() + days * DAY_MS),
  };
}

function identityOf(certificate: x509.X509Certificate, keys: webcrypto.CryptoKeyPair): Identity {
  return {
    certificate: `${certificate.toString("pem")}\n`,
    key: KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" }).toString(),
  };
}
