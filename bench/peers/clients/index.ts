/** All clients by name. */
import type { ClientKind, LockClient } from "./contract.ts";
import { openLockCommands, openRedisScript } from "./redis.ts";

/**
 * Opens a client for the service at the given ports. Only the required library is loaded, because loading all of them
 * would increase the startup time and memory of every client process.
 */
export async function openClient(kind: ClientKind, ports: readonly number[]): Promise<LockClient> {
  switch (kind) {
    case "redis-script":
      return openRedisScript();
    case "lock-commands":
      return openLockCommands();
    case "redlock":
      return (await import("./redlock.ts")).openRedlock();
    case "etcd-transaction":
      return (await import("./etcd.ts")).openEtcdTransaction(ports);
    case "etcd-lock":
      return (await import("./etcd.ts")).openEtcdLock(ports);
    case "zookeeper":
      return (await import("./zookeeper.ts")).openZookeeper(ports);
  }
}
