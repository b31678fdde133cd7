/** An agent without a majority answers only `PAXOS.*` commands. This finds the cause of its silence. */
import { once } from "node:events";
import { connect } from "node:net";
import { isLoopback, type Endpoint } from "../../base/address.ts";
import type { Millis } from "../../base/ids.ts";

const WAIT_MS: Millis = 500;

/**
 * Returns a clause for the end of an error message, or an empty string. The endpoint must have no TLS. Only this
 * machine is asked, because the wait would delay the failover from a frozen node.
 */
export async function outageCause({ host, port }: Endpoint): Promise<string> {
  if (host !== "localhost" && !isLoopback(host)) return "";
  const socket = connect({ host, port }).setEncoding("latin1");
  try {
    socket.write("*1\r\n$12\r\nPAXOS.HEALTH\r\n");
    const [reply] = (await once(socket, "data", { signal: AbortSignal.timeout(WAIT_MS) })) as [
      string,
    ];
    return reply.startsWith("-CLUSTERDOWN")
      ? "; the cluster has no leader, so a majority of the nodes is down or cut off (CLUSTERDOWN)"
      : "";
  } catch {
    return "";
  } finally {
    socket.destroy();
  }
}
