/** Lists the servers that the connection parameters name, in the order in which to try them. */
import { lookup } from "node:dns/promises";
import { existsSync } from "node:fs";
import type { ConnectionParameters } from "./parameters.ts";

/** The default host of libpq in Linux distributions. */
export const SOCKET_DIRECTORY = "/var/run/postgresql";

export interface Host {
  /** A host name, an IP address or the directory of a socket. */
  readonly name: string;
  /** Differs from the name only with `hostaddr`. */
  readonly address: string;
  readonly port: number;
  /** True for a default socket. If it rejects the login, `localhost` is still tried. */
  readonly isDefault?: true;
}

export function hostsOf(parameters: ConnectionParameters): Host[] {
  const addresses = parameters.hostaddr?.split(",");
  const names = parameters.host?.split(",") ?? addresses ?? [""];
  const ports = (parameters.port ?? "").split(",");
  if ((addresses ?? names).length !== names.length || ![1, names.length].includes(ports.length)) {
    throw new Error("the lists in host, hostaddr and port have different lengths");
  }
  const hosts = names.flatMap((name, index): Host[] => {
    const port = Number((ports[index] ?? ports[0]) || 5432);
    if (port < 1 || port > 65_535) throw new Error("a port of the database is not from 1 to 65535");
    const address = addresses?.[index] || name;
    if (address !== "") return [{ name: name || address, address, port }];
    const local = { name: "localhost", address: "localhost", port };
    if (!existsSync(`${SOCKET_DIRECTORY}/.s.PGSQL.${port}`)) return [local];
    return [{ name: SOCKET_DIRECTORY, address: SOCKET_DIRECTORY, port, isDefault: true }, local];
  });
  return balanced(hosts, parameters);
}

/** Resolves a host to all of its addresses, because one name can cover a primary and its standbys. */
export async function addressesOf(
  { address }: Host,
  parameters: ConnectionParameters,
): Promise<string[]> {
  if (address.startsWith("/")) return [address];
  const found = await lookup(address, { all: true });
  return balanced([...new Set(found.map((each) => each.address))], parameters);
}

function balanced<Item>(items: Item[], parameters: ConnectionParameters): Item[] {
  if (parameters.load_balance_hosts !== "random") return items;
  const ranked = items.map((item) => ({ item, rank: Math.random() }));
  return ranked.sort((one, other) => one.rank - other.rank).map(({ item }) => item);
}
