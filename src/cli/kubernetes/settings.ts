/** The argument of `paxlock kubernetes sync` and `watch`, which `docker/helm/templates/sync.yaml` derives from the values. */
import type { SecretName } from "./secret.ts";

export interface SyncSettings {
  /** The name of the StatefulSet, and of its Service for clients. */
  readonly name: string;
  /** Identifies the values. The StatefulSet has the current hash as an annotation. */
  readonly hash: string;
  /** The ConfigMap that exists once the cluster has been created. */
  readonly foundingRecord: string;
  /** The time in which a changed Secret reaches every pod. */
  readonly secretDelayMs: number;
  /** The addresses for agents. */
  readonly addresses: readonly string[];
  /** The Secret from which the nodes read their certificate and the CAs. */
  readonly trust: SecretName;
  /** Null if the certificate comes from elsewhere. */
  readonly certificates: CertificateSettings | null;
  /** Absent if the chart issues the certificate. */
  readonly ownCertificate?: OwnCertificate;
  readonly admin: Login;
  readonly users: readonly User[];
}

export interface CertificateSettings {
  /** The Secret with the keys of the CAs. No pod mounts it. */
  readonly store: SecretName;
  /** The names of the trusted CAs. The first one signs. */
  readonly authorities: readonly string[];
  readonly revision: string;
  readonly hosts: readonly string[];
}

/** The operator's Secrets, which no pod mounts. */
export interface OwnCertificate {
  /** Has `tls.crt` and `tls.key`. */
  readonly identity: SecretName;
  /** Has `ca.crt`. */
  readonly authorities: SecretName;
}

export interface Login {
  readonly name: string;
  /** The Secret from which the user's clients read the password. */
  readonly secret: SecretName;
  /** The operator's Secret with the password, or null to generate it. */
  readonly source: SecretName | null;
  /** A change of it generates a new password. */
  readonly revision: string;
  readonly keepsOldPasswords: boolean;
}

export interface User extends Login {
  /** The limits of the application's tenant, or null for the user of Prometheus. */
  readonly limits: Readonly<Record<string, number>> | null;
  /** Absent unless the application's locks are still to be moved from Redis. */
  readonly relay?: RelaySettings;
}

export interface RelaySettings {
  readonly url: string;
  /** The operator's Secret with `ca.crt`, with `tls.crt` and `tls.key`, or with all three. */
  readonly source: SecretName | null;
}
