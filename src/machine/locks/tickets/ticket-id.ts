/**
 * Converts between ticket numbers and ticket ids. A client names a ticket `group-number`, after the group that issued
 * it, even when the lock has moved. The *id* combines both parts and is valid in every group. The issuing group uses
 * the plain number.
 */
import type { GroupId } from "../../../base/ids.ts";

/**
 * At 20,000 rows per second, row ids stay below this for seven years. With 1,024 groups, ids are still safe integers.
 */
const NUMBERS = 2 ** 42;

/** Returns the id of a ticket. `ticket` is either a number issued by `group`, or already an id. */
export function ticketId(group: GroupId, ticket: number): number {
  return ticket < NUMBERS ? (group + 1) * NUMBERS + ticket : ticket;
}

/** Splits an id into the issuing group and the number. */
export function ticketOrigin(id: number): { readonly group: GroupId; readonly number: number } {
  return { group: Math.floor(id / NUMBERS) - 1, number: id % NUMBERS };
}

/** Returns the value under which `group` stores a ticket: the number if that group issued it, and otherwise the id. */
export function ticketNumber(group: GroupId, ticket: number): number {
  return ticketOrigin(ticket).group === group ? ticket % NUMBERS : ticket;
}

/** True if the value is in the range of ticket numbers. */
export function isTicketNumber(number: number): boolean {
  return number < NUMBERS;
}
