/** The example tenant of `docs/tenants.md`, with which every tested library must work. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { printed } from "../sdk/printed.ts";
import { taken } from "./moves.ts";
import type { PaxlockCluster } from "./paxlock-cluster.ts";

/** The options of its `TENANT SET`. */
export const [MANUAL_LIMITS = ""] = printed("tenants.md", /(?<=TENANT SET orders )RATE .*/g);

export const TENANT_LOGIN = { LOCK_USER: "orders-app", LOCK_PASSWORD: "s3cret" } as const;

const { LOCK_USER: user, LOCK_PASSWORD: password } = TENANT_LOGIN;

/** Creates the tenant and its user. */
export async function addManualTenant(cluster: PaxlockCluster): Promise<void> {
  const admin = await cluster.node(1).client();
  await taken(admin, "TENANT", "SET", "orders", ...MANUAL_LIMITS.split(" "));
  const rules = ["on", `>${password}`, "~*", "&*", "+@all", "tenant=orders"];
  await taken(admin, "ACL", "SETUSER", user, ...rules);
}

const CLIENT_KILL = /^\*\d+\r\n\$6\r\nclient\r\n\$4\r\nkill\r\n/i;

/**
 * Runs `body` with a port that logs each connection in to the node at `port`, for programs that take no login. A tenant
 * may not use `CLIENT KILL`, with which those programs test a reconnect, so the relay closes the connections itself:
 * the sender's if the command names an ID, and otherwise all others.
 */
export async function withTenantPort<T>(
  port: number,
  body: (port: number) => Promise<T>,
): Promise<T> {
  const clients = new Set<Socket>();
  const closeAll = (except?: Socket): number => {
    const others = [...clients].filter((client) => client !== except);
    for (const client of others) client.destroy();
    return others.length;
  };
  const relay = createServer({ noDelay: true }, (client) => {
    const node = connect({ host: "127.0.0.1", port, noDelay: true });
    clients.add(client);
    client.on("error", () => node.destroy());
    client.on("close", () => {
      clients.delete(client);
      node.destroy();
    });
    node.on("error", () => client.destroy());
    const forward = (data: Buffer): void => {
      const text = data.toString("latin1");
      if (!CLIENT_KILL.test(text)) node.write(data);
      else if (/\r\nid\r\n/i.test(text)) client.end(":1\r\n");
      else client.write(`:${closeAll(client)}\r\n`);
    };
    node.write(`AUTH ${user} ${password}\r\n`);
    node.once("data", (reply) => {
      if (String(reply) === "+OK\r\n") node.pipe(client.on("data", forward));
      else client.end(reply);
    });
  });
  await once(relay.listen(0, "127.0.0.1"), "listening");
  try {
    return await body((relay.address() as AddressInfo).port);
  } finally {
    closeAll();
    relay.close();
  }
}
