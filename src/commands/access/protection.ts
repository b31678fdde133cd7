/** Each node checks logins against its own `--requirepass`, so a node without one would open the whole cluster. */
import type { Protection } from "../../base/protection.ts";
import type { ServerPort } from "../server-port.ts";
import { DEFAULT_USER, defaultUser, needsLogin } from "./acl-user.ts";

type Directory = Pick<ServerPort, "user" | "password">;

/** Follows the name of a node for which {@link lacksPassword} is true. */
export const LACKS_PASSWORD =
  "serves no clients, because its peers have a password and it has none; restart it with --requirepass-file. " +
  "To run the cluster without a password, restart those peers without one; " +
  "if they are down, delete the file protected-peers, which lists them, from the node's data directory";

export function protectionOf(directory: Directory): Protection {
  if (directory.password() !== "") return "password";
  return needsLogin({ authenticated: false }, directory) ? "users" : "none";
}

/** True if this node would admit clients without a login, although its peers would not. */
export function lacksPassword(directory: Directory, peers: Protection): boolean {
  if (peers === "none" || protectionOf(directory) !== "none") return false;
  // Without a record, this node has not yet copied the user that its peers have.
  if (directory.user(DEFAULT_USER) === null) return true;
  return peers === "password" && defaultUser(directory).hasNodePassword;
}
