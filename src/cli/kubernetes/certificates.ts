/** Issues the nodes' certificate, and gives the clients the trusted CAs. */
import { present } from "../../base/assert.ts";
import { AUTHORITY_DAYS, newAuthority, newNodeIdentity } from "../init/certificates.ts";
import { UsageError } from "../output/complain.ts";
import { unlessGone, type Api } from "./api.ts";
import { Secret } from "./secret.ts";
import type { CertificateSettings, SyncSettings } from "./settings.ts";

/** The settings with which the nodes' certificate was issued. Their Secret stores them under the key `issued`. */
interface Issued extends Omit<CertificateSettings, "store"> {
  /** When the CAs were last changed, or 0. */
  readonly changedMs: number;
}

type Settings = Pick<SyncSettings, "name" | "trust" | "certificates" | "users" | "secretDelayMs">;

/** Returns what it must wait for, or null. Rejects with `UsageError` if the change of CAs would cut off a pod. */
export async function syncCertificates(
  api: Api,
  settings: Settings,
  nowMs = Date.now(),
): Promise<string | null> {
  if (settings.certificates === null) return null;
  const tls = await Secret.read(api, settings.trust);
  const { store: storeName, ...wanted } = settings.certificates;
  const { authorities, revision, hosts } = wanted;
  const signer = present(authorities[0], "the schema requires a CA");
  const store = await Secret.read(api, storeName);
  if (tls.get("issued") === undefined && tls.get("tls.crt") !== undefined) {
    throw new UsageError(
      `the Secret ${settings.trust.name} has a certificate that the chart has not issued, and replacing it would cut off running pods; name that Secret in tls.secret`,
    );
  }
  const issued = JSON.parse(tls.get("issued") ?? "null") as Issued | null;
  const copy = { name: `${settings.trust.name}-in-use` };
  if (issued === null && (await unlessGone(Secret.read(api, copy))) !== null)
    return `the nodes use your own certificate, and a new CA would cut off running pods; set tls.secret or tls.issuerRef again, or stop the cluster and delete the Secret ${copy.name}`;
  const lost = issued?.authorities.find((name) => store.get(`${name}.crt`) === undefined);
  // A new CA under that name would replace the one that has signed the pods' certificate.
  if (lost !== undefined) {
    throw new UsageError(
      `the Secret ${storeName.name} has lost the CA "${lost}"; restore that Secret, or copy the CA from ca.crt in the Secret ${settings.trust.name} to its key ${lost}.crt`,
    );
  }
  const changesCas = issued !== null && issued.authorities.join() !== authorities.join();
  if (changesCas) {
    checkStep(issued.authorities, authorities);
    if (nowMs < issued.changedMs + settings.secretDelayMs)
      return "the previous change of tls.authorities may not have reached every pod yet";
  }
  for (const name of authorities) {
    if (store.get(`${name}.crt`) !== undefined) continue;
    const { certificate, key } = await newAuthority();
    await store.update({ [`${name}.crt`]: certificate, [`${name}.key`]: key });
  }
  const trusted = authorities.map((name) => `${store.get(`${name}.crt`)?.trimEnd()}\n`).join("");
  const isCurrent =
    issued !== null &&
    issued.authorities[0] === signer &&
    issued.revision === revision &&
    hosts.every((host) => issued.hosts.includes(host));
  const files = isCurrent ? {} : await issue(store, signer, settings.name, hosts);
  for (const { secret } of settings.users)
    await (await Secret.read(api, secret)).update({ "ca.pem": trusted });
  const changedMs = changesCas ? nowMs : (issued?.changedMs ?? 0);
  await tls.update({
    ...files,
    "ca.crt": trusted,
    issued: JSON.stringify({ ...wanted, changedMs }),
  });
  const dropped = store.keys.filter((key) => !authorities.includes(key.replace(/\.\w+$/, "")));
  await store.update(Object.fromEntries(dropped.map((key) => [key, null])));
  return null;
}

/** Pods see a changed Secret at different times, so each list must trust the signer of the other one. */
function checkStep(before: readonly string[], after: readonly string[]): void {
  const [[old = ""], [next = ""]] = [before, after];
  if (before.includes(next) && after.includes(old)) return;
  const steps = [`{${old},${next}}`, `{${next},${old}}`, `{${next}}`].slice(
    before.includes(next) ? 1 : 0,
  );
  throw new UsageError(
    `changing tls.authorities from {${before.join()}} to {${after.join()}} would cut off running pods; set it to ${steps.join(", then ")}`,
  );
}

async function issue(
  store: Secret,
  signer: string,
  name: string,
  hosts: readonly string[],
): Promise<Readonly<Record<string, string>>> {
  const [certificate = "", key] = [store.get(`${signer}.crt`), store.get(`${signer}.key`)];
  if (key === undefined) {
    throw new UsageError(
      `the chart has no key of the CA "${signer}", so it cannot issue a certificate; replace the CA with tls.authorities, or set tls.secret`,
    );
  }
  // Nothing runs between upgrades that could renew the certificate.
  const identity = await newNodeIdentity({ certificate, key }, name, hosts, AUTHORITY_DAYS);
  return { "tls.crt": identity.certificate, "tls.key": identity.key };
}
