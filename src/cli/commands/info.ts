/** Defines `paxlock info`. */
import type { Command } from "./definition.ts";
import { ADDRESS_OPTIONS, ESCAPED_KEY_OPTION, TENANT_OPTION, WHERE } from "./shared-options.ts";

export const INFO_COMMAND = {
  name: "info",
  summary: "Shows the details of one lock: paxlock info nightly.",
  does: "shows the details of one lock.",
  usage: "paxlock info [--json] KEY",
  paragraphs: [
    "Prints the lock's holders with their token, lease, address, session and data. It also prints the first twenty waiters, the refused attempts, whether the holder's connection has closed, any recent revoke or break, and the lock's options.",
    WHERE,
    "Exit codes: 0 success, even if the lock is free; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority.",
  ],
  operands: ["KEY"],
  options: [
    ...ADDRESS_OPTIONS,
    TENANT_OPTION,
    ESCAPED_KEY_OPTION,
    { name: "json", meaning: "Prints one line of JSON." },
  ],
} as const satisfies Command;
