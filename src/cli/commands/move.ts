/** Defines `paxlock move`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const MOVE_COMMAND = {
  name: "move",
  summary: "Moves a key, hash slots or a tenant to another group while clients use them.",
  isAdvanced: true,
  does: "moves a key, hash slots or a tenant to another group.",
  usage:
    "paxlock move [--key key] [--slots first-last] [--tenant name] [--to group] [--json]\n" +
    "       paxlock move --follow move | --cancel move",
  paragraphs: [
    "Locks, queues, leases and sessions move with their keys, and fencing tokens keep increasing. Requests for a slot wait while it is in transit. PAXOS.GROUPS creates groups, and paxlock status lists them with their slots.",
    "The cluster performs the move, and this command shows its progress: in one updating line on a terminal, and otherwise in a new line every second. It keeps retrying for 30 seconds while the node is unreachable or a leader is being elected. Ctrl-C stops only the command. To stop the move, use --cancel.",
    WHERE,
    "Exit codes: 0 all slots moved, or --cancel succeeded; 1 the server returned an error, some slots could not move, or the move was cancelled; 2 invalid option; 69 no reply; 130 interrupted. After 69 and 130, a move that has started continues.",
  ],
  options: [
    {
      name: "key",
      placeholder: "key",
      meaning: "Moves the hash slot of this key, including all other keys in that slot.",
    },
    {
      name: "slots",
      placeholder: "first-last",
      meaning:
        "Moves a range of hash slots between 0 and 16383, such as 0-8191. Separate several ranges with commas.",
      repeats: true,
    },
    {
      name: "tenant",
      placeholder: "name",
      meaning: "Moves this tenant's keys. Add --key or --slots to move only some of them.",
    },
    {
      name: "to",
      placeholder: "group",
      meaning: "Destination group.",
      default:
        "the open group with the fewest slots, among those that do not already own all of them; with placement, an empty group 0 comes last",
    },
    {
      name: "follow",
      placeholder: "move",
      meaning: "Shows the progress of the existing move with this number until it ends.",
    },
    {
      name: "cancel",
      placeholder: "move",
      meaning:
        "Cancels the move with this number. Slots that have already moved stay in their new group.",
    },
    ...NODE_OPTIONS,
    {
      name: "json",
      meaning: "Prints one JSON object per line. The last one contains the outcome.",
    },
  ],
} as const satisfies Command;
