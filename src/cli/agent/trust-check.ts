/** Notices that the agent's CAs do not cover a node's renewed certificate. Its open links would hide that until they close. */
import type { ConnectionOptions, TLSSocket } from "node:tls";
import type { Millis } from "../../base/ids.ts";
import { UNTRUSTED_NODE } from "../../base/tls-settings.ts";
import { dialNode } from "../../client/connector/sockets.ts";

export const TRUST_CHECK_MS: Millis = 30_000;

const HANDSHAKE_MS: Millis = 5_000;

/** Makes one handshake. Returns null unless the certificate is rejected, because the links report other failures. */
export function trustProblem(address: string, tls: ConnectionOptions): Promise<string | null> {
  const socket = dialNode(address, tls) as TLSSocket;
  socket.setTimeout(HANDSHAKE_MS, () => socket.destroy());
  socket.on("secureConnect", () => socket.destroySoon()).on("error", () => socket.destroy());
  return new Promise((resolve) => {
    socket.on("close", () => {
      const code: unknown = socket.authorizationError;
      resolve(typeof code === "string" ? `${UNTRUSTED_NODE} ${address} (${code})` : null);
    });
  });
}
