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
  /** The port is for TLS alone. */
  readonly tls: boolean;
}

/** Addresses that redis-cli reaches without being told. */
const DEFAULT_HOSTS: readonly string[] = ["127.0.0.1", "0.0.0.0", "localhost", "*", "::"];

/** A redis-cli line that takes a lock on the node. */
export function tryLine({ address, port, password, tls }: Ready): string {
  const host = DEFAULT_HOSTS.includes(address) ? "" : ` -h ${address}`;
  return `redis-cli${tls ? " --tls" : ""}${host} -p ${port}${password ? " --askpass" : ""} SET my-lock me NX PX 30000`;
}

/** The text that greets a person on a terminal. */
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
