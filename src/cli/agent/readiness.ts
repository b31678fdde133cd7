/** `paxlock agent --ready`: waits until a running agent serves requests. */
import { connect } from "node:net";
import { formatEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Millis } from "../../base/ids.ts";
import { PENDING, repeat, type Pending } from "../connection/retry.ts";
import { reachable } from "../connection/target.ts";
import { CommandFailed } from "../output/complain.ts";
import type { Entrance } from "./settings.ts";

const RETRY_MS: Millis = 50;

/** Rejects with `CommandFailed` and the last problem once `waitMs` have passed. */
export async function awaitAgent(entrance: Entrance, waitMs: Millis): Promise<void> {
  const address =
    "path" in entrance
      ? entrance
      : { host: reachable(entrance.hosts[0] ?? ""), port: entrance.port };
  const name = "path" in address ? address.path : formatEndpoint(address);
  const signal = AbortSignal.timeout(waitMs);
  let problem = "it has found no ready node; its log says why";
  const step = async (): Promise<Pending | null> => {
    // PAXOS.HEALTH needs no login, but the agent's own login precedes it.
    const socket = connect({ ...address, signal }).setEncoding("latin1");
    socket.write("PAXOS.HEALTH\r\n");
    let reply = "";
    try {
      for await (const text of socket) if ((reply += String(text)).includes("\n")) break;
      // Before 0.11.0, a tenant may not send this command. The agent relays only to a node that serves clients.
      if (/^(\+OK|-NOPERM)/.test(reply)) return null;
      if (reply !== "") problem = reply.slice(1).trim();
    } catch (thrown) {
      const { code = "" } = thrown as NodeJS.ErrnoException;
      if (["ECONNREFUSED", "ENOENT"].includes(code)) problem = "it is not running";
      else if (!signal.aborted) problem = errorMessage(thrown as Error);
    }
    if (signal.aborted) throw new CommandFailed(`the agent at ${name} is not ready: ${problem}`);
    return PENDING;
  };
  await repeat(step, { pauseMs: RETRY_MS });
}
