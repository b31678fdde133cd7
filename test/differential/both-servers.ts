/** A real Redis and a Paxlock side by side, each with a connection for programs. */
import { withAgent } from "../support/agent-process.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { withRedisServer } from "../support/redis-server.ts";
import { RawConnection } from "./raw-connection.ts";
import type { Sides } from "./run-program.ts";

export interface BothOptions {
  /** The number of Paxlock groups. @default 1 */
  readonly groups?: number;
  /** The password of both servers. */
  readonly password?: string;
  /** Reaches Paxlock through `paxlock agent`. @default true if `THROUGH_AGENT` is set */
  readonly hasAgent?: boolean | undefined;
}

export interface BothServers extends Sides {
  readonly redis: RawConnection;
  readonly paxlock: RawConnection;
  readonly ports: { readonly redis: number; readonly paxlock: number };
}

/** Runs `body` with the port of a new node, or that of an agent in front of it. */
export async function withPaxlockPort<T>(
  args: readonly string[],
  body: (port: number) => Promise<T>,
  hasAgent = Boolean(process.env["THROUGH_AGENT"]),
): Promise<T> {
  return withPaxlock({ args }, async ({ port }) =>
    hasAgent ? withAgent({ nodes: [port] }, async (agent) => body(agent.port)) : body(port),
  );
}

/** Runs `body` with both servers, empty and with the same settings, and ends them. */
export async function withBothServers<T>(
  { groups = 1, password, hasAgent }: BothOptions,
  body: (servers: BothServers) => Promise<T>,
): Promise<T> {
  const secret = password === undefined ? [] : ["--requirepass", password];
  // Paxlock has a shorter default than Redis.
  return withRedisServer({ args: ["--tcp-keepalive", "60"] }, async (redis) =>
    withPaxlockPort(
      ["--groups", String(groups), ...secret],
      async (port) => {
        if (password !== undefined) {
          await (await redis.client()).call("CONFIG", "SET", "requirepass", password);
        }
        const ports = { redis: redis.port, paxlock: port };
        const servers = {
          redis: await RawConnection.open(ports.redis),
          paxlock: await RawConnection.open(ports.paxlock),
          ports,
        };
        try {
          return await body(servers);
        } finally {
          servers.redis.close();
          servers.paxlock.close();
        }
      },
      hasAgent,
    ),
  );
}
