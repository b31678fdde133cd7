/** Builds the client connections that a node with `--auto-join` makes to its cluster. */
import { parseNodeAddress } from "../client/node-address.ts";
import { fromBytes, quote, toBytes } from "../config/values.ts";
import { UsageError } from "./complain.ts";
import { withoutLogin } from "./own-options.ts";
import { PatientClient } from "./patient-client.ts";
import { addressOf } from "./target.ts";

/** Throws a `UsageError` if `autoJoin` is invalid. A password in a URL overrides the node's own. */
export function clusterConnector(autoJoin: string, argv: readonly string[]): () => PatientClient {
  const addresses = (fromBytes(autoJoin) ?? autoJoin).split(/[\s,]+/).filter((text) => text !== "");
  const passwords = addresses.flatMap((text) => {
    const parsed = parseNodeAddress(text);
    if (parsed.ok) return parsed.login?.password ?? [];
    throw new UsageError(`auto-join: ${quote(withoutLogin(text))} ${parsed.problem}`);
  });
  const own = new Map([["address", addresses.join(",")]]);
  const address = addressOf({ serve: argv, own, operands: [], command: [] });
  const password = passwords[0] === undefined ? address.password : toBytes(passwords[0]);
  return () => new PatientClient({ ...address, password });
}
