/** Defines `paxlock tenants`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const TENANTS_COMMAND = {
  name: "tenants",
  summary: "Shows the usage and limits of each tenant.",
  does: "shows the tenants of a cluster.",
  usage: "paxlock tenants [--address host:port] [--json]",
  paragraphs: [
    "Prints one row per tenant with its usage and limits: requests per second across all nodes, locks, waiters, bytes of keys and values, and the longest lease. Use TENANT SET to create or change a tenant.",
    WHERE,
    "Exit codes: 0 success; 1 no reply, or the server returned an error; 2 invalid option.",
  ],
  options: [...NODE_OPTIONS, { name: "json", meaning: "Prints one line of JSON per tenant." }],
} as const satisfies Command;
