/** Applies the change of an ACL user to one of its open connections. */
import type { User } from "../../commands/access/acl-user.ts";
import type { UsersState } from "../../commands/access/unconfirmed-users.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import type { Connection } from "./connection.ts";
import type { PubSub } from "../messages/pubsub.ts";

/** Closes the connection if its user was deleted, has changed tenants or has lost a channel. */
export function applyUser(
  connection: Connection,
  user: User | null,
  state: UsersState,
  pubsub: PubSub,
): void {
  const { session } = connection;
  session.access = user?.bounds ?? null;
  const mayHear = (channel: string, isPattern: boolean): boolean =>
    user?.access.mayHear(channel, isPattern) === true;
  const isOfTenant = isTenantDatabase(session.db) && !session.isVisitor;
  const isMoved = (user?.tenant?.db ?? 0) !== (isOfTenant ? session.db : 0);
  // A login that was checked against an outdated record may have used a revoked password.
  const isConfirmed = state === "confirmed";
  const mayStay =
    user !== null && isConfirmed && !isMoved && pubsub.everySubscription(connection, mayHear);
  if (mayStay) connection.onAccessChanged?.();
  else if (connection.accessChange?.done === false) connection.end();
  else connection.kill();
}
