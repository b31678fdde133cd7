/** Builds the client connections that a node with `--auto-join` makes to its cluster. */
import { fromBytes, toBytes } from "../../config/values.ts";
import type { ClusterConnection } from "../../node/auto-join.ts";
import { Unavailable } from "../output/complain.ts";
import { ClusterClient } from "./cluster-client.ts";
import { rotated } from "./node-client.ts";
import { addressOf, parseAddressList } from "./target.ts";

/**
 * Each client starts at the next address, because the list may include the joining node itself. A password in a URL
 * overrides the node's own. Throws a `UsageError` if `autoJoin` is invalid.
 */
export function clusterConnector(
  autoJoin: string,
  argv: readonly string[],
): () => ClusterConnection {
  const list = fromBytes(autoJoin) ?? autoJoin;
  const logins = parseAddressList(list, "auto-join").flatMap(({ login }) => login ?? []);
  const passwords = logins.flatMap((login) => login.password ?? []);
  const own = new Map([["address", list]]);
  let address = addressOf({ serve: argv, own, operands: [], command: [] });
  const password = passwords[0] === undefined ? address.password : toBytes(passwords[0]);
  const userMayBePassword =
    logins[0]?.userMayBePassword === true && ["", toBytes(address.user ?? "")].includes(password);
  const isFromUrl = passwords[0] !== undefined || userMayBePassword;
  const passwordSource = isFromUrl ? "the URL in --auto-join" : (address.passwordSource ?? "");
  return () => {
    const cluster = new ClusterClient({ ...address, password, passwordSource, userMayBePassword });
    address = rotated(address);
    return {
      call: async (...words) => {
        const reply = await cluster.attempt(...words);
        return reply instanceof Unavailable ? reply.message : { reply };
      },
      close: () => cluster.close(),
    };
  };
}
