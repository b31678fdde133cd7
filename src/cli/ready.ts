/** Formats the message that is printed when a node is ready to serve clients. */
import { formatEndpoint } from "../base/address.ts";

export interface Ready {
  readonly address: string;
  readonly port: number;
  readonly directory: string;
  readonly version: string;
  readonly groups: number;
  /** True when clients need a password. */
  readonly password: boolean;
  /** True if the port accepts only TLS. */
  readonly tls: boolean;
}

/** The bind addresses that redis-cli can reach without `-h`. */
const DEFAULT_HOSTS: readonly string[] = ["127.0.0.1", "0.0.0.0", "localhost", "*", "::"];

/** Returns an example redis-cli command that acquires a lock on the node. */
export function tryLine({ address, port, password, tls }: Ready): string {
  const host = DEFAULT_HOSTS.includes(address) ? "" : ` -h ${address}`;
  return `redis-cli${tls ? " --tls" : ""}${host} -p ${port}${password ? " --askpass" : ""} SET my-lock me NX PX 30000`;
}

/** Returns the startup banner for a terminal. */
export function readyText(ready: Ready): string {
  return [
    "",
    `Paxlock ${ready.version} is ready.`,
    "",
    `  address         ${formatEndpoint({ host: ready.address, port: ready.port })}`,
    `  data directory  ${ready.directory}`,
    `  groups          ${ready.groups}`,
    `  try             ${tryLine(ready)}`,
    "",
    "",
  ].join("\n");
}
