/** Builds the client connections that a node with `--auto-join` makes to its cluster. */
import { parseNodeAddress } from "../client/node-address.ts";
import { fromBytes, quote, toBytes } from "../config/values.ts";
import { UsageError } from "./complain.ts";
import { rotated } from "./node-client.ts";
import { withoutLogin } from "./own-options.ts";
import { PatientClient } from "./patient-client.ts";
import { addressOf } from "./target.ts";

/**
 * Each client starts at the next address, because the list may include the joining node itself. A password in a URL
 * overrides the node's own. Throws a `UsageError` if `autoJoin` is invalid.
 */
export function clusterConnector(autoJoin: string, argv: readonly string[]): () => PatientClient {
  const addresses = (fromBytes(autoJoin) ?? autoJoin).split(/[\s,]+/).filter((text) => text !== "");
  const passwords = addresses.flatMap((text) => {
    const parsed = parseNodeAddress(text);
    if (parsed.ok) return parsed.login?.password ?? [];
    throw new UsageError(`auto-join: ${quote(withoutLogin(text))} ${parsed.problem}`);
  });
  const own = new Map([["address", addresses.join(",")]]);
  let address = addressOf({ serve: argv, own, operands: [], command: [] });
  const password = passwords[0] === undefined ? address.password : toBytes(passwords[0]);
  return () => {
    const client = new PatientClient({ ...address, password });
    address = rotated(address);
    return client;
  };
}
