/** Determines a node's client ports and addresses, and starts listening on them, with TLS where configured. */
import { networkInterfaces } from "node:os";
import type { ListenerKind } from "../commands/session.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Settings } from "../config/settings.ts";
import type { HttpServer } from "../http/http-server.ts";
import type { Server } from "../server/server.ts";
import { loadClientTls, type ClientTls } from "../transport/tls.ts";
import { plaintextWarning } from "./plaintext-warning.ts";
import { listenError, StartError } from "./start-error.ts";

/** Binds all client ports. If one fails, those already bound are closed. */
export async function listenToAll(
  server: Server,
  configuration: Configuration,
  { settings, tls }: { readonly settings: Settings; readonly tls: ClientTls | null },
): Promise<{
  readonly address: string;
  /** The port of `--port`, or of `--tls-port` if there is no plaintext port. */
  readonly port: number;
  /** The ports that Sentinel and Cluster commands advertise to clients. */
  readonly ports: ReadonlyMap<ListenerKind, number>;
  readonly http: HttpServer | null;
}> {
  const { port, tlsPort, tlsCluster } = configuration;
  const bound = new Map<ListenerKind, number>();
  const take = async (
    kind: ListenerKind,
    wanted: number,
    option: string,
    secured: ClientTls | null,
  ) => {
    const listened = await takePort(configuration, { port: wanted, option }, async (addresses) =>
      server.listen(wanted, addresses, kind, secured),
    );
    if (!bound.has(kind)) bound.set(kind, listened[0]?.port ?? wanted);
    return listened[0]?.address ?? "";
  };
  try {
    let address = "";
    // If there is a TLS port, `--port 0` disables the plaintext port.
    if (port > 0 || tlsPort === 0) address = await take("plain", port, "--port", null);
    if (tlsPort > 0) address = await take("plain", tlsPort, "--tls-port", tls);
    for (const kind of ["redlock", "sentinel", "cluster"] as const) {
      const wanted = configuration[`${kind}Port`];
      if (wanted > 0) await take(kind, wanted, `--${kind}-port`, tlsCluster ? tls : null);
    }
    const own = bound.get("plain") ?? port;
    // Sentinel clients that use TLS also use it to connect to the master.
    if (tlsCluster) bound.set("plain", tlsPort);
    const http = await listenToHttp(configuration, { settings, tls });
    return { address, port: own, ports: announcedPorts(configuration, bound), http };
  } catch (thrown) {
    await server.stopAccepting();
    server.destroyConnections();
    throw thrown;
  }
}

/** Returns the advertised port of each listener, given the ports that are actually bound. */
export function announcedPorts(
  { announcePorts, port, tlsPort, tlsCluster }: Configuration,
  bound: ReadonlyMap<ListenerKind, number>,
): ReadonlyMap<ListenerKind, number> {
  const isMasterTls = tlsCluster || (port === 0 && tlsPort > 0);
  const ports = new Map<ListenerKind, number>();
  for (const [kind, listened] of bound) {
    ports.set(kind, announcePorts[kind === "plain" && isMasterTls ? "tls" : kind] || listened);
  }
  return ports;
}

/** Returns the ports that PAXOS.STATUS reports in addition to the advertised ones. */
export function otherPorts(configuration: Configuration): (readonly [string, number])[] {
  const { announcePorts, httpPort, port, tlsPort, tlsCluster } = configuration;
  const ports = [
    ["http", httpPort],
    ["tls", tlsPort && (announcePorts.tls || tlsPort)],
    // With `--tls-cluster`, the advertised main port is the TLS port.
    ["plaintext", tlsCluster && port > 0 ? announcePorts.plain || port : 0],
  ] as const;
  return ports.filter(([, number]) => number > 0);
}

