/**
 * Copies the operator's certificate to the Secret that the nodes mount. If the CA changes, every pod first gets the new
 * CA beside the old one, then the nodes get the certificate, and then the old CA is removed.
 */
import { X509Certificate } from "node:crypto";
import { errorMessage } from "../../base/error-message.ts";
import { certificateOf, certificatesIn } from "../init/certificates.ts";
import { CommandFailed } from "../output/complain.ts";
import { unlessGone, type Api } from "./api.ts";
import { Secret } from "./secret.ts";
import type { SyncSettings } from "./settings.ts";

/** The keys with the times at which a CA was last added, and at which the certificate was last replaced. */
const [ADDED, REPLACED] = ["added-ms", "replaced-ms"];

type Settings = Pick<SyncSettings, "name" | "trust" | "ownCertificate" | "users" | "secretDelayMs">;

/**
 * Takes the next step, and returns why the nodes do not have the certificate yet, or null. `isEnough` says whether a
 * client that trusts only the given CAs reaches a ready node.
 */
export async function followCertificate(
  api: Api,
  { name, trust, ownCertificate: own, users, secretDelayMs }: Settings,
  isEnough: (authorities: string) => Promise<boolean>,
  now = Date.now,
): Promise<string | null> {
  if (own === undefined) return null;
  const source = await Secret.read(api, own.identity);
  const identity = { "tls.crt": source.require("tls.crt"), "tls.key": source.require("tls.key") };
  const wanted = (await Secret.read(api, own.authorities)).require("ca.crt");
  const nodes = await Secret.own(api, trust, name);
  const isRecent = (key: string): boolean => now() < Number(nodes.get(key) ?? 0) + secretDelayMs;
  // An application whose namespace was deleted must not stop a renewal.
  const clients: Secret[] = [];
  for (const { secret } of users) {
    const client = await unlessGone(Secret.read(api, secret));
    if (client !== null) clients.push(client);
  }

  const isFirst = nodes.get("tls.crt") === undefined;
  const trusted = union(wanted, nodes.get("ca.crt"));
  if (trusted === "")
    throw new CommandFailed(`ca.crt in the Secret ${own.authorities.name} is not in PEM format`);
  // A client's CAs never reach the nodes, because whoever can edit its Secret could then act as a node.
  const lacking = clients.filter((client) => !hasAll(client.get("ca.pem"), trusted));
  if (lacking.length > 0 || !hasAll(nodes.get("ca.crt"), trusted))
    await nodes.update({ "ca.crt": trusted, [ADDED]: String(now()), ...(isFirst && identity) });
  for (const client of lacking)
    await client.update({ "ca.pem": union(trusted, client.get("ca.pem")) });

  const problem = problemOf(identity["tls.crt"], identity["tls.key"], wanted);
  if (Object.entries(identity).some(([key, text]) => nodes.get(key) !== text)) {
    if (problem !== null)
      return `the nodes keep their certificate, because that in the Secret ${own.identity.name} ${problem}`;
    if (isRecent(ADDED)) return "the new CA must reach every pod before the new certificate";
    await nodes.update({ ...identity, [REPLACED]: String(now()) });
  }

  const exact = union(wanted);
  const surplus = clients.filter((client) => !hasAll(exact, client.get("ca.pem")));
  if (problem !== null || (surplus.length === 0 && hasAll(exact, trusted))) return null;
  if (isRecent(ADDED) || isRecent(REPLACED) || !(await isEnough(exact))) return null;
  await nodes.update({ "ca.crt": exact });
  for (const client of surplus) await client.update({ "ca.pem": exact });
  return null;
}

/** Joins files of certificates, without duplicates. */
function union(...texts: readonly (string | undefined)[]): string {
  const all = texts.flatMap((text = "") => certificatesIn(text.replaceAll("\r", "")));
  return [...new Set(all.map((each) => `${each.trimEnd()}\n`))].join("");
}

function hasAll(text: string | undefined, others: string | undefined): boolean {
  return union(text, others) === union(text);
}

function problemOf(chain: string, key: string, authorities: string): string | null {
  if (certificateOf(key, chain) === null) return "does not match tls.key";
  const parse = (text: string): X509Certificate[] =>
    certificatesIn(text).map((each) => new X509Certificate(each));
  try {
    const signers = parse(authorities);
    const isSigned = parse(chain).some((each) =>
      signers.some(({ publicKey }) => each.verify(publicKey)),
    );
    return isSigned ? null : "is signed by none of the CAs in ca.crt";
  } catch (thrown) {
    return `cannot be verified (${errorMessage(thrown as Error)})`;
  }
}
