/** Keeps a restore from locking out an administrator whose password has changed since the copy was made. */
import type { ClusterCopy } from "../../backup/copy.ts";
import { DEFAULT_USER, User } from "../../commands/access/acl-user.ts";
import { HASHES } from "../../server/hashes.ts";
import type { NodeAddress } from "../connection/node-client.ts";

/**
 * Returns the copy's users, with the password of this login added to those of the default user. Returns null if the
 * login is another user's, or if the copy does not replace its password.
 */
export function usersKeepingLogin(
  users: ClusterCopy["users"],
  { user: name = DEFAULT_USER, password }: Pick<NodeAddress, "user" | "password">,
): ClusterCopy["users"] | null {
  const record = users.get(DEFAULT_USER);
  if (record === undefined || name !== DEFAULT_USER || password === "") return null;
  const user = User.from(record);
  const { sha256 } = HASHES;
  if (!user.isOn || user.accepts(password, { password: () => password, sha256 })) return null;
  user.change(`#${sha256(password)}`);
  return new Map(users).set(DEFAULT_USER, user.record());
}