/** Loads the certificate for client connections. Returns null if no port uses TLS. */
export function loadTls(
  configuration: Configuration,
  log: { warn(line: string): void },
): ClientTls | null {
  const { tlsPort, tlsFiles, tlsAuthClients, tlsCluster, peers, peerTls } = configuration;
  const { httpsPort, httpsAuthClients } = configuration;
  const plaintext = plaintextWarning(configuration);
  if (plaintext !== null) log.warn(plaintext);
  if (tlsPort === 0 && httpsPort === 0) return null;
  const option = tlsPort > 0 ? "tls-port" : "https-port";
  if (tlsFiles.cert === "" || tlsFiles.key === "") {
    throw new StartError("bad-option", `${option} needs tls-cert-file and tls-key-file`);
  }
  for (const [kind, port, authClients] of [
    ["tls", tlsPort, tlsAuthClients],
    ["https", httpsPort, httpsAuthClients],
  ] as const) {
    if (port === 0 || authClients === "no" || tlsFiles.ca !== "") continue;
    throw new StartError(
      "bad-option",
      `${kind}-port requires client certificates: set tls-ca-cert-file to verify them, or set ` +
        `${kind}-auth-clients no`,
    );
  }
  const loaded = loadClientTls(tlsFiles, configuration.tlsPolicy, configuration.tlsKeyPassphrase);
  if (!loaded.ok) throw new StartError("bad-option", loaded.message);
  const warn = (line: string): void => {
    log.warn(line);
  };
  // In Redis, `tls-cluster` also encrypts traffic between nodes, so operators may expect that here.
  if (tlsCluster && peers.length > 0 && peerTls === null) {
    warn(
      "clients use TLS, but traffic between nodes is not encrypted: set peer-tls-cert on all nodes",
    );
  }
  return { identity: loaded.tls, authClients: tlsAuthClients, warn };
}

/** Returns null if there is no HTTP or HTTPS port. The HTTP server is loaded only when needed. */
async function listenToHttp(
  configuration: Configuration,
  { settings, tls }: { readonly settings: Settings; readonly tls: ClientTls | null },
): Promise<HttpServer | null> {
  const { httpPort, httpsPort, httpsAuthClients } = configuration;
  if (httpPort === 0 && httpsPort === 0) return null;
  const { HttpServer: Http } = await import("../http/http-server.ts");
  const http = new Http(settings, {
    allowedHosts: configuration.httpAllowedHosts,
    metricsPatterns: configuration.metricsPatterns,
  });
  for (const [port, option, secured] of [
    [httpPort, "--http-port", null],
    [httpsPort, "--https-port", tls && { ...tls, authClients: httpsAuthClients }],
  ] as const) {
    if (port === 0) continue;
    try {
      await takePort(configuration, { port, option }, async (addresses) =>
        http.listen(port, addresses, secured),
      );
    } catch (thrown) {
      await http.close();
      throw thrown;
    }
  }
  return http;
}

/** Listens on the addresses of `bind`; rejects with a `StartError` that names the option. */
async function takePort<T>(
  configuration: Configuration,
  { port, option }: { readonly port: number; readonly option: string },
  listenOn: (addresses: readonly string[]) => Promise<T>,
): Promise<T> {
  const bind = presentAddresses(configuration.bind);
  try {
    if (bind.length === 0) {
      const none = new Error("this machine has none of the addresses");
      throw Object.assign(none, { code: "EADDRNOTAVAIL", address: configuration.bind.join(", ") });
    }
    return await (bind.length === 1 && bind[0] === "*"
      ? listenEverywhere(listenOn)
      : listenOn(bind));
  } catch (thrown) {
    throw listenError(thrown, { address: bind.join(", "), port, portOption: option });
  }
}

/** Listens on IPv6 and IPv4 with one socket, or on IPv4 only if the system has no IPv6. */
async function listenEverywhere<T>(
  listenOn: (addresses: readonly string[]) => Promise<T>,
): Promise<T> {
  try {
    return await listenOn(["::"]);
  } catch (thrown) {
    const code = (thrown as { readonly code?: unknown }).code;
    if (code !== "EAFNOSUPPORT" && code !== "EADDRNOTAVAIL") throw thrown;
    return listenOn(["0.0.0.0"]);
  }
}

/** Drops the optional addresses (those with a leading `-`) that this machine does not have. */
function presentAddresses(bind: readonly string[]): readonly string[] {
  const own = new Set(
    Object.values(networkInterfaces()).flatMap((addresses = []) =>
      addresses.map(({ address }) => address),
    ),
  );
  return bind
    .filter((address) => !address.startsWith("-") || own.has(address.slice(1)))
    .map((address) => address.replace(/^-/, ""));
}
