/**
 * A client knows a ticket as `group-number`, by the group that issued it, and goes on using that name when its lock has
 * moved. So a ticket has an *id* that is the same in all groups; inside the group that issued it, it is its number alone.
 */
import type { GroupId } from "../../base/ids.ts";

/** Row ids stay below this for seven years at 20,000 a second; with 1,024 groups, ids stay safe integers. */
const NUMBERS = 2 ** 42;

/** The id of what `group` calls `ticket`, which may be an id already. */
export function ticketId(group: GroupId, ticket: number): number {
  return ticket < NUMBERS ? (group + 1) * NUMBERS + ticket : ticket;
}

/** The group that issued a ticket, and its number there. */
export function ticketOrigin(id: number): { readonly group: GroupId; readonly number: number } {
  return { group: Math.floor(id / NUMBERS) - 1, number: id % NUMBERS };
}

/** The number that a ticket has in `group`, from its id or from that number. */
export function ticketNumber(group: GroupId, ticket: number): number {
  return ticketOrigin(ticket).group === group ? ticket % NUMBERS : ticket;
}

/** True when a group can have issued a ticket with this number. */
export function isTicketNumber(number: number): boolean {
  return number < NUMBERS;
}
