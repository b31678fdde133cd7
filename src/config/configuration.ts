/** A node's configuration: the validated, typed and immutable values of all options. */
import { resolve } from "node:path";
import { parseEndpoint, type Endpoint } from "../base/address.ts";
import { assert } from "../base/assert.ts";
import type { PeerAddress } from "../base/ports.ts";
import {
  DEFAULT_CLUSTER_ID,
  type LOG_FORMATS,
  type LOG_LEVELS,
  type OptionName,
} from "./options.ts";
import type { OptionValue } from "./values.ts";

export type LogLevel = (typeof LOG_LEVELS)[number];
export type LogFormat = (typeof LOG_FORMATS)[number];

/** Values that CONFIG SET may change. */
export interface RuntimeValues {
  /** 0: no probes. */
  readonly tcpKeepaliveSeconds: number;
  /** 0: an idle client is never closed. */
  readonly idleTimeoutSeconds: number;
  /** Bytes, one character each; empty: no password. */
  readonly password: string;
  /** The default user is here what it was before anybody changed it. */
  readonly rescueDefaultUser: boolean;
  readonly protectedMode: boolean;
  readonly maxClients: number;
  readonly bulkBytesMax: number;
  readonly queryBufferBytesMax: number;
  /** 0: no limit. */
  readonly outputBytesMax: number;
  /** 0: no soft limit. */
  readonly outputSoftBytesMax: number;
  readonly outputSoftSeconds: number;
  readonly subscriberOutputBytesMax: number;
  readonly subscriberOutputSoftBytesMax: number;
  readonly subscriberOutputSoftSeconds: number;
  /** As `parseKeyEvents` gives them; empty: nothing is told of keys. */
  readonly keyEvents: string;
  /** 0: every command is slow; -1: none is. */
  readonly slowlogMicroseconds: number;
  readonly slowlogEntriesMax: number;
  readonly logLevel: LogLevel;
}

/**
 * The configuration of one node, as it was at start. `Settings` holds the present values of what
 * CONFIG SET may change. Bounds and the meaning of zero are in the table of options.
 */
export interface Configuration extends RuntimeValues {
  /** 0: any free port. */
  readonly port: number;
  /** 0: none. */
  readonly redlockPort: number;
  readonly sentinelPort: number;
  readonly sentinelMaster: string;
  /** False: address discovery on the Sentinel port needs no login. */
  readonly sentinelAuth: boolean;
  readonly clusterPort: number;
  readonly httpPort: number;
  readonly httpsPort: number;
  readonly httpAllowedHosts: readonly string[];
  /** 0: none. With it, `port` 0 is none, too. */
  readonly tlsPort: number;
  /** Absolute paths of PEM files, for clients; an empty one was not given. */
  readonly tlsFiles: TlsPaths;
  readonly tlsAuthClients: "yes" | "no" | "optional";
  readonly httpsAuthClients: "yes" | "no" | "optional";
  /** The ports for Redlock, Sentinel and cluster clients speak TLS; never true without `tlsPort`. */
  readonly tlsCluster: boolean;
  /** A node with peers has `peerTls` if this is true. */
  readonly tlsReplication: boolean;
  /** Bytes, one character each; empty: the key of `tlsFiles` is not encrypted. */
  readonly tlsKeyPassphrase: string;
  /** See `TlsPolicy` in the transport. */
  readonly tlsPolicy: {
    readonly protocols: string;
    readonly ciphers: string;
    readonly ciphersuites: string;
    readonly preferServerCiphers: boolean;
    readonly sessionTimeoutSeconds: number;
    readonly dhParamsFile: string;
  };
  /** The advertised port of each listener; 0: the port that it listens on. */
  readonly announcePorts: Readonly<
    Record<"plain" | "tls" | "sentinel" | "cluster" | "redlock", number>
  >;
  /** Empty: as peers have it, or as the client does. */
  readonly announceHost: string;
  /** IP addresses or host names, or only `*` for every address; `-` before one: if it is there. */
  readonly bind: readonly string[];
  /** Absolute path. */
  readonly directory: string;
  /** For a new folder, and to be checked against an old one when `given` has "groups". */
  readonly groups: number;
  /** For a new folder, and to be checked against an old one when `given` has "node-id". */
  readonly nodeId: number;
  /** Empty: whatever cluster the folder belongs to. Never empty with peers. */
  readonly clusterId: string;
  /** All founding nodes, this one among them, by id; empty: a node on its own. Canonical addresses. */
  readonly peers: readonly PeerAddress[];
  /** This node founds no cluster but is added to a running one. */
  readonly join: boolean;
  /** False: an empty data directory is an error, unless the node joins. */
  readonly bootstrap: boolean;
  readonly bootstrapWaitMs: number;
  readonly ties: boolean;
  /** Where to listen for other nodes, `*` for every address; null: a node on its own. */
  readonly peerBind: Endpoint | null;
  /** Absolute paths of PEM files for mutual TLS between nodes; null: no TLS. */
  readonly peerTls: TlsPaths | null;
  readonly peerQueueBytesMax: number;
  readonly requestTimeoutMs: number;
  /** 0: a session ends with its connection. */
  readonly sessionGraceMs: number;
  readonly sessionTimeoutMs: number;
  /** The tick of all groups: half a heartbeat, so that one that is late by a tick does no harm. */
  readonly tickMs: number;
  readonly heartbeatTicks: number;
  readonly electionTicksMin: number;
  readonly electionTicksMax: number;
  readonly leaderLeaseMs: number;
  readonly logFormat: LogFormat;
  /** 0: the log tells of no wait, or of no hold. */
  readonly lockWaitLogMs: number;
  readonly lockHoldLogMs: number;
  /** Empty: no traces. */
  readonly otlpEndpoint: string;
  readonly traceSlowCommands: boolean;
  /** Absolute path, or empty when there is no configuration file. */
  readonly configFile: string;
  /** Lines of a redis.conf that mean nothing here, as `save (line 12)`. */
  readonly ignoredLines: readonly string[];
  /** The options that were given by flag, environment or file: the rest are defaults. */
  readonly given: ReadonlySet<OptionName>;
}

