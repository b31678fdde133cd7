/** The texts of the directories of the cluster's clients: the administrator, Prometheus and applications. */
import { createHash, randomBytes } from "node:crypto";
import { AGENT_CONF, agentUnitFiles, IDENTITY_DIRECTIVE } from "./agent-units.ts";
import { addressesOn, type Cluster } from "./cluster.ts";
import type { Files } from "./directory.ts";
import { relayLines, type Relay } from "./relay-files.ts";

export const ADMIN_CONF = "paxlock.conf";
export const SCRAPE_FILE = "scrape.yaml";

/** The name of both the user and its directory. */
export const PROMETHEUS = "prometheus";

/** The ACL rules of that user. */
export const PROMETHEUS_RULES = ["+info"];

/** The ACL rules of an application's user. Clearing a cache must not release its locks. */
export function appRules(tenant: string): string[] {
  return ["~*", "&*", "+@all", "-flushdb", "-flushall", `tenant=${tenant}`];
}

/** The file with the name of an application's tenant. It exists only if that differs from the application's name. */
export const TENANT_FILE = "tenant";

/** The file with the URL at which an application reaches its agent. */
export const URL_FILE = "url";

export function appUrl(name: string, password: string, port: number): string {
  return `redis://${name}:${password}@localhost:${port}`;
}

export const APP_NAME = "[A-Za-z0-9][A-Za-z0-9_-]{0,63}";

export function appDirectory(name: string): string {
  return `app-${name}`;
}

export function newPassword(): string {
  return randomBytes(24).toString("hex");
}

/** Returns the ACL rule that adds a password without revealing it. */
export function passwordRule(password: string): string {
  return `#${createHash("sha256").update(password).digest("hex")}`;
}

/** Returns the files of a user's directory that depend on its password. */
export function passwordFiles(user: string, password: string): Files {
  const files = { password: `${password}\n` };
  if (user !== PROMETHEUS) return files;
  const command = `# Creates a user that can read the metrics and their lock name patterns, but no keys. Run: paxlock call < create-user.txt
ACL SETUSER ${PROMETHEUS} reset on ${passwordRule(password)} ${PROMETHEUS_RULES.join(" ")}
`;
  return { ...files, "create-user.txt": command };
}

export function addressLine(cluster: Cluster): string {
  return `address ${addressesOn(cluster, "tls-port")
    .map((address) => `rediss://${address}`)
    .join(",")}`;
}

export function adminConfiguration(cluster: Cluster): string {
  return `# Connects paxlock to the cluster as the administrator. Name this file in --config or PAXLOCK_CONFIG.
paths-relative-to config-file
${addressLine(cluster)}
tls-ca-cert-file ca.pem
requirepass-file password
`;
}

export function targetsLine(cluster: Cluster): string {
  return `- targets: ${JSON.stringify(addressesOn(cluster, "https-port"))}`;
}

export function scrapeConfiguration(cluster: Cluster): string {
  return `# List this file under scrape_config_files in prometheus.yml. Its paths start at its own directory.
scrape_configs:
  # The alert rules select the jobs whose names start with "paxlock".
  - job_name: ${cluster.id.startsWith("paxlock") ? "" : "paxlock-"}${cluster.id}
    scrape_interval: 15s
    scheme: https
    tls_config: { ca_file: ca.pem }
    basic_auth: { username: ${PROMETHEUS}, password_file: password }
    static_configs:
      ${targetsLine(cluster)}
`;
}

export interface Application {
  readonly name: string;
  readonly password: string;
  /** The nodes, as `--address` takes them. */
  readonly addresses: readonly string[];
  /** The trusted CAs, or null for the system's, or without TLS. */
  readonly ca: string | null;
  readonly agentPort: number;
  readonly relay?: Relay | undefined;
}

const FOLLOWING = `
# The agent learns of new nodes from the cluster. Turn this off behind NAT or a tunnel.
follow-nodes yes
`;

const IDENTITY_LINE = new RegExp(`^[ \\t]*${IDENTITY_DIRECTIVE}[ \\t].*$`, "im");

/** Returns the identity that an agent's configuration names. */
export function identityIn(configuration: string): string | undefined {
  return IDENTITY_LINE.exec(configuration)?.[0].trim().split(/\s+/)[1];
}

/** Sets the cluster's identity in an agent's configuration. */
export function withIdentity(configuration: string, identity: string): string {
  const line = `${IDENTITY_DIRECTIVE} ${identity}`;
  if (IDENTITY_LINE.test(configuration)) return configuration.replace(IDENTITY_LINE, line);
  return `${configuration}
# The agent uses only this cluster, and its successors after a restore or split.
${line}
`;
}

/** Only a sidecar logs in for its application, because only a pod's loopback interface is private. */
export function agentConfiguration(
  application: Omit<Application, "password" | "ca"> & {
    readonly hasCa: boolean;
    readonly isSidecar: boolean;
  },
): string {
  const { name, addresses, hasCa, agentPort, isSidecar, relay } = application;
  const login = isSidecar
    ? `# The agent logs in to the cluster for the application.
user ${name}
requirepass-file password`
    : `# The application logs in itself, with the URL in the file "${URL_FILE}". If you set user and
# requirepass-file here, every process that can reach the port or socket gets that login.

# A library that sends only the password logs in as this user.
application ${name}`;
  const hasTls = addresses.some((address) => address.startsWith("rediss:"));
  return `# The agent of the application ${name}. "paxlock help agent" explains the options.
paths-relative-to config-file

# The application connects to this port on localhost, without TLS.
port ${agentPort}

address ${addresses.join(",")}
${hasCa ? "tls-ca-cert-file ca.pem\n" : ""}
${login}
${hasTls ? FOLLOWING : ""}${relay === undefined ? "" : relayLines(relay)}`;
}

export function appFiles({ name, password, addresses, ca, agentPort, relay }: Application): Files {
  const secrets = { ...passwordFiles(name, password), ...(ca !== null && { "ca.pem": ca }) };
  const hasCa = ca !== null;
  return {
    ...secrets,
    ...relay?.files,
    [URL_FILE]: `${appUrl(name, password, agentPort)}\n`,
    [AGENT_CONF]: agentConfiguration({
      name,
      addresses,
      hasCa,
      agentPort,
      relay,
      isSidecar: false,
    }),
    ...agentUnitFiles(name, agentPort, Object.keys(secrets), relay !== undefined),
  };
}
