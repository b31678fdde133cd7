/** An owner is either a name that a `LOCK.*` command has given, or the value of a key, which may be a secret. */
import { isNxRequest } from "./polling/nx-request.ts";

/** Stands for a value that the reader may not see. */
export const HIDDEN_OWNER = "(hidden)";

/** True for the client of a `LOCK.*` command outside scripts. The owner of any other request is a key's value. */
export function namesOwner(client: { readonly session: string }): boolean {
  return client.session !== "" && !isNxRequest(client);
}
