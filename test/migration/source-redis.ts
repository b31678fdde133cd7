/** A Redis master and a replica that require TLS with client certificates, and keep their users in an ACL file. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { textOf } from "../support/moves.ts";
import { tlsOptions } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withRedisServer, type RedisOptions, type RedisServer } from "../support/redis-server.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { Authority } from "../transport/certificates.ts";

export interface SourceRedis {
  /** Its plain port is only for the test's own checks. */
  readonly master: RedisServer;
  readonly tlsPort: number;
  readonly url: string;
  readonly tls: TlsFiles;
}

export interface SourceOptions extends Pick<RedisOptions, "program"> {
  /** The number of keys named `cache:N` that exist from the start. */
  readonly cacheKeys?: number;
}

/** Returns the options `--PREFIX-ca-cert-file`, `--PREFIX-cert-file` and `--PREFIX-key-file`. */
export function fileOptions(prefix: "relay" | "source", { ca, cert, key }: TlsFiles): string[] {
  const files = Object.entries({ "ca-cert": ca, cert, key });
  return files.flatMap(([name, path]) => [`--${prefix}-${name}-file`, path]);
}

export async function withSourceRedis<T>(
  { cacheKeys = 0, ...program }: SourceOptions,
  body: (source: SourceRedis) => Promise<T>,
): Promise<T> {
  return withTemporaryDirectory(async (directory) => {
    const tls = await (await Authority.create(directory, "redis")).sign("server");
    const optionsOf = (port: number, ...more: string[]): RedisOptions => {
      const users = join(directory, `${port}.acl`);
      writeFileSync(users, "");
      const replication = ["--tls-replication", "yes", "--repl-diskless-sync-delay", "0"];
      const args = [...tlsOptions(port, tls), ...replication, "--aclfile", users, ...more];
      return { ...program, args };
    };
    const tlsPort = await freePort();
    return withRedisServer(optionsOf(tlsPort, "--enable-debug-command", "yes"), async (master) => {
      // DEBUG is not replicated, so the replica starts afterwards.
      const admin = await master.client();
      await admin.call("DEBUG", "POPULATE", cacheKeys, "cache");
      const following = ["--replicaof", "127.0.0.1", String(tlsPort)];
      return withRedisServer(optionsOf(await freePort(), ...following), async (replica) => {
        const client = await replica.client();
        await until("the replica has all keys", async () =>
          textOf(await client.call("INFO", "replication")).includes("master_link_status:up"),
        );
        await until("the replica is online", async () => (await admin.call("WAIT", 1, 100)) === 1);
        return body({ master, tlsPort, url: `rediss://127.0.0.1:${tlsPort}`, tls });
      });
    });
  });
}
