/** The lines of a configuration file that are not options of a node, and so have no environment variable. */
import { resolve } from "node:path";
import { IDENTITY_DIGITS, isIdentity } from "../base/identity/cluster-identity.ts";
import type { FileLine } from "./config-file.ts";
import { fromBytes } from "./values.ts";

/** The directives that name the certificate files of an agent's relay. */
export const RELAY_FILES = ["relay-ca-cert-file", "relay-cert-file", "relay-key-file"] as const;

export const RELAY_DIRECTIVES = ["relay", ...RELAY_FILES] as const;

/** The defaults of `--address` and `--user` for client commands. Each is empty if the file has no such line. */
export interface ClientDefaults {
  readonly address: string;
  readonly user: string;
  /** The default of the agent's `--follow-nodes`. */
  readonly followsNodes?: boolean;
  /** The defaults of the agent's `--unixsocket` and `--allow-remote`. */
  readonly unixSocket?: string;
  readonly allowsRemote?: boolean;
  /** The default of the agent's `--metrics-address`. */
  readonly metricsAddress?: string;
  /** The default of the agent's `--cluster-identity`. */
  readonly clusterIdentity?: string;
  /** The default of the agent's `--application`. */
  readonly application?: string;
  /** The defaults of the agent's options in {@link RELAY_DIRECTIVES}, by name. Omitted if the file has none. */
  readonly relay?: ReadonlyMap<string, string>;
}

export const NO_CLIENT_DEFAULTS: ClientDefaults = { address: "", user: "" };

export type FileDirectives =
  | {
      readonly ok: true;
      readonly client: ClientDefaults;
      /** True if relative paths start at the file's directory instead of the working directory. */
      readonly hasOwnPaths: boolean;
      /** All other lines. */
      readonly lines: readonly FileLine[];
    }
  | { readonly ok: false; readonly number: number; readonly problem: string };

export const DIRECTIVE_NAMES: readonly string[] = [
  "address",
  "user",
  "follow-nodes",
  "paths-relative-to",
  "unixsocket",
  "allow-remote",
  "metrics-address",
  "cluster-identity",
  "application",
  ...RELAY_DIRECTIVES,
];

const PATH_DIRECTIVES: ReadonlySet<string> = new Set(["unixsocket", ...RELAY_FILES]);

const PATH_BASES: readonly string[] = ["config-file", "working-directory"];

/** In redis.conf, a `user` line with rules defines an ACL user, and an empty `unixsocket` has no effect. */
function isDirective({ name, values }: FileLine): boolean {
  if (name === "unixsocket" && values.join("") === "") return false;
  return DIRECTIVE_NAMES.includes(name) && (name !== "user" || values.length === 1);
}

export function takeDirectives(lines: readonly FileLine[]): FileDirectives {
  const found = new Map<string, string>();
  for (const { name, values, number } of lines.filter(isDirective)) {
    const bad = (problem: string): FileDirectives => ({ ok: false, number, problem });
    const value = fromBytes(values.join(",")) ?? "";
    if (found.has(name)) return bad(`sets ${name} again`);
    if (["allow-remote", "follow-nodes"].includes(name) && !/^(yes|no)$/i.test(value))
      return bad(`must set ${name} to yes or no`);
    if (value === "") return bad(`gives ${name} no valid value`);
    if (values.some((word) => word.startsWith("#"))) {
      return bad(`has a comment after ${name}; put comments on their own line`);
    }
    if (name === "paths-relative-to" && !PATH_BASES.includes(value)) {
      return bad(`must set ${name} to ${PATH_BASES.join(" or ")}`);
    }
    if (name === "cluster-identity" && !isIdentity(value))
      return bad(`must set ${name} to the ${IDENTITY_DIGITS} digits that PAXOS.IDENTITY returns`);
    if (name === "application" && values.length > 1) return bad(`gives ${name} several values`);
    if (PATH_DIRECTIVES.has(name) && values.length > 1) {
      return bad(`gives ${name} several values; quote a path that contains spaces`);
    }
    found.set(name, value);
  }
  const metricsAddress = found.get("metrics-address");
  const clusterIdentity = found.get("cluster-identity");
  const application = found.get("application");
  const unixSocket = found.get("unixsocket");
  const relay = new Map([...found].filter(([name]) => name.startsWith("relay")));
  return {
    ok: true,
    client: {
      address: found.get("address") ?? "",
      user: found.get("user") ?? "",
      ...(metricsAddress !== undefined && { metricsAddress }),
      ...(clusterIdentity !== undefined && { clusterIdentity }),
      ...(application !== undefined && { application }),
      ...(relay.size > 0 && { relay }),
      ...(found.get("follow-nodes")?.toLowerCase() === "yes" && { followsNodes: true }),
      ...(unixSocket !== undefined && { unixSocket }),
      ...(found.get("allow-remote")?.toLowerCase() === "yes" && { allowsRemote: true }),
    },
    hasOwnPaths: found.get("paths-relative-to") === "config-file",
    lines: lines.filter((line) => !isDirective(line)),
  };
}

/** Makes the relative paths of the directives start at `base`. */
export function withDirectivePathsFrom(base: string, client: ClientDefaults): ClientDefaults {
  const { unixSocket, relay } = client;
  const lines = [...(relay ?? [])].map(
    ([name, value]) => [name, PATH_DIRECTIVES.has(name) ? resolve(base, value) : value] as const,
  );
  return {
    ...client,
    ...(unixSocket !== undefined && { unixSocket: resolve(base, unixSocket) }),
    ...(relay !== undefined && { relay: new Map(lines) }),
  };
}
