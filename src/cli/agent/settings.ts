/** Derives the settings of `paxlock agent` from its options, and reloads those that come from files. */
import type { X509Certificate } from "node:crypto";
import { readFileSync, statSync, watchFile } from "node:fs";
import { createSecureContext, type ConnectionOptions } from "node:tls";
import type { Login } from "../../agent/frames.ts";
import { formatEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Configuration } from "../../config/configuration.ts";
import { RELAY_FILES } from "../../config/file-directives.ts";
import { toBytes } from "../../config/values.ts";
import { parseCertificates } from "../../transport/certificate-expiry.ts";
import { parseAddressList, targetOf, type Target } from "../connection/target.ts";
import { UsageError } from "../output/complain.ts";
import { loadProcessConfiguration, type SplitOptions } from "../own-options.ts";
import { configuredIdentity } from "./cluster-check.ts";
import { defaultNodesPath } from "./nodes-file.ts";
import { relayTargetOf, type RelayTarget } from "./relay-target.ts";
import type { OwnCertificates } from "./trust-check.ts";

/** The interval at which the files are checked for changes. Unlike events, polling notices a replaced symbolic link. */
const WATCH_MS = 1_000;

/** The settings with which the agent reaches the cluster. */
export interface Access {
  readonly target: Target;
  readonly addresses: readonly string[];
  readonly followsNodes: boolean;
  /** The configured identity of the cluster, or an empty string. */
  readonly identity: string;
  readonly login: Login | null;
  /** The user whom a login without a user name may mean, as a byte string, or null. */
  readonly application: string | null;
  /** Has a prepared context, so that a dial does not parse the certificates again. */
  readonly tls: ConnectionOptions | undefined;
  readonly certificates: OwnCertificates;
  /** The Redis server of a migration, or null. A reload can change it, but neither adds nor removes it. */
  readonly relay: RelayTarget | null;
}

export class Settings {
  /** As loaded at startup. */
  readonly configuration: Configuration;
  /** The file for the cluster and its learnt nodes, or null. */
  readonly nodesPath: string | null;
  readonly #options: SplitOptions;
  /** The contents of the configuration file and the password file. A pipe can be read only once. */
  readonly #files = new Map<string, Uint8Array>();
  #access: Access;
  #latest: Configuration;

  /** Throws a `UsageError` if an option or a file is invalid. */
  constructor(options: SplitOptions) {
    this.#options = options;
    this.configuration = this.#load();
    this.#latest = this.configuration;
    this.#access = accessOf(options, this.configuration);
    const path = options.own.get("nodes-file");
    if (path === "") throw new UsageError("--nodes-file needs a path");
    this.nodesPath = path ?? defaultNodesPath(this.configuration.configFile);
  }

  get access(): Access {
    return this.#access;
  }

  /** Reloads {@link access} when a file changes, and on SIGHUP. After a `problem`, it is unchanged. */
  watch(onChange: (problem: string | null) => void): void {
    const watched = new Set<string>();
    const watchNewFiles = (): void => {
      const relay = relayOptions(this.#options, this.#latest);
      for (const path of [
        ...this.#files.keys(),
        ...Object.values<string>({ ...this.#latest.tlsFiles }),
        ...RELAY_FILES.map((name) => relay.get(name) ?? ""),
      ]) {
        if (watched.has(path) || !isFile(path)) continue;
        watched.add(path);
        watchFile(path, { interval: WATCH_MS, persistent: false }, reload);
      }
    };
    const reload = (): void => {
      const problem = this.#reload();
      if (problem === null) watchNewFiles();
      onChange(problem);
    };
    watchNewFiles();
    process.on("SIGHUP", reload);
  }

  #reload(): string | null {
    try {
      this.#latest = this.#load();
      const [old, next] = [this.#access, accessOf(this.#options, this.#latest)];
      // The user is part of a command's name, so a resent command of another user would run again.
      if (old.login?.user !== next.login?.user) return "restart the agent to change its user";
      if ((old.tls === undefined) !== (next.tls === undefined))
        return "restart the agent to turn TLS on or off";
      if (old.relay === null && next.relay !== null)
        return "restart the agent to turn the relay on";
      // The open connections stay with the relay, so it runs until the next start.
      this.#access = { ...next, relay: next.relay ?? old.relay };
      return null;
    } catch (thrown) {
      return errorMessage(thrown as Error);
    }
  }

  #load(): Configuration {
    return loadProcessConfiguration(this.#options.serve, (path) => {
      const known = this.#files.get(path);
      const isPipe = known !== undefined && statSync(path).isFIFO();
      const bytes = isPipe ? known : readFileSync(path);
      this.#files.set(path, bytes);
      return bytes;
    });
  }
}

function isFile(path: string): boolean {
  return path !== "" && statSync(path, { throwIfNoEntry: false })?.isFile() === true;
}

function accessOf(options: SplitOptions, configuration: Configuration): Access {
  const list = options.own.get("address") ?? configuration.client.address;
  if (list === "") throw new UsageError("name the nodes with --address host:port,host:port,...");
  if (configuration.given.has("cluster-id"))
    throw new UsageError(
      "cluster-id is for nodes; to pin an agent's cluster, use cluster-identity",
    );
  if (configuration.tlsPort > 0) {
    throw new UsageError(
      "the agent's own port has no TLS; remove tls-port, and give the nodes as rediss:// addresses",
    );
  }
  if (parseAddressList(list, "--address").some(({ login }) => (login?.db ?? 0) !== 0))
    throw new UsageError("the agent selects no database; put it in the application's URL instead");
  const target = targetOf(options, configuration);
  const { endpoints, tls } = target;
  if (tls === undefined && Object.values(configuration.tlsFiles).some((path) => path !== ""))
    throw new UsageError("TLS files are given, but no address starts with rediss://");
  const followsNodes =
    options.own.has("follow-nodes") || configuration.client.followsNodes === true;
  if (followsNodes && tls === undefined) {
    throw new UsageError(
      "follow-nodes needs rediss:// addresses, because only a certificate shows that an announced node belongs to the cluster",
    );
  }
  // NODE_TLS_REJECT_UNAUTHORIZED must not let the login go to an unverified address.
  const verified = followsNodes && { rejectUnauthorized: true };
  return {
    target,
    followsNodes,
    identity: configuredIdentity(options, configuration),
    addresses: [...new Set(endpoints.map(formatEndpoint))],
    login: loginOf(target),
    application: applicationOf(options, configuration),
    tls: tls === undefined ? undefined : { secureContext: createSecureContext(tls), ...verified },
    certificates: { chain: certificatesIn(tls?.cert), authorities: certificatesIn(tls?.ca) },
    relay: relayTargetOf(relayOptions(options, configuration)),
  };
}

function relayOptions({ own }: SplitOptions, { client }: Configuration): Map<string, string> {
  return new Map([...(client.relay ?? []), ...own]);
}

function certificatesIn(pem: ConnectionOptions["ca"]): X509Certificate[] {
  return typeof pem === "string" ? parseCertificates(pem) : [];
}

function applicationOf({ own }: SplitOptions, { client }: Configuration): string | null {
  const name = own.get("application") ?? client.application;
  if (name === "" || name === "default")
    throw new UsageError("application needs the name of a user other than default");
  return name === undefined ? null : toBytes(name);
}

function loginOf({ user, userMayBePassword, password }: Target): Login | null {
  if (userMayBePassword) return { user: "default", password: toBytes(user ?? "") };
  if (user === undefined && password === "") return null;
  return { user: toBytes(user ?? "default"), password };
}
