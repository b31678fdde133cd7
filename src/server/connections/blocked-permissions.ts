/** Checks a blocked or delayed command again after its user's permissions have changed. */
import { present } from "../../base/assert.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { ticketCheck } from "../../commands/lock/lock-ticket.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import type { Session } from "../../commands/session.ts";
import { denialOf, lookup } from "../../commands/table.ts";
import { TicketWait } from "../../router/ticket-wait.ts";
import type { Connection } from "./connection.ts";

/** Returns NOPERM if the user may no longer send `args`, a command that has been planned. */
export function currentDenial(
  args: readonly string[],
  session: Session,
  server: ServerPort,
): ErrorReply | null {
  const command = present(lookup(args), "a planned command is in the table");
  return denialOf(command, args, { session, server, byExec: false });
}

/** Ends the wait with NOPERM if the user may no longer send `args`, the command that the connection is blocked in. */
export function recheckBlockedCommand(
  args: readonly string[],
  { session, blocker }: Connection,
  server: ServerPort,
): void {
  if (blocker === null || session.access === null) return;
  const denial = currentDenial(args, session, server);
  if (denial === null) {
    // Only a ticket's group knows its key, so the permission for that key is checked separately.
    if (blocker instanceof TicketWait) blocker.recheck(ticketCheck(args, session, server));
  } else if (blocker.deny === undefined) blocker.interrupt(denial);
  else blocker.deny(denial);
}
