/** Checks a blocked command again after its user's permissions have changed. */
import { present } from "../base/assert.ts";
import { ticketCheck } from "../commands/lock/lock-ticket.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { denialOf, lookup } from "../commands/table.ts";
import { TicketWait } from "../router/ticket-wait.ts";
import type { Connection } from "./connection.ts";

/** Ends the wait with NOPERM if the user may no longer send `args`, the command that the connection is blocked in. */
export function recheckBlockedCommand(
  args: readonly string[],
  { session, blocker }: Connection,
  server: ServerPort,
): void {
  if (blocker === null || session.access === null) return;
  const command = present(lookup(args), "a blocked command is in the table");
  const denial = denialOf(command, args, { session, server, byExec: false });
  if (denial === null) {
    // Only a ticket's group knows its key, so the permission for that key is checked separately.
    if (blocker instanceof TicketWait) blocker.recheck(ticketCheck(args, session, server));
  } else if (blocker.deny === undefined) blocker.interrupt(denial);
  else blocker.deny(denial);
}
