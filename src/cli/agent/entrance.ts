/** Derives from the agent's options where it accepts the application's connections. */
import { isIpv4, isLoopback } from "../../base/address.ts";
import type { Configuration } from "../../config/configuration.ts";
import { UsageError } from "../output/complain.ts";
import type { SplitOptions } from "../own-options.ts";

/** A host that starts with `-` is optional. */
export type Entrance = (
  | { readonly path: string }
  | { readonly hosts: readonly string[]; readonly port: number }
) & { readonly allowsRemote?: boolean };

export function entranceOf(
  { own }: Pick<SplitOptions, "own">,
  { bind, port, given, client }: Configuration,
): Entrance {
  const allowsRemote = own.has("allow-remote") || client.allowsRemote === true;
  const path = own.get("unixsocket") ?? client.unixSocket;
  if (path === undefined) return { hosts: bind, port, allowsRemote };
  if (path === "") throw new UsageError("--unixsocket needs a path");
  if (given.has("port")) throw new UsageError("give either --unixsocket or --port, but not both");
  return { path, allowsRemote };
}

/** Throws a `UsageError` if other machines may be able to reach the entrance, unless that was confirmed. */
export function refuseRemote(entrance: Entrance): void {
  if ("path" in entrance || entrance.allowsRemote === true) return;
  const isLocal = (host: string): boolean =>
    host === "localhost" || host === "::1" || (isIpv4(host) && isLoopback(host));
  const remote = entrance.hosts.find((host) => !isLocal(host.replace(/^-/, "")));
  if (remote === undefined) return;
  throw new UsageError(
    `bind ${remote} lets other machines use this agent, without TLS and with its login; give --bind 127.0.0.1, or confirm with --allow-remote`,
  );
}
