/** Parses the `relay` options, which name the Redis server that an application uses until its locks have moved. */
import { createSecureContext, type ConnectionOptions } from "node:tls";
import { formatEndpoint } from "../../base/address.ts";
import { parseNodeAddress, splitAddresses } from "../../client/connections/node-address.ts";
import { RELAY_FILES } from "../../config/file-directives.ts";
import { redisTls } from "../import/source-address.ts";
import { UsageError } from "../output/complain.ts";

export interface RelayTarget {
  /** `host:port` */
  readonly address: string;
  readonly db: number;
  /** Has a prepared context, and the server name unless the host is an IP address. */
  readonly tls: ConnectionOptions | undefined;
}

/** Returns null without the option `relay`. Throws a `UsageError`, which never quotes the URL, if an option is invalid. */
export function relayTargetOf(options: ReadonlyMap<string, string>): RelayTarget | null {
  const file = RELAY_FILES.find((name) => options.has(name));
  const list = options.get("relay");
  if (list === undefined) {
    if (file === undefined) return null;
    throw new UsageError(`${file} needs relay`);
  }
  const [url, ...others] = splitAddresses(list);
  if (url === undefined) throw new UsageError("relay needs the URL of the Redis master");
  if (others.length > 0) {
    throw new UsageError(
      "relay takes only the address of one Redis master; locks on several Redlock servers or in a Redis Cluster cannot be moved, because no single server has them all",
    );
  }
  const parsed = parseNodeAddress(url);
  if (url.includes("@")) {
    throw new UsageError(
      "relay takes no login, because the agent uses the Redis users that paxlock migrate prepare creates; remove it from the URL",
    );
  }
  if (!parsed.ok) throw new UsageError(`relay ${parsed.problem}`);
  const { endpoint, login = {} } = parsed;
  const target = { address: formatEndpoint(endpoint), db: login.db ?? 0 };
  if (login.tls !== true) {
    if (file !== undefined) throw new UsageError(`${file} needs a rediss:// URL in relay`);
    return { ...target, tls: undefined };
  }
  const { servername, ...files } = redisTls(RELAY_FILES, options, endpoint.host);
  const name = servername !== undefined && { servername };
  return { ...target, tls: { secureContext: createSecureContext(files), ...name } };
}
