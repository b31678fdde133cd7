/** Defines `paxlock break`. */
import type { Command } from "./definition.ts";
import { ADDRESS_OPTIONS, ESCAPED_KEY_OPTION, TENANT_OPTION, WHERE } from "./shared-options.ts";

export const BREAK_COMMAND = {
  name: "break",
  summary: "Releases a lock by force, after confirmation: paxlock break nightly.",
  does: "releases a lock by force.",
  usage: "paxlock break [--token token] [--reason text] [--yes] KEY",
  paragraphs: [
    "The lock passes to the next waiter. The former holder may not notice until its next renewal, and can keep working until then. Only a resource that rejects old fencing tokens is protected from such a holder. To ask the holder to release the lock instead, use LOCK.REVOKE.",
    WHERE,
    "Exit codes: 0 the lock was broken; 1 the lock was free or did not match --token, you declined, or the server returned an error; 2 invalid option, or no terminal for the confirmation; 69 no node replied or had a majority.",
  ],
  operands: ["KEY"],
  options: [
    ...ADDRESS_OPTIONS,
    TENANT_OPTION,
    ESCAPED_KEY_OPTION,
    {
      name: "token",
      placeholder: "token",
      meaning:
        "Breaks only the hold with this fencing token. Other holders keep the lock. Does nothing if that hold has ended.",
      default: "all present holders",
    },
    {
      name: "reason",
      placeholder: "text",
      meaning: "Reason for breaking the lock. paxlock info shows it for an hour.",
    },
    { name: "yes", meaning: "Skips the confirmation. Required without a terminal." },
  ],
} as const satisfies Command;