/** PEM files for TLS with other nodes, or with clients, by absolute path. */
export interface TlsPaths {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

/** Ticks in a heartbeat interval. */
const HEARTBEAT_TICKS = 2;

/** Values by name, already parsed and within bounds. */
export interface ParsedOptions {
  readonly values: ReadonlyMap<OptionName, OptionValue>;
  readonly given: ReadonlySet<OptionName>;
  /** The password, from `requirepass` or read from `requirepass-file`. */
  readonly password: string;
  /** Where relative paths start. */
  readonly workingDirectory: string;
  readonly ignoredLines: readonly string[];
}

/** Puts parsed values into their fields. */
export function buildConfiguration(parsed: ParsedOptions): Configuration {
  const { values, given, password, workingDirectory, ignoredLines } = parsed;
  const configFile = text(values, "config");
  const peers = peerList(values);
  const clusterId = text(values, "cluster-id");
  return Object.freeze({
    port: number(values, "port"),
    redlockPort: number(values, "redlock-port"),
    sentinelPort: number(values, "sentinel-port"),
    sentinelMaster: text(values, "sentinel-master"),
    sentinelAuth: boolean(values, "sentinel-auth"),
    clusterPort: number(values, "cluster-port"),
    httpPort: number(values, "http-port"),
    httpsPort: number(values, "https-port"),
    httpAllowedHosts: list(values, "http-allowed-hosts"),
    tlsPort: number(values, "tls-port"),
    tlsFiles: clientTls(values, workingDirectory),
    tlsAuthClients: text(values, "tls-auth-clients") as "yes" | "no" | "optional",
    httpsAuthClients: text(values, "https-auth-clients") as "yes" | "no" | "optional",
    tlsCluster: tlsCluster(values),
    tlsReplication: boolean(values, "tls-replication"),
    tlsKeyPassphrase: text(values, "tls-key-file-pass"),
    tlsPolicy: tlsPolicy(values, workingDirectory),
    announcePorts: Object.freeze({
      plain: number(values, "announce-port"),
      tls: number(values, "announce-tls-port"),
      sentinel: number(values, "announce-sentinel-port"),
      cluster: number(values, "announce-cluster-port"),
      redlock: number(values, "announce-redlock-port"),
    }),
    announceHost: text(values, "announce-host"),
    bind: list(values, "bind"),
    tcpKeepaliveSeconds: number(values, "tcp-keepalive"),
    idleTimeoutSeconds: number(values, "timeout"),
    directory: resolve(workingDirectory, text(values, "dir")),
    groups: number(values, "groups"),
    nodeId: number(values, "node-id"),
    clusterId: clusterId === "" && peers.length > 0 ? DEFAULT_CLUSTER_ID : clusterId,
    peers,
    join: boolean(values, "join"),
    bootstrap: boolean(values, "bootstrap"),
    bootstrapWaitMs: number(values, "bootstrap-wait"),
    ties: boolean(values, "ties"),
    peerBind: peerBind(values, peers),
    peerTls: peerTls(values, workingDirectory),
    peerQueueBytesMax: number(values, "peer-queue-bytes"),
    requestTimeoutMs: number(values, "request-timeout"),
    sessionGraceMs: number(values, "session-grace"),
    sessionTimeoutMs: number(values, "session-timeout"),
    ...ticks(values),
    leaderLeaseMs: number(values, "leader-lease"),
    password,
    rescueDefaultUser: boolean(values, "rescue-default-user"),
    protectedMode: boolean(values, "protected-mode"),
    maxClients: number(values, "maxclients"),
    bulkBytesMax: number(values, "proto-max-bulk-len"),
    queryBufferBytesMax: number(values, "client-query-buffer-limit"),
    outputBytesMax: number(values, "output-buffer-limit"),
    outputSoftBytesMax: number(values, "output-buffer-soft-limit"),
    outputSoftSeconds: number(values, "output-buffer-soft-time"),
    subscriberOutputBytesMax: number(values, "pubsub-output-buffer-limit"),
    subscriberOutputSoftBytesMax: number(values, "pubsub-output-buffer-soft-limit"),
    subscriberOutputSoftSeconds: number(values, "pubsub-output-buffer-soft-time"),
    keyEvents: text(values, "notify-keyspace-events"),
    slowlogMicroseconds: number(values, "slowlog-log-slower-than"),
    slowlogEntriesMax: number(values, "slowlog-max-len"),
    lockWaitLogMs: number(values, "log-lock-waits-longer-than"),
    lockHoldLogMs: number(values, "log-lock-holds-longer-than"),
    logLevel: text(values, "log-level") as LogLevel,
    logFormat: text(values, "log-format") as LogFormat,
    otlpEndpoint: text(values, "otlp-endpoint"),
    traceSlowCommands: boolean(values, "trace-slow-commands"),
    configFile: configFile === "" ? "" : resolve(workingDirectory, configFile),
    ignoredLines,
    given,
  });
}

type Values = ParsedOptions["values"];

/** Election timeouts in whole ticks, never shorter than asked for. */
function ticks(
  values: Values,
): Pick<Configuration, "tickMs" | "heartbeatTicks" | "electionTicksMin" | "electionTicksMax"> {
  const tickMs = number(values, "heartbeat-interval") / HEARTBEAT_TICKS;
  const electionMs = number(values, "election-timeout");
  return {
    tickMs,
    heartbeatTicks: HEARTBEAT_TICKS,
    electionTicksMin: Math.ceil(electionMs / tickMs),
    electionTicksMax: Math.ceil((electionMs * 5) / (3 * tickMs)),
  };
}

/** Where to listen: as given, else as the others dial this node. */
function peerBind(values: Values, peers: readonly PeerAddress[]): Endpoint | null {
  if (peers.length === 0) return null;
  const given = text(values, "peer-bind");
  if (given.startsWith("*:")) return { host: "*", port: Number(given.slice(2)) };
  const own = peers.find(({ id }) => id === number(values, "node-id"));
  assert(own !== undefined, "this node is among its peers");
  const parsed = parseEndpoint(given === "" ? own.address : given);
  assert(parsed.ok, "addresses were checked when they were parsed");
  return parsed.endpoint;
}

function peerTls(values: Values, workingDirectory: string): TlsPaths | null {
  if (text(values, "peer-tls-cert") === "") return null;
  const path = (name: OptionName): string => resolve(workingDirectory, text(values, name));
  return Object.freeze({
    cert: path("peer-tls-cert"),
    key: path("peer-tls-key"),
    ca: path("peer-tls-ca"),
  });
}

function tlsCluster(values: Values): boolean {
  const isAlone = number(values, "port") === 0 && number(values, "tls-port") > 0;
  const word = text(values, "tls-cluster");
  return word === "auto" ? isAlone : word === "yes";
}

function tlsPolicy(values: Values, workingDirectory: string): Configuration["tlsPolicy"] {
  const dhParamsFile = text(values, "tls-dh-params-file");
  const resumes = boolean(values, "tls-session-caching");
  return Object.freeze({
    protocols: text(values, "tls-protocols"),
    ciphers: text(values, "tls-ciphers"),
    ciphersuites: text(values, "tls-ciphersuites"),
    preferServerCiphers: boolean(values, "tls-prefer-server-ciphers"),
    sessionTimeoutSeconds: resumes ? number(values, "tls-session-cache-timeout") : 0,
    dhParamsFile: dhParamsFile === "" ? "" : resolve(workingDirectory, dhParamsFile),
  });
}

function clientTls(values: Values, workingDirectory: string): TlsPaths {
  const path = (name: OptionName): string => {
    const given = text(values, name);
    return given === "" ? "" : resolve(workingDirectory, given);
  };
  return Object.freeze({
    cert: path("tls-cert-file"),
    key: path("tls-key-file"),
    ca: path("tls-ca-cert-file"),
  });
}

function peerList(values: Values): readonly PeerAddress[] {
  const value = values.get("peers");
  assert(Array.isArray(value), "option peers is a list");
  return value as readonly PeerAddress[];
}

function number(values: Values, name: OptionName): number {
  const value = values.get(name);
  assert(typeof value === "number", `option ${name} is a number`);
  return value;
}

function boolean(values: Values, name: OptionName): boolean {
  const value = values.get(name);
  assert(typeof value === "boolean", `option ${name} is a boolean`);
  return value;
}

function text(values: Values, name: OptionName): string {
  const value = values.get(name);
  assert(typeof value === "string", `option ${name} is text`);
  return value;
}

function list(values: Values, name: OptionName): readonly string[] {
  const value = values.get(name);
  assert(Array.isArray(value), `option ${name} is a list`);
  return value as readonly string[];
}
