/** Starts listening on a port, and handles later errors of the listener. */
import type { AddressInfo, Server as NetServer } from "node:net";

/**
 * Connections that the kernel holds until they are accepted. When a node fails, all its clients reconnect at once, and
 * a client that does not fit waits a second for TCP to retry. Linux caps the value at `net.core.somaxconn`.
 */
const BACKLOG = 10_000;

/**
 * Starts listening and returns the bound address. Rejects with the system's error on failure.
 *
 * `failed` receives later errors, such as `ENOBUFS` on accept. Such an error affects only one connection, but would
 * crash the process if it had no handler.
 */
export function listenOn(
  listener: NetServer,
  { port, host }: { readonly port: number; readonly host: string },
  failed: (error: Error) => void,
): Promise<AddressInfo> {
  return new Promise((resolve, reject) => {
    listener.once("error", reject);
    // Never share a port, because two nodes would each receive half of the clients.
    listener.listen({ port, host, backlog: BACKLOG, exclusive: true }, () => {
      listener.off("error", reject);
      listener.on("error", failed);
      resolve(listener.address() as AddressInfo);
    });
  });
}
